import type { Serial } from '../../../consensus/sessions.ts';

/** Maximum number of attempts that wait for one entry. The next gets its own, so the backlog limit bounds them all. */
export const waitersPerEntryMax = 16;

type CommandId = Pick<Serial, 'session' | 'serial'>;

interface Proposal<Waiter> {
  readonly term: number;
  readonly key: string | undefined;
  readonly subject: string | undefined;
  /** The proposer, then its retries. */
  readonly waiters: [Waiter, ...Waiter[]];
}

const keyOf = ({ session, serial }: CommandId): string => `${session} ${serial}`;

/** The entries that a leader has proposed and not applied yet, with the callers that wait for each. */
export class Proposals<Waiter> {
  readonly #byIndex = new Map<number, Proposal<Waiter>>();
  readonly #byCommand = new Map<string, Proposal<Waiter>>();
  readonly #countsBySubject = new Map<string, number>();

  get size(): number {
    return this.#byIndex.size;
  }

  /** `subject`: what the entry changes, for `areAbout`. */
  add({ index, term }: { index: number; term: number }, waiter: Waiter, command?: CommandId, subject?: string): void {
    const proposal: Proposal<Waiter> = { term, key: command && keyOf(command), subject, waiters: [waiter] };
    this.#count(this.#byIndex.get(index)?.subject, -1);
    this.#count(subject, 1);
    this.#byIndex.set(index, proposal);
    if (proposal.key !== undefined) this.#byCommand.set(proposal.key, proposal);
  }

  /** Whether any of the entries changes this subject. */
  areAbout(subject: string): boolean {
    return this.#countsBySubject.has(subject);
  }

  #count(subject: string | undefined, change: 1 | -1): void {
    if (subject === undefined) return;
    const count = (this.#countsBySubject.get(subject) ?? 0) + change;
    if (count === 0) this.#countsBySubject.delete(subject);
    else this.#countsBySubject.set(subject, count);
  }

  /**
   * Attaches a retry to the entry of an earlier attempt in this term; false if it needs its own entry. Clients retry
   * because the log is slow, and more entries would slow it further.
   */
  join(term: number, waiter: Waiter, command: CommandId): boolean {
    const proposal = this.#byCommand.get(keyOf(command));
    if (proposal?.term !== term || proposal.waiters.length >= waitersPerEntryMax) return false;
    proposal.waiters.push(waiter);
    return true;
  }

  /** The proposers of the entries, in the order of their proposals. */
  proposers(): IteratorObject<Waiter> {
    return this.#byIndex.values().map(({ waiters }) => waiters[0]);
  }

  /** Removes the proposal at a log index. */
  take(index: number): Proposal<Waiter> | undefined {
    const proposal = this.#byIndex.get(index);
    if (proposal === undefined) return undefined;
    const { key, subject } = proposal;
    this.#count(subject, -1);
    this.#byIndex.delete(index);
    if (key !== undefined && this.#byCommand.get(key) === proposal) this.#byCommand.delete(key);
    return proposal;
  }

  /** Removes all proposals, or those up to a log index, and returns their waiters. */
  abandon(through = Number.POSITIVE_INFINITY): Waiter[] {
    const indexes = [...this.#byIndex.keys()].filter((index) => index <= through);
    return indexes.flatMap((index) => this.take(index)?.waiters ?? []);
  }
}
