import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { AutonomyView } from '../../kernel/interface/views.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import type { Peers } from '../../kernel/membership/peers.ts';
import { isStranger } from '../../kernel/membership/strangers.ts';
import { quotaOf } from '../../kernel/model/settings.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import type { InstanceEvents } from '../hosting/assignment.ts';
import type { Hosting } from '../hosting/hosting.ts';
import type { Instance } from '../hosting/instance.ts';
import { isBranch } from '../model/branch.ts';
import { findBranch } from '../registry/branch-apply.ts';
import type { ReplicaStore } from '../replication/replica-store.ts';
import type { Restored } from '../replication/restored.ts';
import { type QueuedTask, refusalOf } from '../tasks/task-queue.ts';
import { ActingManager, AutonomyBoard, isOf, type ReportedBranch } from './acting-manager.ts';
import { type BranchParts, BranchRuns } from './branch-runs.ts';
import { BranchReports, BranchStore, type KeptBranch, type SendMessage } from './branch-store.ts';
import { Reconciliation } from './reconciliation.ts';

interface AutonomyInit {
  context: Context;
  log: ReplicatedLog;
  peers: Peers;
  replicaStore: ReplicaStore;
  hosting: Hosting;
  loads: LoadBoard;
  restored: Pick<Restored, 'branches'>;
  events: InstanceEvents;
  send: SendMessage;
}

/**
 * A node's behaviour in a minority partition and after the partition has healed: the choice of the acting manager, the
 * branches that run or are stored here, and their reconciliation.
 */
export class Autonomy {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  /** Without `restored`, which would keep all that the node read at its start. */
  readonly #init: Pick<AutonomyInit, 'peers' | 'replicaStore' | 'hosting' | 'events'>;
  readonly board: AutonomyBoard;
  readonly store: BranchStore;
  readonly runs: BranchRuns;
  /** Exists only while this node is the acting manager. */
  #manager: ActingManager | undefined;
  readonly #createManager: () => ActingManager;
  readonly reports: BranchReports;
  readonly #reconciliation: Reconciliation;
  /** Time at which this node last heard a majority; undefined while it hears one. */
  #silentSinceMs: number | undefined;
  /** Whether this node has heard a majority since its start. */
  #hasHeard = false;
  #since: { nowMs: number; wallMs: number } | undefined;
  #reportedMs = Number.NEGATIVE_INFINITY;
  #actingManager: NodeId | undefined;

  constructor(init: AutonomyInit) {
    const { context, log, peers, replicaStore, hosting, events, send } = init;
    const { state } = log;
    this.#context = context;
    this.#log = log;
    this.#init = { peers, replicaStore, hosting, events };
    const mayKeep = (): boolean => !log.hearsQuorum();
    this.store = new BranchStore(context, replicaStore, state, { records: init.restored.branches, mayKeep, send });
    const parts: BranchParts = {
      context,
      state,
      replicaStore,
      hosting,
      store: this.store,
      send,
      events: { ...events, mayAcknowledge: mayKeep },
    };
    this.runs = new BranchRuns(parts);
    this.board = new AutonomyBoard(
      context,
      () => this.#own(),
      () => peers.size,
    );
    this.#createManager = () =>
      new ActingManager(context, state, init.loads, this.board, (host, body) =>
        send(host, { type: 'branchOrder', body }),
      );
    this.reports = new BranchReports(context, log, this.store);
    this.#reconciliation = new Reconciliation(parts, peers, (body) => {
      if (log.leader !== '') send(log.leader, { type: 'branchDone', body });
    });
    this.#silentSinceMs = context.nowMs;
  }

  get isAutonomous(): boolean {
    return this.#since !== undefined;
  }

  get #keptMax(): number {
    return quotaOf(this.#context.settings, 'branchesKeptMax');
  }

  // ---- time ----

  /** Called when this node hears a majority again, or no longer. */
  onQuorumChanged(quorum: boolean): void {
    this.#silentSinceMs = quorum ? undefined : this.#context.nowMs;
    this.#hasHeard ||= quorum;
    this.#reconciliation.dropDownloads();
    if (quorum) this.#end();
    this.#init.hosting.acknowledge();
  }

  /**
   * Closes the running branches if this entry places an agent here. The leader does not know of them, so the agent may
   * need their ports or memory. `onQuorumChanged` comes too late: a node first applies the entries that it has missed.
   */
  onDecided(agent: string): void {
    const { agents, index } = this.#log.state;
    const { host, epoch } = agents.get(agent)?.placement ?? {};
    if (host === this.#context.self && epoch === index) this.runs.closeRunning();
  }

  /** Closes the running branches, since the skipped entries may have placed an agent here. */
  onSnapshotInstalled(): void {
    this.runs.closeRunning();
  }

  #end(): void {
    this.runs.closeAll();
    this.#manager = undefined;
    if (this.#since === undefined) return;
    this.#since = undefined;
    this.#reportedMs = Number.NEGATIVE_INFINITY;
    const text = `${this.#context.profile.name} hears a majority again: branches wait for their reconciliation`;
    reportLocally(this.#context, 'autonomyEnded', text);
  }

  tick(): void {
    const { self, out } = this.#context;
    if (this.#since === undefined && out.cluster !== '' && this.#isCutOff()) this.#begin();
    this.#sendReports();
    if (this.#since !== undefined) {
      this.#noticeManager();
      this.runs.tick();
      this.#manager = this.#actingManager === self ? (this.#manager ?? this.#createManager()) : undefined;
      this.#manager?.tick();
    } else if (this.#silentSinceMs === undefined) {
      this.reports.tick();
      this.#reconciliation.tick();
    }
  }

  /**
   * Whether this node is cut off from a majority. A node that never became a member knows of no agent: it waits for its
   * cluster, and is not cut off from it.
   */
  #isCutOff(): boolean {
    const { nowMs, settings, self } = this.#context;
    if (!this.#log.state.members.has(self)) return false;
    const silentMs = nowMs - (this.#silentSinceMs ?? nowMs);
    // Autonomous nodes look for each other, which would keep a busy machine from the leader that is late.
    if (silentMs < settings.autonomyAfterMs * this.#log.raft.sharedTimeoutScale) return false;
    // After a start, only branches that were left here, or reports of other nodes, show at once that there is a
    // partition.
    const isKnown = this.#hasHeard || this.#hasOpen() || this.board.autonomous().size > 0;
    return isKnown || silentMs >= settings.autonomyAfterStartMs;
  }

  #begin(): void {
    this.#since = { nowMs: this.#context.nowMs, wallMs: this.#context.wallMs };
    const text =
      `${this.#context.profile.name} hears no majority, and has stopped waiting for one: fenced agents wait, and autonomous ones continue as branches. ` +
      'Check which nodes are down or disconnected';
    reportLocally(this.#context, 'autonomyBegan', text);
  }

  #noticeManager(): void {
    const acting = this.board.actingManager();
    if (acting === this.#actingManager) return;
    this.#actingManager = acting;
    reportLocally(
      this.#context,
      'actingManagerChanged',
      `regards ${nameOf(this.#log.state, acting ?? this.#context.self)} as the acting manager of its side`,
      {
        acting,
      },
    );
  }

  #sendReports(): void {
    const { self, nowMs, out } = this.#context;
    const isWanted = this.#since !== undefined || this.#hasOpen();
    if (!isWanted || nowMs - this.#reportedMs < this.board.reportEveryMs) return;
    this.#reportedMs = nowMs;
    const own = this.#own();
    // A branch that runs here is listed beside its copy.
    const body = { ...own, branches: own.branches.slice(0, 2 * this.#keptMax) };
    const { peers } = this.#init;
    const { leader } = this.#log;
    const isLeaderFar = leader !== '' && leader !== self && !peers.isConnected(leader);
    for (const node of [...peers.connected(), ...(isLeaderFar ? [leader] : [])])
      if (!isStranger(this.#log, node)) out.sendUrgent(node, { type: 'autonomy', body });
  }

  /**
   * Whether this node keeps branches whose end is not known: nodes that still run one of them have to learn that it is
   * over.
   */
  #hasOpen(): boolean {
    const { agents } = this.#log.state;
    const isOpen = ({ agent, branch, number }: KeptBranch): boolean =>
      findBranch(agents.get(agent), branch, number)?.end === undefined;
    return this.store.size > 0 && this.store.all().some(isOpen);
  }

  #own(): MessageOf<'autonomy'> {
    const { nowMs } = this.#context;
    const { replicaStore } = this.#init;
    const { state } = this.#log;
    const states = [...replicaStore.agents()].flatMap((agent) => {
      const step = replicaStore.stepOf(agent);
      if (isBranch(agent) || step === undefined || step.epoch === 0 || !replicaStore.get(agent)?.isComplete) return [];
      const known = state.agents.get(agent);
      if (known !== undefined && known.partition !== 'autonomous') return [];
      return [{ agent, epoch: step.epoch, sequence: step.sequence }];
    });
    return {
      autonomous: this.#since !== undefined,
      forMs: this.#since === undefined ? 0 : Math.max(0, Math.round(nowMs - this.#since.nowMs)),
      index: state.index,
      branches: [...this.runs.here(), ...this.store.here()],
      states: states.slice(0, this.#keptMax),
      everyMs: Math.ceil(this.board.reportEveryMs),
    };
  }

  // ---- messages ----

  /** A node that hears a majority has closed the branches that it keeps, and so does every node that hears of that. */
  onReport(from: NodeId, body: MessageOf<'autonomy'>): void {
    this.board.note(from, body);
    for (const { agent, branch, closed } of body.branches) {
      const here = closed ? this.store.get(agent, branch) : undefined;
      if (here !== undefined && !here.closed) this.runs.close(here.key);
    }
  }

  onOrder(from: NodeId, order: MessageOf<'branchOrder'>): void {
    if (this.#since !== undefined && from === this.board.actingManager() && !this.#log.hearsQuorum())
      this.runs.onOrder(order);
  }

  // ---- tasks ----

  #runner(agent: string): ReportedBranch | undefined {
    const there = this.board.runner(agent);
    const known = this.#log.state.agents.get(agent);
    return there === undefined || known === undefined || isOf(there, known) ? there : undefined;
  }

  /** The node where an agent's branch answers, if this node's side has no majority. */
  hostOf(agent: string): NodeId | undefined {
    return this.#since === undefined ? undefined : this.#runner(agent)?.node;
  }

  /** The instance of an agent's branch that answers on this node. */
  instance(agent: string): Instance | undefined {
    return this.#since === undefined ? undefined : this.runs.instance(agent);
  }

  submit(agent: string, task: QueuedTask): void {
    const instance = this.instance(agent);
    if (instance !== undefined) return instance.submit(task);
    this.#init.events.answer(task, refusalOf(task, agent));
  }

  // ---- views for users ----

  view(): AutonomyView | undefined {
    if (this.#since === undefined) return undefined;
    const running = this.#log.state.agents.autonomous();
    return {
      sinceMs: this.#since.wallMs,
      actingManager: this.board.actingManager() ?? this.#context.self,
      nodes: [...this.board.autonomous().keys()].sort(),
      agents: running.map(({ id }) => {
        const there = this.#runner(id);
        const reason = this.#manager?.reasons.get(id) ?? (there ? '' : 'the acting manager knows why it does not run');
        const { branch, node, keepers = [], tasks = 0 } = there ?? {};
        return { agent: id, branch, host: node, keepers, tasks, reason };
      }),
    };
  }
}
