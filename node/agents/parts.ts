import type { Context } from '../kernel/interface/context.ts';
import type { EventOf } from '../kernel/interface/event.ts';
import type { Outcome } from '../kernel/interface/operation.ts';
import type { RowStore } from '../kernel/interface/row-store.ts';
import type { ReplicatedLog } from '../kernel/log/replicated-log.ts';
import type { ExitReasons } from '../kernel/membership/dead-members.ts';
import type { Detector } from '../kernel/membership/detector.ts';
import type { LoadBoard } from '../kernel/membership/load-board.ts';
import type { Peers } from '../kernel/membership/peers.ts';
import { limits } from '../kernel/model/settings.ts';
import { withValidTrace } from '../kernel/model/trace-context.ts';
import type { RunningModules } from '../kernel/module.ts';
import type { Rpc } from '../kernel/rpc/rpc.ts';
import type { Applied } from '../kernel/state/applied.ts';
import type { ClusterState } from '../kernel/state/cluster-state.ts';
import { nameOf } from '../kernel/state/members.ts';
import { subjects } from '../kernel/wire/large-messages.ts';
import { type Message, type MessageOf, type NodeId, replicated } from '../kernel/wire/message.ts';
import { Autonomy } from './branches/autonomy.ts';
import { DeletionGuard } from './controllers/deletion-guard.ts';
import { Manager } from './controllers/manager.ts';
import { Hosting, type HostingEvents } from './hosting/hosting.ts';
import { MessageHold } from './hosting/message-hold.ts';
import { isNewWork } from './model/task.ts';
import { ReplicaStore } from './replication/replica-store.ts';
import type { restore } from './replication/restored.ts';
import { Addressing } from './requests/addressing.ts';
import { CodeProposals } from './requests/code-proposals.ts';
import { Queries } from './requests/code-queries.ts';
import { HostRoute, type HostRouteInit } from './requests/host-route.ts';
import { isTaskAsk } from './requests/task-route.ts';
import { Views } from './requests/views.ts';
import type { AgentServices } from './services.ts';
import { MailWakeups } from './tasks/delivery.ts';
import { type QueuedTask, queuedTask, refusalOf } from './tasks/task-queue.ts';

/** What the parts of agents need of the kernel. */
export interface AgentPartsInit {
  context: Context;
  log: ReplicatedLog;
  peers: Peers;
  detector: Detector;
  loads: LoadBoard;
  exits: ExitReasons;
  features: RunningModules;
  restored: ReturnType<typeof restore>;
  rows: RowStore;
  builtinTypes: AgentServices['builtinTypes'];
}

/** Messages that a host sends to the leader. */
type ForLeader = 'activate' | 'relinquish' | 'prepared' | 'crashReport' | 'refusing' | 'holdersReport';

/** The messages between nodes that are about agents. */
export type AgentMessageType =
  | ForLeader
  | 'unreached'
  | 'seal'
  | 'sealed'
  | 'replicate'
  | 'stateOffer'
  | 'stateFetch'
  | 'statePiece'
  | 'scrub'
  | 'scrubbed'
  | 'outvoted'
  | 'replicated'
  | 'confirm'
  | 'confirmed'
  | 'activated'
  | 'fenceAsk'
  | 'fenceOver'
  | 'taskAsk'
  | 'taskAnswer'
  | 'taskProgress'
  | 'autonomy'
  | 'branchOrder'
  | 'branchKeep'
  | 'branchKept'
  | 'branchTold'
  | 'branchDone';

type AgentMessage = Extract<Message, { type: AgentMessageType }>;

/**
 * Assembles the parts of the domain of agents on one node, and passes on what they tell each other. `Node` calls each
 * method at a fixed place among those of the kernel.
 */
export class AgentParts implements AgentServices {
  readonly loads: LoadBoard;
  readonly builtinTypes: AgentServices['builtinTypes'];
  readonly replicaStore: ReplicaStore;
  readonly hosting: Hosting;
  readonly autonomy: Autonomy;
  readonly manager: Manager;
  readonly views: Views;
  readonly guard: DeletionGuard;
  readonly codeProposals: CodeProposals;
  readonly queries: Queries;
  /** Set by `attach`. */
  hostRoute!: HostRoute;
  readonly hold = new MessageHold();
  readonly mailWakeups = new MailWakeups();
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #peers: Peers;
  readonly #features: RunningModules;
  readonly #addressing: Addressing;
  #rpc!: Rpc;

  constructor({ context, log, peers, detector, loads, exits, features, restored, rows, builtinTypes }: AgentPartsInit) {
    this.#context = context;
    this.#log = log;
    this.#peers = peers;
    this.#features = features;
    this.loads = loads;
    this.builtinTypes = builtinTypes;

    // The agents that run on this node, and the replicas that it holds.
    const { state } = log;
    this.#addressing = new Addressing(context, state, loads, (agent) => this.#waitingFor(agent));
    const replicaStore = new ReplicaStore(context, rows, restored, {
      isOver: (agent, epoch) => state.isOver(agent, epoch),
      roomBytes: () => loads.roomBytes(context.self),
      placementOf(agent) {
        const placement = state.agents.get(agent)?.placement;
        return placement?.holders.includes(context.self) ? placement : undefined;
      },
    });
    this.replicaStore = replicaStore;
    const events = this.#hostingEvents;
    const hosting = new Hosting(context, state, replicaStore, events);
    this.hosting = hosting;
    const send = this.#sendTo.bind(this);
    const autonomy = new Autonomy({ context, log, peers, loads, replicaStore, hosting, restored, events, send });
    this.autonomy = autonomy;

    // The decisions of a leader, and the requests of users.
    const branches = autonomy.board;
    const { loadOfTarget, views: modules } = features;
    const manager = new Manager({ context, log, detector, loads, replicaStore, branches, loadOfTarget });
    this.manager = manager;
    this.views = new Views({ context, log, detector, loads, manager, hosting, autonomy, exits, modules });
    this.guard = new DeletionGuard(context, log, (operation, done) => this.#rpc.ask(operation, done));
    this.codeProposals = new CodeProposals(log);
    this.queries = new Queries(context, hosting);
  }

  /** Creates the route to the hosts of agents. It and `rpc` call each other, so the constructor of `Rpc` calls this. */
  attach(rpc: Rpc): HostRoute {
    this.#rpc = rpc;
    const init: HostRouteInit = {
      context: this.#context,
      log: this.#log,
      peers: this.#peers,
      autonomy: this.autonomy,
      submitHere: (ask) => this.#submit(this.#context.self, ask),
      onAnswered: () => this.loads.countTask(),
      reasonOf: (agent) => this.views.reasonOf()(agent),
      createOnUse: (agent, operation) => this.#features.createOnUse(agent, operation),
    };
    this.hostRoute = new HostRoute(init, rpc);
    return this.hostRoute;
  }

  readonly preview: AgentServices['preview'] = (agent) => this.manager.term.scheduler.preview(agent);

  /** Runs before the tick of `Rpc`. */
  tick(): void {
    this.hosting.tick();
    this.autonomy.tick();
    this.hostRoute.tick();
  }

  /** Ticks the parts that wait for answers. Runs after the tick of `Rpc`. */
  tickWaiting(): void {
    this.queries.tick();
    this.guard.tick();
  }

  onConnected(node: NodeId): void {
    this.replicaStore.onConnectionChanged(node);
    // A large cluster queues these messages during the dial, so a repetition would only duplicate them.
    if (!this.#peers.overlay.isLarge) this.hosting.repeatTo(node);
  }

  /** `wasUsed`: the connection was closed as idle, but was used after its closing had begun. */
  onDisconnected(node: NodeId, wasUsed: boolean): void {
    this.hostRoute.entryNodes.onDisconnected(node);
    this.replicaStore.onConnectionChanged(node);
    // Only after an idle close: a peer that drops every connection would be redialled in a tight loop.
    if (wasUsed) this.hosting.repeatTo(node);
  }

  onQueried(event: EventOf<'agentQueried'>): void {
    if (!this.hosting.onQueried(event)) this.queries.onAnswered(event);
  }

  /**
   * Drops what was derived from the state, before any other part reacts to its change. `kind`: the event of the applied
   * command; undefined after a snapshot.
   */
  invalidate(kind?: Extract<Applied, { ok: true }>['kind']): void {
    this.manager.touch();
    if (kind === undefined) this.#addressing.forget();
    else this.#addressing.onApplied(kind);
  }

  onApplied(applied: Extract<Applied, { ok: true }>): void {
    if (applied.kind === 'forkDeleted') {
      const { agent, branch, number } = applied.details;
      this.autonomy.reports.onForkDeleted(String(agent), String(branch), Number(number));
    }
    for (const agent of applied.agents) {
      if (applied.kind === 'agentDeleted') this.manager.term.deletions.onDeleted();
      if (applied.kind === 'agentGone') this.replicaStore.onGone(agent, Number(applied.details.index));
      this.autonomy.onDecided(agent);
      this.hosting.onDecided(agent);
      this.queries.onDecided(agent);
      this.hostRoute.onDecided(agent);
    }
  }

  /** `before`: the agents of the state that the snapshot has replaced. */
  onSnapshotInstalled(before: ClusterState['agents']): void {
    const { state } = this.#log;
    const { index } = state;
    this.autonomy.onSnapshotInstalled();
    this.hosting.onSnapshotInstalled();
    this.hostRoute.onSnapshotInstalled();
    this.replicaStore.onSnapshotInstalled(index, (agent) => state.hasRecord(agent));
    this.autonomy.reports.onSnapshotInstalled(before);
  }

  readonly messages: { [K in AgentMessageType]: (from: NodeId, body: MessageOf<K>) => void } = {
    unreached: (from, { nodes }) => this.manager.term.onUnreached(from, nodes),
    seal: (from, { agent, epoch, has }) =>
      this.replicaStore.seal(agent, epoch, has, (body) => this.#context.out.sendUrgent(from, { type: 'sealed', body })),
    sealed: (from, body) => {
      this.hosting.get(body.agent)?.recovery?.onSealed(from, body);
      this.manager.term.deletions.onSealed(from, body);
    },
    replicate: (from, body) => this.replicaStore.replicate(body, (answer) => this.#sendTo(from, replicated(answer))),
    stateOffer: (from, body) => this.replicaStore.offer(from, body, (answer) => this.#sendTo(from, replicated(answer))),
    stateFetch: (from, body) => this.#sendTo(from, { type: 'statePiece', body: this.replicaStore.piece(body) }),
    statePiece: (from, body) => this.replicaStore.onPiece(from, body),
    scrub: (from, request) => {
      const body = this.replicaStore.scrub(request);
      if (body !== undefined) this.#sendTo(from, { type: 'scrubbed', body });
    },
    scrubbed: (from, body) => this.hosting.get(body.agent)?.replication.scrub?.onScrubbed(from, body),
    outvoted: (_from, body) => this.replicaStore.onOutvoted(body),
    replicated: (from, body) =>
      (this.hosting.get(body.agent) ?? this.#features.replicationOf(body.agent))?.onReplicated(from, body),
    confirm: (from, body) => this.#sendTo(from, { type: 'confirmed', body: this.replicaStore.confirm(body) }),
    holdersReport: (from, body) => this.manager.term.onReplicasReport(from, body),
    confirmed: (from, body) => this.hosting.get(body.agent)?.onConfirmed(from, body),
    activate: (from, { agent, epoch, from: step }) => this.manager.term.scheduler.onCopied(from, agent, epoch, step),
    activated: (_from, { agent, epoch }) => this.hosting.onActivated(agent, epoch),
    prepared: (from, body) => {
      if (from !== this.#context.self) this.hosting.get(body.agent)?.handover.onPrepared(from, body);
      this.manager.term.migrations.onPrepared(from, body);
    },
    relinquish: (from, { agent, epoch, reason }) =>
      this.manager.term.scheduler.onRelinquish(from, agent, epoch, reason),
    crashReport: (from, body) => this.manager.term.onCrashReport(from, body),
    refusing: (from, body) => this.manager.term.rollouts.onRefusing(from, body),
    fenceAsk: (from, body) => this.hosting.hasLeft(body) && this.#sendTo(from, { type: 'fenceOver', body }),
    fenceOver: (from, body) => this.manager.term.lossDelay.onOver(from, body),
    taskAsk: (from, ask) =>
      isTaskAsk(ask) && this.#submit(from, { ...withValidTrace(ask), payload: ask.payload.slice() }),
    taskAnswer: (from, body) => this.hostRoute.tasks.onAnswer(from, body),
    taskProgress: (from, body) => this.hostRoute.tasks.onProgress(from, body),
    autonomy: (from, body) => this.autonomy.onReport(from, body),
    branchOrder: (from, body) => this.autonomy.onOrder(from, body),
    branchKeep: (from, { record }) => record !== undefined && this.autonomy.store.keep(from, record),
    branchKept: (from, body) => this.autonomy.runs.onKept(from, body),
    branchTold: (from, body) => this.autonomy.reports.onReport(from, body),
    branchDone: (from, body) => this.autonomy.reports.onDone(from, body),
  };

  readonly #hostingEvents: HostingEvents = {
    copied: (agent, epoch, from) =>
      this.#sendToLeader({ type: 'activate', body: { agent, epoch, ...(from && { from }) } }),
    relinquish: (agent, epoch, reason) => this.#sendToLeader({ type: 'relinquish', body: { agent, epoch, reason } }),
    prepared: (body) => this.#sendToLeader({ type: 'prepared', body }),
    reportHealth: (message) => this.#sendToLeader(message),
    report: (body) => this.#sendToLeader({ type: 'holdersReport', body }),
    ready: (host, body) => this.#sendToHost(host, body),
    lastIndex: () => this.#log.raft.lastIndex,
    answer: ({ origin, request }, body) =>
      this.#sendTo(origin, { type: 'taskAnswer', body: request === undefined ? body : { ...body, request } }),
    progress: ({ origin }, body) => this.#sendTo(origin, { type: 'taskProgress', body }),
    mayAcknowledge: () => this.#log.hearsQuorum() && this.#log.freshness.isRecent,
    timeoutScale: () => this.#log.raft.sharedTimeoutScale,
    isAtSite: () => this.#log.state.federation.takesGuests,
    isRestored: (agent) => {
      const { pause, agents } = this.#log.state;
      return pause.origin !== undefined && agents.get(agent)?.origin?.id === pause.origin;
    },
    wakeups: this.mailWakeups,
    resolve: (to, unsent, from) => this.#addressing.resolve(to, unsent, from),
    identityOf: (name) => this.hostRoute.tasks.identityOf(name),
    receiverOf: (name) => this.#log.state.federation.receiverOf(name),
    ask: (operation, done, trace) => {
      const answer = (outcome: Outcome): void => this.hold.pass(() => done(outcome as Outcome<'task'>));
      this.hold.pass(() => this.#rpc.ask(operation, answer, { trace }));
    },
  };

  /** Number of tasks that wait for an agent, as far as this node knows. */
  #waitingFor(agent: string): number {
    return this.hosting.get(agent)?.queueDepth ?? this.hostRoute.tasks.countOf(agent);
  }

  #sendToLeader(message: Extract<Message, { type: ForLeader }>): void {
    if (this.#log.leader !== '') this.#sendTo(this.#log.leader, message);
  }

  /**
   * Sends `prepared` to the host of an agent. `#sendTo` would handle the message as one to the leader if the host is
   * this node.
   */
  #sendToHost(host: NodeId, body: MessageOf<'prepared'>): void {
    if (host !== this.#context.self) this.#sendTo(host, { type: 'prepared', body });
    else this.hosting.get(body.agent)?.handover.onPrepared(host, body);
  }

  /** Sends a message to another node, or handles it at once if it is for this one. */
  #sendTo(node: NodeId, message: AgentMessage): void {
    if (node !== this.#context.self) this.#context.out.sendUrgent(node, message);
    else this.messages[message.type](node, message.body as never);
  }

  readonly #submit = (origin: NodeId, ask: MessageOf<'taskAsk'>): void => {
    const { agent, provisional } = ask;
    const task = queuedTask(ask, origin, this.#context.nowMs);
    if (ask.isReminder === true) return this.#onReminder(ask, task);
    const full = provisional ? undefined : this.#fullDiskRefusing(agent, task);
    if (full === undefined) (provisional ? this.autonomy : this.hosting).submit(agent, task);
    else this.#hostingEvents.answer(task, { ...refusalOf(task, agent), refusal: 'diskFull', full });
  };

  #onReminder(ask: MessageOf<'taskAsk'>, task: QueuedTask): void {
    const instance = ask.provisional ? this.autonomy.instance(ask.agent) : this.hosting.get(ask.agent);
    if (instance?.isAsked(task) || this.#context.out.transfers.isSending(task.origin, subjects.task(ask))) return;
    this.#hostingEvents.answer(task, refusalOf(task, ask.agent));
  }

  /**
   * The name of a replica's node that has no room for a new task. A repeated task still gets its result. Tasks of the
   * highest priority pass as well, because an agent deletes its rows in a task.
   */
  #fullDiskRefusing(agent: string, task: QueuedTask): string | undefined {
    if (this.loads.fullDisks.size === 0 || !isNewWork(task.task) || task.retry !== '') return undefined;
    const instance = task.priority < limits.taskPriorityMax ? this.hosting.get(agent) : undefined;
    const full = instance?.isActive ? this.nameOfFullDisk(instance.assignment.holders) : undefined;
    return full === undefined || instance?.isAsked(task) || instance?.results.get(task.task) ? undefined : full;
  }

  /** The name of a living node among these whose disk is near its end. */
  nameOfFullDisk(nodes: readonly NodeId[]): string | undefined {
    const { state } = this.#log;
    const full = nodes.find((node) => this.loads.fullDisks.has(node) && state.isAlive(node));
    return full && nameOf(state, full);
  }
}
