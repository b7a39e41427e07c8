import type { Event } from '../../../node/kernel/interface/event.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { Ledger } from '../../oracle/ledger.ts';

/**
 * A host continues for 1.2 s after it last heard a leader, a leader leads for 1.2 s after a majority last answered,
 * and frames may be under way for 2 s. The limit is about twice the sum.
 */
const graceMs = 8_000;

/**
 * A node without a majority acknowledges no task of a fenced agent. The world knows which node heard which, and when
 * by the receiver's own clock: a node has contact when it heard a node that had heard a majority of the voters. In a large
 * cluster most nodes hear the leader through a relay.
 */
export class MajorityOnly implements Checker {
  readonly name = 'anytime-majority-only';
  readonly #ledger: Ledger;
  readonly #clockMs: (node: NodeId) => number;
  /** When each node last heard each other node, by the receiver's clock, in ms. */
  readonly #heardMs = new Map<NodeId, Map<NodeId, number>>();

  constructor(ledger: Ledger, clockMs: (node: NodeId) => number) {
    this.#ledger = ledger;
    this.#clockMs = clockMs;
  }

  happened(node: NodeId, event: Event): void {
    if (event.type !== 'message') return;
    let heard = this.#heardMs.get(node);
    if (heard === undefined) this.#heardMs.set(node, (heard = new Map()));
    const nowMs = this.#clockMs(node);
    const { from, message } = event;
    heard.set(from, nowMs);
    if (message.type !== 'appendRequest' || message.body.leader === '') return;
    // A relayed request counts as contact with the leader, at the time when the relay itself last heard the leader.
    const { leader } = message.body;
    const ageMs = this.#clockMs(from) - (this.#heardMs.get(from)?.get(leader) ?? Number.NEGATIVE_INFINITY);
    if (nowMs - ageMs > (heard.get(leader) ?? Number.NEGATIVE_INFINITY)) heard.set(leader, nowMs - ageMs);
  }

  sent(node: NodeId, _cluster: string, message: Message): void {
    if (message.type !== 'taskAnswer' || message.body.refusal !== '') return;
    // Provisional answers of autonomous agents are judged by `anytime-branch`.
    if (message.body.branch !== undefined) return;
    const { voters } = this.#ledger;
    const hasMajority = (one: NodeId, withinMs: number): boolean => {
      const heard = this.#heardBy(one, withinMs);
      return voters.filter((voter) => voter === one || heard.has(voter)).length > voters.length / 2;
    };
    if (hasMajority(node, graceMs)) return;
    if ([...this.#heardBy(node, graceMs)].some((other) => hasMajority(other, 2 * graceMs))) return;
    const { task, agent } = message.body;
    throw new Violation(this.name, `${node} answered ${task} of ${agent}, cut off from a majority for ${graceMs} ms`);
  }

  #heardBy(node: NodeId, withinMs: number): Set<NodeId> {
    const nowMs = this.#clockMs(node);
    const heard = [...(this.#heardMs.get(node) ?? [])].filter(([, atMs]) => nowMs - atMs <= withinMs);
    return new Set(heard.map(([other]) => other));
  }
}
