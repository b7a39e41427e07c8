import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import { type HealthView, healthOf, type Score, scoreWithoutLoad } from '../../kernel/model/node-status.ts';
import { healthScores, healthSigns, limits } from '../../kernel/model/settings.ts';
import type { ClusterState, Member } from '../../kernel/state/cluster-state.ts';
import { offerOf } from '../../kernel/state/member-table.ts';
import { areOnOneMachine } from '../../kernel/state/members.ts';
import type { Load, NodeId } from '../../kernel/wire/message.ts';
import { Backoff } from '../../lib/backoff.ts';
import type { Changes } from '../../lib/change-feed.ts';

/** Smoothed delays, ms: a single long one says little. */
type Delays = Record<'answer' | 'loop' | 'write', number>;

interface NodeHealth {
  boot: number;
  delays: Delays;
  now: Score;
  /** Whether the node is degraded by its score, not because agents do not start there. */
  isBad: boolean;
  /** Whether the node would not be degraded without its load. */
  isStarved: boolean;
  /** Since when the score has been on the other side of the threshold from `isBad`. */
  crossedSinceMs: number | undefined;
  /** Since when the node is reported as degraded, by the wall clock. */
  reportedSinceMs: number | undefined;
}

/** Weight of a new measurement against all before it. */
const newShare = 0.25;
/** A load report is valid for this many report intervals, so that one more may be lost. */
const loadFloors = 2.5;
/** A relay has reported the answers of its healthy learners within this time, ms. */
const relayedWithinMs = 600;
/** The age of such an answer swings between one heartbeat interval and two, ms. */
const usualAnswerMs = 400;
const restartsKept = healthSigns.restarts.worst;

/** Restarts counts the restarts of the members. Every node does so, since a new leader could not find them out. */
export class Restarts {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #changes: Changes;
  readonly #members = new Map<NodeId, { boot: number; restartedMs: number[] }>();
  #nextMs = 0;

  constructor(context: Context, state: ClusterState) {
    this.#context = context;
    this.#state = state;
    this.#changes = state.members.watch();
  }

  /** Returns the members that have restarted since the last call. */
  observe(): NodeId[] {
    const { nowMs, settings } = this.#context;
    if (nowMs < this.#nextMs) return [];
    const changed = this.#changes.take(this.#members);
    if (changed.size > 0) this.#nextMs = nowMs + settings.healthEveryMs;
    const restarted: NodeId[] = [];
    for (const node of changed) {
      const boot = this.#state.members.get(node)?.boot;
      const known = this.#members.get(node);
      if (boot === undefined) this.#members.delete(node);
      if (boot === undefined || known?.boot === boot) continue;
      const restartedMs = known === undefined ? [] : [...known.restartedMs, nowMs];
      this.#members.set(node, { boot, restartedMs: restartedMs.slice(-restartsKept) });
      if (known !== undefined) restarted.push(node);
    }
    return restarted;
  }

  /** Number of a member's restarts within `restartsWithinMs`. */
  countOf(node: NodeId): number {
    const { restartedMs = [] } = this.#members.get(node) ?? {};
    return restartedMs.filter((atMs) => this.#context.nowMs - atMs < healthScores.restartsWithinMs).length;
  }
}

/**
 * Health rates the nodes, as the leader of one term sees them. The next leader measures again within seconds. That does
 * no harm: nothing here is a decision, and a degraded node may count as healthy a little too long.
 */
export class Health {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #loads: LoadBoard;
  readonly #breaker: StartBreaker;
  readonly #nodes = new Map<NodeId, NodeHealth>();
  readonly #restarts: Restarts;
  readonly #changes: Record<'members' | 'loads', Changes>;
  /** Nodes whose health may change with time alone, and those that are degraded. */
  readonly #unsteadyNodes = new Set<NodeId>();
  /** Whether all living nodes are on one machine. */
  readonly #isOneMachine: () => boolean;
  /** Degraded nodes, which get no agents. Empty when most nodes would be in it. */
  #avoidedNodes: ReadonlySet<NodeId> = new Set();
  #nextMs = 0;

  constructor(context: Context, log: ReplicatedLog, loads: LoadBoard, restarts: Restarts) {
    this.#context = context;
    this.#log = log;
    this.#loads = loads;
    this.#restarts = restarts;
    this.#breaker = new StartBreaker(context);
    const { state } = log;
    this.#changes = { members: state.members.watch(), loads: loads.watch() };
    this.#isOneMachine = state.members.derive(() =>
      areOnOneMachine(
        state,
        state.alive().map(({ node }) => node),
      ),
    );
  }

  /** The nodes that are to get no new agents. */
  get avoided(): ReadonlySet<NodeId> {
    return this.#avoidedNodes;
  }

  /** Whether a node is to get no new agents. */
  isAvoided(node: NodeId): boolean {
    return this.#avoidedNodes.has(node);
  }

  /**
   * Whether the node's agents are to leave it, too. They stay if the node is avoided only because other agents do not
   * start there.
   */
  isEmptied(node: NodeId): boolean {
    return this.isAvoided(node) && this.#hasBadScore(node);
  }

  /** Whether load is the only problem of a degraded node: the other nodes of its machine are no better. */
  isStarved(node: NodeId): boolean {
    return this.#nodes.get(node)?.isStarved === true;
  }

  /**
   * Whether a degraded node still gets an agent that no other node can take: a slow and unsteady node is better than
   * none.
   */
  isLastResort(node: NodeId): boolean {
    return this.isAvoided(node) && this.#breaker.leftMs(node) === 0;
  }

  /** Whether the node may get a single agent, as a trial. */
  isOnTrial(node: NodeId): boolean {
    return this.#breaker.isOnTrial(node);
  }

  /** Counts a failed start: a host relinquished an agent, or did not have it ready in time. */
  failed(node: NodeId, agent: string, type: string): void {
    // During a rollout the new code may be the cause, and the rollout watches it.
    if (this.#log.state.types.get(type)?.rollout !== undefined) return;
    this.#breaker.failed(node, agent, type);
    this.#weigh();
  }

  /** Counts a successful start: an agent became active on a node where it did not run before. */
  started(node: NodeId): void {
    this.#breaker.started(node);
  }

  /** The health of a node; undefined when this node does not lead, or the other one is not alive. */
  view(node: NodeId): HealthView | undefined {
    const known = this.#nodes.get(node);
    const { state } = this.#log;
    if (known === undefined || !state.isAlive(node) || !this.#log.isReady()) return undefined;
    return { score: known.now.score, degradedSinceMs: known.reportedSinceMs, reason: this.#reasonOf(node, known) };
  }

  /** Counts new restarts, and has the next `tick` rate those members. */
  observe(): void {
    for (const node of this.#restarts.observe()) this.#unsteadyNodes.add(node);
  }

  /** Rates the living nodes whose health may have changed, and reports changes. */
  tick(): void {
    const { nowMs, settings } = this.#context;
    const { state } = this.#log;
    if (nowMs >= this.#nextMs) {
      this.#nextMs = nowMs + settings.healthEveryMs;
      for (const node of this.#toJudge()) {
        const member = state.members.get(node);
        // A degraded node that died is still degraded when it returns.
        if (member?.membership !== 'dead') this.#unsteadyNodes.delete(node);
        if (member === undefined) this.#nodes.delete(node);
        else if (member.membership === 'alive') this.#judge(member);
      }
    }
    this.#weigh();
    for (const { node, profile } of this.#unsteady()) this.#report(node, profile.name);
  }

  #toJudge(): ReadonlySet<NodeId> {
    const { self, nowMs } = this.#context;
    const { raft } = this.#log;
    return new Set([
      self,
      ...this.#changes.members.take(this.#nodes),
      ...this.#changes.loads.take(),
      ...raft.followersInDoubt(relayedWithinMs + raft.learnerReplyDelayMs, nowMs),
      ...this.#unsteadyNodes,
      ...this.#breaker.failing(),
    ]);
  }

  /** The living members that may be degraded, or were until now. */
  #unsteady(): Member[] {
    for (const node of this.#breaker.failing()) this.#unsteadyNodes.add(node);
    const members = [...this.#unsteadyNodes].flatMap((node) => this.#log.state.members.get(node) ?? []);
    return members.filter(({ membership }) => membership === 'alive');
  }

  #judge(member: Member): void {
    const { nowMs, settings } = this.#context;
    const { node, boot } = member;
    const known = this.#knownAt(node, boot);
    const load = this.#loads.ageMs(node) < loadFloors * this.#loads.floorMs ? this.#loads.of(node) : undefined;
    const measured = { answer: this.#answerMs(node), loop: load?.loopDelayMs ?? 0, write: load?.writeDelayMs ?? 0 };
    for (const sign of ['answer', 'loop', 'write'] as const) {
      const value = Math.min(measured[sign], healthSigns[sign].worst);
      known.delays[sign] += newShare * (value - known.delays[sign]);
    }
    const signs = {
      ...known.delays,
      busy: busyShare(member, load),
      restarts: this.#restarts.countOf(node),
      failures: this.#breaker.failures(node),
    };
    known.now = healthOf(signs);
    // The threshold is not `good`: on an overloaded machine, a few agents do not start in time.
    known.isStarved = scoreWithoutLoad(signs) >= healthScores.bad;
    const hasCrossed = known.isBad ? known.now.score >= healthScores.good : known.now.score < healthScores.bad;
    known.crossedSinceMs = hasCrossed ? (known.crossedSinceMs ?? nowMs) : undefined;
    const isSteady = areSteady(known.delays, measured) && signs.restarts + signs.failures === 0;
    if (!isSteady || hasCrossed || known.isBad || known.reportedSinceMs !== undefined) this.#unsteadyNodes.add(node);
    const afterMs = known.isBad ? settings.wellAfterMs : settings.degradedAfterMs;
    if (known.crossedSinceMs === undefined || nowMs - known.crossedSinceMs < afterMs) return;
    known.isBad = !known.isBad;
    known.crossedSinceMs = undefined;
  }

  #knownAt(node: NodeId, boot: number): NodeHealth {
    let known = this.#nodes.get(node);
    if (known === undefined) {
      const delays = { answer: 0, loop: 0, write: 0 };
      const fresh = { isBad: false, isStarved: false, crossedSinceMs: undefined, reportedSinceMs: undefined };
      known = { boot, delays, now: { score: healthScores.most, why: '' }, ...fresh };
      this.#nodes.set(node, known);
    }
    if (known.boot === boot) return known;
    known.boot = boot;
    // The restart may have removed what kept agents from starting there.
    this.#breaker.started(node);
    return known;
  }

  /**
   * Age of the leader's request that the node last answered, ms: little more than a heartbeat interval for a healthy
   * node.
   */
  #answerMs(node: NodeId): number {
    const { self, nowMs } = this.#context;
    const { raft } = this.#log;
    const lastAckMs = raft.progress().get(node)?.lastAckMs ?? nowMs;
    if (node === self || !Number.isFinite(lastAckMs)) return 0;
    const unaskedMs = raft.configuration().voters.includes(node) ? 0 : raft.learnerReplyDelayMs;
    return Math.max(0, nowMs - lastAckMs - unaskedMs);
  }

  /**
   * Updates the avoided nodes. When most nodes look degraded, the cause is elsewhere, and all of them get agents as
   * before.
   */
  #weigh(): void {
    const degraded = this.#unsteady().flatMap(({ node }) => (this.#isDegraded(node) ? node : []));
    this.#avoidedNodes = new Set(2 * degraded.length > this.#log.state.alive().length ? [] : degraded);
  }

  #isDegraded(node: NodeId): boolean {
    return this.#hasBadScore(node) || this.#breaker.leftMs(node) > 0;
  }

  /**
   * Whether the node is degraded by its score. Load alone counts only if there are other machines: the nodes of one
   * machine share its load.
   */
  #hasBadScore(node: NodeId): boolean {
    const { isBad = false, isStarved = false } = this.#nodes.get(node) ?? {};
    return isBad && !(isStarved && this.#isOneMachine());
  }

  #report(node: NodeId, name: string): void {
    const known = this.#nodes.get(node);
    const isDegraded = this.#isDegraded(node);
    if (known === undefined || isDegraded === (known.reportedSinceMs !== undefined)) return;
    known.reportedSinceMs = isDegraded ? this.#context.wallMs : undefined;
    const { score } = known.now;
    const reason = this.#reasonOf(node, known);
    const text = isDegraded ? `${name} is degraded and gets no new agents: ${reason}` : `${name} is healthy again`;
    reportLocally(this.#context, isDegraded ? 'nodeDegraded' : 'nodeWell', text, { node, name, score, reason });
  }

  #reasonOf(node: NodeId, { now, isBad }: NodeHealth): string {
    const leftMs = this.#breaker.leftMs(node);
    const failures = this.#breaker.failures(node);
    if (leftMs > 0 && !isBad)
      return `${failures} agents in a row did not start there; one may try in ${Math.ceil(leftMs / 1_000)} s`;
    return now.why === '' && isBad ? 'it was degraded until a moment ago' : now.why;
  }
}

/** Whether more measurements like these would leave the score as it is, while the node answers in time. */
function areSteady(smoothed: Delays, measured: Delays): boolean {
  const hasArrived = (sign: 'loop' | 'write'): boolean => {
    const { calm, worst } = healthSigns[sign];
    return Math.abs(Math.max(calm, smoothed[sign]) - Math.max(calm, Math.min(worst, measured[sign]))) < 1;
  };
  return hasArrived('loop') && hasArrived('write') && Math.max(smoothed.answer, measured.answer) <= usualAnswerMs;
}

/** Used share of the node's cores; 0 when their number is unknown. */
function busyShare({ profile }: Member, load: Load | undefined): number {
  const cores = (offerOf(profile).capacity.cpu ?? 0) / 1_000;
  return cores === 0 ? 0 : (load?.cpu ?? 0) / cores;
}

/** When agents of a type fail on several nodes within this time, ms, the type is the cause and not the nodes. */
const blameMs = 60_000;

/**
 * StartBreaker is a circuit breaker for each node (Nygard, Release It!, 2007). After several agents in a row did not
 * start on a node, the node gets no agents for a while. Then it gets a single one as a trial: if that agent starts, the
 * breaker closes, else the next pause is twice as long.
 */
class StartBreaker {
  readonly #context: Context;
  readonly #pauses: Backoff;
  /** Agents that failed on a node since one last started there. */
  readonly #rows = new Map<NodeId, Set<string>>();
  /** Where agents of a type last failed, and when. */
  readonly #types = new Map<string, { node: NodeId; atMs: number }>();

  constructor(context: Context) {
    const { startPauseMsMin: msMin, startPauseMsMax: msMax } = context.settings;
    this.#context = context;
    this.#pauses = new Backoff({ msMin, msMax, calmMs: 2 * msMax });
  }

  /** Counts an agent that did not start on a node. */
  failed(node: NodeId, agent: string, type: string): void {
    const { nowMs, settings } = this.#context;
    const last = this.#types.get(type);
    if (this.#types.size >= limits.typesMax && last === undefined) this.#types.clear();
    this.#types.set(type, { node, atMs: nowMs });
    if (last !== undefined && last.node !== node && nowMs - last.atMs < blameMs) return;
    const row = this.#rows.get(node) ?? new Set();
    this.#rows.set(node, row);
    if (row.size < settings.startFailuresMax) row.add(agent);
    // Agents that were already starting when the breaker opened say nothing new.
    if (row.size >= settings.startFailuresMax && this.#pauses.isOver(node, nowMs)) this.#pauses.fail(node, nowMs);
  }

  /** Closes the breaker: an agent started on the node, or the node itself has started again. */
  started(node: NodeId): void {
    this.#rows.delete(node);
    this.#pauses.forget(node);
  }

  /** The nodes on which the last agent did not start. */
  failing(): Iterable<NodeId> {
    return this.#rows.keys();
  }

  /** Number of agents in a row that did not start there. */
  failures(node: NodeId): number {
    return this.#rows.get(node)?.size ?? 0;
  }

  /** How long the node still gets no agents, ms. */
  leftMs(node: NodeId): number {
    return this.#pauses.leftMs(node, this.#context.nowMs);
  }

  /** Whether the node may get a single agent, as a trial. */
  isOnTrial(node: NodeId): boolean {
    return this.failures(node) >= this.#context.settings.startFailuresMax && this.leftMs(node) === 0;
  }
}
