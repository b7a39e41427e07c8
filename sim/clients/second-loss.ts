import type { Report } from '../../node/kernel/interface/effect.ts';
import type { AgentView } from '../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Observer } from '../engine/checker.ts';
import type { Losses } from '../oracle/losses.ts';
import type { World } from '../world/world.ts';

const lookEveryMs = 1_000;

/**
 * An operator whose accepted loss names a replica that was destroyed before the decision was committed. The agent is stuck
 * again, and the cluster has to offer another replica, which the operator accepts, too.
 */
export class SecondLoss implements Observer {
  readonly #world: World;
  readonly #losses: Losses;
  #index = 0;

  constructor(world: World, losses: Losses) {
    this.#world = world;
    this.#losses = losses;
  }

  reported(_node: NodeId, { index, kind, details }: Report): void {
    if (kind !== 'agentRecovered' || index <= this.#index) return;
    this.#index = index;
    const { agent, from } = details as { agent: string; from: NodeId };
    if (this.#losses.isLost(from)) this.#lookLater(agent, index);
  }

  #lookLater(agent: string, index: number): void {
    const { ledger } = this.#losses;
    this.#world.timeline.after(lookEveryMs, () => {
      const { wentOnAt, active } = ledger.agents.get(agent) ?? {};
      if (wentOnAt !== index || (active?.epoch ?? 0) > index) return;
      if (ledger.leader !== undefined) this.#acceptAt(ledger.leader, agent);
      this.#lookLater(agent, index);
    });
  }

  #acceptAt(leader: NodeId, agent: string): void {
    const world = this.#world;
    world.request(leader, { type: 'agent', agent, consistency: 'leader' }, ({ outcome }) => {
      const best = outcome?.ok ? (outcome.result as AgentView).stuck?.survivors[0] : undefined;
      if (best === undefined) return;
      const { node: from, epoch, sequence } = best;
      world.act('fault', 'world', `an operator accepts a second loss of ${agent}, and chooses the replica at ${from}`);
      world.request(leader, { type: 'recoverAgent', agent, epoch, sequence, from }, () => {});
    });
  }
}
