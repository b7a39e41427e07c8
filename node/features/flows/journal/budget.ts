import type { Budget } from '../model/manifest.ts';
import { costOf, type Demand, lostOutputOf, noUsage, sumOf, type Usage } from '../model/model-call.ts';
import type { Journal } from './journal.ts';
import { type Denial, type Note, toParent } from './records.ts';
import { isStep, type Reservation, type Run } from './run.ts';

/**
 * Under a budget, a model call needs a **reservation** before it is sent. The request travels up through the runs that
 * called, each of which lowers its output to what its own budget has left, and the grant travels down. The call's cost
 * travels up the same links ahead of the release. So in each run with a budget,
 * `usage + the reservations that it has passed on or granted <= limit`, as long as no call costs more than it reserved.
 */

const amounts = ['tokens', 'usd'] as const;
/** Each raise is a record, and a provider that ignores the cap may charge any multiple of a tiny budget. */
const raisesMax = 1_000;
/** Sums of dollars are rounded, which must not refuse a call that fits exactly. */
const tolerance = 1e-12;

/** The budget with all that people have added to it. */
export function limitOf({ start: { budget }, allowance }: Run): Budget | undefined {
  if (budget === undefined) return undefined;
  const limit = { ...budget };
  for (const amount of amounts) if (budget[amount] !== undefined) limit[amount] = budget[amount] * allowance;
  return limit;
}

/** Adds the budget to the limit: once, or as often as it takes to pass what the run has spent. */
export function raiseBudget(journal: Journal, run: Run): void {
  for (let raises = 0; raises < raisesMax; raises++) {
    journal.write(run, { t: 'raised' });
    if (amounts.every((amount) => run.usage[amount] < (limitOf(run)?.[amount] ?? Infinity))) return;
  }
}

export function tellParent(journal: Journal, run: Run, note: Note): void {
  if (run.start.parent !== undefined) journal.write(run, { t: 'noted', link: toParent, note });
}

/** Counts a cost that comes without an answer to keep. `key`: the step or call that has caused it. */
export function addUsage(journal: Journal, run: Run, key: string, usage: Usage): void {
  journal.write(run, { t: 'used', key, usage });
  tellParent(journal, run, { kind: 'usage', usage });
}

/** The id that a reservation of a called run has in the caller. */
export const idVia = (link: string, id: string): string => `${link}/${id}`;

const isOwn = (run: Run, { key }: Reservation): boolean => isStep(run.operation(key));

/** Tells the called run from which a reservation came. */
function tellChild(
  journal: Journal,
  run: Run,
  { key, id }: Reservation,
  note: (id: string) => Extract<Note, { id: string }>,
): void {
  if (!isStep(run.operation(key))) journal.write(run, { t: 'noted', link: key, note: note(id.slice(key.length + 1)) });
}

export function grant(journal: Journal, run: Run, reservation: Reservation, outputMax: number): void {
  // No call waits for a paused reservation of this run. The release lets its step make a new attempt.
  if (reservation.isPaused && isOwn(run, reservation)) return release(journal, run, reservation);
  journal.write(run, { t: 'reserved', id: reservation.id, state: 'granted', outputMax });
  tellChild(journal, run, reservation, (id) => ({ kind: 'granted', id, outputMax }));
}

/** The reservation waits for a person, which may take days, so its step has to wait outside of the executor. */
export function pause(journal: Journal, run: Run, reservation: Reservation): void {
  if (reservation.isPaused) return;
  journal.write(run, { t: 'paused', id: reservation.id });
  tellChild(journal, run, reservation, (id) => ({ kind: 'paused', id }));
}

export function release(journal: Journal, run: Run, { id, state }: Reservation, denial?: Denial): void {
  if (!run.reservations?.has(id)) return;
  journal.write(run, { t: 'unreserved', id, ...(denial && { denial }) });
  if (state !== 'asked' && run.start.parent?.isBudgeted) tellParent(journal, run, { kind: 'unreserve', id });
}

export function deny(journal: Journal, run: Run, reservation: Reservation, denial: Denial): void {
  release(journal, run, reservation, denial);
  tellChild(journal, run, reservation, (id) => ({ kind: 'denied', id, denial }));
}

/** Releases a reservation whose call will never report its cost. */
export function writeOff(journal: Journal, run: Run, reservation: Reservation): void {
  const { key, state, demand } = reservation;
  if (state === 'granted') addUsage(journal, run, key, costOf(demand, lostOutputOf(demand.outputMax)));
  release(journal, run, reservation);
}

/** Releases what a step or, without `key`, any step of the run has asked for. Calls in flight keep their reservations. */
export function withdraw(journal: Journal, run: Run, key?: string): void {
  for (const reservation of run.reservations?.values() ?? []) {
    const isWithdrawn = reservation.state !== 'granted' && reservation.key === (key ?? reservation.key);
    if (isWithdrawn && isOwn(run, reservation)) release(journal, run, reservation);
  }
}

/** A new instance of the agent has none of the calls that the run's steps had in flight or waiting. */
export function recoverBudget(journal: Journal, run: Run): void {
  for (const reservation of run.reservations?.values() ?? []) {
    if (isOwn(run, reservation) && !reservation.isPaused) writeOff(journal, run, reservation);
  }
}

/**
 * Passes on the reservations for which the run's own budget has capacity, in their order. A call gets all the output that
 * the budget has left, so it waits for the open ones rather than take a lower cap beside them. Returns the one for
 * which the budget has no capacity although no other call is open.
 */
export function passReservations(journal: Journal, run: Run): Reservation | undefined {
  const limit = limitOf(run) ?? {};
  let [open, openCount, isPersonAsked] = [noUsage, 0, false];
  for (const reservation of run.reservations?.values() ?? []) {
    const { id, demand } = reservation;
    if (reservation.state === 'asked') {
      if (limit.usd !== undefined && demand.input.unpriced) {
        deny(journal, run, reservation, 'unpriced');
        continue;
      }
      const outputMax = outputWithin(limit, run.usage, demand);
      const isShort = outputMax < demand.outputMin;
      if (isShort && openCount === 0) return reservation;
      if (isShort || outputWithin(limit, sumOf(run.usage, open), demand) < outputMax) {
        if (isPersonAsked) pauseAsked(journal, run);
        return undefined;
      }
      if (run.start.parent?.isBudgeted) {
        journal.write(run, { t: 'reserved', id, state: 'passed', outputMax });
        tellParent(journal, run, { kind: 'reserve', id, demand: { ...demand, outputMax } });
      } else grant(journal, run, reservation, outputMax);
    }
    if (reservation.state === 'released') continue;
    open = sumOf(open, costOf(reservation.demand, reservation.demand.outputMax));
    openCount += 1;
    isPersonAsked ||= reservation.state === 'passed' && reservation.isPaused;
  }
  return undefined;
}

export function pauseAsked(journal: Journal, run: Run): void {
  for (const reservation of run.reservations?.values() ?? []) {
    if (reservation.state === 'asked') pause(journal, run, reservation);
  }
}

/** The most output tokens of the demand that fit beside `used`. Negative if not even its input does. */
function outputWithin(limit: Budget, used: Usage, { input, perToken, outputMax }: Demand): number {
  let output = outputMax;
  for (const amount of amounts) {
    const left = (limit[amount] ?? Infinity) * (1 + tolerance) - used[amount] - input[amount];
    if (left < 0) return -1;
    if (perToken[amount] > 0) output = Math.min(output, Math.floor(left / perToken[amount]));
  }
  return output;
}

/** Says what the run has spent of its budget, and what the call that found no capacity needs. */
export function shortageText(run: Run, demand: Demand): string {
  const { tokens, usd } = limitOf(run) ?? {};
  const need = costOf(demand, demand.outputMin);
  const rounded = (dollars: number): number => Number(dollars.toPrecision(4));
  const [used, needed] =
    tokens !== undefined && run.usage.tokens + need.tokens > tokens
      ? [`${run.usage.tokens} tokens of its budget of ${tokens}`, need.tokens]
      : [`${rounded(run.usage.usd)} USD of its budget of ${rounded(usd ?? 0)}`, rounded(need.usd)];
  const unseen = demand.unseenTokens
    ? ` The provider may add ${demand.unseenTokens} tokens to its input, from stored responses, files, prompts or its own tools.`
    : '';
  return `The run has used ${used}, and a model call needs at least ${needed}.${unseen}`;
}
