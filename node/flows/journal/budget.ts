import type { Budget } from '../model/manifest.ts';
import { noUsage, type Usage } from '../model/usage.ts';
import type { Journal } from './journal.ts';
import { type Note, toParent } from './records.ts';
import type { Operation, Run } from './run.ts';

/**
 * Under a budget, a step needs a **permit** before it begins. The request travels up through the runs that called, each
 * of which checks its own budget, and the grant travels down. Costs travel up the same links, ahead of the release of
 * their permit. So a run that grants a permit knows the whole cost of all steps but those with an open permit.
 */

const amounts = ['tokens', 'usd'] as const;
/** Each raise is a record, and a step may cost any multiple of a tiny budget. */
const raisesMax = 1_000;

/** A grant from before an operator's retry must not count after it. */
export const permitOf = (run: Run, { key }: Operation): string => `${run.id}/${key}/${run.retries}`;

export const mayBegin = (run: Run, step: Operation): boolean =>
  !run.isBudgeted || run.permits?.get(permitOf(run, step))?.state === 'granted';

/** The budget with all that persons have added to it. */
export function limitOf({ start: { budget }, allowance }: Run): Budget | undefined {
  if (budget === undefined) return undefined;
  const limit = { ...budget };
  for (const amount of amounts) if (budget[amount] !== undefined) limit[amount] = budget[amount] * allowance;
  return limit;
}

/** Adds the budget to the limit: once, or as often as it takes for a step to begin. */
export function raiseBudget(journal: Journal, run: Run): void {
  for (let raises = 0; raises < raisesMax; raises++) {
    journal.write(run, { t: 'raised' });
    if (hasRoom(run, 0)) return;
  }
}

export function tellParent(journal: Journal, run: Run, note: Note): void {
  if (run.start.parent !== undefined) journal.write(run, { t: 'noted', link: toParent, note });
}

/** `link`: the call through which the request came. */
export function askPermit(journal: Journal, run: Run, permit: string, link?: string): void {
  if (run.end !== undefined || run.permits?.has(permit)) return;
  journal.write(run, { t: 'permit', permit, state: 'asked', ...(link !== undefined && { link }) });
}

export function grantPermit(journal: Journal, run: Run, permit: string): void {
  const known = run.permits?.get(permit);
  if (known === undefined || known.state === 'granted') return;
  const { link } = known;
  journal.write(run, { t: 'permit', permit, state: 'granted', ...(link !== undefined && { link }) });
  if (link !== undefined) journal.write(run, { t: 'noted', link, note: { kind: 'grant', permit } });
}

export function releasePermit(journal: Journal, run: Run, permit: string, cost: Usage): void {
  const known = run.permits?.get(permit);
  if (known === undefined) return;
  journal.write(run, { t: 'released', permit, cost });
  if (known.state !== 'asked' && run.start.parent?.isBudgeted)
    tellParent(journal, run, { kind: 'release', permit, cost });
}

/** Releases the permits that came through a call or, without `link`, all. */
export function releasePermits(journal: Journal, run: Run, link?: string): void {
  for (const [permit, known] of run.permits ?? []) {
    if (link === undefined || known.link === link) releasePermit(journal, run, permit, noUsage);
  }
}

/** Passes on the permits for which the run's own budget has room. Returns true if one waits and the budget is spent. */
export function passPermits(journal: Journal, run: Run): boolean {
  let openCount = 0;
  // Permits are passed on in their order, so the open ones come first.
  for (const [permit, { state, link }] of run.permits ?? []) {
    if (state === 'asked' && !hasRoom(run, openCount)) return !hasRoom(run, 0);
    openCount += 1;
    if (state !== 'asked') continue;
    if (run.start.parent?.isBudgeted) {
      journal.write(run, { t: 'permit', permit, state: 'held', ...(link !== undefined && { link }) });
      tellParent(journal, run, { kind: 'permit', permit });
    } else grantPermit(journal, run, permit);
  }
  return false;
}

/**
 * Whether a further step may begin beside the open ones, each of which is taken to cost as much as the most expensive
 * step so far. Until a step has cost anything, they run one at a time.
 */
function hasRoom(run: Run, openCount: number): boolean {
  const limit = limitOf(run);
  if (limit === undefined) return true;
  const { usage, largestCost } = run;
  if (openCount > 0 && amounts.every((amount) => largestCost[amount] === 0)) return false;
  return amounts.every((amount) => usage[amount] + openCount * largestCost[amount] < (limit[amount] ?? Infinity));
}

/** Says what a run has spent of its budget. */
export function spentText(run: Run): string {
  const { tokens, usd } = limitOf(run) ?? {};
  return tokens !== undefined && run.usage.tokens >= tokens
    ? `${run.usage.tokens} tokens of its budget of ${tokens}`
    : `${Number(run.usage.usd.toPrecision(4))} USD of its budget of ${usd}`;
}
