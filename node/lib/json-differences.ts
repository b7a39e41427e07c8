/** A place at which two JSON values differ. `path` reads like JavaScript, such as `orders[2].price`; empty: the whole. */
export type Difference =
  | { kind: 'changed'; path: string; before: unknown; after: unknown }
  | { kind: 'added'; path: string; after: unknown }
  | { kind: 'removed'; path: string; before: unknown };

type Fields = Record<string, unknown>;

/** Values below this depth are compared as a whole. */
const depthMax = 32;
/** Most items that may have left the front of a list for the rest to be recognized. */
const shiftMax = 64;

/** Numbers that `parseExactly` keeps as text are objects without a prototype, and count as plain values here. */
const hasFields = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;

const pathOf = (path: string, key: string): string =>
  /^[A-Za-z_$][\w$]*$/.test(key) ? `${path}${path === '' ? '' : '.'}${key}` : `${path}[${JSON.stringify(key)}]`;

/** Lists what was changed, added and removed between two parsed JSON values. The order of keys does not count. */
export function differencesBetween(before: unknown, after: unknown): Difference[] {
  return [...compare(before, after, '', 0)];
}

function* compare(before: unknown, after: unknown, path: string, depth: number): Generator<Difference> {
  if (before === after) return;
  const mayDescend = depth < depthMax;
  if (mayDescend && Array.isArray(before) && Array.isArray(after)) yield* compareLists(before, after, path, depth);
  else if (mayDescend && hasFields(before) && hasFields(after)) yield* compareFields(before, after, path, depth);
  else if (JSON.stringify(before) !== JSON.stringify(after)) yield { kind: 'changed', path, before, after };
}

function* compareFields(before: Fields, after: Fields, path: string, depth: number): Generator<Difference> {
  for (const [key, value] of Object.entries(before)) {
    if (!Object.hasOwn(after, key)) yield { kind: 'removed', path: pathOf(path, key), before: value };
    else if (value !== after[key]) yield* compare(value, after[key], pathOf(path, key), depth + 1);
  }
  for (const [key, value] of Object.entries(after)) {
    if (!Object.hasOwn(before, key)) yield { kind: 'added', path: pathOf(path, key), after: value };
  }
}

/** A removed item has its old index, all others their new one. */
function* compareLists(before: unknown[], after: unknown[], path: string, depth: number): Generator<Difference> {
  const { shift, tail } = align(before.map(textOf), after.map(textOf));
  const beforeEnd = before.length - tail;
  const afterEnd = after.length - tail;
  for (let at = 0; at < shift; at++) yield { kind: 'removed', path: `${path}[${at}]`, before: before[at] };
  for (let at = 0; at + shift < beforeEnd || at < afterEnd; at++) {
    const old = at + shift;
    if (at >= afterEnd) yield { kind: 'removed', path: `${path}[${old}]`, before: before[old] };
    else if (old >= beforeEnd) yield { kind: 'added', path: `${path}[${at}]`, after: after[at] };
    else yield* compare(before[old], after[at], `${path}[${at}]`, depth + 1);
  }
}

const textOf = (value: unknown): string => JSON.stringify(value);

/**
 * Finds the items that two lists share, so that one inserted item does not make all later ones look changed. `tail`:
 * the number of equal items at their ends. `shift`: the number of items that have left the front of a queue or a sliding
 * window, if that explains the change with fewer differences.
 */
function align(before: readonly string[], after: readonly string[]): { shift: number; tail: number } {
  const shorter = Math.min(before.length, after.length);
  let head = 0;
  while (head < shorter && before[head] === after[head]) head += 1;
  let tail = 0;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail += 1;
  let differing = Math.abs(before.length - after.length);
  for (let at = head; at < shorter - tail; at++) if (before[at] !== after[at]) differing += 1;
  for (let shift = 1; shift < before.length && shift <= shiftMax; shift++) {
    const added = after.length - (before.length - shift);
    if (added < 0 || shift + added >= differing) continue;
    if (before.every((item, at) => at < shift || item === after[at - shift])) return { shift, tail: 0 };
  }
  return { shift: 0, tail };
}
