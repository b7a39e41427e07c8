import type { Candidate } from '../../../strategies/candidate.ts';
import { filters, whyInfeasible } from '../../../strategies/feasibility.ts';
import type { Need } from '../../../strategies/need.ts';
import { Usage } from '../../../strategies/usage.ts';
import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import { quotaOf } from '../../kernel/model/settings.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { BranchHere, BranchRecord, MessageOf, NodeId, Position } from '../../kernel/wire/message.ts';
import { type Assignment, type InstanceEvents, workOf } from '../hosting/assignment.ts';
import { tasksOnBranch } from '../hosting/branch-rows.ts';
import type { Hosting } from '../hosting/hosting.ts';
import { Instance } from '../hosting/instance.ts';
import { branchPattern, closedNumber, instanceName } from '../model/branch.ts';
import { needOf } from '../model/constraints.ts';
import { candidateOf, needAt, withUsage } from '../registry/reservations.ts';
import type { ReplicaStore } from '../replication/replica-store.ts';
import { all } from '../replication/replication.ts';
import type { RowCopy } from '../replication/row-copy.ts';
import type { BranchStore, SendMessage } from './branch-store.ts';

export type BranchOrder = MessageOf<'branchOrder'>;
type Origin = NonNullable<BranchOrder['origin']>;

/** A branch that this node was ordered to run. */
interface BranchRun {
  order: BranchOrder;
  /** Log index of the agent's creation. */
  created: number;
  /** Where the branch begins; undefined until that is found. */
  record: BranchRecord | undefined;
  /** The copy of the agent's rows from which a new branch begins. */
  seed: RowCopy | undefined;
  /** Keepers that have confirmed the record of the branch. */
  kept: Set<NodeId>;
  instance: Instance | undefined;
  /** The order to continue with more keepers, which takes effect once these have confirmed the record. */
  more: { order: BranchOrder; kept: Set<NodeId>; atMs: number } | undefined;
  askedMs: number;
}

/** The parts of a node that run and reconcile branches. */
export interface BranchParts {
  context: Context;
  state: ClusterState;
  replicaStore: ReplicaStore;
  hosting: Hosting;
  store: BranchStore;
  events: InstanceEvents;
  send: SendMessage;
}

/** The branches that run on this node, from the order of the acting manager to their end. */
export class BranchRuns {
  readonly #parts: BranchParts;
  readonly #runs = new Map<string, BranchRun>();

  constructor(parts: BranchParts) {
    this.#parts = parts;
  }

  /** The instance of an agent's branch that answers on this node. */
  instance(agent: string): Instance | undefined {
    const runs = [...this.#runs.values()];
    return runs.find(({ order, instance }) => order.agent === agent && instance?.isActive)?.instance;
  }

  here(): BranchHere[] {
    return [...this.#runs.values()].map((run) => {
      const { order, created, instance } = run;
      return {
        ...order,
        created,
        active: instance?.isActive === true,
        closed: false,
        sequence: instance?.sequence ?? 0,
        runs: true,
        tasks: instance === undefined ? 0 : tasksOnBranch(instance.history.rows),
        baseSequence: 0,
        copied: copiedFor(run),
      };
    });
  }

  /** Handles an order of the acting manager to run, stop or close a branch here. */
  onOrder(order: BranchOrder): void {
    const { context, state, replicaStore } = this.#parts;
    const key = instanceName(order);
    const run = this.#runs.get(key);
    if (!branchPattern.test(order.branch)) return;
    if (order.close) return this.close(key);
    if (order.sources.length === 0 && run !== undefined && run.order.number < order.number) return this.#end(key);
    const sealed = replicaStore.stepOf(key)?.sealedEpoch ?? 0;
    const agent = state.agents.get(order.agent);
    if (sealed > order.number || (run?.order.number ?? 0) >= order.number || agent === undefined) return;
    if (!order.keepers.includes(context.self) || order.sources.length === 0) return;
    if (run?.instance?.isActive && isMore(run.order, order)) this.#askMore(run, order);
    else if (this.#hasCapacity(agent)) this.#follow(key, order, agent.created);
    else {
      const text = `the branch of ${agent.id} cannot run here: the node's agents and branches leave no room for it`;
      reportLocally(context, 'branchStopped', text, { agent: agent.id, branch: order.branch });
    }
  }

  /** The acting manager may have another log than this node, or not know yet what an earlier one has ordered. */
  #hasCapacity(agent: AgentRecord): boolean {
    const { context, state } = this.#parts;
    const capacity = new BranchCapacity(state);
    for (const { order } of this.#runs.values()) capacity.add(context.self, order.agent);
    return capacity.hasCapacity(context.self, agent);
  }

  #follow(key: string, order: BranchOrder, created: number, kept = new Set<NodeId>()): void {
    for (const [other, { order: before }] of this.#runs) if (before.agent === order.agent) this.#end(other);
    if (this.#runs.size >= quotaOf(this.#parts.context.settings, 'branchesKeptMax')) return;
    const { origin } = order;
    const run: BranchRun = {
      order,
      created,
      record: origin && this.#recordOf(order, created, origin),
      seed: undefined,
      kept,
      instance: undefined,
      more: undefined,
      askedMs: 0,
    };
    this.#runs.set(key, run);
    if (order.fresh) this.#seed(key, run);
    this.#parts.hosting.get(order.agent)?.suspend();
    this.#sendToKeepers(key, run);
  }

  #recordOf({ agent, branch, number, numbers, keepers }: BranchOrder, created: number, origin: Origin): BranchRecord {
    const { baseEpoch, baseSequence, baseChecksum, sinceMs } = origin;
    const host = this.#parts.context.self;
    return {
      agent,
      branch,
      created,
      baseEpoch,
      baseSequence,
      baseChecksum,
      number,
      numbers,
      host,
      keepers,
      sinceMs,
      untilMs: 0,
    };
  }

  /**
   * Asks new keepers while the branch continues with its current ones: a node whose disk hangs, or that is not heard
   * here, would end the branch.
   */
  #askMore(run: BranchRun, order: BranchOrder): void {
    const { context, send } = this.#parts;
    if (run.record === undefined) return;
    run.more = { order, kept: new Set(), atMs: context.nowMs };
    const record = this.#recordOf(order, run.created, run.record);
    for (const node of order.keepers)
      if (!run.order.keepers.includes(node)) send(node, { type: 'branchKeep', body: { record } });
  }

  #onMoreKept(key: string, { order, created, more }: BranchRun, from: NodeId): void {
    const { nowMs, settings } = this.#parts.context;
    // With such a slow keeper, every task would wait for its disk.
    if (more === undefined || nowMs - more.atMs > settings.holderRetryMs) return;
    more.kept.add(from);
    const isReady = (node: NodeId): boolean => order.keepers.includes(node) || more.kept.has(node);
    if (more.order.keepers.every(isReady)) this.#follow(key, more.order, created, more.kept);
  }

  /** Closes a branch: it continues neither here nor elsewhere, and its copies wait for a majority. */
  close(key: string): void {
    this.#end(key);
    this.#parts.store.close(key);
  }

  /** Closes the branches that run on this node. */
  closeRunning(): void {
    for (const key of [...this.#runs.keys()]) this.close(key);
  }

  closeAll(): void {
    const { store } = this.#parts;
    for (const key of [...this.#runs.keys()]) this.#end(key);
    for (const { key } of store.all()) store.close(key);
    store.sweep();
  }

  #end(key: string): void {
    const { hosting, store } = this.#parts;
    const run = this.#runs.get(key);
    if (run === undefined) return;
    this.#runs.delete(key);
    if (run.instance !== undefined) hosting.release(run.instance);
    if (run.order.fresh) store.dropUnlessKept(key);
    hosting.get(run.order.agent)?.resume();
  }

  // ---- the base of a branch ----

  /**
   * Copies the agent's rows into the replica of a new branch. If the agent ran here, these are its committed steps, which
   * are surely part of its history. Any other replica may have acknowledged steps that it does not know to be committed.
   */
  #seed(key: string, run: BranchRun): void {
    const { context, replicaStore, hosting } = this.#parts;
    const { order, created } = run;
    const hasBase = hosting.get(order.agent)?.hasBase === true;
    let base: Position | undefined;
    run.seed = replicaStore.copy({
      into: replicaStore.open(key),
      source: hasBase ? context.self : (order.sources[0] ?? context.self),
      agent: order.agent,
      epoch: closedNumber,
      upTo: hasBase ? 'committed' : 'tip',
      // An epoch may be higher than the numbers of the branch. Number 0 also says that it has not begun.
      rename: (position) => ({ ...(base = position), epoch: 0 }),
      done: (isComplete) => {
        if (this.#runs.get(key) !== run) return;
        if (!isComplete || base === undefined || base.epoch < created) return this.#end(key);
        const { epoch: baseEpoch, sequence: baseSequence, checksum: baseChecksum } = base;
        run.record = this.#recordOf(order, created, { baseEpoch, baseSequence, baseChecksum, sinceMs: context.wallMs });
        this.#sendToKeepers(key, run);
      },
    });
  }

  // ---- the keepers of a branch ----

  #sendToKeepers(key: string, run: BranchRun): void {
    const { context, send } = this.#parts;
    const { record } = run;
    if (record === undefined || run.instance !== undefined) return;
    run.askedMs = context.nowMs;
    // The answer of this node itself, which comes at once, may begin or end the branch.
    for (const node of run.order.keepers)
      if (!run.kept.has(node) && this.#runs.get(key) === run) send(node, { type: 'branchKeep', body: { record } });
  }

  onKept(from: NodeId, kept: MessageOf<'branchKept'>): void {
    const { number, accepted } = kept;
    const key = instanceName(kept);
    const run = this.#runs.get(key);
    if (run?.more?.order.number === number && accepted) return this.#onMoreKept(key, run, from);
    if (run?.order.number !== number || run.instance !== undefined || !run.order.keepers.includes(from)) return;
    if (!accepted) return this.#end(key);
    run.kept.add(from);
    if (run.order.keepers.every((node) => run.kept.has(node))) this.#start(key, run);
  }

  #start(key: string, run: BranchRun): void {
    const { context, state, replicaStore, hosting } = this.#parts;
    const { agent: id, branch, number, keepers, sources, fresh } = run.order;
    const agent = state.agents.get(id);
    const work = agent && workOf(state, agent);
    if (work === undefined || run.record === undefined) return this.#end(key);
    const assignment: Assignment = {
      ...work,
      branch: { id: branch, base: { epoch: run.record.baseEpoch, sequence: run.record.baseSequence } },
      epoch: number,
      holders: keepers,
      previousReplicas: sources,
      // Every keeper had each step, and all of them have to stop.
      sealing: all,
      planned: false,
      isSeeded: fresh,
    };
    run.instance = new Instance(context, replicaStore, assignment, this.#eventsOf(key, run));
    hosting.host(run.instance);
    run.instance.begin();
  }

  #eventsOf(key: string, run: BranchRun): InstanceEvents {
    const { context, events } = this.#parts;
    const { agent, branch, number, keepers, fresh } = run.order;
    return {
      ...events,
      copied: () => {
        if (this.#runs.get(key) !== run || run.instance === undefined || run.instance.isActive) return;
        const text = `a branch of ${agent} ${fresh ? 'began' : 'continues'} here, with copies on ${keepers.length} nodes`;
        reportLocally(context, 'branchBegan', text, { agent, branch, number, keepers, fresh });
        run.instance.onActive();
      },
      relinquish: (_key, _number, reason) => {
        const text = `the branch of ${agent} cannot run here: ${reason}`;
        reportLocally(context, 'branchStopped', text, { agent, branch });
        if (this.#runs.get(key) === run) this.#end(key);
      },
      answer: (task, answer) => events.answer(task, { ...answer, agent, branch, number }),
      progress: (task, progress) => events.progress(task, { ...progress, agent }),
    };
  }

  tick(): void {
    const { nowMs, settings } = this.#parts.context;
    for (const [key, run] of [...this.#runs]) {
      if (run.instance?.hasEnded) this.#end(key);
      else if (nowMs - run.askedMs >= settings.holderRetryMs) this.#sendToKeepers(key, run);
    }
  }
}

/** Whether an order keeps all present keepers of a branch and adds others. */
const isMore = (before: BranchOrder, next: BranchOrder): boolean =>
  next.keepers.length > before.keepers.length && before.keepers.every((node) => next.keepers.includes(node));

/** The bytes of rows that the host and the keepers of a branch have copied for its start. */
function copiedFor({ order, seed, instance }: BranchRun): number {
  const own = (seed?.copiedBytes ?? 0) + (instance?.recovery?.copiedBytes ?? 0);
  return order.keepers.reduce((sum, node) => sum + (instance?.replication.copiedBy(node) ?? 0), own);
}

/** The filters by which a branch competes with the other agents of a node. */
const competing = filters.filter(({ fixed, code }) => !fixed && code !== 'agents');

/**
 * The free capacity of the nodes in a minority partition, at one moment. The log has no branches, so they are added to
 * its reservations. Those stay: an agent that waits for a majority still has its ports and its memory.
 */
export class BranchCapacity {
  readonly #state: ClusterState;
  /** The agents with a branch on each node. */
  readonly #branches = new Map<NodeId, Set<string>>();
  /** Cached, since every agent without a host asks about every node. */
  readonly #usages = new Map<NodeId, Usage>();

  constructor(state: ClusterState) {
    this.#state = state;
  }

  /** Counts a branch that runs on a node, or was ordered to. */
  add(node: NodeId, agent: string): void {
    this.#branches.set(node, (this.#branches.get(node) ?? new Set<string>()).add(agent));
    const usage = this.#usages.get(node);
    if (usage !== undefined) this.#count(usage, node, agent);
  }

  /**
   * Runs a function with the nodes as a strategy sees them for a branch of the agent: without the agent's own share, and
   * with only the branches counted toward a node's limit of agents.
   */
  offer<T>(agent: AgentRecord, candidates: readonly Candidate[], choose: (candidates: Candidate[]) => T): T {
    const shares = candidates
      .map(({ node }) => ({ usage: this.#usageOf(node), need: this.#needAt(agent, node) }))
      .filter(({ usage }) => usage.agentIds.has(agent.id));
    const seen = (candidate: Candidate): Candidate => {
      const branches = this.#branches.get(candidate.node);
      const agents = (branches?.size ?? 0) - Number(branches?.has(agent.id) ?? 0);
      return { ...withUsage(candidate, this.#usageOf(candidate.node)), agents };
    };
    for (const { usage, need } of shares) usage.remove(agent.id, need);
    try {
      return choose(candidates.map(seen));
    } finally {
      for (const { usage, need } of shares) usage.add(agent.id, need);
    }
  }

  /** Whether the agent has a reservation on the node already, or fits beside the agents and branches there. */
  hasCapacity(node: NodeId, agent: AgentRecord): boolean {
    const need = needOf(agent);
    // These cases need no count of the node's agents, which a host would make for each order.
    if (this.#isReserved(agent, node) || !competing.some((filter) => filter.concerns(need))) return true;
    const usage = this.#usageOf(node);
    const member = this.#state.members.get(node);
    if (usage.agentIds.has(agent.id)) return true;
    return member !== undefined && whyInfeasible(candidateOf(member, usage), need, competing) === undefined;
  }

  #isReserved({ id }: AgentRecord, node: NodeId): boolean {
    return this.#state.reservations.on(node).agentIds.has(id);
  }

  #needAt(agent: AgentRecord, node: NodeId): Need {
    return this.#isReserved(agent, node) ? needAt(agent, node) : needOf(agent);
  }

  #usageOf(node: NodeId): Usage {
    let usage = this.#usages.get(node);
    if (usage !== undefined) return usage;
    this.#usages.set(node, (usage = new Usage()));
    for (const ids of [this.#state.reservations.on(node).agentIds, this.#branches.get(node) ?? []])
      for (const id of ids) this.#count(usage, node, id);
    return usage;
  }

  /** An agent counts once: a branch on its own host takes the place of the suspended instance. */
  #count(usage: Usage, node: NodeId, id: string): void {
    const agent = this.#state.agents.get(id);
    if (agent !== undefined && !usage.agentIds.has(id)) usage.add(id, this.#needAt(agent, node));
  }
}
