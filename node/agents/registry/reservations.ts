import type { Candidate } from '../../../strategies/candidate.ts';
import { whyInfeasible } from '../../../strategies/feasibility.ts';
import type { Need } from '../../../strategies/need.ts';
import type { Reason } from '../../../strategies/reason.ts';
import { Usage } from '../../../strategies/usage.ts';
import { offerOf } from '../../kernel/state/member-table.ts';
import type { NodeId, Profile } from '../../kernel/wire/message.ts';
import { type Needing, needOf } from '../model/constraints.ts';
import type { Migration } from '../model/migration.ts';
import { type RemoteSpec, remoteNeedOf } from '../model/placement-target.ts';
import type { Placement } from './agent-table.ts';

/** The part of an agent's record that says which resources it takes, and on which nodes. */
export interface Placed extends Needing {
  readonly id: string;
  readonly placement?: Pick<Placement, 'host' | 'registrant' | 'lost'> | undefined;
  readonly migration?: Pick<Migration, 'target' | 'epoch' | 'needs' | 'registrant'> | undefined;
  readonly remote?: RemoteSpec | undefined;
  /** The node that has capacity reserved for the agent before its first placement. */
  readonly seat?: NodeId | undefined;
  /** The agent that preempted this one, which has no reservation then. */
  readonly gaveWay?: string | undefined;
}

/** The part of a member's record that matters for placing agents. */
interface PlaceableMember {
  readonly node: NodeId;
  readonly profile: Profile;
  readonly drain?: unknown;
}

/** The nodes with a reservation for an agent: its host and, until the switch, the target of its move. */
export function placesOf({ placement, migration, seat, gaveWay }: Omit<Placed, 'id' | keyof Needing>): NodeId[] {
  if (gaveWay !== undefined) return [];
  const first = placement?.host ?? seat;
  const places = first === undefined ? [] : [first];
  const target = migration?.epoch === undefined ? migration?.target : undefined;
  return target === undefined || places.includes(target) ? places : [...places, target];
}

/** The resources that an agent takes on a node with a reservation for it. */
export function needAt(agent: Placed, node: NodeId): Need {
  const { type, placement, migration } = agent;
  const { capabilities, constraints } = (node !== placement?.host && migration?.needs) || agent;
  return needOf({ type, capabilities, constraints });
}

/** The placement targets with a reservation for a remote agent: its own and, until the switch, the target of its move. */
function targetsOf({ placement, migration, gaveWay }: Placed): string[] {
  const own = placement?.lost === undefined ? placement?.registrant : undefined;
  const target = migration?.epoch === undefined ? migration?.registrant : undefined;
  return gaveWay === undefined ? [...new Set([own, target])].filter((id) => id !== undefined) : [];
}

/** A node as strategies see it, from the log alone: what gossip says differs from node to node. */
export function candidateOf({ node, profile, drain }: PlaceableMember, usage: Usage): Candidate {
  const { name, site, machine, capabilities, agentsMax } = profile;
  const seen = { node, name, site, machine, capabilities, agentsMax, draining: drain !== undefined };
  return withUsage({ ...seen, ...offerOf(profile), cpu: 0, holdsState: false, agents: 0 }, usage);
}

type Taken = Pick<Usage, 'agents' | 'used' | 'portsUsed' | 'byType' | 'agentIds'>;

/** The same node with other agents on it. */
export const withUsage = (candidate: Candidate, { agents, used, portsUsed, byType, agentIds }: Taken): Candidate => ({
  ...candidate,
  agents,
  used,
  portsUsed,
  byType,
  agentIds,
});

/** The resources of each node that the log has given to agents: no later decision can give them to another agent. */
export class Reservations {
  readonly #nodes = new Map<NodeId, Usage>();
  /** Only placement targets that have agents are listed. */
  readonly #targets = new Map<string, Usage>();

  on(node: NodeId): Usage {
    let usage = this.#nodes.get(node);
    if (usage === undefined) this.#nodes.set(node, (usage = new Usage()));
    return usage;
  }

  /** The remote agents in a placement target, and what they take of it. */
  onTarget(id: string): Usage {
    return this.#targets.get(id) ?? new Usage();
  }

  /** Adds or removes the reservations of a remote agent in placement targets. */
  #countRemote(agent: Placed | undefined, change: 'add' | 'remove'): void {
    if (agent?.remote === undefined) return;
    const need = remoteNeedOf(agent.type, agent.remote);
    for (const id of targetsOf(agent)) {
      const usage = this.onTarget(id);
      usage[change](agent.id, need);
      if (usage.agents === 0) this.#targets.delete(id);
      else this.#targets.set(id, usage);
    }
  }

  /** Runs a function that sees the placement targets with other reservations: without those of some agents, and with others. */
  supposing<T>({ without = [], beside = [] }: { without?: Placed[]; beside?: Placed[] }, run: () => T): T {
    for (const agent of without) this.#countRemote(agent, 'remove');
    for (const agent of beside) this.#countRemote(agent, 'add');
    try {
      return run();
    } finally {
      for (const agent of beside) this.#countRemote(agent, 'remove');
      for (const agent of without) this.#countRemote(agent, 'add');
    }
  }

  /** Updates the reservations when the record of an agent is replaced. */
  change(before: Placed | undefined, after: Placed | undefined): void {
    this.#countRemote(before, 'remove');
    this.#countRemote(after, 'add');
    const isSame =
      before?.placement === after?.placement &&
      before?.migration === after?.migration &&
      before?.seat === after?.seat &&
      before?.constraints === after?.constraints;
    if (isSame) return;
    if (before !== undefined)
      for (const node of placesOf(before)) this.on(node).remove(before.id, needAt(before, node));
    if (after !== undefined) for (const node of placesOf(after)) this.on(node).add(after.id, needAt(after, node));
  }

  /** Runs a function that sees the nodes without the agent's reservations. */
  without<T>(agent: Placed, run: () => T): T {
    const there = placesOf(agent)
      .map((node) => ({ usage: this.on(node), need: needAt(agent, node) }))
      .filter(({ usage }) => usage.agentIds.has(agent.id));
    for (const { usage, need } of there) usage.remove(agent.id, need);
    try {
      return run();
    } finally {
      for (const { usage, need } of there) usage.add(agent.id, need);
    }
  }

  /**
   * Why a node cannot take an agent, according to the log; undefined when it can. How a type is spread over sites is
   * checked by the proposer, since that depends on all nodes.
   */
  whyNot(member: PlaceableMember, agent: Placed, wanted: Needing = agent): Reason | undefined {
    return this.without(agent, () => whyInfeasible(candidateOf(member, this.on(member.node)), needOf(wanted)));
  }
}
