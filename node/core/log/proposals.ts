import type { Serial } from '../../../consensus/sessions.ts';

/** Maximum number of attempts that wait for one entry. The next gets its own, so the backlog limit bounds them all. */
export const waitersPerEntryMax = 16;

type CommandId = Pick<Serial, 'session' | 'serial'>;

interface Proposal<Waiter> {
  readonly term: number;
  readonly key: string | undefined;
  /** The proposer, then its retries. */
  readonly waiters: [Waiter, ...Waiter[]];
}

const keyOf = ({ session, serial }: CommandId): string => `${session} ${serial}`;

/** The entries that a leader has proposed and not applied yet, with the callers that wait for each. */
export class Proposals<Waiter> {
  readonly #byIndex = new Map<number, Proposal<Waiter>>();
  readonly #byCommand = new Map<string, Proposal<Waiter>>();

  get size(): number {
    return this.#byIndex.size;
  }

  add({ index, term }: { index: number; term: number }, waiter: Waiter, command?: CommandId): void {
    const proposal: Proposal<Waiter> = { term, key: command && keyOf(command), waiters: [waiter] };
    this.#byIndex.set(index, proposal);
    if (proposal.key !== undefined) this.#byCommand.set(proposal.key, proposal);
  }

  /**
   * Lets a retry wait for the entry of an earlier attempt in this term; false if it needs an entry of its own. Clients retry
   * because the log is slow, and more entries would make it slower.
   */
  join(term: number, waiter: Waiter, command: CommandId): boolean {
    const proposal = this.#byCommand.get(keyOf(command));
    if (proposal?.term !== term || proposal.waiters.length >= waitersPerEntryMax) return false;
    proposal.waiters.push(waiter);
    return true;
  }

  /** Removes the proposal at a log index. */
  take(index: number): Proposal<Waiter> | undefined {
    const proposal = this.#byIndex.get(index);
    if (proposal === undefined) return undefined;
    const { key } = proposal;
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
