import { idPattern } from '../../kernel/interface/checks.ts';
import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { OperationOf, Outcome } from '../../kernel/interface/operation.ts';
import { keys } from '../../kernel/log/records.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import { quotaOf } from '../../kernel/model/settings.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { BranchHere, BranchRecord, Message, MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { BranchRecord as BranchCodec } from '../../kernel/wire/messages.ts';
import { unlessDamaged } from '../../lib/rows/rows.ts';
import { baseOf } from '../hosting/branch-merges.ts';
import { type BranchWork, tasksOnBranch, workOnBranch } from '../hosting/branch-rows.ts';
import {
  type BranchCommand,
  branchPattern,
  closedNumber,
  hasDiverged,
  instanceName,
  isBranch,
  isFork,
} from '../model/branch.ts';
import { agentErrors } from '../model/errors.ts';
import { findBranch, forksFirst, whyNotFound } from '../registry/branch-apply.ts';
import type { ReplicaStore } from '../replication/replica-store.ts';

/** Sends a message about a branch to a node, which may be this one. */
export type SendMessage = (
  to: NodeId,
  message: Extract<Message, { type: 'branchOrder' | 'branchKeep' | 'branchKept' | 'branchDone' }>,
) => void;

/**
 * A branch that this node keeps. `number` and `numbers` are those of its copy, which may be older than the record if a
 * host was ordered to run the branch and has not begun. `number` and `sequence` are 0 while there is no copy.
 */
export interface KeptBranch extends BranchRecord {
  /** The name under which the replica keeps the copy. */
  key: string;
  sequence: number;
  /** Whether a majority was heard: no step is added any more, under whatever number. */
  closed: boolean;
  /** The rows of the copy are damaged, or are being replaced. */
  isIncomplete: boolean;
}

/**
 * The branches that this node keeps. For each, the node has a record of where the branch began, and a copy of its
 * rows. The copy is kept by the node's `ReplicaStore` under the branch's key, with the branch's number in place of an
 * epoch. So a number fences older ones as an epoch does, and a branch that is sealed above all numbers is closed for
 * good.
 *
 * The parts of a split branch share its key and differ by number. As branches of their own they would leave a copy on
 * every keeper with each change of host or keepers, and would have to name their ancestors.
 */
export class BranchStore {
  readonly #context: Context;
  readonly #replicaStore: ReplicaStore;
  readonly #state: ClusterState;
  readonly #records: Map<string, BranchRecord>;
  readonly #mayKeep: () => boolean;
  readonly #send: SendMessage;

  constructor(
    context: Context,
    replicaStore: ReplicaStore,
    state: ClusterState,
    of: { records: Map<string, BranchRecord>; mayKeep: () => boolean; send: SendMessage },
  ) {
    this.#context = context;
    this.#replicaStore = replicaStore;
    this.#state = state;
    this.#records = of.records;
    this.#mayKeep = of.mayKeep;
    this.#send = of.send;
    for (const { key, closed } of this.all()) if (closed) this.#fold(key);
  }

  get(agent: string, branch: string): KeptBranch | undefined {
    return this.#kept(instanceName({ agent, branch }));
  }

  all(): KeptBranch[] {
    return [...this.#records.keys()].flatMap((key) => this.#kept(key) ?? []);
  }

  get size(): number {
    return this.#records.size;
  }

  #kept(key: string): KeptBranch | undefined {
    const record = this.#records.get(key);
    if (record === undefined) return undefined;
    const { epoch: number = 0, sequence = 0, sealedEpoch = 0 } = this.#replicaStore.stepOf(key) ?? {};
    const isKnown = number === record.number || record.numbers.includes(number);
    const numbers = isKnown ? record.numbers.filter((before) => before < number) : [];
    const closed = sealedEpoch === closedNumber;
    const isIncomplete = this.#replicaStore.get(key)?.isComplete === false;
    return { ...record, key, number, numbers, sequence: number === 0 ? 0 : sequence, closed, isIncomplete };
  }

  /** The number of tasks that ended on a branch; 0 if its rows cannot be read. */
  tasksOn({ key }: KeptBranch): number {
    const replica = this.#replicaStore.get(key);
    return (replica && unlessDamaged(() => tasksOnBranch(replica))) ?? 0;
  }

  /** What a branch has done; undefined if its rows cannot be read. */
  workOn({ key, baseSequence, isIncomplete }: KeptBranch): BranchWork | undefined {
    const replica = isIncomplete ? undefined : this.#replicaStore.get(key);
    return replica && unlessDamaged(() => workOnBranch(replica, baseSequence, this.#context.settings));
  }

  /**
   * Promises a host that it may run the branch under `number`, like an acceptor in Paxos, and answers once the number
   * and the branch's base are durable. Refuses if the copy here has steps that the host's starting point lacks, since
   * they would be lost.
   */
  keep(from: NodeId, record: BranchRecord): void {
    const { agent, branch, number } = record;
    const key = instanceName({ agent, branch });
    const answer = (accepted: boolean): void =>
      this.#send(from, { type: 'branchKept', body: { agent, branch, number, accepted } });
    const isWanted = from === record.host && this.#isSound(record) && !this.#hasDiverged(key, record);
    if (!this.#mayKeep() || !isWanted || !this.#hasCapacity(key, record)) return answer(false);
    this.#replicaStore.seal(key, number, undefined, ({ granted }) => {
      // Another branch may have taken the last slot while the seal was written.
      if (!granted || !this.#mayKeep() || !this.#hasCapacity(key, record)) return answer(false);
      this.#records.set(key, record);
      const write = { key: keys.branch(key), value: BranchCodec.encode(record) };
      this.#context.out.persist([write], () => answer(true), true);
    });
  }

  /** Whether this node may keep the branch. Only a full host reports that, since a branch can run with fewer keepers. */
  #hasCapacity(key: string, { agent, branch, host }: BranchRecord): boolean {
    const keptMax = quotaOf(this.#context.settings, 'branchesKeptMax');
    if (this.#records.has(key) || this.#records.size < keptMax) return true;
    const text = `the branch of ${agent} cannot run here: the node keeps its limit of ${keptMax} branches and forks`;
    if (host === this.#context.self) reportLocally(this.#context, 'branchStopped', text, { agent, branch, keptMax });
    return false;
  }

  #hasDiverged(key: string, { number, numbers }: BranchRecord): boolean {
    const kept = this.#kept(key);
    return kept !== undefined && kept.number !== number && hasDiverged(kept, numbers);
  }

  #isSound(record: BranchRecord): boolean {
    const { agent, created, number, keepers } = record;
    if (!idPattern.test(agent) || !branchPattern.test(record.branch)) return false;
    const known = this.#state.agents.get(agent);
    // A node that has just started may not know the agent yet: it can keep branches all the same.
    const isKnown = known?.created === created && known.partition === 'autonomous';
    if (!isKnown && this.#state.index >= created) return false;
    return number > 0 && number < closedNumber && keepers.includes(this.#context.self);
  }

  /** Removes the copies that have no record: seeds, downloads, and others with which nothing was acknowledged. */
  sweep(): void {
    for (const key of [...this.#replicaStore.agents()]) if (isBranch(key)) this.dropUnlessKept(key);
  }

  dropUnlessKept(key: string): void {
    if (!this.#records.has(key)) this.#replicaStore.onGone(key, Number.POSITIVE_INFINITY);
  }

  /** Closes a branch: no step is added to it from here on, even before the closing is durable. */
  close(key: string): void {
    const record = this.#records.get(key);
    if (record === undefined || this.#kept(key)?.closed) return;
    const closed = { ...record, untilMs: this.#context.wallMs };
    this.#records.set(key, closed);
    this.#replicaStore.seal(key, closedNumber, undefined, () => {});
    this.#context.out.persist([{ key: keys.branch(key), value: BranchCodec.encode(closed) }]);
    this.#fold(key);
  }

  /** No host drops the tail of a closed branch any more, and a fork may stay for years. So its log leaves the memory. */
  #fold(key: string): void {
    const replica = this.#replicaStore.get(key);
    replica?.commit(replica.tip);
  }

  forget(key: string): void {
    if (!this.#records.delete(key)) return;
    this.#replicaStore.onGone(key, Number.POSITIVE_INFINITY);
    this.#context.out.persist([{ key: keys.branch(key), value: undefined }]);
  }

  /** The kept branches, as this node reports them to others. Only running branches list keepers, so the report fits a frame. */
  here(): BranchHere[] {
    return this.all().map((kept) => {
      const { baseEpoch, baseSequence, baseChecksum, sinceMs } = kept;
      const origin = { baseEpoch, baseSequence, baseChecksum, sinceMs };
      return { ...kept, origin, keepers: [], runs: false, active: false, tasks: 0 };
    });
  }
}

const reportIntervalMs = 500;
const reportedAgentsMax = 1_000;

/**
 * The reports about branches after a partition has healed. Keepers report their branches to the leader until the log
 * lists them, and forget each branch when the log says that all of it is in the majority's history. The leader writes
 * the reports to the log.
 */
export class BranchReports {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #store: BranchStore;
  readonly #reportedMs = new Map<string, number>();
  /** Agents that were reported for having too many branches. */
  readonly #reportedAgents = new Set<string>();

  constructor(context: Context, log: ReplicatedLog, store: BranchStore) {
    this.#context = context;
    this.#log = log;
    this.#store = store;
  }

  // ---- on a keeper ----

  tick(): void {
    if (this.#store.size === 0) return;
    for (const kept of this.#store.all()) if (kept.closed) this.#look(kept);
  }

  #look(kept: KeptBranch): void {
    const { key, created, number, sequence } = kept;
    const { self, nowMs, out } = this.#context;
    const { state, leader } = this.#log;
    const agent = state.agents.get(kept.agent);
    // A node that restarts replays the log from before the agent was created.
    const isDeleted = agent?.created !== created && state.index >= created;
    const entry = findBranch(agent, kept.branch, number);
    const end = entry?.end;
    // Every keeper has the acknowledged steps, so there are none if this one has no copy. A copy without steps of its
    // own counts: its host may have answered from the steps with which the branch began.
    const isEmpty = number === 0;
    if (isDeleted || isEmpty || (end !== undefined && end.outcome !== 'forked')) return this.#forget(key);
    if (end !== undefined || (entry?.keepers.includes(self) && entry.sequence >= sequence)) return;
    if (nowMs - (this.#reportedMs.get(key) ?? Number.NEGATIVE_INFINITY) < reportIntervalMs) return;
    this.#reportedMs.set(key, nowMs);
    const report = { ...kept, tasks: this.#store.tasksOn(kept) };
    if (leader === self) this.onReport(self, report);
    // Waits until the branch is closed on disk.
    else if (leader !== '') out.send(leader, { type: 'branchTold', body: report });
  }

  /**
   * An operator has deleted a fork or an open branch. The log may drop an old one with that very entry, and a copy that
   * the log does not list would be reported again.
   */
  onForkDeleted(agent: string, branch: string, number: number): void {
    const kept = this.#store.get(agent, branch);
    if (kept?.closed && kept.number === number) this.#forget(kept.key);
  }

  /**
   * Forgets the branches that the log listed before a snapshot, and no longer does. The log drops neither forks nor open
   * branches, so these were reconciled or deleted in the entries that this node has skipped.
   */
  onSnapshotInstalled(before: ClusterState['agents']): void {
    const { agents } = this.#log.state;
    for (const { key, agent, branch, number, closed } of this.#store.all()) {
      const wasListed = findBranch(before.get(agent), branch, number) !== undefined;
      if (closed && wasListed && findBranch(agents.get(agent), branch, number) === undefined) this.#forget(key);
    }
  }

  #forget(key: string): void {
    this.#reportedMs.delete(key);
    this.#store.forget(key);
  }

  // ---- on the leader ----

  onReport(from: NodeId, report: MessageOf<'branchTold'>): void {
    const { agent, branch: id, created, number, numbers, sequence, host, sinceMs, untilMs, tasks } = report;
    if (isBranch(agent) || !branchPattern.test(id) || !this.#log.mayLead()) return;
    const branch = { id, number, numbers, base: baseOf(report), sequence, host, sinceMs, untilMs, tasks };
    const found = { kind: 'branchFound', agent, created, keeper: from, branch } as const;
    // Each keeper repeats its report, so commands that the log would refuse are not proposed.
    const why = whyNotFound(this.#log.state, found);
    if (why !== undefined) return this.#reportWaiting(agent, why);
    // A new branch was admitted, so the next refusal is reported again. A known branch takes no new slot.
    if (findBranch(this.#log.state.agents.get(agent), id, number) === undefined) this.#reportedAgents.delete(agent);
    this.#log.proposeOnce('branch', `${from} ${agent} ${id} ${number}`, found);
  }

  /** The agent's host reports how a branch ended. */
  onDone(from: NodeId, done: MessageOf<'branchDone'>): void {
    const { agent, branch, number, reason, steps } = done;
    const { state } = this.#log;
    if (state.agents.get(agent)?.placement?.host !== from || !this.#log.mayLead()) return;
    const outcome = done.outcome as Extract<BranchCommand, { kind: 'branchEnd' }>['outcome'];
    const end = { kind: 'branchEnd', agent, branch, number, outcome, reason, steps } as const;
    this.#log.proposeOnce('branch', `${agent} ${branch} ${number}`, end);
  }

  #reportWaiting(agent: string, why: string): void {
    if (!why.endsWith(forksFirst) || this.#reportedAgents.has(agent) || this.#reportedAgents.size >= reportedAgentsMax)
      return;
    this.#reportedAgents.add(agent);
    reportLocally(this.#context, 'branchWaits', `a branch waits at its keeper: ${why}`, { agent });
  }
}

type ForkOperation = Omit<OperationOf<'fork'>, 'type'>;

/** This node, and the nodes that it can reach. */
interface Reach {
  self: NodeId;
  canReach(this: void, node: NodeId): boolean;
}

/**
 * The node that can read a fork; this node if it reaches no keeper. The keepers take turns with each attempt, since
 * one of them may have lost the fork. Undefined if the log has no such fork, as far as this node knows.
 */
export function keeperOf(
  { agents }: Pick<ClusterState, 'agents'>,
  store: Pick<BranchStore, 'get'>,
  { self, canReach }: Reach,
  { agent, fork, number }: ForkOperation,
  attempts: number,
): NodeId | undefined {
  const branch = findBranch(agents.get(agent), fork, number);
  if (branch === undefined || !isFork(branch)) return undefined;
  const kept = store.get(agent, fork);
  if (kept?.number === number && !kept.isIncomplete) return self;
  const keepers = branch.keepers.filter(canReach);
  return keepers[attempts % keepers.length] ?? self;
}

/**
 * Reads a fork. Only the leader knows that a fork does not exist, and only while it leads; other nodes may not have
 * heard of it yet.
 */
export function askFork(
  log: Pick<ReplicatedLog, 'state' | 'mayLead' | 'read'>,
  store: Pick<BranchStore, 'get' | 'workOn'>,
  canReach: Reach['canReach'],
  operation: ForkOperation,
  done: (outcome: Outcome<'fork'>) => void,
): void {
  const isUnknown = (outcome: Outcome<'fork'>): boolean =>
    !outcome.ok && (outcome.error.code === 'forkUnknown' || outcome.error.code === 'agentUnknown');
  const { agent, fork, number } = operation;
  const notReady: Outcome<'fork'> = refusal(errors.agentNotReady({ agent }));
  const read = (): Outcome<'fork'> => {
    const outcome = readFork(log.state, store, operation);
    if (outcome.ok || outcome.error.code !== 'forkOutOfReach') return outcome;
    // The node that asked had not heard of the fork, and can now ask one of these keepers.
    const { keepers = [] } = findBranch(log.state.agents.get(agent), fork, number) ?? {};
    return keepers.some(canReach) ? notReady : outcome;
  };
  const first = read();
  if (!isUnknown(first)) return done(first);
  if (!log.mayLead()) return done(notReady);
  log.read((leads) => done(leads ? read() : notReady));
}

/**
 * What this node keeps of a fork: the agent's own state at the base and at the end of the fork, and the messages and
 * timers that its tasks wanted, which never left the node.
 */
function readFork(
  state: Pick<ClusterState, 'agents'>,
  store: Pick<BranchStore, 'get' | 'workOn'>,
  { agent, fork, number }: ForkOperation,
): Outcome<'fork'> {
  const record = state.agents.get(agent);
  if (record === undefined) return refusal(agentErrors.agentUnknown({ agent }));
  const branch = findBranch(record, fork, number);
  if (branch?.end?.outcome !== 'forked') return refusal(agentErrors.forkUnknown({ agent, fork }));
  const kept = store.get(agent, fork);
  const work = kept?.number === number ? store.workOn(kept) : undefined;
  if (work === undefined) return refusal(agentErrors.forkOutOfReach({ agent, fork, keepers: branch.keepers }));
  return {
    ok: true,
    result: { agent, fork, number, base: work.baseState, state: work.state, ...work.outputs, branch },
  };
}
