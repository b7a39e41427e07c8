import { majorityOf } from '../../../consensus/quorum.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { AgentRecord, ClusterState, Placement } from '../../kernel/state/cluster-state.ts';
import type { NodeId, ReplicasOfAgent } from '../../kernel/wire/message.ts';
import { isSlowToCopy, waitForReplicaMs } from '../model/copy-cost.ts';
import type { StateCounts } from '../placement/placement.ts';
import {
  chooseReplicas,
  couldBeFurtherApart,
  drainingKept,
  Places,
  type ReplicaRing,
  type Spread,
  whatIsFurtherApart,
} from '../placement/placement.ts';
import { hasRecoveryQuorum } from '../registry/recovery.ts';
import type { BrokenLinks } from './broken-links.ts';
import type { ReplicaBoard } from './replica-board.ts';

/** A replica that has not answered the leader for this long may be dead already, ms. */
const quietMs = 1_000;

interface ReplicaNeedsInit {
  /** For how long this leader has known a node to be dead, ms. */
  deadForMs(node: NodeId): number;
  /** The living members that are unreachable, and may be back in a moment. */
  uncertain(): readonly NodeId[];
  /** The living members that have not answered this leader for a time, ms; by default, for long. Others may reach them. */
  silent(forMs?: number): readonly NodeId[];
  /** Whether an agent on a drained host has found no other node, or its last move has failed. */
  isUnmovable(agent: AgentRecord): boolean;
  board: ReplicaReportSource;
  links: BrokenLinks;
}

/**
 * ReplicaNeeds decides whether an agent that stays on its host needs another replica set: one that is complete, alive,
 * and spread over failure domains.
 */
export class ReplicaNeeds {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #events: ReplicaNeedsInit;
  readonly steps: ReplicaReconfiguration;
  /** Spread of all living nodes that are not drained. */
  #mostSpread: Spread = { sites: 1, machines: 1 };
  #isUncertain = false;
  /** Number of living members that are not drained and answer this leader. */
  #openCount = 0;
  /** Those and the silent ones. */
  readonly #open: () => ReplicaRing;
  /** The numbers of open nodes, sites and machines at the last `look`, as text to compare. */
  #lastCounts = '';

  constructor(context: Context, log: ReplicatedLog, events: ReplicaNeedsInit) {
    this.#context = context;
    this.#log = log;
    this.#events = events;
    this.steps = new ReplicaReconfiguration(context, log.state, events.board, events.links);
    this.#open = log.state.members.derive(() => {
      const nodes = log.state.alive().flatMap(({ node, drain }) => (drain === undefined ? node : []));
      return { nodes: nodes.toSorted(), spread: new Places(log.state, nodes).spread };
    });
  }

  /**
   * Updates the view of the members, once for all agents. Returns true if the number of nodes, machines or sites has
   * changed, which invalidates earlier results of `isOptimal`.
   */
  look(): boolean {
    const { state } = this.#log;
    const silent = this.#events.silent();
    const silentNow = new Set(silent);
    for (const node of this.steps.silentNodes) if (!silentNow.has(node)) this.#events.links.forget(node);
    this.steps.silentNodes = silentNow;
    this.steps.quietNodes = new Set(this.#events.silent(quietMs));
    const open = this.#open();
    this.#mostSpread = open.spread;
    this.steps.ring = open.nodes.length > this.#context.settings.fullMeshMax ? open : undefined;
    this.#isUncertain = this.#events.uncertain().length > 0;
    this.#openCount = open.nodes.length - silent.filter((node) => !state.isDraining(node)).length;
    const before = this.#lastCounts;
    const counts = [this.#openCount, this.#mostSpread.sites, this.#mostSpread.machines];
    // Numbers above the maximum of replicas change no choice, so joins in a large cluster cause no pass over all
    // agents.
    this.#lastCounts = counts.map((count) => Math.min(count, limits.holdersMax)).join();
    return this.#lastCounts !== before;
  }

  /**
   * Whether the agent has the best replica set that the cluster offers. That holds until one of its nodes changes or
   * `look` returns true.
   */
  isOptimal(agent: AgentRecord): boolean {
    const { state } = this.#log;
    const holders = agent.placement?.holders ?? [];
    const apart = this.#events.links.suspectedOf(agent.placement?.host ?? '');
    const isWell = (node: NodeId): boolean =>
      state.isAlive(node) && !state.isDraining(node) && !this.steps.silentNodes.has(node) && !apart.has(node);
    if (agent.placement?.learners !== undefined) return false;
    if (holders.length !== Math.min(agent.holdersWanted, this.#openCount) || !holders.every(isWell)) return false;
    return !couldBeFurtherApart(new Places(state, holders).spread, this.#mostSpread, holders.length);
  }

  /** Why the agent needs other replicas now; undefined when it needs none. */
  of(agent: AgentRecord, stateCounts: StateCounts): string | undefined {
    const refusedAsFullBy = this.#events.board.refusedAsFullBy(agent);
    const { holders = [], learners } = agent.placement ?? {};
    const reason =
      this.#reasonFor(agent, holders, stateCounts, refusedAsFullBy) ?? (learners && 'it gets no further holders now');
    return reason !== undefined && this.steps.isDue(agent, stateCounts) ? reason : undefined;
  }

  /**
   * Whether too many replicas of the agent's placement are lost for good or silent, and other replicas would be enough.
   */
  areLost(agent: AgentRecord, stateCounts: StateCounts): boolean {
    const { placement } = agent;
    if (placement === undefined) return false;
    // The host may reach the replicas that this leader does not hear, so silence alone is no reason.
    if (!placement.holders.some((node) => this.#isLostForGood(node))) return false;
    const isLost = (node: NodeId): boolean => this.#isLostForGood(node) || this.steps.silentNodes.has(node);
    const isEnough = (nodes: readonly NodeId[]): boolean =>
      nodes.length - nodes.filter(isLost).length >= majorityOf(nodes.length);
    return !isEnough(placement.holders) && isEnough(this.steps.last(agent, placement.host, stateCounts));
  }

  #isLostForGood(node: NodeId, moreMs = 0): boolean {
    const graceMs = this.#context.settings.holderGraceMs + moreMs;
    return !this.#log.state.isAlive(node) && this.#events.deadForMs(node) >= graceMs;
  }

  #reasonFor(
    agent: AgentRecord,
    holders: readonly NodeId[],
    stateCounts: StateCounts,
    refusedAsFullBy: readonly NodeId[],
  ): string | undefined {
    const { state } = this.#log;
    const { silentNodes } = this.steps;
    const isClosed = (node: NodeId): boolean =>
      state.isAlive(node) && (state.isDraining(node) || silentNodes.has(node));
    // Nodes that take no new replicas count where they have this one already.
    const alive = this.#openCount + holders.filter(isClosed).length;
    const lost = holders.filter((node) => !this.#log.state.isAlive(node));
    const moreMs = lost.length > 0 ? this.steps.patienceMs(agent) : 0;
    const lostForGood = lost.filter((node) => this.#isLostForGood(node, moreMs));
    const living = holders.length - lost.length;
    const isReplaceable = alive > living;
    if (lostForGood.length > 0 && (isReplaceable || this.#isBurden(agent, holders, lostForGood)))
      return 'a holder was lost';
    if (lost.length > 0) return undefined;
    const host = agent.placement?.host ?? '';
    if (this.#isHeldUpBySilence(agent, host, holders, stateCounts)) return 'too few of its holders answer';
    const apart = this.#furtherApart(agent, host, stateCounts);
    if (apart !== undefined) return `its holders can be on more ${apart} now`;
    const unfit = this.#whyUnfit(agent, host, stateCounts, refusedAsFullBy);
    if (unfit !== undefined) return unfit;
    const draining = holders.filter((node) => node !== host && state.isDraining(node));
    // This happens when the agent's group was declared again with fewer replicas.
    if (holders.length - draining.length > agent.holdersWanted) return 'it should have fewer holders';
    if (draining.length === 0 && holders.length >= Math.min(agent.holdersWanted, alive)) return undefined;
    const kept = drainingKept(holders.length - draining.length, draining.length, agent.holdersWanted);
    if (alive <= holders.length && kept >= draining.length) return undefined;
    const better = this.steps.last(agent, host, stateCounts);
    if (better.length > holders.length) return 'there are enough nodes for all its holders now';
    if (draining.every((node) => better.includes(node))) return undefined;
    if (state.isDraining(host) && this.#waitsForMove(agent, better)) return undefined;
    return 'a holder is drained';
  }

  /**
   * Why a replica that is full, or cut off from the host, has to be replaced. A move usually replaces it. But a move
   * waits until the last step is on a majority, so the replica is replaced first if the others are too few for that.
   */
  #whyUnfit(agent: AgentRecord, host: NodeId, stateCounts: StateCounts, full: readonly NodeId[]): string | undefined {
    const holders = agent.placement?.holders ?? [];
    const cutOff = holders.filter((node) => this.#events.links.suspectedOf(host).has(node));
    if (full.length + cutOff.length === 0) return undefined;
    const isMoving = agent.migration !== undefined || this.#log.state.isDraining(host);
    const fit = holders.filter((node) => !full.includes(node) && !cutOff.includes(node));
    if (isMoving && (fit.length >= majorityOf(holders.length) || this.#isLastStepDurable(agent))) return undefined;
    const others = this.steps.last(agent, host, stateCounts);
    if (isMoving && this.#wouldOnlyLose(agent, others)) return undefined;
    if (full.some((node) => !others.includes(node))) return 'a holder has no room for its state';
    return cutOff.some((node) => !others.includes(node)) ? 'a holder has no connection to its host' : undefined;
  }

  /** Whether no replica, the host included, has a step beyond the durable one. */
  #isLastStepDurable(agent: AgentRecord): boolean {
    const { sequence = 0, holders = [] } = this.#events.board.of(agent)?.holders ?? {};
    return holders.every((step) => step.sequence <= sequence);
  }

  /**
   * An agent on a drained host changes its replicas with its move. One that cannot move gets the `better` replicas at
   * once.
   */
  #waitsForMove(agent: AgentRecord, better: readonly NodeId[]): boolean {
    return this.#wouldOnlyLose(agent, better) || !this.#events.isUnmovable(agent);
  }

  /** Whether a change to `others` would drop replicas and leave no majority on nodes that are not drained. */
  #wouldOnlyLose(agent: AgentRecord, others: readonly NodeId[]): boolean {
    const staying = others.filter((node) => !this.#log.state.isDraining(node)).length;
    const isFewer = others.length < Math.min(agent.holdersWanted, agent.placement?.holders.length ?? 0);
    return isFewer && staying < majorityOf(others.length);
  }

  /**
   * When no node can replace a lost replica, the replica is removed only where that makes the majority smaller. Drained
   * and surplus replicas leave in the same step, if the others are a majority without them.
   */
  #isBurden({ placement, holdersWanted }: AgentRecord, holders: readonly NodeId[], lost: readonly NodeId[]): boolean {
    const majority = majorityOf(holders.length);
    const others = holders.filter((node) => !lost.includes(node));
    const staying = others.filter((node) => node === placement?.host || !this.#log.state.isDraining(node)).length;
    return majorityOf(staying >= majority ? Math.min(staying, holdersWanted) : others.length) < majority;
  }

  /**
   * Whether the agent may wait for replicas that this leader does not hear, while others could take their place. The
   * link to such a node can be down for any time, and the others do not declare it dead.
   */
  #isHeldUpBySilence(agent: AgentRecord, host: NodeId, holders: readonly NodeId[], stateCounts: StateCounts): boolean {
    const { silentNodes } = this.steps;
    if (silentNodes.size === 0) return false;
    const isEnough = (nodes: readonly NodeId[]): boolean =>
      nodes.filter((node) => !silentNodes.has(node)).length >= majorityOf(nodes.length);
    return !isEnough(holders) && isEnough(this.steps.last(agent, host, stateCounts));
  }

  /**
   * Says whether other replicas would be on more sites or machines, and so less likely to be lost together. An agent
   * that moves changes its replicas with the move.
   */
  #furtherApart(agent: AgentRecord, host: NodeId, stateCounts: StateCounts): 'sites' | 'machines' | undefined {
    const { state } = this.#log;
    const holders = agent.placement?.holders ?? [];
    const { spread } = new Places(state, holders);
    if (!couldBeFurtherApart(spread, this.#mostSpread, holders.length)) return undefined;
    const isMoving = agent.migration !== undefined || holders.some((node) => state.isDraining(node));
    if (isMoving || this.#isUncertain) return undefined;
    return whatIsFurtherApart(state, this.steps.last(agent, host, stateCounts), holders);
  }
}

/** What hosts reported about the replicas of their agents. */
export type ReplicaReportSource = Pick<
  ReplicaBoard,
  'of' | 'refusedAsFullBy' | 'withoutCapacity' | 'rowBytes' | 'upToDate'
>;

/**
 * ReplicaReconfiguration reconfigures the replica set of a running agent in steps. No task starts in a new epoch until
 * a majority of its replicas has the whole state, which may take minutes. So each step retains a majority that has the
 * state, and the next step begins when the new replicas have caught up. A new replica whose node is full is replaced at
 * once.
 */
export class ReplicaReconfiguration {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #board: ReplicaReportSource;
  readonly #links: BrokenLinks;
  /** Members that have not answered this leader for long. */
  silentNodes: ReadonlySet<NodeId> = new Set();
  /** Members that do not answer this leader right now: they do not count towards the majority that has the state. */
  quietNodes: ReadonlySet<NodeId> = new Set();
  /** Undefined in a small cluster. */
  ring: ReplicaRing | undefined;
  /** Since when a placement waits for its new replicas to catch up. */
  readonly #sinceMs = new WeakMap<Placement, number>();

  constructor(context: Context, state: ClusterState, board: ReplicaReportSource, links: BrokenLinks) {
    this.#context = context;
    this.#state = state;
    this.#board = board;
    this.#links = links;
  }

  /** The replicas that the agent is to have in the end. A silent node may keep its replica, but gets no new one. */
  last(agent: AgentRecord, host: NodeId, stateCounts: StateCounts): NodeId[] {
    const unfit = new Set([...this.#board.withoutCapacity(agent), ...this.#links.of(host)]);
    const silent = this.silentNodes;
    const holders = chooseReplicas(this.#state, agent, host, stateCounts, { unfit, silent }, this.ring);
    const present = agent.placement?.holders ?? [];
    for (const node of present) {
      const newcomer = holders.findLastIndex((other) => other !== host && !present.includes(other));
      if (newcomer >= 0 && !holders.includes(node) && this.staysThroughStop(agent, node)) holders[newcomer] = node;
    }
    const answering = holders.filter((node) => node === host || !silent.has(node));
    const isBlocked = answering.length < majorityOf(holders.length);
    return isBlocked && this.#mayDropSilent(agent, host, unfit) ? answering : holders;
  }

  /**
   * The extra time for which a replica that is away is not replaced, ms: a node restarts sooner than many rows are
   * copied. An agent without a majority of other replicas cannot wait.
   */
  patienceMs(agent: AgentRecord): number {
    const { placement, active } = agent;
    const ms = waitForReplicaMs(this.#board.rowBytes(agent), this.#context.settings);
    if (ms === 0 || placement === undefined || active?.epoch !== placement.epoch) return 0;
    const staying = this.#board.upToDate(agent).filter((node) => this.#answers(node) && !this.#state.isDraining(node));
    return staying.length >= majorityOf(placement.holders.length) ? ms : 0;
  }

  /** Whether a replica is left on a node whose process stops. A node that an operator drains is not expected back. */
  staysThroughStop(agent: AgentRecord, node: NodeId): boolean {
    const drain = this.#state.members.get(node)?.drain;
    return drain?.stopping === true && !drain.asked && this.#answers(node) && this.patienceMs(agent) > 0;
  }

  /**
   * Whether an agent may continue without silent replicas that no node can replace. The leader must be the host:
   * another host may still reach a replica that the leader does not.
   */
  #mayDropSilent(agent: AgentRecord, host: NodeId, unfit: ReadonlySet<NodeId>): boolean {
    const answers = (node: NodeId): boolean => this.#answers(node);
    if (host !== this.#context.self || !hasRecoveryQuorum(agent, answers)) return false;
    // An unfit node would take the free place and block the agent again. A draining replica keeps a second copy.
    const isKeptByDrain = (node: NodeId): boolean => answers(node) && this.#state.isDraining(node);
    return ![...unfit].some(answers) && !agent.placement?.holders.some(isKeptByDrain);
  }

  #answers(node: NodeId): boolean {
    return this.#state.isAlive(node) && !this.silentNodes.has(node);
  }

  /**
   * The replicas that the agent is to have next on that host; the current ones while new replicas have to catch up
   * first.
   */
  next(agent: AgentRecord, host: NodeId, stateCounts: StateCounts): NodeId[] {
    const last = this.last(agent, host, stateCounts);
    const { placement, active } = agent;
    // An agent that is not active has no running tasks that would have to wait.
    if (placement === undefined || active?.epoch !== placement.epoch) return last;
    const { known, caughtUp } = this.#having(agent, placement);
    const isReady = (node: NodeId): boolean => node === host || caughtUp.includes(node);
    const rank = (node: NodeId): number =>
      (isReady(node) ? 0 : 4) + (last.includes(node) ? 0 : 2) + (this.#state.isDraining(node) ? 1 : 0);
    const mayStay = (node: NodeId): boolean => placement.holders.includes(node) || last.includes(node);
    const others = known.filter((node) => node !== host && mayStay(node)).sort((a, b) => rank(a) - rank(b));
    return stepTo(last, [host, ...others], isReady);
  }

  /**
   * Like `next`. If a majority of those would need a long copy, as when a single replica gets others, the agent keeps
   * its replicas and goes on, and the new ones begin as learners.
   */
  nextWithLearners(
    agent: AgentRecord,
    host: NodeId,
    stateCounts: StateCounts,
  ): Pick<Placement, 'holders' | 'learners'> {
    const holders = this.next(agent, host, stateCounts);
    const { placement, active } = agent;
    const isStaying = placement?.host === host && active?.epoch === placement.epoch;
    if (!isStaying || !isSlowToCopy(this.#board.rowBytes(agent), this.#context.settings)) return { holders };
    const { known } = this.#having(agent, placement);
    const hasRows = (node: NodeId): boolean => node === host || known.includes(node);
    if (holders.filter(hasRows).length >= majorityOf(holders.length) || !placement.holders.every(hasRows))
      return { holders };
    return { holders: placement.holders, learners: holders.filter((node) => !placement.holders.includes(node)) };
  }

  /** Whether the next step of an agent that needs other replicas can begin now. */
  isDue(agent: AgentRecord, stateCounts: StateCounts): boolean {
    const { placement } = agent;
    if (placement === undefined) return true;
    const { host, holders } = placement;
    const alive = holders.filter((node) => this.#answers(node));
    const report = this.#reportOf(agent);
    // Without a living majority there has no replica to wait for.
    if (alive.length < majorityOf(holders.length)) return true;
    if (report === undefined) return alive.length < holders.length;
    const known = report.holders.filter((step) => step.known && alive.includes(step.node)).length;
    // With fewer, the agent answers again once one more replica has the state. A new epoch would take at least as long,
    // and count as a recovery.
    const mayChange = known >= majorityOf(holders.length) || this.#board.refusedAsFullBy(agent).length > 0;
    const next = this.nextWithLearners(agent, host, stateCounts);
    const isOther = differ(next.holders, holders) || differ(next.learners, placement.learners);
    if (mayChange && isOther) return true;
    if (!this.#sinceMs.has(placement)) this.#sinceMs.set(placement, this.#context.nowMs);
    return false;
  }

  /** The living replicas and learners that have the state, and those of them that have all of it. */
  #having(agent: AgentRecord, placement: Placement): { known: NodeId[]; caughtUp: NodeId[] } {
    const isAlive = (node: NodeId): boolean => this.#answers(node) && !this.quietNodes.has(node);
    const alive = placement.holders.filter(isAlive);
    const report = this.#reportOf(agent);
    if (report === undefined) return { known: alive, caughtUp: alive };
    const known = [...report.holders, ...(report.learners?.steps ?? [])].filter(
      (step) => step.known && isAlive(step.node),
    );
    // After `migrationTimeoutMs` a replica that is always a little behind counts as caught up, so that it cannot block
    // the change forever.
    const caughtUp = this.#waitsLong(placement) ? known : known.filter(({ keepsPace }) => keepsPace);
    return { known: known.map(({ node }) => node), caughtUp: caughtUp.map(({ node }) => node) };
  }

  #reportOf(agent: AgentRecord): ReplicasOfAgent | undefined {
    const report = this.#board.of(agent)?.holders;
    return report?.sealing === false ? report : undefined;
  }

  #waitsLong(placement: Placement): boolean {
    const { nowMs, settings } = this.#context;
    return nowMs - (this.#sinceMs.get(placement) ?? nowMs) >= settings.migrationTimeoutMs;
  }
}

const differ = (a: readonly NodeId[] = [], b: readonly NodeId[] = []): boolean =>
  a.length !== b.length || a.some((node) => !b.includes(node));

/**
 * The next replicas on the way to `last`. `having` lists the nodes that have the state, the best to keep first. The
 * result keeps a majority of nodes from `having`, or all of them when there are fewer. For two replicas a majority is
 * both, so the way from one pair to another leads over three replicas.
 */
export function stepTo(
  last: readonly NodeId[],
  having: readonly NodeId[],
  isReady: (node: NodeId) => boolean,
): NodeId[] {
  if (last.filter(isReady).length >= majorityOf(last.length)) return [...last];
  const count = Math.max(3, last.length);
  return [...new Set([...having.slice(0, majorityOf(count)), ...last])].slice(0, count);
}
