import { useState } from 'preact/hooks';

interface Page {
  /** The cursor before the page that is shown; undefined for the first. */
  after: string | undefined;
  setAfter(after: string | undefined): void;
}

/** The page of a list of an agent, with the query that asks for it. Another agent begins at its first page. */
export function usePage(agent: string): Page & { query: string } {
  const [last, setLast] = useState<{ agent: string; after: string | undefined }>();
  const after = last?.agent === agent ? last.after : undefined;
  const query = after === undefined ? '' : `?after=${encodeURIComponent(after)}`;
  return { after, query, setAfter: (next) => setLast({ agent, after: next }) };
}

export function PageButtons({ after, next, setAfter }: Page & { next: string | null | undefined }) {
  if (after === undefined && !next) return null;
  return (
    <div class="row">
      {after !== undefined && (
        <button type="button" onClick={() => setAfter(undefined)}>
          First page
        </button>
      )}
      {next && (
        <button type="button" onClick={() => setAfter(next)}>
          Next page
        </button>
      )}
    </div>
  );
}
