import { offers } from '../../../strategies/capability.ts';
import type { LostAgent, SiteLoss } from '../../agents/model/plan.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { SiteAgent, SiteStatus } from './model/account.ts';
import type { Site } from './model/site.ts';

/** Sites that the reason of an agent without a place names. */
const refusalsMax = 4;

/** The room that another site has for agents of home, by its last account. */
class Refuge {
  readonly name: string;
  readonly #status: SiteStatus;
  readonly #nodes: { capabilities: readonly string[]; room: number }[];
  readonly #reserved = new Map<string, number>();
  #agents = 0;

  constructor(name: string, status: SiteStatus) {
    this.name = name;
    this.#status = status;
    const alive = status.nodes.filter(({ isAlive }) => isAlive);
    this.#nodes = alive.map(({ capabilities = [], room = 0 }) => ({ capabilities, room }));
    for (const agent of status.agents) this.#count(agent);
  }

  /** Gives the agent a place; otherwise returns why the site has none. */
  take(agent: SiteAgent): string | undefined {
    const refusal = this.#whyNotAllowed(agent);
    if (refusal !== undefined) return `its owner does not allow ${refusal}`;
    const wanted = agent.needs?.capabilities ?? [];
    const capable = this.#nodes.filter(({ capabilities }) => wanted.every((each) => offers(capabilities, each)));
    const node = capable.find(({ room }) => room > 0);
    if (node === undefined)
      return capable.length === 0 && wanted.length > 0 ? `no node has ${wanted.join(', ')}` : 'no node has room';
    node.room -= 1;
    this.#count(agent);
    return undefined;
  }

  #whyNotAllowed({ type, needs }: SiteAgent): string | undefined {
    const { code, types, runtimes, agentsMax, resources } = this.#status.allow;
    const { runtime = 'worker', resources: amounts = {} } = needs ?? {};
    if (!code && !types.includes(type)) return `the type ${type}`;
    if (!runtimes.includes(runtime)) return `the runtime ${runtime}`;
    if (this.#agents >= agentsMax) return `more than ${agentsMax} agents`;
    const allowed = new Map(Object.entries(resources));
    const isOver = ([name, amount]: [string, number]): boolean =>
      (this.#reserved.get(name) ?? 0) + amount > (allowed.get(name) ?? 0);
    const [scarce] = Object.entries(amounts).find(isOver) ?? [];
    return scarce && `that much ${scarce}`;
  }

  #count({ needs }: SiteAgent): void {
    this.#agents += 1;
    for (const [name, amount] of Object.entries(needs?.resources ?? {}))
      this.#reserved.set(name, (this.#reserved.get(name) ?? 0) + amount);
  }
}

/**
 * Plans the loss of a remote site: where agents like those that are there could be deployed instead. Home comes first,
 * then the other connected sites. `placeAtHome` reserves a node of home for the agent, or says why there is none.
 */
export function planSiteLoss(
  lost: Site,
  sites: readonly Site[],
  placeAtHome: (agent: SiteAgent) => { node: NodeId } | { reason: string },
): SiteLoss {
  const refuges = sites.flatMap(({ name, link, status }) =>
    name === lost.name || link === undefined || status === undefined ? [] : new Refuge(name, status),
  );
  /** Room only shrinks, so an agent is not tried where one with the same needs has found none. */
  const hopeless = new Map<string, string>();
  const placeOf = (agent: SiteAgent): Pick<LostAgent, 'node' | 'site' | 'reason'> => {
    const atHome = placeAtHome(agent);
    if ('node' in atHome) return atHome;
    const kind = JSON.stringify([agent.type, agent.needs]);
    const reason = `at home ${atHome.reason}`;
    if (!hopeless.has(kind)) {
      const refusals: string[] = [];
      for (const refuge of refuges) {
        const refusal = refuge.take(agent);
        if (refusal === undefined) return { site: refuge.name, reason };
        refusals.push(`; at ${refuge.name} ${refusal}`);
      }
      hopeless.set(kind, refusals.slice(0, refusalsMax).join(''));
    }
    return { reason: reason + hopeless.get(kind) };
  };
  return {
    site: lost.name,
    cutSinceMs: lost.link === undefined ? lost.sinceMs : undefined,
    intentsPending: lost.pending.length,
    agents: (lost.status?.agents ?? []).map((agent) => ({ agent: agent.id, type: agent.type, ...placeOf(agent) })),
  };
}
