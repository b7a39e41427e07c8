import { useState } from 'preact/hooks';
import type { RowsJson } from '../../node/http/json/answers.ts';
import { agentPath } from '../client/request.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Answered } from '../parts/answered.tsx';
import { bytesText, numberText } from '../parts/format.ts';
import { JsonValue } from './json-value.tsx';

import './inspection.css';

const pageRows = 50;

interface Range {
  prefix: string;
  reverse: boolean;
  /** The `next` of each earlier page. */
  cursors: readonly string[];
}

function queryOf({ prefix, reverse, cursors }: Range): URLSearchParams {
  const after = cursors.at(-1);
  return new URLSearchParams({
    limit: String(pageRows),
    reverse: String(reverse),
    ...(prefix !== '' && { prefix }),
    ...(after !== undefined && { after }),
  });
}

/** The rows of an agent's store, a page at a time. */
export function RowsPanel({ agent }: { agent: string }) {
  const [range, setRange] = useState<Range>({ prefix: '', reverse: false, cursors: [] });
  const answer = useAnswer<RowsJson>(agentPath(agent, `/rows?${queryOf(range)}`), { exact: true, everyMs: 5_000 });
  const narrow = (change: Partial<Range>): void => setRange({ ...range, ...change, cursors: [] });
  const { cursors } = range;
  return (
    <div class="stack">
      <p>
        <label>
          Keys that begin with{' '}
          <input
            type="search"
            placeholder='text, or ["price"]'
            onChange={({ currentTarget }) => narrow({ prefix: currentTarget.value })}
          />
        </label>{' '}
        <label>
          <input type="checkbox" onChange={({ currentTarget }) => narrow({ reverse: currentTarget.checked })} />{' '}
          Greatest key first
        </label>
      </p>
      <Answered answer={answer}>
        {({ sequence, stored_bytes: storedBytes, rows, next }) => (
          <>
            <h3>After step {numberText(sequence)}</h3>
            <p class="muted">
              Each replica takes about {bytesText(storedBytes)}, with the state and the results of tasks.
            </p>
            {rows.length === 0 ? <p class="empty">No rows.</p> : <Rows rows={rows} />}
            <p>
              <button
                type="button"
                disabled={cursors.length === 0}
                onClick={() => setRange({ ...range, cursors: cursors.slice(0, -1) })}
              >
                Previous
              </button>{' '}
              <button
                type="button"
                disabled={next === null}
                onClick={() => next !== null && setRange({ ...range, cursors: [...cursors, next] })}
              >
                Next
              </button>
            </p>
          </>
        )}
      </Answered>
    </div>
  );
}

function Rows({ rows }: Pick<RowsJson, 'rows'>) {
  return (
    <ul class="mailbox">
      {rows.map(({ key, bytes, encoding, value }) => (
        <li key={JSON.stringify(key)}>
          <p>
            <strong>{JSON.stringify(key)}</strong>{' '}
            <span class="muted">
              {bytesText(bytes)}
              {encoding === 'base64' && ', in base64'}
              {encoding === 'omitted' && '; "conclave state --row" prints it'}
            </span>
          </p>
          {encoding !== 'omitted' && <JsonValue value={value} />}
        </li>
      ))}
    </ul>
  );
}
