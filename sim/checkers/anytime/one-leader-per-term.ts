import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';

/**
 * In each term of a cluster at most one node sends append requests, itself or through relays (Ongaro 2014, §3.4:
 * election safety).
 */
export class OneLeaderPerTerm implements Checker {
  readonly name = 'anytime-one-leader-per-term';
  /** By cluster and term. */
  readonly #leaders = new Map<string, Map<number, NodeId>>();
  #highest = 0;
  #leader: NodeId | undefined;

  /** The highest term that had a leader, with that leader. */
  get leader(): { node: NodeId; term: number } | undefined {
    return this.#leader === undefined ? undefined : { node: this.#leader, term: this.#highest };
  }

  /** Number of terms that had a leader. */
  get terms(): number {
    return this.#leaders.values().reduce((sum, { size }) => sum + size, 0);
  }

  sent(from: NodeId, cluster: string, message: Message): void {
    if (message.type !== 'appendRequest') return;
    const { term } = message.body;
    // A relay names the leader for which it passes the request on.
    const node = message.body.leader || from;
    let leaders = this.#leaders.get(cluster);
    if (leaders === undefined) this.#leaders.set(cluster, (leaders = new Map()));
    const leader = leaders.get(term);
    if (leader === undefined) leaders.set(term, node);
    else if (leader !== node)
      throw new Violation(this.name, `${leader} and ${node} both led term ${term} of ${cluster}`);
    if (term > this.#highest) {
      this.#highest = term;
      this.#leader = node;
    }
  }
}
