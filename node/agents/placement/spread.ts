import type { ClusterState, Member } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';

/**
 * The number of sites and machines that some nodes are on: a power cut or the loss of a machine takes one of them at
 * once.
 */
export interface Spread {
  sites: number;
  machines: number;
}

/** The site of a node, and its machine within the site. */
export interface Place {
  site: string;
  machine: string;
}

/** Every choice of holders asks for the places of all members. A node gets a new record whenever it joins. */
const knownPlaces = new WeakMap<Member, Place>();

/** A node that names no machine counts as alone on its own. */
export function placeOf(member: Member): Place {
  let place = knownPlaces.get(member);
  if (place === undefined) {
    const { site, machine } = member.profile;
    knownPlaces.set(member, (place = { site, machine: `${site}\n${machine || member.node}` }));
  }
  return place;
}

/** Places collects the sites and machines of some nodes, to compare other nodes with them. */
export class Places {
  readonly #state: ClusterState;
  readonly #sites = new Set<string>();
  readonly #machines = new Set<string>();

  constructor(state: ClusterState, nodes: readonly NodeId[] = []) {
    this.#state = state;
    for (const node of nodes) this.add(node);
  }

  add(node: NodeId): void {
    const member = this.#state.members.get(node);
    const { site, machine } = member === undefined ? { site: '', machine: `\n${node}` } : placeOf(member);
    this.#sites.add(site);
    this.#machines.add(machine);
  }

  /** Distance of a place from all collected nodes: 2 on another site, 1 on another machine, 0 otherwise. */
  distanceOf({ site, machine }: Place): number {
    if (!this.#sites.has(site)) return 2;
    return this.#machines.has(machine) ? 0 : 1;
  }

  get spread(): Spread {
    return { sites: this.#sites.size, machines: this.#machines.size };
  }
}

/** Whether `count` nodes, chosen from places with the spread `most`, could be further apart than these are. */
export function couldBeFurtherApart({ sites, machines }: Spread, most: Spread, count: number): boolean {
  return sites < Math.min(most.sites, count) || machines < Math.min(most.machines, count);
}

/**
 * What `nodes` are on more of than `others`: sites, whose loss is the greater danger, or machines. Undefined when
 * neither.
 */
export function whatIsFurtherApart(
  state: ClusterState,
  nodes: readonly NodeId[],
  others: readonly NodeId[],
): 'sites' | 'machines' | undefined {
  const a = new Places(state, nodes).spread;
  const b = new Places(state, others).spread;
  if (a.sites !== b.sites) return a.sites > b.sites ? 'sites' : undefined;
  return a.machines > b.machines ? 'machines' : undefined;
}
