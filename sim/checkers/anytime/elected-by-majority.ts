import { decodeConfiguration } from '../../../consensus/configuration.ts';
import { entryKinds } from '../../../consensus/entry.ts';
import { majorityOf } from '../../../consensus/quorum.ts';
import { snapshotRecordIn } from '../../../node/kernel/log/log-records.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { entryOf } from '../../oracle/written.ts';

/**
 * A node leads a term only with the votes of a majority of the voters in its own log. A miscount leads to two leaders in
 * a term only if two candidates make it at the same moment, which few runs show.
 */
export class ElectedByMajority implements Checker {
  readonly name = 'anytime-elected-by-majority';
  readonly #read: (node: NodeId, key: string) => Uint8Array | undefined;
  /** The nodes that have sent their vote, by candidate and term. */
  readonly #votes = new Map<string, Set<NodeId>>();
  /** The last term that each node has led. */
  readonly #ledTerms = new Map<NodeId, number>();

  /** `read` returns the record that a node's disk has under a key now. */
  constructor(read: (node: NodeId, key: string) => Uint8Array | undefined) {
    this.#read = read;
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message, to: NodeId | undefined): void {
    if (type === 'voteReply' && body.granted && !body.pre) {
      const election = `${to} ${body.term}`;
      this.#votes.set(election, (this.#votes.get(election) ?? new Set()).add(node));
    }
    if (type !== 'appendRequest' || body.leader !== '' || this.#ledTerms.get(node) === body.term) return;
    this.#ledTerms.set(node, body.term);
    // The first request of a term follows the last entry with which its sender was elected.
    const voters = this.#votersAt(node, body.previousIndex);
    const votes = this.#votes.get(`${node} ${body.term}`);
    const granters = voters.filter((voter) => voter === node || votes?.has(voter));
    if (voters.length === 0 || granters.length >= majorityOf(voters.length)) return;
    const count = `${granters.length} of ${voters.length} voters (${granters.join(', ')})`;
    throw new Violation(this.name, `${node} leads term ${body.term} with the votes of ${count}`);
  }

  /** The voters by the log on a node's disk up to an index; none if the disk has no such entry or snapshot. */
  #votersAt(node: NodeId, lastIndex: number): readonly NodeId[] {
    const stored = this.#read(node, keys.snapshot);
    const snapshot = stored && snapshotRecordIn(stored);
    for (let index = lastIndex; index > (snapshot?.index ?? 0); index--) {
      const value = this.#read(node, keys.entry(index));
      if (value === undefined) return [];
      const { kind, data } = entryOf(value);
      if (kind === entryKinds.configuration) return decodeConfiguration(data)?.voters ?? [];
    }
    return snapshot !== undefined && snapshot.index <= lastIndex ? snapshot.configuration.voters : [];
  }
}
