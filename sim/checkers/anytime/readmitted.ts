import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { Contacts } from '../../oracle/contacts.ts';
import type { Ledger } from '../../oracle/ledger.ts';

/** Time for several join requests, ms. */
const contactMsMax = 3_000;

interface Watched {
  nowMs(): number;
  /** When the entry with this index was proposed, ms. */
  proposedMs(index: number): number;
  leader(): NodeId | undefined;
}

/**
 * The log soon ends the earlier start of a node that has restarted and answers the leader. Nobody suspects such a node,
 * and until then its agents run nowhere.
 */
export class Readmitted implements Checker {
  readonly name = 'anytime-readmitted';
  readonly #members: Ledger['members'];
  readonly #world: Watched;
  readonly #contacts: Contacts;
  /** The boot number of each running process, and when it first introduced itself. */
  readonly #processes = new Map<NodeId, { boot: number; sinceMs: number }>();
  #index = 0;
  /** When the last leader had committed its first entry, ms. It admits nobody before that. */
  #electedMs = 0;

  constructor(members: Ledger['members'], world: Watched) {
    this.#members = members;
    this.#world = world;
    // A node that waits for the comparison of its disk answers only probes, and loses its agents as a silent host.
    this.#contacts = new Contacts(world.nowMs, ['appendReply']);
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message): void {
    if (type === 'hello' && !this.#processes.has(node))
      this.#processes.set(node, { boot: body.boot, sinceMs: this.#world.nowMs() });
  }

  ended(node: NodeId): void {
    this.#processes.delete(node);
  }

  happened(node: NodeId, event: Event): void {
    this.#contacts.happened(node, event);
  }

  /** A later entry shows that the leader could have committed the admission by now. */
  reported(leader: NodeId, { index, kind }: EffectOf<'report'>['report']): void {
    if (index <= this.#index) return;
    this.#index = index;
    if (kind === 'leaderElected') this.#electedMs = this.#world.nowMs();
    if (leader !== this.#world.leader()) return;
    for (const [node, { boot, sinceMs }] of this.#processes) {
      const member = this.#members.get(node);
      if (member?.membership !== 'alive' || member.boot >= boot) continue;
      const heardMs = this.#contacts.sinceMs(leader, node) ?? Number.POSITIVE_INFINITY;
      const forMs = this.#world.proposedMs(index) - Math.max(sinceMs, heardMs, this.#electedMs);
      if (forMs < contactMsMax) continue;
      const text = `start ${boot} of ${node} has answered ${leader} for ${Math.round(forMs)} ms`;
      throw new Violation(
        this.name,
        `${text}, and at entry ${index} the log still lists start ${member.boot} as alive`,
      );
    }
  }
}
