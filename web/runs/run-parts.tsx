import { useState } from 'preact/hooks';
import { linkTo } from '../client/address.ts';
import type { Run } from '../client/answers.ts';
import { countText, plainText } from '../parts/format.ts';
import { Facts, Status, type Tone } from '../parts/marks.tsx';

export const runLink = (type: string, run: string): string => linkTo('runs', run, { type });

export const statusTones: Record<Run['status'], Tone> = {
  queued: 'plain',
  running: 'good',
  waiting: 'warn',
  cancelling: 'warn',
  succeeded: 'good',
  failed: 'bad',
  cancelled: 'plain',
};

export const RunStatus = ({ run: { status } }: { run: Run }) => <Status tone={statusTones[status]}>{status}</Status>;

const usdText = (usd: number): string => (usd < 0.0001 ? '<$0.0001' : `$${usd.toFixed(usd < 1 ? 4 : 2)}`);

type Cost = { usd: number | null; priced_usd?: number; unpriced_calls?: number };

/** Empty if nothing was spent. */
export function spentText({ usd, priced_usd: priced, unpriced_calls: unpriced }: Cost): string {
  if (unpriced === undefined) return usd ? usdText(usd) : '';
  return priced ? `${usdText(priced)} + unknown` : 'unknown';
}

/** Of a usage or a budget. Empty if nothing was used. */
export function costText(cost: Cost & { tokens: number | null }): string {
  const spent = spentText(cost);
  return [cost.tokens && countText(cost.tokens, 'token'), spent === 'unknown' ? 'cost unknown' : spent]
    .filter(Boolean)
    .join(', ');
}

const shownLengthMax = 2_000;
const fieldsMax = 8;

/** A user's text. Of a long one, the beginning is shown first, or the end while it grows. */
export function LongText({ text, isGrowing }: { text: string; isGrowing?: boolean }) {
  const [isWhole, setWhole] = useState(false);
  const isLong = text.length > shownLengthMax;
  const part = isGrowing ? `…${text.slice(-shownLengthMax)}` : `${text.slice(0, shownLengthMax)}…`;
  return (
    <div class="stack tight long-text">
      <pre>{plainText(isLong && !isWhole ? part : text)}</pre>
      {isLong && (
        <button type="button" onClick={() => setWhole(!isWhole)}>
          {isWhole ? 'Show less' : `Show all ${countText(text.length, 'character')}`}
        </button>
      )}
    </div>
  );
}

/** A user's JSON. A text, and an object of a few texts, are shown as a person would read them. */
export function Value({ value }: { value: unknown }) {
  if (typeof value === 'string') return <LongText text={value} />;
  const fields = value?.constructor === Object ? Object.entries(value) : [];
  if (fields.length === 0 || fields.length > fieldsMax || fields.some(([, one]) => typeof one !== 'string')) {
    return <LongText text={JSON.stringify(value, null, 2)} />;
  }
  return (
    <Facts facts={Object.fromEntries(fields.map(([name, text]) => [name, <LongText key={name} text={text} />]))} />
  );
}
