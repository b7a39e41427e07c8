import type { Effect, Report } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

/** A registrant after an entry of the log. */
interface Standing {
  state: string;
  via: readonly NodeId[];
}

interface Placed {
  agent: string;
  host: NodeId;
  container?: string;
}

/**
 * An agent is placed only in a registrant that is active at that index of the log, with a host that reaches it. A host
 * that has applied the end of a registrant no longer calls it for a placement from before.
 */
export class ActiveRegistrant implements Checker {
  readonly name = 'anytime-active-registrant';
  /** By registrant and log index. */
  readonly #standings = new Map<string, Map<number, Standing>>();
  /** The placements of remote agents, by epoch. */
  readonly #placements = new Map<number, Placed>();
  /** By node and registrant: the last log index that the node reported with the registrant not active. */
  readonly #closedAt = new Map<string, number>();

  reported(node: NodeId, { index, kind, details }: Report): void {
    if (kind === 'agentPlaced' && details['container'] !== undefined)
      this.#placements.set(index, details as unknown as Placed);
    const { registrant } = details;
    if (typeof registrant !== 'string' || index === 0) return;
    const { via, state: said } = details as unknown as Standing;
    const state = kind === 'registrantRemoved' ? 'removed' : said;
    this.#standings.set(registrant, (this.#standings.get(registrant) ?? new Map()).set(index, { state, via }));
    if (state !== 'active') this.#closedAt.set(`${node} ${registrant}`, index);
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type !== 'startAgent' && effect.type !== 'runTask') return;
    const { agent, epoch } = effect;
    const container = this.#placements.get(epoch)?.container;
    const closedAt = this.#closedAt.get(`${node} ${container}`) ?? 0;
    if (epoch < closedAt)
      throw new Violation(
        this.name,
        `${node} calls ${container} for ${agent} of epoch ${epoch} after entry ${closedAt}`,
      );
  }

  /** Nodes report the entries in any order among each other, so only the end of a run knows the state at each index. */
  finish(): void {
    for (const [epoch, { agent, host, container = '' }] of this.#placements) {
      const standings = this.#standings.get(container) ?? new Map<number, Standing>();
      const last = Math.max(...[...standings.keys()].filter((index) => index < epoch));
      const { state = 'unknown', via = [] } = standings.get(last) ?? {};
      if (state === 'active' && via.includes(host)) continue;
      const wrong = state === 'active' ? `its host ${host} does not reach it` : `it is ${state}`;
      throw new Violation(this.name, `entry ${epoch} places ${agent} in ${container}: ${wrong}`);
    }
  }
}
