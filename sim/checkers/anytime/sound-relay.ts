import type { RelayReport } from '../../../consensus/message.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';

/** Assignments that are kept for each relay. A report on an older one is not judged. */
const assignmentsMax = 16;

interface Relayed {
  /** The learners of each assignment, by term and serial. */
  assignments: Map<string, readonly NodeId[]>;
  /** The highest index that each learner has confirmed to this relay. */
  confirmed: Map<NodeId, number>;
}

/**
 * A relay's report lists only the learners that differ from the rest. Every learner of its assignment that it leaves out has
 * answered it, and confirmed the entries that the report claims for the rest.
 */
export class SoundRelay implements Checker {
  readonly name = 'anytime-sound-relay';
  readonly #relays = new Map<NodeId, Relayed>();

  sent(node: NodeId, _cluster: string, { type, body }: Message, to: NodeId = ''): void {
    if (type === 'appendReply') this.#confirm(to, node, body.success ? body.matchIndex : 0);
    else if (type === 'snapshotReply') this.#confirm(to, node, body.installed ? body.index : 0);
    else if (type === 'relayReport') this.#judge(node, body);
    else if (type === 'relay' && body.children.length > 0)
      this.#assign(to, `${body.term}/${body.serial}`, body.children);
  }

  #assign(relay: NodeId, name: string, learners: readonly NodeId[]): void {
    const known = this.#relays.get(relay) ?? { assignments: new Map(), confirmed: new Map() };
    this.#relays.set(relay, known);
    const [oldest] = known.assignments.set(name, learners).keys();
    if (known.assignments.size > assignmentsMax) known.assignments.delete(oldest);
  }

  #confirm(relay: NodeId, learner: NodeId, index: number): void {
    const confirmed = this.#relays.get(relay)?.confirmed;
    confirmed?.set(learner, Math.max(index, confirmed.get(learner) ?? 0));
  }

  #judge(relay: NodeId, { term, children, rest }: RelayReport): void {
    const known = this.#relays.get(relay);
    if (rest === undefined || known === undefined) return;
    for (const learner of known.assignments.get(`${term}/${rest.serial}`) ?? []) {
      const confirmed = known.confirmed.get(learner);
      if ((confirmed ?? -1) >= rest.matchIndex || children.some(({ id }) => id === learner)) continue;
      const truth = confirmed === undefined ? 'never answered it' : `confirmed only ${confirmed}`;
      throw new Violation(
        this.name,
        `${relay} reports that ${learner} has entry ${rest.matchIndex}, but that ${truth}`,
      );
    }
  }
}
