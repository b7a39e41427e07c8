import type { AgentView, StatusView } from '../../node/kernel/interface/views.ts';
import type { Message, NodeId } from '../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import { guarded } from '../engine/guard.ts';
import type { Asked, World } from '../world/world.ts';

const reachEachOther = ({ network }: World, one: NodeId, other: NodeId): boolean =>
  network.reaches(one, other) && network.reaches(other, one);

/** Returns the running nodes that are not among `nodes`, but reach some of these. Such a node may stay a member. */
export function partlyReached(world: World, nodes: readonly NodeId[]): NodeId[] {
  const isReached = (node: NodeId): boolean => nodes.some((other) => reachEachOther(world, node, other));
  return world.running.filter((node) => !nodes.includes(node) && isReached(node));
}

const name = 'eventually-settled';
const pollMs = 200;
const manyNodes = 100;
const pollMsPerNode = 5;
const answersMs = 10;
const answerWithinMs = 1_000;

export interface Settled {
  /** Agents that must run, each exactly once. A function is used when the set may change while waiting. */
  wanted: readonly string[] | (() => readonly string[]);
  /** Agents that may or may not run, since their outcome is unknown. */
  excused?: () => readonly string[];
  /** Whether agents may be in a crash loop, as long as they run from time to time. */
  mayFail?: boolean;
  /** Nodes that must agree; all running nodes by default. The views and agents of other nodes are ignored. */
  nodes?: readonly NodeId[];
  /**
   * Number of voters that the cluster is to have. If given, it must also be able to bear as many failures as before:
   * with all voters, and all replicas of each agent.
   */
  votersMax?: number;
  /** Nodes whose invitation gives them no vote. */
  nonVoters?: ReadonlySet<NodeId> | undefined;
  /** Called before each look at the cluster. */
  onLook?: () => void;
}

/**
 * Waits after the faults until the cluster has settled: one leader, equal member views, every wanted agent running
 * exactly once on a living node, and no unwanted instance. Returns how long that took, in ms. Throws with the last
 * reason if it takes longer than `withinMs`.
 */
export function awaitSettled(world: World, settled: Settled | readonly string[], withinMs: number): number {
  const expected: Settled = Array.isArray(settled) ? { wanted: settled } : (settled as Settled);
  // One guard covers the whole wait: a guard for each short step would cost more than the steps themselves.
  return guarded(() => poll(world, expected, withinMs));
}

function poll(world: World, expected: Settled, withinMs: number): number {
  const startMs = world.nowMs;
  const steps = expected.votersMax === undefined ? new Map() : newestSteps(world);
  let reason = 'nothing was asked';
  while (world.nowMs - startMs < withinMs) {
    expected.onLook?.();
    const picture = new Picture(world, expected, steps);
    const requests = picture.nodes.map((node) => world.request(node, { type: 'status' }));
    const endMs = world.nowMs + answerWithinMs;
    while (world.nowMs < endMs && requests.some(({ state }) => state === 'waiting')) world.runFor(answersMs);
    const wrong = picture.whatIsWrong(requests);
    if (wrong === undefined) return world.nowMs - startMs;
    reason = wrong;
    // Each poll costs the square of the number of nodes, so a large cluster is polled less often.
    world.runFor(picture.nodes.length > manyNodes ? picture.nodes.length * pollMsPerNode : pollMs);
  }
  const text = `not settled within ${withinMs} ms: ${reason}`;
  throw world.failure(text, new Violation(name, text));
}

/** Whether an agent's state is on fewer sites or machines than are available for that number of replicas. */
function areTooClose({ nodes }: StatusView, { holders }: AgentView): boolean {
  // A draining node keeps its copies for a while and accepts no new ones.
  if (nodes.some(({ status }) => status === 'draining')) return false;
  const active = nodes.filter(({ status }) => status === 'active');
  const held = active.filter(({ id }) => holders.includes(id));
  const areFew = (placeOf: (node: NodeView) => string): boolean =>
    new Set(held.map(placeOf)).size < Math.min(new Set(active.map(placeOf)).size, holders.length);
  return areFew(({ site }) => site) || areFew(({ site, machine, id }) => `${site} ${machine === '' ? id : machine}`);
}

/** What the cluster still lacks to bear as many failures as it can with its nodes. */
function whatIsMissingIn(
  { nodes, agents }: StatusView,
  wantedAgents: readonly string[],
  votersMax: number,
  nonVoters: ReadonlySet<NodeId> | undefined,
): string | undefined {
  // A draining node gives its vote and its copies away, and accepts no new ones.
  if (nodes.some(({ status }) => status === 'draining')) return undefined;
  const active = nodes.filter(({ status }) => status === 'active');
  const voters = active.filter(({ voter }) => voter).length;
  const eligible = active.filter(({ id }) => !nonVoters?.has(id)).length;
  if (voters < Math.min(votersMax, eligible)) return `only ${voters} of ${eligible} nodes vote`;
  const few = agents.find(
    ({ id, holders, holdersWanted }) =>
      wantedAgents.includes(id) && holders.length < Math.min(holdersWanted, active.length),
  );
  return few && `${few.id} has ${few.holders.length} of ${few.holdersWanted} replicas`;
}

type NodeView = StatusView['nodes'][number];

interface Step {
  epoch: number;
  sequence: number;
}

const isLater = (a: Step, b: Step): boolean => a.epoch > b.epoch || (a.epoch === b.epoch && a.sequence > b.sequence);

/** The latest step of each agent on the disk of any running node. */
function newestSteps(world: World): Map<string, Step> {
  const steps = new Map<string, Step>();
  for (const node of world.running) {
    const { replicas } = world.host(node).disk;
    for (const agent of replicas.agents()) {
      const step = replicas.get(agent) as Step;
      if (isLater(step, steps.get(agent) ?? { epoch: 0, sequence: 0 })) steps.set(agent, step);
    }
  }
  return steps;
}

/** The expected state of the world at one moment. */
class Picture {
  readonly nodes: readonly NodeId[];
  /** Other nodes that reach some of these: they may be members, but the leader does not hear them. */
  readonly #partlyReached: ReadonlySet<NodeId>;
  readonly #world: World;
  readonly #wantedAgents: readonly string[];
  readonly #excusedAgents: readonly string[];
  readonly #mayFail: boolean;
  readonly #votersMax: number | undefined;
  readonly #nonVoters: Settled['nonVoters'];
  /** The steps that the agents had when the wait began. Later ones may always be on their way to a replica. */
  readonly #steps: ReadonlyMap<string, Step>;

  constructor(world: World, settled: Settled, steps: ReadonlyMap<string, Step>) {
    const { wanted, excused, mayFail = false, nodes, votersMax, nonVoters } = settled;
    this.#steps = steps;
    this.#nonVoters = nonVoters;
    this.#world = world;
    this.#votersMax = votersMax;
    this.#mayFail = mayFail;
    this.nodes = nodes ?? world.running;
    this.#partlyReached = new Set(nodes === undefined ? [] : partlyReached(world, nodes));
    this.#wantedAgents = typeof wanted === 'function' ? wanted() : wanted;
    this.#excusedAgents = excused?.() ?? [];
  }

  whatIsWrong(asked: readonly Asked[]): string | undefined {
    const views: StatusView[] = [];
    for (const { node, outcome } of asked) {
      if (outcome?.ok !== true) return `${node} does not tell its status`;
      views.push(outcome.result as StatusView);
    }
    const [first] = views;
    if (first === undefined) return 'no node runs';
    const picture = this.#pictureOf(first);
    for (const view of views) {
      const problem = this.#whatIsWrongIn(view);
      if (problem !== undefined) return `${view.self}: ${problem}`;
      const other = this.#pictureOf(view);
      if (other !== picture) return `${first.self} sees ${picture}, ${view.self} sees ${other}`;
    }
    return this.#whatIsWrongWithInstances(first) ?? this.#missingCopy(first);
  }

  /** The facts on which all nodes must agree. */
  #pictureOf(view: StatusView): string {
    const members = view.nodes.map(({ id, membership, voter }) => `${id} ${membership}${voter ? ' voter' : ''}`).sort();
    const agents = view.agents
      .filter(({ id }) => !this.#excusedAgents.includes(id))
      .map(({ id, host, epoch }) => `${id} on ${host} in ${epoch}`)
      .sort();
    return [`leader ${view.leader?.id} of term ${view.leader?.term}`, ...members, ...agents].join(', ');
  }

  #whatIsWrongIn(view: StatusView): string | undefined {
    if (view.mode !== 'quorum') return 'it hears no majority';
    if (view.leader === undefined || !this.nodes.includes(view.leader.id)) return `leader ${view.leader?.id} is away`;
    const unmatched = new Map(view.nodes.map((node) => [node.id, node]));
    for (const node of this.nodes) {
      const seen = unmatched.get(node);
      unmatched.delete(node);
      if (seen?.status !== 'active' && seen?.status !== 'draining')
        return `it sees ${node}, which runs, as ${seen?.status}`;
      if (seen.exit !== undefined) return `it says why ${node} ended, which runs: ${seen.exit.reason}`;
    }
    for (const { id, membership } of unmatched.values()) {
      if (membership === 'alive' && !this.#partlyReached.has(id)) return `it sees ${id}, which is away, as alive`;
    }
    for (const id of this.#wantedAgents) {
      const agent = view.agents.find((candidate) => candidate.id === id);
      const isWell = agent?.status === 'active' || (this.#mayFail && agent?.status === 'crash_looping');
      if (!isWell) return `agent ${id} is ${agent?.status ?? 'unknown'}: ${agent?.reason}`;
    }
    // An agent that gets another version stays on its host; `eventually-rolled-out` limits how long that takes.
    const moves = ({ host, migration }: AgentView): boolean => migration !== undefined && migration.target !== host;
    const moving = view.agents.find((agent) => moves(agent) && !this.#excusedAgents.includes(agent.id));
    if (moving !== undefined) return `agent ${moving.id} is still on its way to ${moving.migration?.target}`;
    // While the leader does not hear a member, which may be back in a moment, no state moves to be further apart.
    const mayBeClose = this.#partlyReached.size > 0;
    const together = view.agents.find(
      (agent) => !mayBeClose && this.#wantedAgents.includes(agent.id) && areTooClose(view, agent),
    );
    if (together !== undefined)
      return `the holders of ${together.id} are on fewer sites or machines than there could be`;
    const missing =
      this.#votersMax === undefined
        ? undefined
        : whatIsMissingIn(view, this.#wantedAgents, this.#votersMax, this.#nonVoters);
    if (missing !== undefined) return missing;
    const reservations = whatIsWrongWithReservations(view);
    if (reservations !== undefined) return reservations;
    const others = view.agents.filter(
      ({ id }) => !this.#wantedAgents.includes(id) && !this.#excusedAgents.includes(id),
    );
    return others.length > 0 ? `agents that nobody wants: ${others.map(({ id }) => id).join(', ')}` : undefined;
  }

  /** Finds a state on a node that is neither a replica of the agent nor about to become one. */
  #strayState({ agents }: StatusView): string | undefined {
    for (const node of this.nodes) {
      for (const { id, holders, migration, loss, status, epoch: now } of agents) {
        if (status !== 'active' || holders.includes(node) || migration?.target === node) continue;
        const { epoch, sequence } = this.#stepOn(node, id);
        const isGivenUp = loss !== undefined && epoch < now && isLater({ epoch, sequence }, loss);
        if (epoch > 0 && !isGivenUp) return `${node} keeps a state of ${id}, of which it is no holder`;
      }
    }
    return undefined;
  }

  /** Finds a replica without a copy, or with an old one: an epoch and its steps wait only for a majority. */
  #missingCopy({ agents }: StatusView): string | undefined {
    if (this.#votersMax === undefined) return undefined;
    for (const { id, holders, status, epoch = 0 } of agents) {
      if (status !== 'active' || !this.#wantedAgents.includes(id)) continue;
      const lagging = holders.find((node) => this.nodes.includes(node) && this.#stepOn(node, id).epoch < epoch);
      if (lagging !== undefined) return `${lagging} holds ${id}, but has no state of epoch ${epoch} on its disk`;
      const step = this.#steps.get(id);
      if (step?.epoch !== epoch) continue;
      const behind = holders.find((node) => this.nodes.includes(node) && isLater(step, this.#stepOn(node, id)));
      if (behind !== undefined) return `${behind} holds ${id}, but lacks step ${step.sequence} of epoch ${epoch}`;
    }
    return undefined;
  }

  /** The step of an agent on a node's disk; epoch 0 if there is none, or its rows are incomplete. */
  #stepOn(node: NodeId, agent: string): Step {
    const replica = this.#world.host(node).disk.replicas.get(agent);
    return replica?.isComplete ? replica : { epoch: 0, sequence: 0 };
  }

  #whatIsWrongWithInstances(view: StatusView): string | undefined {
    const instances = this.#world.instances().filter(({ node }) => this.nodes.includes(node));
    for (const id of this.#wantedAgents) {
      const there = instances.filter(({ agent }) => agent === id);
      const host = view.agents.find((agent) => agent.id === id)?.host;
      if (host !== undefined && this.#partlyReached.has(host))
        return `${id} stays on ${host}, which the leader does not hear`;
      if (there.length !== 1 || there[0]?.node !== host) {
        return `instances of ${id}: ${there.map(({ node, epoch }) => `${node} in ${epoch}`).join(', ') || 'none'}`;
      }
    }
    const orphan = instances.find(
      ({ agent }) => !this.#wantedAgents.includes(agent) && !this.#excusedAgents.includes(agent),
    );
    const stray = this.#strayRunner(view) ?? this.#strayState(view);
    if (stray !== undefined) return stray;
    return orphan && `an unexpected instance of ${orphan.agent} runs on ${orphan.node}`;
  }

  /** Finds a prepared runner. The move of an excused agent may last until its timeout, and keeps its runner so long. */
  #strayRunner({ agents }: StatusView): string | undefined {
    for (const node of this.nodes) {
      for (const id of this.#world.host(node).runner?.prepared() ?? []) {
        const isMovingHere = agents.find((agent) => agent.id === id)?.migration?.target === node;
        if (!isMovingHere) return `${node} still has a runner prepared for ${id}, which is not moving there`;
        if (!this.#excusedAgents.includes(id)) return `${node} is still prepared for the move of ${id}`;
      }
    }
    return undefined;
  }
}

/**
 * Compares the reservations on each node with the needs of its agents. Agents that move or wait may have reserved more.
 */
function whatIsWrongWithReservations({ nodes, agents }: StatusView): string | undefined {
  for (const { id, membership, reserved } of nodes) {
    if (membership !== 'alive') continue;
    const here = agents.filter(({ host }) => host === id);
    const perhaps = agents.filter(({ host, status, migration }) => host !== id && (migration || status === 'pending'));
    for (const resource of new Set([reserved, ...here.map(resourcesOf)].flatMap((amounts) => Object.keys(amounts)))) {
      const needed = (group: readonly AgentView[]): number =>
        group.reduce((sum, agent) => sum + (resourcesOf(agent)[resource] ?? 0), 0);
      const [amount, least] = [reserved[resource] ?? 0, needed(here)];
      if (amount < least || amount > least + needed(perhaps))
        return `${amount} of ${resource} is reserved on ${id}, whose agents need ${least}`;
    }
  }
  return undefined;
}

/** What an agent needs of its host. A remote agent reserves its resources in its registrant. */
const resourcesOf = ({ constraints, remote }: AgentView): Readonly<Record<string, number>> =>
  (remote ? undefined : constraints?.resources) ?? {};

const lookEveryMs = 100;

/**
 * Every node of a healthy cluster confirms the log, and in a small cluster every two nodes are connected. A majority hides
 * one node or link that never came back, so clients notice it only at the next fault.
 */
export class Connected implements Checker {
  readonly name = 'eventually-connected';
  readonly #confirming = new Set<NodeId>();

  sent(node: NodeId, _cluster: string, { type, body }: Message): void {
    const confirms = type === 'appendReply' ? body.success : type === 'appendRequest' && body.leader === '';
    if (confirms) this.#confirming.add(node);
  }

  /** `isFullMesh`: the cluster is so small that each node keeps a connection to every other. */
  await(world: World, isFullMesh: boolean, withinMs: number): void {
    this.#confirming.clear();
    const untilMs = world.nowMs + withinMs;
    for (let wrong = this.#whatIsWrong(world, isFullMesh); wrong; wrong = this.#whatIsWrong(world, isFullMesh)) {
      const text = `${wrong} after ${withinMs} ms without a fault`;
      if (world.nowMs >= untilMs) throw world.failure(text, new Violation(this.name, text));
      world.runFor(lookEveryMs);
    }
  }

  #whatIsWrong({ running, network }: World, isFullMesh: boolean): string | undefined {
    if (running.length < 2) return undefined;
    for (const node of running) {
      if (!this.#confirming.has(node)) return `${node} has acknowledged no append request`;
      const missing = isFullMesh && running.find((other) => other !== node && !network.isConnected(node, other));
      if (missing) return `${node} is not connected to ${missing}`;
    }
    return undefined;
  }
}
