import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { DeadMembers } from '../../kernel/membership/dead-members.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import type { AgentRecord, ClusterState, Member } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { delayAfter } from '../../lib/backoff.ts';
import type { Changes } from '../../lib/change-feed.ts';
import { type AgentLoss, isSuperseded } from '../model/agent-loss.ts';
import { startMsMax } from '../model/agent-type.ts';
import type { FenceView } from '../model/inspection.ts';

/** A member as the last pass saw it. `since` changes with each death, return and restart. */
interface MemberSeen {
  since: number;
  drains: boolean;
  isSilent: boolean;
  isEngineDown: boolean;
}

/**
 * WorkQueue holds the agents that the leader has to reconcile, so that a pass costs nothing for settled agents. As in
 * the controllers of Kubernetes, an agent enters when its record changes or something happens to one of its replicas,
 * and leaves when a pass finds nothing to do for it.
 *
 * A new input of `nextStep` needs a trigger here. There is deliberately no slow pass over all agents, which would hide
 * a forgotten trigger from the checker `eventually-settled`, and turn it into a delay of minutes in a large cluster.
 */
export class WorkQueue {
  readonly #state: ClusterState;
  readonly #deadMembers: Pick<DeadMembers, 'silent'>;
  readonly #loads: Pick<LoadBoard, 'of' | 'watch'>;
  readonly #memberChanges: Changes;
  readonly #loadChanges: Changes;
  #silent: ReadonlySet<NodeId> = new Set();
  readonly #ids = new Set<string>();
  readonly #members = new Map<NodeId, MemberSeen>();

  constructor(state: ClusterState, deadMembers: Pick<DeadMembers, 'silent'>, loads: Pick<LoadBoard, 'of' | 'watch'>) {
    this.#state = state;
    this.#deadMembers = deadMembers;
    this.#loads = loads;
    this.#memberChanges = state.members.watch();
    this.#loadChanges = loads.watch();
  }

  /** The next `look` adds all agents. */
  requeueAll(): void {
    this.#state.agents.forget(this);
    this.#memberChanges.forget();
    this.#ids.clear();
    this.#members.clear();
  }

  /** Adds the agents that changed, and those of members that changed, since the last call. */
  look(): void {
    const { agents, members } = this.#state;
    for (const id of agents.takeChanges(this) ?? this.#allIds()) {
      if (agents.has(id)) this.#ids.add(id);
      else this.#ids.delete(id);
    }
    const before = this.#silent;
    this.#silent = new Set(this.#deadMembers.silent());
    const changed = [...this.#memberChanges.take(this.#members), ...this.#loadChanges.take(this.#members)];
    for (const node of [...changed, ...before, ...this.#silent]) {
      const member = members.get(node);
      if (member === undefined) this.#members.delete(node);
      else if (this.#hasChanged(member)) this.add(agents.idsOn(node));
    }
  }

  #allIds(): Iterable<string> {
    this.#ids.clear();
    return this.#state.agents.keys();
  }

  #hasChanged({ node, since, drain }: Member): boolean {
    const seen = this.#members.get(node);
    const drains = drain !== undefined;
    const isSilent = this.#silent.has(node);
    const isEngineDown = this.#loads.of(node)?.engineDown === true;
    const isSame =
      seen?.since === since &&
      seen.drains === drains &&
      seen.isSilent === isSilent &&
      seen.isEngineDown === isEngineDown;
    if (!isSame) this.#members.set(node, { since, drains, isSilent, isEngineDown });
    return !isSame;
  }

  add(ids: Iterable<string>): void {
    for (const id of ids) if (this.#state.agents.has(id)) this.#ids.add(id);
  }

  /** Removes an agent that needs no decision until it, one of its replicas or the whole cluster changes. */
  remove(id: string): void {
    this.#ids.delete(id);
  }

  /** The queued agents, oldest first. */
  agents(): AgentRecord[] {
    return this.#state.agents.named(this.#ids);
  }
}

interface PendingPlacement {
  epoch: number;
  /** When this leader first saw that the placement is not active yet, or last saw `copyProgress` grow. */
  sinceMs: number;
  copyProgress: number;
  /** Number of this placement in a row of late ones, from 1. */
  attempt: number;
  isLate: boolean;
}

/** Longest timeout, ms, however large a state is and however slow the network. */
const withinMsMax = 3_600_000;

/**
 * PlacementTimeouts finds placements that did not become active in time. The time counts anew while rows are being
 * copied, and doubles after each late placement of an agent, since a slow network may need it.
 */
export class PlacementTimeouts {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #inFlight = new Map<string, PendingPlacement>();

  constructor(context: Context, state: ClusterState) {
    this.#context = context;
    this.#state = state;
  }

  /** Whether the agent's placement, which is not active, has timed out and needs a new decision. */
  isLate({ id: agent, type, placement }: AgentRecord, copyProgress: number): boolean {
    const { epoch = 0 } = placement ?? {};
    const { nowMs, settings } = this.#context;
    const known = this.#inFlight.get(agent);
    if (known?.epoch === epoch) {
      if (copyProgress > known.copyProgress) Object.assign(known, { copyProgress, sinceMs: nowMs });
      const msMin = settings.recoveryTimeoutMs + startMsMax(this.#state.types.get(type));
      known.isLate = nowMs - known.sinceMs >= delayAfter(known.attempt, { msMin, msMax: withinMsMax });
      return known.isLate;
    }
    const attempt = known?.isLate ? known.attempt + 1 : 1;
    this.#inFlight.set(agent, { epoch, sinceMs: nowMs, copyProgress, attempt, isLate: false });
    return false;
  }

  /** Ends the timeouts of agents that have become active, or were deleted. */
  look(): void {
    for (const id of this.#inFlight.keys()) {
      const agent = this.#state.agents.get(id);
      if (agent === undefined || agent.active?.epoch === agent.placement?.epoch) this.#inFlight.delete(id);
    }
  }
}

interface Fence {
  /** Log index of the operator's decision. */
  index: number;
  /** When this leader first saw the decision in the log. */
  sinceMs: number;
  isOver: boolean;
  askMs: number;
}

type Superseded = AgentRecord & { readonly loss: AgentLoss };

/**
 * LossDelay delays the placement of an agent that an operator let continue without most of its replicas. Too few
 * replicas are left to fence earlier hosts by sealing, so the agent waits until no host of an earlier epoch
 * acknowledges any more. The time counts from when this leader saw the decision in the log, so a new leader starts it
 * again.
 *
 * The wait ends early if the former host confirms that it has read the decision, has restarted, or is the leader. Its
 * death in the log proves nothing, since it may be running behind a partition.
 */
export class LossDelay {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #fences = new Map<string, Fence>();

  constructor(context: Context, state: ClusterState) {
    this.#context = context;
    this.#state = state;
  }

  isOver(agent: AgentRecord): boolean {
    return !isWaiting(agent) || this.#leftMs(agent) === 0;
  }

  /** What the agent waits for; undefined when it does not wait for an earlier host. */
  of(agent: AgentRecord): FenceView | undefined {
    const host = agent.active?.host;
    if (host === undefined || !isWaiting(agent)) return undefined;
    const leftMs = Math.ceil(this.#leftMs(agent));
    if (leftMs === 0) return undefined;
    const hostName = nameOf(this.#state, host);
    const seconds = Math.ceil(leftMs / 1_000);
    const text = `it waits at most ${seconds} s until its previous host, ${hostName}, has certainly stopped`;
    return { host, hostName, leftMs, text };
  }

  /** The host that ran the agent confirms that it has read the decision. */
  onOver(from: NodeId, { agent: id, index }: MessageOf<'fenceOver'>): void {
    const fence = this.#fences.get(id);
    if (fence?.index === index && this.#state.agents.get(id)?.active?.host === from) fence.isOver = true;
  }

  tick(): void {
    const { nowMs, settings, out } = this.#context;
    for (const agent of this.#state.agents.unsettled()) {
      if (!isWaiting(agent)) continue;
      const { id, active, loss } = agent;
      const fence = this.#fenceOf(agent);
      if (active === undefined || nowMs < fence.askMs || this.#leftMs(agent) === 0) continue;
      fence.askMs = nowMs + settings.holderRetryMs;
      out.sendUrgent(active.host, { type: 'fenceAsk', body: { agent: id, index: loss.index } });
    }
    for (const id of this.#fences.keys()) {
      const agent = this.#state.agents.get(id);
      if (agent === undefined || !isWaiting(agent)) this.#fences.delete(id);
    }
  }

  #leftMs(agent: Superseded): number {
    const fence = this.#fenceOf(agent);
    if (fence.isOver || this.#hasEnded(agent)) return 0;
    return Math.max(0, fence.sinceMs + this.#context.settings.fenceMs - this.#context.nowMs);
  }

  /**
   * Whether the earlier host is known to have stopped without an answer from it: the node has started again, or is this
   * node.
   */
  #hasEnded({ active }: AgentRecord): boolean {
    if (active === undefined || active.host === this.#context.self) return true;
    return (this.#state.members.get(active.host)?.boot ?? 0) > active.boot;
  }

  #fenceOf(agent: Superseded): Fence {
    const { index } = agent.loss;
    const known = this.#fences.get(agent.id);
    if (known?.index === index) return known;
    const fence = { index, sinceMs: this.#context.nowMs, isOver: false, askMs: 0 };
    this.#fences.set(agent.id, fence);
    const waits = this.of(agent);
    if (waits !== undefined)
      reportLocally(this.#context, 'agentWaits', `${agent.id}: ${waits.text}`, { agent: agent.id });
    return fence;
  }
}

const isWaiting = (agent: AgentRecord): agent is Superseded => isSuperseded(agent);
