import { majorityOf } from '../../consensus/quorum.ts';
import type { Effect, EffectOf } from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import type { Outcome, Results } from '../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import { demandOf, requestsTo } from '../world/demand.ts';
import { HostedEpochs, type Ledger } from '../world/oracle/ledger.ts';
import { memberChanges } from '../world/oracle/written.ts';
import type { World } from '../world/world.ts';

/** A placement that became active this recently was not active yet when the leader decided that the drain was done. */
const justNowMs = 1_000;

interface Watched {
  nowMs(): number;
  replicaOn(node: NodeId, agent: string): { epoch: number } | undefined;
  /** Whether an older copy has replaced the node's disk. */
  isOlder(node: NodeId): boolean;
  /** Whether the node's disk is lost or quarantined. */
  isLost(node: NodeId): boolean;
}

interface Details {
  node: NodeId;
  agent: string;
  stopping?: boolean;
  draining?: boolean;
  /** Members that were forgotten, since they were gone for long. */
  nodes?: readonly NodeId[];
}

/**
 * A node whose drain is reported as done may be lost for good. Without that node, and without all others whose drain is
 * done, the state of each active agent is on the disks of a majority of its replicas. A drain lasts until an operator
 * ends it, even if the node starts again.
 */
export class Drained implements Checker {
  readonly name = 'anytime-drained';
  readonly #ledger: Ledger;
  readonly #world: Watched;
  readonly #drainedNodes = new Set<NodeId>();
  /** Nodes that an operator drains. A node that drains only because it stops starts again without a drain. */
  readonly #askedNodes = new Set<NodeId>();
  readonly #stoppingNodes = new Set<NodeId>();
  readonly #deadNodes = new Set<NodeId>();
  readonly #activeMs = new Map<string, number>();
  #index = 0;

  constructor(ledger: Ledger, world: Watched) {
    this.#ledger = ledger;
    this.#world = world;
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (index <= this.#index) return;
    this.#index = index;
    const { node, agent, stopping = false, draining = false, nodes = [] } = details as unknown as Details;
    // The log refuses a second stop, so a further drain of a node that stops is an operator's.
    const isStop = stopping && !this.#stoppingNodes.has(node);
    if (kind === 'drainBegun' && isStop) this.#stoppingNodes.add(node);
    else if (kind === 'drainBegun') this.#askedNodes.add(node);
    else if (kind === 'drainUndone') this.#askedNodes.delete(node);
    else if (kind === 'membersForgotten') for (const gone of nodes) this.#askedNodes.delete(gone);
    else if (kind === 'memberJoined' && this.#askedNodes.has(node) !== draining) {
      const what = draining ? 'with a drain that no operator has asked for' : 'and its drain is forgotten';
      throw new Violation(this.name, `${node} started again, ${what}`);
    }
    if (kind === 'memberJoined' || kind === 'drainUndone') this.#stoppingNodes.delete(node);
    if (kind === 'memberDead') this.#deadNodes.add(node);
    if (kind === 'memberJoined') this.#deadNodes.delete(node);
    if (kind === 'agentActive') this.#activeMs.set(agent, this.#world.nowMs());
    if (kind === 'drainBegun' || kind === 'drainUndone' || kind === 'memberJoined') this.#drainedNodes.delete(node);
    if (kind !== 'drainDone') return;
    this.#drainedNodes.add(node);
    for (const id of this.#ledger.agents.keys()) this.#judge(node, id);
  }

  #judge(node: NodeId, agent: string): void {
    const { placement, active, wasPending } = this.#ledger.agents.get(agent) ?? {};
    // An agent that no node can take has no known location for its state, and a drain does not wait for it.
    if (placement === undefined || wasPending === true) return;
    if (placement.epoch !== active?.epoch || !active.holders.includes(node)) return;
    const { epoch, holders } = active;
    // The leader cannot know yet that such a replica has lost the state.
    if (holders.some((replica) => this.#world.isOlder(replica))) return;
    if (holders.some((replica) => this.#world.isLost(replica) && !this.#deadNodes.has(replica))) return;
    if (this.#world.nowMs() - (this.#activeMs.get(agent) ?? 0) < justNowMs) return;
    const having = holders.filter(
      (replica) => !this.#drainedNodes.has(replica) && this.#world.replicaOn(replica, agent)?.epoch === epoch,
    );
    if (having.length > holders.length / 2) return;
    const where = `on ${having.length} of ${holders.length} holders without it`;
    throw new Violation(this.name, `${node} may be switched off, and the state of ${agent} is ${where}`);
  }
}

interface Stop {
  /** Time of the first request, by the clock of the node that has to stop. */
  askedMs: number;
  count: number;
}

/**
 * A node that is asked to stop ends only when its agents run elsewhere and the log says that it left, as long as it
 * reaches a node that goes on. It may end earlier when its time is over, or when it is asked a second time.
 */
export class HandedOver implements Checker {
  readonly name = 'anytime-handed-over';
  readonly #ledger: Ledger;
  readonly #clockMs: (node: NodeId) => number;
  readonly #leaveTimeoutMs: number;
  readonly #hosted = new HostedEpochs();
  readonly #stops = new Map<NodeId, Stop>();
  /** The open connections of each node, without those that opened after its decision to exit. */
  readonly #connectedNodes = new Map<NodeId, Set<NodeId>>();
  /** Nodes that have decided to exit. A slow disk can delay the exit without limit. */
  readonly #exiting = new Set<NodeId>();
  /** Log index of the last decision about each member. */
  readonly #log = new Map<NodeId, number>();
  /** The last log index that each node has applied since its start, as far as its reports show. */
  readonly #applied = new Map<NodeId, number>();

  constructor(ledger: Ledger, clockMs: (node: NodeId) => number, leaveTimeoutMs: number) {
    this.#ledger = ledger;
    this.#clockMs = clockMs;
    this.#leaveTimeoutMs = leaveTimeoutMs;
  }

  started(node: NodeId): void {
    this.#hosted.started(node);
    this.#stops.delete(node);
    this.#connectedNodes.set(node, new Set());
    this.#exiting.delete(node);
    this.#applied.delete(node);
  }

  happened(node: NodeId, event: Event): void {
    if (event.type === 'connected' && !this.#exiting.has(node)) this.#connectedNodes.get(node)?.add(event.node);
    else if (event.type === 'disconnected') this.#connectedNodes.get(node)?.delete(event.node);
    else if (event.type === 'stop') {
      const { askedMs = this.#clockMs(node), count = 0 } = this.#stops.get(node) ?? {};
      this.#stops.set(node, { askedMs, count: count + 1 });
    }
  }

  queued(node: NodeId, { type }: Effect): void {
    if (type === 'exit') this.#exiting.add(node);
  }

  reported(node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    this.#applied.set(node, Math.max(index, this.#applied.get(node) ?? 0));
    const member = String(details['node']);
    if (memberChanges.has(kind)) this.#log.set(member, Math.max(index, this.#log.get(member) ?? 0));
  }

  did(node: NodeId, effect: Effect): void {
    this.#hosted.did(node, effect);
    const stop = this.#stops.get(node);
    if (effect.type !== 'exit' || effect.code !== 0 || stop === undefined || stop.count > 1) return;
    if (this.#clockMs(node) - stop.askedMs >= this.#leaveTimeoutMs) return;
    const left = [...this.#ledger.agents.keys()].find((agent) => this.#runsOn(node, agent));
    const next = [...(this.#connectedNodes.get(node) ?? [])].find((other) => this.#goesOn(other, node));
    if (next === undefined) return;
    const text = `${node} was asked to stop and ended`;
    if (left !== undefined) throw new Violation(this.name, `${text} with ${left}, though ${next} goes on`);
    // The leader lets a node go once its vote and its replicas are elsewhere. A node that was dead may not know yet that
    // it is a member again.
    if (this.#ledger.members.get(node)?.membership === 'alive' && this.#knowsAbout(node, node))
      throw new Violation(this.name, `${text} before the leader let it go, though ${next} goes on`);
  }

  #runsOn(node: NodeId, agent: string): boolean {
    const { placement, active } = this.#ledger.agents.get(agent) ?? {};
    if (placement?.host !== node || active?.epoch !== placement.epoch) return false;
    return this.#hosted.of(node, agent).includes(placement.epoch);
  }

  /** Whether a member goes on, and the node that ends knows it: it may have been cut off since the last decision. */
  #goesOn(node: NodeId, ending: NodeId): boolean {
    const member = this.#ledger.members.get(node);
    if (member?.membership !== 'alive' || member.draining) return false;
    return this.#knowsAbout(node, ending);
  }

  /** Whether a node has applied the last decision about a member. */
  #knowsAbout(member: NodeId, node: NodeId): boolean {
    return (this.#log.get(member) ?? 0) <= (this.#applied.get(node) ?? 0);
  }
}

const lookEveryMs = 100;

/** The drain of a node in a healthy cluster. */
export interface Drain {
  ledger: Ledger;
  node: NodeId;
  /** Members whose invitation gave them no vote. */
  nonVoters: ReadonlySet<NodeId> | undefined;
  /** Whether an agent's state cannot be recovered even with all nodes. */
  isLost(agent: string): boolean;
}

/**
 * The drain must be shown as done, which `conclave drain --wait` waits for. `anytime-drained` judges whether it is.
 * `deleteForks`: what the operator does when the drain asks for it, for the agent that it names.
 */
export function expectDrainDone(
  world: World,
  drain: Drain,
  withinMs: number,
  deleteForks: (agent: string) => void,
): void {
  const { node } = drain;
  const { ask } = requestsTo(world, world.random.fork('end of the drain'), { nodes: world.nodes, canRun: () => true });
  let waitsFor: readonly string[] = [];
  const isDone = (outcome: Outcome): boolean => {
    const view = outcome.ok ? (outcome.result as Results['nodes']).find(({ id }) => id === node)?.drain : undefined;
    waitsFor = view?.waitsFor ?? waitsFor;
    for (const what of view?.waitsFor ?? []) {
      const agent = /when forks are deleted: "conclave forks (\S+)"/.exec(what)?.[1];
      if (agent !== undefined) deleteForks(agent);
    }
    return view?.done === true;
  };
  const attempt = ask({ type: 'nodes', consistency: 'leader' }, isDone);
  const demand = demandOf(`the drain of ${node} is done`, attempt, () => !mayWait(drain));
  for (const untilMs = world.nowMs + withinMs; !demand.isMet(); world.runFor(lookEveryMs)) {
    if (world.nowMs < untilMs) continue;
    const text = `this did not hold within ${withinMs} ms: ${demand.what}; it waits for ${waitsFor.join('; ')}`;
    throw world.failure(text, new Violation('eventually-drained', text));
  }
}

/**
 * A drain waits for a majority of voters and of replicas without the node, for an agent that no other node can take,
 * and for the state of an agent that does not run, since only a host copies a state.
 */
export function mayWait({ ledger, node, nonVoters, isLost }: Drain): boolean {
  const others = [...ledger.members].flatMap(([other, { membership, draining }]) =>
    membership === 'alive' && !draining ? [other] : [],
  );
  if (ledger.voters.includes(node) && others.filter((other) => !nonVoters?.has(other)).length < 2) return true;
  return [...ledger.agents].some(([agent, { placement, before, active }]) => {
    if (![placement ?? before, active].some((one) => one?.holders.includes(node))) return false;
    if (placement === undefined || ledger.waits(agent) || isLost(agent)) return true;
    return placement.host === node || others.length < majorityOf(placement.holders.length);
  });
}
