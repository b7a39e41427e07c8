import { after, allKeys, prefixed, type RowKey, type Rows } from '../../../lib/rows/rows.ts';
import { partsOf, tuple } from '../../../lib/rows/tuple.ts';
import type { RunFilter, RunPosition } from '../model/requests.ts';
import type { Head, RunClass } from './head.ts';
import type { Journal } from './journal.ts';
import { keyIn } from './layout.ts';
import type { Run } from './run.ts';

/** A set of positions `tuple(startedMs, id)`: returns its greatest one below the bound. Bounds never rise. */
type Seek = (bound: RowKey) => RowKey | undefined;

/** A place that the search has reached. Without `mayPass`, an index has ruled its run out. */
export type Candidate = RunPosition & { mayPass: boolean };

/** The positions from `least` on that follow a prefix in an index. */
function indexed(rows: Rows, prefix: RowKey, least: RowKey): Seek {
  let found: RowKey | undefined = allKeys.to;
  return (bound) => {
    if (found === undefined || found < bound) return found;
    const [row] = least < bound ? rows.scan({ from: prefix + least, to: prefix + bound }, true) : [];
    found = row?.key.slice(prefix.length);
    return found;
  };
}

function listed(positions: RowKey[]): Seek {
  const sorted = positions.toSorted();
  return (bound) => {
    while (sorted.length > 0 && (sorted.at(-1) as RowKey) >= bound) sorted.pop();
    return sorted.at(-1);
  };
}

const union =
  (sets: readonly Seek[]): Seek =>
  (bound) =>
    sets.reduce<RowKey>((greatest, seek) => {
      const found = seek(bound) ?? '';
      return found > greatest ? found : greatest;
    }, '') || undefined;

/**
 * Intersects the sets by a leapfrog join (Veldhuizen, 2014): each skips to where the others are, so a rare label among
 * many runs of a status costs as little as a rare status among many runs of a label.
 */
function* intersection(sets: readonly Seek[], bound: RowKey): Generator<Candidate, void> {
  for (;;) {
    const found = sets.map((seek) => seek(bound));
    if (found.includes(undefined)) return;
    const sorted = (found as RowKey[]).sort();
    const [least, greatest] = [sorted[0], sorted.at(-1)] as [RowKey, RowKey];
    const [startedMs, id] = partsOf(greatest) as [number, string];
    yield { startedMs, id, mayPass: least === greatest };
    bound = least === greatest ? least : after(least);
  }
}

/** The stored statuses cannot tell what the runs in executors do, so these are a set of their own. */
function ofClasses({ rows, counters }: Journal, filter: RunFilter, least: RowKey, executing: Iterable<Run>): Seek {
  const { flow, isRoot, statuses } = filter;
  const classes = counters
    .all('runs')
    .keys()
    .map((name) => JSON.parse(name) as RunClass)
    .filter(([name, isCalled]) => name === (flow ?? name) && !(isRoot && isCalled))
    .filter(([, , status]) => statuses?.includes(status) ?? true);
  const sets = classes.map((one) => indexed(rows, keyIn('byStatus', ...one), least)).toArray();
  if (statuses?.includes('running') || statuses?.includes('waiting'))
    sets.push(listed([...executing].map(({ start }) => tuple(start.atMs, start.id))));
  return union(sets);
}

function* withPrefix({ runs }: Journal, prefix: string, last: RunPosition | undefined): Generator<Candidate, void> {
  // A tuple ends its string with one byte.
  const { from, to } = prefixed(keyIn('head', prefix).slice(0, -1));
  const resumed = last === undefined ? from : after(keyIn('head', last.id));
  for (const id of runs.idsIn({ from: resumed > from ? resumed : from, to })) yield { startedMs: 0, id, mayPass: true };
}

/** The places of the runs that may pass a filter, in the order of its list. None that passes is left out. */
export function candidatesFor(journal: Journal, filter: RunFilter, executing: Iterable<Run>): Iterable<Candidate> {
  const { idPrefix, labels = {}, sinceMs, untilMs, before } = filter;
  if (idPrefix !== undefined) return withPrefix(journal, idPrefix, before);
  const least = sinceMs === undefined ? '' : tuple(sinceMs);
  const bounds = [
    untilMs === undefined ? allKeys.to : tuple(untilMs),
    before === undefined ? allKeys.to : tuple(before.startedMs, before.id),
  ];
  const ofLabels = Object.entries(labels).map((label) => indexed(journal.rows, keyIn('byLabel', ...label), least));
  return intersection([ofClasses(journal, filter, least, executing), ...ofLabels], bounds.sort()[0] as RowKey);
}

/** All of a filter but the status, which a head cannot always tell. */
export const headPasses = ({ class: [flow, isCalled], startedMs, labels, isDiscarded }: Head, filter: RunFilter) =>
  !isDiscarded &&
  flow === (filter.flow ?? flow) &&
  !(filter.isRoot && isCalled) &&
  startedMs >= (filter.sinceMs ?? Number.NEGATIVE_INFINITY) &&
  startedMs < (filter.untilMs ?? Number.POSITIVE_INFINITY) &&
  Object.entries(filter.labels ?? {}).every(([name, value]) => labels?.[name] === value);
