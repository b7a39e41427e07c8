import { offers } from '../../../strategies/capability.ts';
import type { Copy, Federation, PlaceHere } from '../../agents/model/federation.ts';
import type { LostAgent, SiteLoss } from '../../agents/model/plan.ts';
import { type ConclaveError } from '../../kernel/model/errors.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { sitesErrors } from './codes.ts';
import type { HomeCommand, Site, SiteAgent, SiteStatus } from './model.ts';
import { atSite, type HomeState, homeOf, isMoving, movesOf, type SiteTable, sitesOf } from './state.ts';

const groupMembers = new WeakMap<SiteStatus, ReadonlySet<string>>();

/** The members of groups at a site. Every message asks for them, so they are collected once for each status. */
function groupMembersIn(status: SiteStatus | undefined): ReadonlySet<string> {
  if (status === undefined) return new Set();
  if (!groupMembers.has(status))
    groupMembers.set(status, new Set(status.agents.flatMap(({ id, group }) => (group === undefined ? [] : id))));
  return groupMembers.get(status) as ReadonlySet<string>;
}

/** The slice as the domain of agents sees it: agents at sites are away, and at a site those of home are guests. */
export class SiteFederation implements Federation {
  readonly guests: ReadonlySet<string>;
  readonly guestTypes: Set<string>;
  readonly #state: ClusterState;
  readonly #sites: SiteTable;
  readonly #home: HomeState;

  constructor(state: ClusterState) {
    this.#state = state;
    this.#sites = sitesOf(state);
    this.#home = homeOf(state);
    this.guests = this.#home.agents;
    this.guestTypes = this.#home.types;
  }

  isAway(name: string): boolean {
    return atSite(this.#state, name) !== undefined;
  }

  reservesName(name: string): boolean {
    return this.#sites.ofAgent(name) !== undefined;
  }

  /**
   * `<site>:<agent>` becomes `<agent>`, wherever that agent is now, since it may move while a message is under way. Only
   * members of groups, which never move, have namesakes at other sites; these stay apart, so that one cut link does not
   * hold up the messages for all of them.
   */
  receiverOf(name: string): string {
    const sites = this.#sites;
    const colon = name.indexOf(':');
    if (colon === -1 || (sites.size === 0 && !this.takesGuests)) return name;
    if (this.#state.modules.systemTypeOf(name)?.relay || this.#state.agents.has(name) || this.reservesName(name))
      return name;
    const [prefix, agent] = [name.slice(0, colon), name.slice(colon + 1)];
    const site = sites.get(prefix);
    // A site does not know the names of home's other sites.
    if (site === undefined) return this.takesGuests ? agent : name;
    const named = sites.ofAgent(agent);
    if (named?.site === site) return agent;
    return [site, named?.site].some((each) => groupMembersIn(each?.status).has(agent)) ? name : agent;
  }

  versionsAway(type: string): number[] {
    const away = this.#sites.values().flatMap(({ named = [] }) => named.filter((agent) => agent.type === type));
    return away.flatMap(({ moved }) => (moved === undefined ? [] : [moved.version])).toArray();
  }

  get takesGuests(): boolean {
    return this.#home.record !== undefined;
  }

  /** At a site, `<site>:<agent>` with the site's own name means the agent that it means at home. */
  guestNamed(name: string): string | undefined {
    if (this.guests.has(name)) return name;
    const prefix = `${this.#home.record?.site}:`;
    const plain = name.slice(prefix.length);
    return name.startsWith(prefix) && this.guests.has(plain) ? plain : undefined;
  }

  agentSealedBy(draft: { kind: string }): string | undefined {
    const command = draft as HomeCommand;
    const order = command.kind === 'homeIntent' ? command.intent.order : undefined;
    return order?.kind === 'moveSeal' ? order.name : undefined;
  }

  /** Home can delete only its own agents, so it cannot close those of the site's owner either. */
  deletionBy(draft: { kind: string }): ReturnType<Federation['deletionBy']> {
    const command = draft as HomeCommand;
    if (command.kind !== 'homeIntent' || command.refusal !== undefined) return undefined;
    const { order } = command.intent;
    const { groups } = this.#home;
    if (order.kind === 'deploy' || order.kind === 'scale') {
      const { group, replicas, ifReplicas } = order;
      return groups.has(group) ? { group, replicas, ifReplicas } : undefined;
    }
    if (order.kind !== 'delete') return undefined;
    if (order.isAgent !== true && groups.has(order.name)) return { group: order.name, replicas: 0 };
    return this.guests.has(order.name) ? { agent: order.name } : undefined;
  }

  isMoveOpen(move: number): boolean {
    return movesOf(this.#state).open.some(({ id }) => id === move);
  }

  isPinned(copy: Copy): boolean {
    return isMoving(this.#state, copy.id) || (copy.sealedFor !== undefined && !this.isOrphaned(copy));
  }

  isOrphaned({ id, sealedFor }: Copy): boolean {
    return sealedFor !== undefined && !(this.takesGuests && this.guests.has(id)) && !this.isMoveOpen(sealedFor);
  }

  hasCluster(name: string): boolean {
    return this.#sites.get(name) !== undefined;
  }

  planLoss(name: string, placeHere: PlaceHere): SiteLoss | ConclaveError {
    const site = this.#sites.get(name);
    if (site === undefined) return sitesErrors.remoteSiteUnknown({ site: name });
    return planSiteLoss(site, [...this.#sites.values()], placeHere);
  }
}

/** Sites that the reason of an agent without a place names. */
const refusalsMax = 4;

/** The capacity that another site has for agents of home, by its last status report. */
class FallbackSite {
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
function planSiteLoss(lost: Site, sites: readonly Site[], placeAtHome: PlaceHere): SiteLoss {
  const fallbacks = sites.flatMap(({ name, link, status }) =>
    name === lost.name || link === undefined || status === undefined ? [] : new FallbackSite(name, status),
  );
  /** Capacity only shrinks, so an agent is not tried where one with the same needs has found none. */
  const hopeless = new Map<string, string>();
  const placeOf = (agent: SiteAgent): Pick<LostAgent, 'node' | 'site' | 'reason'> => {
    const atHome = placeAtHome(agent);
    if ('node' in atHome) return atHome;
    const kind = JSON.stringify([agent.type, agent.needs]);
    const reason = `at home ${atHome.reason}`;
    if (!hopeless.has(kind)) {
      const refusals: string[] = [];
      for (const fallback of fallbacks) {
        const refusal = fallback.take(agent);
        if (refusal === undefined) return { site: fallback.name, reason };
        refusals.push(`; at ${fallback.name} ${refusal}`);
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
