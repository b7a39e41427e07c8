import { useMemo } from 'preact/hooks';
import type { HistoryJson } from '../../node/http/json/answers.ts';
import { type Difference, differencesBetween } from '../../node/lib/json-differences.ts';
import { bytesText, countText, numberText } from '../parts/format.ts';
import { JsonValue } from './json-value.tsx';

export type Step = HistoryJson['steps'][number];

const shownMax = 200;
const kinds = ['changed', 'added', 'removed'] as const;

/** What differs between the states after two steps. */
export function StepComparison({ before, after }: { before: Step; after: Step }) {
  const other = [after, before].find(({ encoding }) => encoding !== 'json');
  // The state of a step never changes, although each answer brings new objects.
  const differences = useMemo(
    () => (other === undefined ? differencesBetween(before.state, after.state) : []),
    [before.epoch, before.sequence, after.epoch, after.sequence],
  );
  if (other !== undefined) {
    return (
      <p class="note">
        The state after step {numberText(other.sequence)} is{' '}
        {other.encoding === 'omitted' ? 'too large for the history' : 'not JSON'}, so only the sizes are compared:{' '}
        {bytesText(before.bytes)} before, {bytesText(after.bytes)} after.
      </p>
    );
  }
  if (differences.length === 0) return <p class="empty">Both states are equal.</p>;
  return (
    <>
      <p class="muted">{summaryOf(differences)}</p>
      <ul class="differences" aria-label="Differences">
        {differences.slice(0, shownMax).map((difference) => (
          <DifferenceItem key={`${difference.kind} ${difference.path}`} difference={difference} />
        ))}
      </ul>
    </>
  );
}

function summaryOf(differences: readonly Difference[]): string {
  const counts = kinds.flatMap((kind) => {
    const { length } = differences.filter((difference) => difference.kind === kind);
    return length === 0 ? [] : `${countText(length, 'value')} ${kind}`;
  });
  return `${counts.join(', ')}.${differences.length > shownMax ? ` The first ${shownMax} are shown.` : ''}`;
}

function DifferenceItem({ difference }: { difference: Difference }) {
  const { kind, path } = difference;
  return (
    <li class={kind}>
      <span class="kind">{kind}</span>
      <div class="values">
        <code class="path">{path || 'the whole state'}</code>
        {difference.kind !== 'added' && <JsonValue value={difference.before} />}
        {kind === 'changed' && (
          <span class="muted" role="img" aria-label="to">
            →
          </span>
        )}
        {difference.kind !== 'removed' && <JsonValue value={difference.after} />}
      </div>
    </li>
  );
}
