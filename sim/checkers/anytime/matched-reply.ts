import type { Event } from '../../../node/kernel/interface/event.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';

/** The range of the rounds that a node has received from one sender in one term. */
interface Rounds {
  from: NodeId;
  term: number;
  lowest: number;
  highest: number;
}

/**
 * A follower's reply names a round only if it answers a request of the reply's own term. Rounds begin anew when a node
 * restarts, so a leader could take the reply to a request of its earlier term for the confirmation of a read.
 */
export class MatchedReply implements Checker {
  readonly name = 'anytime-matched-reply';
  /** By receiver, since its last start. */
  readonly #received = new Map<NodeId, Rounds[]>();

  started(node: NodeId): void {
    this.#received.set(node, []);
  }

  happened(node: NodeId, event: Event): void {
    if (event.type !== 'message') return;
    const { type, body } = event.message;
    if ((type !== 'appendRequest' && type !== 'snapshotChunk') || body.round === 0) return;
    const { term, round } = body;
    const rounds = this.#roundsOf(node, event.from, term);
    if (rounds === undefined) this.#received.get(node)?.push({ from: event.from, term, lowest: round, highest: round });
    else {
      rounds.lowest = Math.min(rounds.lowest, round);
      rounds.highest = Math.max(rounds.highest, round);
    }
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message, to: NodeId = ''): void {
    if ((type !== 'appendReply' && type !== 'snapshotReply') || body.round === 0) return;
    const { term, round } = body;
    const rounds = this.#roundsOf(node, to, term);
    if (rounds !== undefined && round >= rounds.lowest && round <= rounds.highest) return;
    throw new Violation(
      this.name,
      `${node} answers round ${round} of term ${term}, which it has not received from ${to}`,
    );
  }

  #roundsOf(node: NodeId, from: NodeId, term: number): Rounds | undefined {
    return this.#received.get(node)?.findLast((rounds) => rounds.term === term && rounds.from === from);
  }
}
