import { decodeConfiguration } from '../../../consensus/configuration.ts';
import { type Entry, entryKinds } from '../../../consensus/entry.ts';
import { majorityOf } from '../../../consensus/quorum.ts';
import type { Effect, Report } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import type { MessageType, NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { entryOf, entryPrefix } from '../../oracle/written.ts';

/** Longer than a leader counts a voter as answering, by the leader's clock, ms. */
const silentMs = 500;
const replies: ReadonlySet<MessageType> = new Set(['voteReply', 'appendReply', 'snapshotReply']);

/**
 * A leader proposes the removal of a voter only if it hears a majority of the remaining ones. The change is in force at
 * once, so the cluster could otherwise commit nothing until the silent voters are back, not even its reversal.
 */
export class AnsweringVoters implements Checker {
  readonly name = 'anytime-answering-voters';
  readonly #clockMs: (node: NodeId) => number;
  /** By receiver and sender: the time of the last reply. */
  readonly #heardMs = new Map<NodeId, Map<NodeId, number>>();
  #committed: { index: number; voters: readonly NodeId[] } = { index: 0, voters: [] };
  /** The last proposed configuration. A leader may propose the next before it reports the commit of this one. */
  #proposed: { term: number; voters: readonly NodeId[] } = { term: 0, voters: [] };
  /** The newest entry of any log. */
  #newest = { term: 0, index: 0 };

  constructor(clockMs: (node: NodeId) => number) {
    this.#clockMs = clockMs;
  }

  started(node: NodeId): void {
    this.#heardMs.set(node, new Map());
  }

  happened(node: NodeId, event: Event): void {
    if (event.type === 'message' && replies.has(event.message.type)) this.#hear(node, event.from);
  }

  queued(node: NodeId, effect: Effect): void {
    if (effect.type === 'report') this.#onReport(effect.report);
    if (effect.type !== 'persist') return;
    for (const { key, value } of effect.writes)
      if (value !== undefined && key.startsWith(entryPrefix)) this.#onEntry(node, entryOf(value));
  }

  #hear(node: NodeId, from: NodeId): void {
    this.#heardMs.get(node)?.set(from, this.#clockMs(node));
  }

  #onReport({ index, kind, details }: Report): void {
    if (kind === 'votersChanged' && index > this.#committed.index)
      this.#committed = { index, voters: details.voters as NodeId[] };
  }

  /** The first node that writes an entry has proposed it. Entries of a replaced leader are not judged. */
  #onEntry(node: NodeId, { term, index, kind, data }: Entry): void {
    if (term < this.#newest.term || (term === this.#newest.term && index <= this.#newest.index)) return;
    this.#newest = { term, index };
    if (kind === entryKinds.configuration) this.#judge(node, term, decodeConfiguration(data)?.voters ?? []);
  }

  #judge(leader: NodeId, term: number, voters: readonly NodeId[]): void {
    const { voters: before } = this.#proposed.term === term ? this.#proposed : this.#committed;
    this.#proposed = { term, voters };
    // A new voter may have answered through a relay so far.
    for (const voter of voters) if (!before.includes(voter)) this.#hear(leader, voter);
    const removed = before.find((voter) => !voters.includes(voter));
    if (removed === undefined) return;
    const sinceMs = this.#clockMs(leader) - silentMs;
    const heardMs = (voter: NodeId): number => this.#heardMs.get(leader)?.get(voter) ?? Number.NEGATIVE_INFINITY;
    const silent = voters.filter((voter) => voter !== leader && heardMs(voter) < sinceMs);
    if (voters.length - silent.length >= majorityOf(voters.length)) return;
    const rest = `of the remaining ${voters.length} it does not hear ${silent.join(', ')}`;
    throw new Violation(this.name, `${leader} removes the voter ${removed}, though ${rest}`);
  }
}
