import { whyNone } from '../../../strategies/rejections.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { BranchHere, MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { Backoff, delayAfter } from '../../lib/backoff.ts';
import { drawBranch, hasDiverged, numberAfter, numbersAfter } from '../model/branch.ts';
import { candidatesFor, decide } from '../placement/placement.ts';
import { whyPaused } from '../registry/availability.ts';
import { byPriority } from '../registry/preemption.ts';
import { BranchCapacity, type BranchOrder } from './branch-runs.ts';

/** What the nodes of a side without a majority report. */
interface Side {
  reports: Map<NodeId, MessageOf<'autonomy'>>;
  /** The branches on these nodes, and on others that are heard; the one with the highest number comes first. */
  branches: ReportedBranch[];
  capacity: BranchCapacity;
}

interface Ordered {
  order: BranchOrder;
  host: NodeId;
  atMs: number;
  /** Consecutive orders, this one included, that have had no effect so far. */
  attempts: number;
  /** How often the agent was found to take longer to start than the time that it had. */
  slowStarts: number;
  /** The bytes that the host has last reported as copied for this order. */
  copied: number;
}

/** Longest time in which no other order is given for an agent that is starting, ms. */
const startWaitMsMax = 60_000;
/** Maximum number of sources that an order names. */
const sourcesMax = 16;

/**
 * The coordinator of a minority partition. For each autonomous agent whose state is in the partition, it orders one
 * reachable node to run a branch. It decides from the nodes' reports alone, so another node can take over at any time.
 */
export class ActingManager {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #loads: LoadBoard;
  readonly #board: AutonomyBoard;
  readonly #sendOrder: (host: NodeId, order: BranchOrder) => void;
  readonly #lastOrders = new Map<string, Ordered>();
  /**
   * For each agent, the node that was asked last to become another keeper of its branch, and the number of that order.
   */
  readonly #lastKeeperRequests = new Map<string, { node: NodeId; number: number }>();
  /** Pauses after such a request had no effect. */
  readonly #pauses = new Backoff({ msMin: 30_000, msMax: 3_600_000, calmMs: Number.POSITIVE_INFINITY });
  /** When a closed branch was first seen, by its id. */
  readonly #closedMs = new Map<string, number>();
  /** For each autonomous agent, why it runs where it does, or why it does not run. */
  readonly reasons = new Map<string, string>();
  #sinceMs: number | undefined;
  #turn = 0;

  constructor(
    context: Context,
    state: ClusterState,
    loads: LoadBoard,
    board: AutonomyBoard,
    sendOrder: (host: NodeId, order: BranchOrder) => void,
  ) {
    this.#context = context;
    this.#state = state;
    this.#loads = loads;
    this.#board = board;
    this.#sendOrder = sendOrder;
  }

  /** Called at each tick while this node is the acting manager. */
  tick(): void {
    const { nowMs } = this.#context;
    this.#sinceMs ??= nowMs;
    // Before the other nodes have reported their branches, the manager would start again what runs already.
    if (nowMs - this.#sinceMs < 2 * this.#board.reportEveryMs) return;
    const branches = branchesIn(this.#board.all()).sort((a, b) => b.number - a.number);
    const side: Side = { reports: this.#board.autonomous(), branches, capacity: new BranchCapacity(this.#state) };
    for (const there of branches.filter(({ runs }) => runs)) {
      side.capacity.add(there.node, there.agent);
      if (this.#isGone(there)) this.#close(there);
    }
    // A host reports a branch only a while after its order.
    for (const [agent, last] of this.#lastOrders)
      if (last.attempts > 0 && nowMs - last.atMs < this.#startMs(last)) side.capacity.add(last.host, agent);
    for (const agent of byPriority(this.#state.agents.autonomous()))
      if (whyPaused(this.#state, agent) === undefined) this.#reconcile(agent, side);
  }

  /** Whether the branch's agent was deleted; another agent may have its name by now. */
  #isGone(there: ReportedBranch): boolean {
    const agent = this.#state.agents.get(there.agent);
    return (agent === undefined || !isOf(there, agent)) && this.#state.index >= there.created;
  }

  #reconcile(agent: AgentRecord, side: Side): void {
    const { nowMs, settings } = this.#context;
    const { reports } = side;
    const there = side.branches.filter((each) => each.agent === agent.id && isOf(each, agent));
    const closed = new Set(there.filter((each) => each.closed).map(({ branch }) => branch));
    for (const branch of closed) if (!this.#closedMs.has(branch)) this.#closedMs.set(branch, nowMs);
    for (const each of there) if (each.runs && closed.has(each.branch)) this.#close(each);
    const open = there.filter(({ branch, node }) => !closed.has(branch) && reports.has(node));
    const copies = open.filter(({ runs, number }) => !runs && number > 0);
    const last = this.#lastOrders.get(agent.id);
    // The time to start counts anew while rows are being copied, however many they are.
    const { copied = last?.copied } = open.find(({ runs, number }) => runs && number === last?.order.number) ?? {};
    if (last !== undefined && copied !== last.copied) Object.assign(last, { copied, atMs: nowMs });
    const isStarting = last !== undefined && nowMs - last.atMs < this.#startMs(last) && reports.has(last.host);
    const running = open.find(({ active }) => active);
    if (running?.keepers.every((node) => reports.has(node))) {
      if (last !== undefined) last.attempts = 0;
      for (const each of open) {
        if (each.runs && each.branch !== running.branch) this.#close(each);
        // That node retains its copy until the branch is reconciled.
        else if (each.runs && each.number < running.number)
          this.#sendOrder(each.node, { ...noOrder, ...nameIn(running) });
      }
      if (running.keepers.length < agent.holdersWanted && !isStarting) this.#grow(agent.id, side, copies, running);
      return;
    }
    if (isStarting && !closed.has(last.order.branch)) return;
    const isLate = [...closed].some((id) => nowMs - (this.#closedMs.get(id) ?? 0) < settings.autonomyAfterMs);
    if (copies.length > 0) this.#restart(agent, side, copies, running);
    else if (!isLate) this.#begin(agent, side);
    else this.reasons.set(agent.id, 'a node of its side hears a majority: its branch is about to be reconciled');
  }

  /** Time that an agent has to start before another order is given, ms. */
  #startMs({ slowStarts }: Ordered): number {
    return delayAfter(slowStarts + 1, { msMin: this.#context.settings.branchStartMs, msMax: startWaitMsMax });
  }

  #close({ node, agent, branch }: ReportedBranch): void {
    this.#sendOrder(node, { ...noOrder, agent, branch, close: true });
  }

  /**
   * Adds a keeper to a branch that has fewer than it should have. One node is asked at a time, and after a failure
   * another one: a node may be slow or full, and each attempt can cost the agent some seconds.
   */
  #grow(agent: string, { reports }: Side, copies: readonly ReportedBranch[], running: ReportedBranch): void {
    const { nowMs } = this.#context;
    const last = this.#lastKeeperRequests.get(agent);
    if (last?.number === running.number) this.#pauses.forget(agent);
    if (!this.#pauses.isOver(agent, nowMs)) return;
    const newest = copies.find(({ branch }) => branch === running.branch);
    if (newest?.number !== running.number) return;
    const { apart, ...part } = partOf(copies, newest);
    const free = [...reports.keys()].filter((node) => !running.keepers.includes(node) && !apart.includes(node)).sort();
    const node = free[(free.indexOf(last?.node ?? '') + 1) % free.length];
    if (node === undefined) return;
    this.#pauses.fail(agent, nowMs);
    const number = this.#order(agent, running.node, { ...part, keepers: [...running.keepers, node] }, 0);
    this.#lastKeeperRequests.set(agent, { node, number });
  }

  /** Restarts a branch from its newest copy, since its host or one of its keepers is silent. */
  #restart(
    agent: AgentRecord,
    side: Side,
    copies: readonly ReportedBranch[],
    running: ReportedBranch | undefined,
  ): void {
    const { apart, ...part } = partOf(copies, copies[0] as ReportedBranch);
    const reports = new Map([...side.reports].filter(([node]) => !apart.includes(node)));
    const stays = running?.branch === part.branch && reports.has(running.node);
    this.#place(agent, { ...side, reports }, part, stays ? running.node : undefined);
  }

  #begin(agent: AgentRecord, side: Side): void {
    const states = [...side.reports].flatMap(([node, { states: all }]) =>
      all.filter((each) => each.agent === agent.id && each.epoch >= agent.created).map((each) => ({ ...each, node })),
    );
    const best = states.sort((a, b) => b.epoch - a.epoch || b.sequence - a.sequence || (a.node < b.node ? -1 : 1))[0];
    if (best === undefined) return void this.reasons.set(agent.id, 'no node on this side has its state');
    const branch = drawBranch(this.#context.random);
    this.#place(agent, side, { branch, numbers: [], sources: [best.node], fresh: true });
  }

  /** Chooses the keepers of a branch and, unless it stays, its host. */
  #place(agent: AgentRecord, side: Side, from: Omit<Part, 'keepers'>, stay?: NodeId): void {
    const { reports, capacity } = side;
    const { attempts = 0 } = this.#lastOrders.get(agent.id) ?? {};
    const host = stay ?? this.#chooseHost(agent, side);
    if (host === undefined) return;
    capacity.add(host, agent.id);
    const others = [...reports.keys()].filter((node) => node !== host).sort();
    const holders = agent.active?.holders ?? [];
    const rank = (node: NodeId): number => (from.sources.includes(node) ? 2 : Number(holders.includes(node)));
    others.sort((a, b) => rank(b) - rank(a) || (a < b ? -1 : 1));
    // The last order may only need more time. But a node whose disk hangs is heard as well, so later orders name fewer
    // and fewer keepers.
    const fewer = Math.max(0, attempts - 1);
    const keepers = [host, ...others.slice(0, Math.max(0, agent.holdersWanted - 1 - fewer))];
    this.#order(agent.id, host, { ...from, keepers }, attempts + 1);
  }

  /** Orders a node to run a branch under a new number; returns the number. */
  #order(agent: string, host: NodeId, part: Part, attempts: number): number {
    const { nowMs, random } = this.#context;
    const last = this.#lastOrders.get(agent);
    const number = numberAfter(Math.max(last?.order.number ?? 0, part.numbers.at(-1) ?? 0), random);
    const order = { ...part, agent, number, sources: part.sources.slice(0, sourcesMax), close: false };
    const slowStarts = (last?.slowStarts ?? 0) + Number(last !== undefined && last.attempts > 0);
    this.#lastOrders.set(agent, { order, host, atMs: nowMs, attempts, slowStarts, copied: 0 });
    this.#sendOrder(host, order);
    return number;
  }

  #chooseHost(agent: AgentRecord, { reports, capacity }: Side): NodeId | undefined {
    const knows = (node: NodeId): boolean => (reports.get(node)?.index ?? 0) >= agent.created;
    const present = agent.active?.host ?? '';
    const last = this.#lastOrders.get(agent.id)?.host;
    // The host of the last order, which had no effect, is not ordered again at once.
    if (reports.has(present) && knows(present) && last !== present && capacity.hasCapacity(present, agent)) {
      this.reasons.set(agent.id, 'its host is on this side');
      return present;
    }
    // A node that reports is running, also if its death is the last entry that reached this side.
    const members = [...this.#state.members.values()].filter(
      ({ node, membership }) => membership !== 'left' && reports.has(node) && knows(node),
    );
    const decision = capacity.offer(agent, candidatesFor(this.#state, this.#loads, agent, members), (all) => {
      const others = all.filter(({ node }) => node !== last);
      const elsewhere = decide(agent, others, this.#turn);
      return elsewhere.node === undefined ? decide(agent, all, this.#turn) : elsewhere;
    });
    this.#turn += 1;
    const why =
      decision.node === undefined
        ? `no node on this side can take it: ${whyNone(decision, limits.refusersToldMax)}`
        : `chosen by ${agent.strategy} among the nodes on this side`;
    this.reasons.set(agent.id, why);
    return decision.node;
  }
}

/** The copy from which a branch continues, and its keepers. */
type Part = Pick<BranchOrder, 'branch' | 'numbers' | 'sources' | 'fresh' | 'keepers' | 'origin'>;

/** An order that runs nothing. */
const noOrder = { number: 0, numbers: [], keepers: [], sources: [], fresh: false, close: false };

const nameIn = ({ agent, branch, number }: ReportedBranch) => ({ agent, branch, number });

/**
 * The sources of a branch that continues from `newest`. `apart`: nodes whose copy has diverged; if such a node became a
 * keeper, the steps that it acknowledged would be overwritten.
 */
function partOf(copies: readonly ReportedBranch[], { branch, number, numbers: before, origin }: ReportedBranch) {
  const numbers = numbersAfter(before, number);
  const all = copies.filter((copy) => copy.branch === branch);
  const sources = all.filter((copy) => copy.number === number).map(({ node }) => node);
  const apart = all.filter((copy) => hasDiverged(copy, numbers)).map(({ node }) => node);
  return { branch, numbers, sources, fresh: false, apart, ...(origin && { origin }) };
}

/**
 * Number of nodes up to which reports are sent at the configured rate. More nodes report less often, since the number
 * of messages grows with the square.
 */
const fullRateNodes = 8;

interface NodeReport {
  atMs: number;
  body: MessageOf<'autonomy'>;
}

/** A branch as one node reports it. */
export interface ReportedBranch extends BranchHere {
  node: NodeId;
}

/** The latest reports of the connected nodes about themselves, and the report of this node. */
export class AutonomyBoard {
  readonly #context: Context;
  readonly #own: () => MessageOf<'autonomy'>;
  readonly #connectedCount: () => number;
  readonly #reports = new Map<NodeId, NodeReport>();
  #runners: { atMs: number; byAgent: ReadonlyMap<string, ReportedBranch> } | undefined;

  /** `connected` returns the number of nodes to which this one is connected. */
  constructor(context: Context, own: () => MessageOf<'autonomy'>, connected: () => number) {
    this.#context = context;
    this.#own = own;
    this.#connectedCount = connected;
  }

  /** Time between two reports of this node, in ms. */
  get reportEveryMs(): number {
    return this.#context.settings.autonomyReportMs * Math.max(1, this.#connectedCount() / fullRateNodes);
  }

  /**
   * Whether a node has not reported for too long. This is judged by the interval that its report names, since a
   * partition leaves some nodes with more connections than others.
   */
  #isSilent({ atMs, body }: NodeReport): boolean {
    const { nowMs, settings } = this.#context;
    const { autonomyReportMs, autonomySilentMs } = settings;
    return nowMs - atMs > autonomySilentMs * Math.max(1, (body.everyMs ?? 0) / autonomyReportMs);
  }

  note(from: NodeId, body: MessageOf<'autonomy'>): void {
    this.#reports.set(from, { atMs: this.#context.nowMs, body });
    this.#runners = undefined;
  }

  /** The reports of the nodes that were heard recently, this node included. */
  all(): Map<NodeId, MessageOf<'autonomy'>> {
    const { self } = this.#context;
    for (const [node, one] of this.#reports) if (this.#isSilent(one)) this.#reports.delete(node);
    const reports = [...this.#reports].map(([node, { body }]): [NodeId, MessageOf<'autonomy'>] => [node, body]);
    return new Map([...reports, [self, this.#own()]]);
  }

  /** The branches that a node has reported, if it was heard recently; empty once the log has the end of all of them. */
  branchesAt(node: NodeId): readonly BranchHere[] {
    if (node === this.#context.self) return this.#own().branches;
    const report = this.#reports.get(node);
    return report === undefined || this.#isSilent(report) ? [] : report.body.branches;
  }

  /** The reports of the nodes that hear no majority. */
  autonomous(): Map<NodeId, MessageOf<'autonomy'>> {
    return new Map([...this.all()].filter(([, { autonomous }]) => autonomous));
  }

  /**
   * The node whose orders this one accepts. Of the nodes that hear no majority, it is the one with the highest log
   * index, since a node that has just joined knows little; of several, it is the one with the lowest id.
   */
  actingManager(): NodeId | undefined {
    const all = [...this.autonomous()];
    return all.sort(([a, one], [b, other]) => other.index - one.index || (a < b ? -1 : 1))[0]?.[0];
  }

  /** The node where an agent's branch answers tasks; of several, the one with the highest number. */
  runner(agent: string): ReportedBranch | undefined {
    const { nowMs } = this.#context;
    // Kept for one moment, since every waiting task needs the result.
    if (this.#runners?.atMs !== nowMs) {
      const there = branchesIn(this.autonomous()).filter(({ active, closed }) => active && !closed);
      there.sort((a, b) => a.number - b.number || (a.node < b.node ? 1 : -1));
      this.#runners = { atMs: nowMs, byAgent: new Map(there.map((each) => [each.agent, each])) };
    }
    return this.#runners.byAgent.get(agent);
  }
}

/** Whether a branch belongs to this agent, and not to an earlier one of the same name. */
export const isOf = ({ created }: BranchHere, agent: Pick<AgentRecord, 'created'>): boolean =>
  created === agent.created;

/** All branches in the reports of nodes. */
const branchesIn = (reports: ReadonlyMap<NodeId, MessageOf<'autonomy'>>): ReportedBranch[] =>
  [...reports].flatMap(([node, { branches }]) => branches.map((here) => ({ ...here, node })));
