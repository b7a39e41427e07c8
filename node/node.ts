import { isRaftMessage, type RaftMessageType } from '../consensus/message.ts';
import { Autonomy } from './agents/branches/autonomy.ts';
import { DeletionGuard } from './agents/controllers/deletion-guard.ts';
import { Manager } from './agents/controllers/manager.ts';
import { TimeoutsController } from './agents/controllers/timeouts-controller.ts';
import { Hosting, type HostingEvents, runnerEvents } from './agents/hosting/hosting.ts';
import { MessageHold } from './agents/hosting/message-hold.ts';
import { pastStates } from './agents/model/inspection.ts';
import { ReplicaStore } from './agents/replication/replica-store.ts';
import { restore } from './agents/replication/restored.ts';
import { Addressing } from './agents/requests/addressing.ts';
import { CodeProposals } from './agents/requests/code-proposals.ts';
import { Queries } from './agents/requests/code-queries.ts';
import { HostRoute, type HostRouteInit } from './agents/requests/host-route.ts';
import { isTaskAsk } from './agents/requests/task-route.ts';
import { Views } from './agents/requests/views.ts';
import { MailWakeups } from './agents/tasks/delivery.ts';
import { queuedTask } from './agents/tasks/task-queue.ts';
import type { ModuleMessageType } from './kernel/declared.ts';
import { type Context, queuedBytes, reportLocally } from './kernel/interface/context.ts';
import type { Effect } from './kernel/interface/effect.ts';
import type { Event, EventOf, EventType, ModuleEventType } from './kernel/interface/event.ts';
import type { Done, Operation, Outcome } from './kernel/interface/operation.ts';
import { Outbox } from './kernel/interface/outbox.ts';
import type { LeaderView } from './kernel/interface/views.ts';
import type { StoredLog } from './kernel/log/log-records.ts';
import { keys, writeJson } from './kernel/log/records.ts';
import { type LogEvents, ReplicatedLog } from './kernel/log/replicated-log.ts';
import { Connections } from './kernel/membership/connections.ts';
import { Credentials } from './kernel/membership/credentials.ts';
import { ExitReasons } from './kernel/membership/dead-members.ts';
import { Detector, type DetectorEvents } from './kernel/membership/detector.ts';
import { DiskWatchdog } from './kernel/membership/disk-watchdog.ts';
import { Fitness } from './kernel/membership/fitness.ts';
import { Founding, type FoundingEvents } from './kernel/membership/founding.ts';
import { KnownDisks } from './kernel/membership/known-disks.ts';
import { LoadBoard } from './kernel/membership/load-board.ts';
import { Membership } from './kernel/membership/membership.ts';
import { type PeerFacts, Peers } from './kernel/membership/peers.ts';
import { GoneMembers, RemovedNodes } from './kernel/membership/removed-nodes.ts';
import { filterStranger } from './kernel/membership/strangers.ts';
import { errors, refusal } from './kernel/model/errors.ts';
import { type KeysInit, type NodeKeys, nodeKeysOf } from './kernel/model/keys.ts';
import { exitReasonLengthMax } from './kernel/model/node-status.ts';
import { defaultSettings, type Settings } from './kernel/model/settings.ts';
import { withValidTrace } from './kernel/model/trace-context.ts';
import { type AgentServices, RunningModules } from './kernel/module.ts';
import type { Registry } from './kernel/registry.ts';
import { Rpc } from './kernel/rpc/rpc.ts';
import type { Applied } from './kernel/state/applied.ts';
import { changesMembers } from './kernel/state/apply.ts';
import type { ClusterState } from './kernel/state/cluster-state.ts';
import { nameOf } from './kernel/state/members.ts';
import {
  type Message,
  type MessageOf,
  type MessageType,
  type NodeId,
  type Profile,
  replicated,
} from './kernel/wire/message.ts';

/** Time as the host stamps it on an event. */
export interface Instant {
  /** Monotonic, ms, origin arbitrary. */
  nowMs: number;
  /** Wall clock, ms since 1970: for people and the audit trail, never for decisions. */
  wallMs: number;
}

export interface NodeInit {
  /** The features of the program. */
  modules: Registry;
  id: NodeId;
  /** Name of this start of the process, unique among all starts of all nodes. */
  start: string;
  profile: Profile;
  /** Records of the store, as loaded at the start. */
  records: ReadonlyMap<string, Uint8Array>;
  /** Number of the last batch written to the store before this start; omitted when the store does not count batches. */
  batch?: number;
  /** Multiaddrs of the nodes to join through. */
  join: string[];
  /** Number of founding members that a new cluster waits for; 0: only join an existing cluster. */
  expect: number;
  /** Number of members that the cluster is about to have, if this node starts together with others. Only for its first start. */
  growsTo?: number | undefined;
  /** Seeded generator, [0, 1). */
  random: () => number;
  /** Omitted for a node without keys. */
  keys?: KeysInit | undefined;
  /** The code of the types that are built into the program, by name: a site may offer them to its home. */
  builtinTypes?: ReadonlyMap<string, string> | undefined;
  /** Time of the start. */
  at: Instant;
  settings?: Partial<Settings>;
}

const settleRoundsMax = 100;
/**
 * Number of ticks between two timers while no request and no probe is pending. That is longer than a heartbeat interval, so
 * a follower's timer does not fire just before the heartbeat that would have run its tick.
 */
const quietTicks = 3;

/** A handler for each type of event, except those that modules handle. */
type EventHandlers = { [K in Exclude<EventType, ModuleEventType>]: (event: EventOf<K>) => void };

/** Messages other than `hello`, `removed`, and those of Raft and of modules. */
type PartMessageType = Exclude<MessageType, 'hello' | 'removed' | RaftMessageType | ModuleMessageType>;

/** Messages that a host sends to the leader. */
type ForLeader = 'activate' | 'relinquish' | 'prepared' | 'crashReport' | 'refusing' | 'holdersReport';

/** A handler for each type of message. */
type MessageHandlers = { [K in PartMessageType]: (from: NodeId, body: MessageOf<K>) => void };

/**
 * Messages that are accepted from a node that does not belong to the same cluster yet; most serve to found or join one.
 */
const beforeBelonging: ReadonlySet<MessageType> = new Set([
  'hello',
  'foundAsk',
  'foundPledge',
  'foundRelease',
  'join',
  'ended',
]);

/**
 * Messages that show that a node also hears others: answers, and requests that it soon stops sending without them. A
 * node that hears nobody repeats most other requests for ever, such as those to join.
 */
const showsContact: ReadonlySet<MessageType> = new Set([
  'probe',
  'probeAck',
  'appendRequest',
  'appendReply',
  'replicated',
]);

const contextOf = (
  { id, start, profile, settings, modules, at, random }: NodeInit,
  boot: number,
  out: Outbox,
): Context => ({
  self: id,
  boot,
  start,
  profile,
  modules,
  queuedBytes: queuedBytes(settings?.quotas),
  pastStates: pastStates(),
  settings: { ...defaultSettings, ...settings },
  out,
  random,
  ...at,
});

/**
 * The whole node as one state machine: an event goes in, and effects come out in the order in which they must happen.
 * The node never waits, and has no clock, disk, socket or randomness except what its caller passes in.
 */
export class Node {
  readonly #context: Context;
  readonly #peers: Peers;
  readonly #connections: Connections;
  readonly #disks: KnownDisks;
  readonly #watchdog: DiskWatchdog;
  readonly #founding: Founding;
  readonly #log: ReplicatedLog;
  readonly #detector: Detector;
  readonly #loads: LoadBoard;
  readonly #addressing: Addressing;
  readonly #fitness: Fitness;
  readonly #replicaStore: ReplicaStore;
  readonly #hosting: Hosting;
  readonly #autonomy: Autonomy;
  readonly #manager: Manager;
  readonly #codeProposals: CodeProposals;
  readonly #guard: DeletionGuard;
  readonly #views: Views;
  readonly #rpc: Rpc;
  #hostRoute!: HostRoute;
  readonly #queries: Queries;
  readonly #hold = new MessageHold();
  readonly #membership: Membership;
  readonly #removed: RemovedNodes;
  readonly #exits: ExitReasons;
  readonly #timeouts: TimeoutsController;
  readonly #keys: NodeKeys;
  readonly #credentials: Credentials;
  readonly #features = new RunningModules();
  /** Whether this node heard a leader with a majority after the last event. */
  #hasQuorum = false;
  #isLogFresh = false;
  readonly #mailWakeups = new MailWakeups();
  #tickMs = Number.NEGATIVE_INFINITY;
  #wakeAtMs: number;

  constructor(init: NodeInit) {
    this.#wakeAtMs = init.at.nowMs;
    const restored = restore(init.records);
    const out = new Outbox(init.at.nowMs, (report) => this.#features.onReport(report));
    const context = contextOf(init, restored.boot + 1, out);
    this.#context = context;
    this.#watchdog = new DiskWatchdog(context);
    out.cluster = restored.cluster;
    out.persist([writeJson(keys.boot, context.boot)]);

    // The other nodes, and the log that all of them share.
    const peers = new Peers(context, init.join, this.#peerFacts, init.expect === 0, init.growsTo);
    this.#peers = peers;
    this.#connections = new Connections(context, peers);
    this.#founding = new Founding(context, peers, init.expect, restored.pledge, this.#foundingEvents);
    const log = new ReplicatedLog(context, restored.log, this.#logEvents, init.modules);
    this.#log = log;
    this.#disks = new KnownDisks(context, peers, log, { ...restored, batch: init.batch });
    const detector = new Detector(context, peers, this.#detectorEvents);
    this.#detector = detector;
    const loads = new LoadBoard(context);
    this.#loads = loads;
    this.#fitness = new Fitness(context, log, loads, peers);
    this.#exits = new ExitReasons(context, log, peers);
    this.#keys = nodeKeysOf(init.keys);
    this.#credentials = new Credentials(context, log, this.#keys);

    // The agents that run on this node, and the replicas that it holds.
    const { state } = log;
    this.#addressing = new Addressing(context, state, loads, (agent) => this.#waitingFor(agent));
    const isLost = (node: NodeId): boolean => !state.isAlive(node);
    const replicaStore = new ReplicaStore(context, restored, (agent, epoch) => state.isOver(agent, epoch), isLost);
    this.#replicaStore = replicaStore;
    const events = this.#hostingEvents;
    const hosting = new Hosting(context, state, replicaStore, events);
    this.#hosting = hosting;
    const send = this.#sendTo.bind(this);
    const autonomy = new Autonomy({ context, log, peers, loads, replicaStore, hosting, restored, events, send });
    this.#autonomy = autonomy;

    // The decisions of a leader, and the requests of users.
    const gone = new GoneMembers(context, log);
    const branches = autonomy.board;
    const { loadOfTarget, views: modules } = this.#features;
    const manager = new Manager({ context, log, detector, loads, replicaStore, branches, loadOfTarget });
    this.#manager = manager;
    this.#timeouts = new TimeoutsController(context, log);
    this.#views = new Views({
      context,
      log,
      detector,
      loads,
      manager,
      hosting,
      autonomy,
      exits: this.#exits,
      modules,
    });
    this.#guard = new DeletionGuard(context, log, this.#ask);
    this.#codeProposals = new CodeProposals(log);
    this.#queries = new Queries(context, hosting);
    this.#rpc = new Rpc(context, log, peers, this.#features, (rpc) => this.#createHostRoute(rpc));
    this.#startModules(init);

    this.#membership = new Membership(context, log, peers, hosting, gone, this.#ownStatus);
    const { removed } = this.#keys.ring;
    this.#removed = new RemovedNodes(context, state, peers, removed, (own) => this.#features.onRemoved(own));
    this.#resume(restored.log);
  }

  #createHostRoute(rpc: Rpc): HostRoute {
    const init: HostRouteInit = {
      context: this.#context,
      log: this.#log,
      peers: this.#peers,
      autonomy: this.#autonomy,
      submitHere: (ask) => this.#submit(this.#context.self, ask),
      onAnswered: () => this.#loads.countTask(),
      reasonOf: (agent) => this.#views.reasonOf()(agent),
      createOnUse: (agent, operation) => this.#features.createOnUse(agent, operation),
    };
    this.#hostRoute = new HostRoute(init, rpc);
    return this.#hostRoute;
  }

  #startModules({ builtinTypes }: NodeInit): void {
    const agents: AgentServices = {
      views: this.#views,
      hosting: this.#hosting,
      autonomy: this.#autonomy,
      manager: this.#manager,
      codeProposals: this.#codeProposals,
      queries: this.#queries,
      hostRoute: this.#hostRoute,
      preview: (agent) => this.#manager.term.scheduler.preview(agent),
      guard: this.#guard,
      loads: this.#loads,
      replicaStore: this.#replicaStore,
      hold: this.#hold,
      builtinTypes,
    };
    this.#features.start({
      keys: this.#keys,
      context: this.#context,
      log: this.#log,
      peers: this.#peers,
      fitness: this.#fitness,
      ask: this.#ask,
      rpc: this.#rpc,
      agents,
    });
  }

  /** Takes up what the stored log says of other nodes. */
  #resume({ entries, snapshot }: StoredLog): void {
    this.#membership.learnOf(entries);
    if (snapshot !== undefined) this.#membership.onMembersChanged(this.#detector, this.#loads);
    this.#removed.shutOut();
  }

  /** The cluster this node belongs to; empty before it belongs to one. */
  get #cluster(): string {
    return this.#context.out.cluster;
  }

  get boot(): number {
    return this.#context.boot;
  }

  /** Whether this node can serve users, and if not, why. */
  readiness(): { ready: boolean; reason: string } {
    const reason = this.#watchdog.whyNotReady() ?? this.#membership.whyNotReady() ?? '';
    return { ready: reason === '', reason };
  }

  /** Whether nothing is left on this node that others need or could take. */
  isDrained(): boolean {
    return this.#log.state.members.get(this.#context.self)?.drain?.done === true;
  }

  /** What this node waits for before it can serve users; undefined when it waits for nothing. */
  waitsFor(): string | undefined {
    if (this.#watchdog.whyNotReady() !== undefined) return 'its disk to finish a write';
    return this.#cluster === '' ? this.#founding.waitsFor() : this.#membership.awaited();
  }

  /** The version of the log, as far as this node has applied it. */
  logVersion(): number {
    return this.#log.state.logVersion;
  }

  /** The replicated state, as far as this node has applied the log. Only to be read. */
  get state(): ClusterState {
    return this.#log.state;
  }

  /** Whether this cluster is a site, whose home has deployed the agent or moved it here. */
  isOfHome(agent: string): boolean {
    return this.#log.state.federation.guests.has(agent);
  }

  /** The factor by which this node waits longer, since it or its leader runs late; 1 in a small cluster. */
  get timeoutScale(): number {
    return this.#log.raft.sharedTimeoutScale;
  }

  /** The profiles of the members that are alive. */
  profiles(): readonly Profile[] {
    return this.#log.state.members.profiles();
  }

  leader(): LeaderView | undefined {
    return this.#views.leader();
  }

  leads(): boolean {
    return this.leader()?.id === this.#context.self;
  }

  /** Handles one event and returns the effects that the caller has to carry out. */
  handle(event: Event, at: Instant): Effect[] {
    return this.handleAll([event], at);
  }

  /**
   * Handles events that arrived together, in their order. What follows from all of them, such as messages, is done
   * once.
   */
  handleAll(events: readonly Event[], at: Instant): Effect[] {
    this.#context.nowMs = at.nowMs;
    this.#context.wallMs = at.wallMs;
    this.#context.out.nowMs = at.nowMs;
    this.#log.freshness.observe();
    this.#disks.observe();
    const isTickDue = at.nowMs >= this.#tickAtMs(1);
    if (isTickDue) this.#log.raft.ranLate(this.#detector.judgeSelf(this.#wakeAtMs), at.nowMs);
    for (const event of events) (this.#onEvent[event.type as 'wake'] ?? this.#features.onEvent)(event as never);
    this.#log.tick();
    if (isTickDue) this.#tick();
    // A pass over a large state does not share its turn with other events.
    else if (at.nowMs >= this.#replicaStore.laterMs && events.every(({ type }) => type === 'wake'))
      this.#replicaStore.runLater();
    this.#mailWakeups.flush();
    this.#settle();
    this.#lookForQuorum();
    this.#lookForFreshLog();
    this.#context.out.runCompletions();
    this.#askToWake();
    return this.#connections.route(this.#removed.filterEffects(this.#context.out.take()));
  }

  /**
   * The last messages to the other nodes when this process has to end; they wait for no disk. Called once, after the
   * last event, in whatever state the node is.
   */
  lastMessages(code: number, reason: string, { wallMs }: Instant): Effect[] {
    const { self, start, out } = this.#context;
    const membership = this.#log.state.members.get(self)?.membership;
    // The other nodes know when a node has left. A node that has just started may not have read yet that it is a member;
    // the others ignore the exit of one that never was.
    if (this.#cluster === '' || membership === 'left' || this.#removed.isSelfRemoved) return [];
    const body = {
      node: self,
      start: this.#membership.isMember() ? start : '',
      code,
      reason: reason.slice(0, exitReasonLengthMax),
      endedMs: Math.max(0, Math.floor(wallMs)),
    };
    out.take();
    for (const peer of this.#peers.connected()) out.sendUrgent(peer, { type: 'ended', body });
    return this.#removed.filterEffects(out.take());
  }

  /** The time after so many tick intervals. An agent's timer brings it forward, to half an interval at the earliest. */
  #tickAtMs(intervals: number): number {
    const { tickMs } = this.#context.settings;
    return Math.min(this.#tickMs + intervals * tickMs, Math.max(this.#mailWakeups.timerMs, this.#tickMs + tickMs / 2));
  }

  #tick(): void {
    this.#tickMs = this.#context.nowMs;
    this.#mailWakeups.forgetTimers();
    this.#peers.overlay.voters = this.#log.raft.configuration().voters;
    this.#peers.setCutOff(this.#autonomy.isAutonomous);
    this.#peers.timeoutScale = this.#log.raft.sharedTimeoutScale;
    this.#loads.skipsGossip = this.#peers.timeoutScale >= 2 || this.#log.timeouts.profile === 'busy';
    this.#peers.tick();
    this.#peers.unreached.report(this.#log.leader, this.#detectorEvents.nameOf);
    this.#connections.tick();
    this.#disks.tick();
    this.#watchdog.tick(this.#hasQuorum && this.#log.leader !== this.#context.self);
    if (this.#cluster === '') this.#founding.tick();
    this.#detector.tick();
    this.#fitness.tick();
    this.#membership.tick();
    this.#hosting.tick();
    this.#autonomy.tick();
    this.#hostRoute.tick();
    this.#rpc.tick();
    this.#queries.tick();
    this.#guard.tick();
    this.#exits.tick();
    this.#timeouts.reconcile();
    this.#features.tick();
  }

  /** One decision can lead to the next: goes on until nothing more follows from this event. */
  #settle(): void {
    for (let round = 0; round < settleRoundsMax; round++) {
      const before = this.#log.state.index;
      const proposed = this.#log.raft.lastIndex;
      this.#membership.admitDeferred();
      if (this.#manager.reconcile()) this.#features.lead();
      this.#log.flush();
      this.#features.reconcile();
      if (this.#context.out.runCompletions()) continue;
      if (this.#log.state.index === before && this.#log.raft.lastIndex === proposed) break;
    }
    this.#log.flush();
    this.#membership.hangUpOnDead();
  }

  /** Reports when this node gains or loses contact to a leader with a majority. */
  #lookForQuorum(): void {
    const hasQuorum = this.#log.hearsQuorum();
    if (hasQuorum === this.#hasQuorum) return;
    this.#hasQuorum = hasQuorum;
    const { name } = this.#context.profile;
    if (hasQuorum) reportLocally(this.#context, 'quorumFound', `${name} hears a leader with a majority`);
    else {
      const text = `${name} hears no leader with a majority: fenced agents on it wait`;
      reportLocally(this.#context, 'quorumLost', text);
    }
    this.#autonomy.onQuorumChanged(hasQuorum);
    if (hasQuorum) this.#peers.onQuorumFound();
  }

  /** A node that finds a majority may still lack entries, and acknowledges no task until it has applied them. */
  #lookForFreshLog(): void {
    const wasFresh = this.#isLogFresh;
    this.#isLogFresh = this.#log.freshness.isRecent;
    if (this.#isLogFresh && !wasFresh) this.#hosting.acknowledge();
  }

  /**
   * Sets the timer for the next tick or deadline. While no request and no probe is pending, the timer fires less often:
   * every event, such as a heartbeat, also runs a tick that is due.
   */
  #askToWake(): void {
    const isQuiet = this.#rpc.isIdle && !this.#detector.isWaiting;
    const dueMs = Math.min(this.#log.deadlineMs(), this.#replicaStore.laterMs, this.#features.deadlineMs());
    const atMs = Math.min(this.#tickAtMs(isQuiet ? quietTicks : 1), dueMs);
    if (atMs === this.#wakeAtMs) return;
    this.#wakeAtMs = atMs;
    this.#context.out.push({ type: 'wakeAt', atMs });
  }

  // ---- events ----

  readonly #onEvent: EventHandlers = {
    wake: () => void (this.#wakeAtMs = Number.NEGATIVE_INFINITY),
    connected: ({ node }) => {
      if (this.#removed.has(node)) return;
      this.#peers.onConnected(node);
      this.#connections.onConnected(node);
      this.#log.raft.peerConnected(node, this.#context.nowMs);
      this.#replicaStore.onConnected(node);
      // A large cluster queues these messages during the dial, so a repetition would only duplicate them.
      if (!this.#peers.overlay.isLarge) this.#hosting.repeatTo(node);
      this.#autonomy.onConnected(node);
      this.#detector.onHeard(node);
    },
    disconnected: ({ node }) => {
      this.#peers.onDisconnected(node);
      const end = this.#connections.onDisconnected(node);
      if (end === 'idle') return;
      this.#log.raft.peerLost(node, this.#context.nowMs);
      if (end === 'failed') this.#detector.onDisconnected(node);
      this.#rpc.onDisconnected(node);
      this.#hostRoute.entryNodes.onDisconnected(node);
      this.#replicaStore.onDisconnected(node);
      // Only after an idle close: a peer that drops every connection would be redialled in a tight loop.
      if (end === 'used') this.#hosting.repeatTo(node);
      this.#features.onDisconnected(node);
    },
    dialFailed: ({ address, cause }) => this.#cluster === '' && this.#peers.onDialFailed(address, cause),
    message: (event) => this.#onMessage(event),
    gossip: ({ from, cluster, message }) => {
      if (cluster !== this.#cluster || cluster === '' || this.#removed.has(from)) return;
      if (message.type === 'load') this.#loads.onLoad(from, message.body, this.#log.state.members.has(from));
      if (message.type === 'rumor' && message.body.accuser === from) this.#detector.onRumor(message.body);
    },
    persisted: ({ id, batch }) => {
      if (batch !== undefined) this.#disks.onDurable(batch);
      this.#context.out.persisted(id);
    },
    request: ({ request, operation, trace, requester }) => {
      const { modules, out } = this.#context;
      const reason = modules.validate(operation);
      if (reason !== undefined) return out.reply(request, refusal(errors.bodyMalformed({ reason })));
      const reply: Done = (outcome) => out.reply(request, outcome, modules.declarationOf(operation).isUrgent === true);
      const progress = (number: number, value: Uint8Array) => out.push({ type: 'progress', request, number, value });
      this.#rpc.ask(operation, this.#hold.ifForStorage(modules, operation, reply), { progress, trace, requester });
    },
    agentQueried: (event) => (this.#hosting.onQueried(event) ? undefined : this.#queries.onAnswered(event)),
    load: ({ sample }) => this.#loads.sample(sample, this.#hosting.load()),
    stop: () => this.#membership.leave(),
    seen: ({ report }) => this.#features.onReport(report),
    ...runnerEvents(() => this.#hosting),
  };

  // ---- messages ----

  #onMessage({ from, cluster, message: received, disk }: EventOf<'message'>): void {
    const ofPresent = this.#removed.filterMessage(from, received);
    const message = ofPresent && filterStranger(this.#log, from, ofPresent);
    if (message === undefined) return;
    if (message.type === 'removed') {
      if (this.#cluster === '') this.#founding.onRemoved(message.body.node);
      return this.#removed.onNotice(from, cluster, message.body);
    }
    if (cluster !== '' && this.#cluster !== '' && cluster !== this.#cluster) {
      this.#membership.turnAwayStranger(from, cluster);
      return;
    }
    const belongs = cluster !== '' && cluster === this.#cluster;
    if (!belongs && !beforeBelonging.has(message.type)) return;
    if (message.type === 'hello') {
      if (this.#disks.onHello(from, cluster, message.body, disk)) this.#onHello(from, cluster, message.body);
      return;
    }
    if (this.#disks.isRefused(from, disk)) return;
    if (isRaftMessage(message) && this.#membership.isTooOld(from)) return;
    this.#disks.onMessage(from, disk);
    if (showsContact.has(message.type)) this.#detector.onHeard(from);
    this.#connections.onMessage(from, message.type);
    if (isRaftMessage(message)) this.#log.raft.receive(from, message, this.#context.nowMs);
    else this.#dispatch(from, message);
  }

  #dispatch(from: NodeId, message: Message): void {
    const handle = this.#onMessageOf[message.type as PartMessageType];
    if (handle === undefined) this.#features.onMessage(from, message);
    else handle(from, message.body as never);
  }

  #onHello(from: NodeId, cluster: string, hello: MessageOf<'hello'>): void {
    const isOutsider = this.#cluster === '' && cluster === '' && !this.#credentials.provesFounder(from, hello);
    this.#peers.onHello(from, cluster, isOutsider ? { ...hello, joinsOnly: true } : hello);
    this.#detector.onIntroduced(from, hello.boot, hello.incarnation);
    if (this.#cluster === '' && cluster !== '') {
      if (this.#founding.mayJoin(cluster, from)) this.#adopt(cluster);
      else this.#founding.askAboutFounder(from);
    } else if (this.#cluster !== '' && cluster === '') this.#peers.introduce(from);
  }

  #tellAboutFounder(pledger: NodeId, founder: NodeId): void {
    this.#removed.sendNotice(pledger, founder);
    if (this.#log.state.members.has(founder)) this.#founding.answerFor(founder, pledger);
  }

  readonly #onMessageOf: Pick<MessageHandlers, PartMessageType> = {
    foundAsk: (from, body) =>
      this.#cluster === '' && this.#credentials.mayFound(from) && this.#founding.onAsk(from, body),
    foundPledge: (from, body) =>
      this.#cluster === ''
        ? this.#founding.onPledge(from, { ...body, granted: body.granted && this.#credentials.mayFound(from) })
        : this.#tellAboutFounder(from, body.pledgedTo),
    foundRelease: (from, body) => this.#cluster === '' && this.#founding.onRelease(from, body),
    join: (from, body) =>
      !this.#disks.refusesJoin(from, body) && this.#membership.onJoin(from, this.#credentials.vouch(from, body)),
    joinDenied: (from, body) => this.#membership.onDenied(from, body),
    leave: (from, body) => this.#membership.onLeave(from, body),
    ended: (from, body) => this.#exits.onEnded(from, body),
    connectionIdle: (from, body) => this.#connections.onIdle(from, body),
    probe: (from, body) => this.#detector.onProbe(from, body),
    probeAck: (from, body) => this.#detector.onProbeAck(from, body),
    probeAsk: (from, body) => this.#detector.onProbeAsk(from, body),
    rumor: (from, body) => body.accuser === from && this.#detector.onDirectRumor(body),
    unreached: (from, { nodes }) => this.#manager.term.onUnreached(from, nodes),
    load: (from, body) => this.#loads.onLoad(from, body, this.#log.state.members.has(from)),
    digest: (from, body) => this.#membership.onDigest(from, body),
    view: (from, body) => this.#membership.onView(from, body),
    seal: (from, { agent, epoch, known }) =>
      this.#replicaStore.seal(agent, epoch, known, (body) =>
        this.#context.out.sendUrgent(from, { type: 'sealed', body }),
      ),
    sealed: (from, body) => {
      this.#hosting.get(body.agent)?.recovery?.onSealed(from, body);
      this.#manager.term.deletions.onSealed(from, body);
    },
    replicate: (from, body) => this.#replicaStore.replicate(body, (answer) => this.#sendTo(from, replicated(answer))),
    stateOffer: (from, body) =>
      this.#replicaStore.offer(from, body, (answer) => this.#sendTo(from, replicated(answer))),
    stateFetch: (from, body) => {
      const pieces = this.#features.replicationOf(body.agent)?.onFetch(from, body);
      if (pieces === undefined) this.#hosting.onFetch(from, body);
      else this.#context.out.sendUrgent(from, { type: 'statePieces', body: pieces });
    },
    statePieces: (from, body) => this.#hosting.onPieces(from, body),
    replicated: (from, body) =>
      (this.#hosting.get(body.agent) ?? this.#features.replicationOf(body.agent))?.onReplicated(from, body),
    confirm: (from, body) => this.#sendTo(from, { type: 'confirmed', body: this.#replicaStore.confirm(body) }),
    holdersReport: (from, body) => this.#manager.term.onReplicasReport(from, body),
    confirmed: (from, body) => this.#hosting.get(body.agent)?.onConfirmed(from, body),
    activate: (from, { agent, epoch, from: step }) => this.#manager.term.scheduler.onCopied(from, agent, epoch, step),
    activated: (_from, { agent, epoch }) => this.#hosting.onActivated(agent, epoch),
    prepared: (from, body) => {
      if (from !== this.#context.self) this.#hosting.get(body.agent)?.handover.onPrepared(from, body);
      this.#manager.term.migrations.onPrepared(from, body);
    },
    relinquish: (from, { agent, epoch, reason }) =>
      this.#manager.term.scheduler.onRelinquish(from, agent, epoch, reason),
    crashReport: (from, body) => this.#manager.term.onCrashReport(from, body),
    refusing: (from, body) => this.#manager.term.rollouts.onRefusing(from, body),
    fenceAsk: (from, body) => this.#hosting.hasLeft(body) && this.#sendTo(from, { type: 'fenceOver', body }),
    fenceOver: (from, body) => this.#manager.term.lossDelay.onOver(from, body),
    taskAsk: (from, ask) =>
      isTaskAsk(ask) && this.#submit(from, { ...withValidTrace(ask), payload: ask.payload.slice() }),
    taskAnswer: (from, body) => this.#hostRoute.tasks.onAnswer(from, body),
    taskProgress: (from, body) => this.#hostRoute.tasks.onProgress(from, body),
    forward: (from, body) => this.#rpc.server.onForward(from, withValidTrace(body)),
    answer: (from, body) => this.#rpc.onAnswer(from, body),
    routed: (from, body) => this.#rpc.onRouted(from, body),
    autonomy: (from, body) => this.#autonomy.onReport(from, body),
    branchOrder: (from, body) => this.#autonomy.onOrder(from, body),
    branchFetch: (from, body) => this.#autonomy.onFetch(from, body),
    branchCopy: (from, body) => this.#autonomy.fetches.onCopy(from, body),
    branchKeep: (from, { record }) => record !== undefined && this.#autonomy.store.keep(from, record),
    branchKept: (from, body) => this.#autonomy.runs.onKept(from, body),
    branchTold: (from, body) => this.#autonomy.reports.onReport(from, body),
    branchDone: (from, body) => this.#autonomy.reports.onDone(from, body),
  };

  // ---- what the parts tell each other ----

  readonly #ask = (operation: Operation, done: Done): void => this.#rpc.ask(operation, done);

  readonly #peerFacts: PeerFacts = {
    introduction: (to) => ({
      incarnation: this.#detector.incarnation,
      ...this.#disks.introduction(to),
      ...this.#credentials.inHello(),
    }),
    isSuspected: (node) => this.#detector.accusers(node).length > 0,
  };

  readonly #foundingEvents: FoundingEvents = {
    foundCluster: (cluster, voters) => this.#foundCluster(cluster, voters),
  };

  readonly #logEvents: LogEvents = {
    applied: (applied) => this.#onApplied(applied),
    snapshotInstalled: (before) => this.#onSnapshotInstalled(before),
    leadershipChanged: () => this.#onLeadershipChanged(),
    leaderReady: () => {
      this.#hosting.onLeaderReady();
      this.#membership.onLeaderReady();
    },
    siteLinked: (siteId) => this.#features.detour?.onLinked(siteId),
  };

  readonly #detectorEvents: DetectorEvents = {
    accusationsChanged: () => this.#manager.touch(),
    voters: () => this.#log.raft.configuration().voters,
    leader: () => this.#log.leader,
    nameOf: (node) => nameOf(this.#log.state, node),
    timeoutScale: () => this.#log.raft.sharedTimeoutScale,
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
    answer: ({ origin, request }, body) => {
      this.#sendTo(origin, { type: 'taskAnswer', body: request === undefined ? body : { ...body, request } });
      this.#features.onStep(body.agent);
    },
    progress: ({ origin }, body) => this.#sendTo(origin, { type: 'taskProgress', body }),
    mayAcknowledge: () => this.#log.hearsQuorum() && this.#log.freshness.isRecent,
    timeoutScale: () => this.#log.raft.sharedTimeoutScale,
    isAtSite: () => this.#log.state.federation.takesGuests,
    isRestored: (agent) => {
      const { pause, agents } = this.#log.state;
      return pause.origin !== undefined && agents.get(agent)?.origin?.id === pause.origin;
    },
    wakeups: this.#mailWakeups,
    resolve: (to, unsent, from) => this.#addressing.resolve(to, unsent, from),
    receiverOf: (name) => this.state.federation.receiverOf(name),
    ask: (operation, done, trace) => {
      const answer = (outcome: Outcome): void => this.#hold.pass(() => done(outcome as Outcome<'task'>));
      this.#hold.pass(() => this.#rpc.ask(operation, answer, { trace }));
    },
  };

  /** What a node that leaves has to know of itself. */
  readonly #ownStatus = {
    cluster: (): string => this.#cluster,
    waitsFor: (): readonly string[] => {
      const { self } = this.#context;
      return this.#manager.term.drains.progress([self]).get(self)?.waitsFor ?? [];
    },
    disks: () => this.#disks,
    credentials: () => this.#credentials,
  };

  /** Number of tasks that wait for an agent, as far as this node knows. */
  #waitingFor(agent: string): number {
    return this.#hosting.get(agent)?.queueDepth ?? this.#hostRoute.tasks.countOf(agent);
  }

  #foundCluster(cluster: string, voters: NodeId[]): void {
    this.#log.foundCluster(cluster, voters, () => {
      this.#context.out.cluster = cluster;
      reportLocally(this.#context, 'clusterFounded', `cluster ${cluster} founded`, { cluster, voters });
      this.#peers.introduceToAll();
    });
  }

  #adopt(cluster: string): void {
    this.#context.out.persist([writeJson(keys.cluster, cluster)]);
    this.#context.out.cluster = cluster;
    reportLocally(this.#context, 'clusterMet', `joins cluster ${cluster}`, { cluster });
    this.#peers.introduceToAll();
  }

  #onApplied(applied: Extract<Applied, { ok: true }>): void {
    if (this.#log.state.modules.isFrequentEvent(applied.kind)) return;
    this.#manager.touch();
    this.#addressing.onApplied(applied.kind);
    if (changesMembers(applied.kind)) {
      const { node } = applied.details;
      this.#membership.onMembersChanged(this.#detector, this.#loads, typeof node === 'string' ? node : undefined);
    }
    if (applied.kind === 'memberJoined') {
      this.#detector.clearSuspicion(String(applied.details.node));
      this.#peers.resetBackoff(String(applied.details.node));
    }
    if (applied.kind === 'memberRemoved') this.#removed.shutOut([String(applied.details.node)]);
    if (applied.kind === 'memberDead') this.#membership.onDead(String(applied.details.node));
    if (applied.kind === 'drainBegun') this.#membership.noteStop();
    if (applied.kind === 'forkDeleted') {
      const { agent, branch, number } = applied.details;
      this.#autonomy.reports.onForkDeleted(String(agent), String(branch), Number(number));
    }
    for (const agent of applied.agents) {
      if (applied.kind === 'agentDeleted') this.#manager.term.deletions.onDeleted();
      if (applied.kind === 'agentGone') this.#replicaStore.onGone(agent, Number(applied.details.index));
      this.#autonomy.onDecided(agent);
      this.#hosting.onDecided(agent);
      this.#queries.onDecided(agent);
      this.#hostRoute.onDecided(agent);
    }
    this.#features.onApplied(applied);
  }

  /**
   * A snapshot has replaced a part of the log. Anything may have changed, so all parts are brought in line with the
   * state.
   */
  #onSnapshotInstalled(before: ClusterState['agents']): void {
    const { state } = this.#log;
    const { index } = state;
    reportLocally(this.#context, 'logPassedOver', `a snapshot replaced the log up to index ${index}`, { index });
    this.#manager.touch();
    this.#addressing.forget();
    this.#membership.onMembersChanged(this.#detector, this.#loads);
    this.#removed.shutOut();
    for (const { node, membership } of state.members.values()) if (membership === 'dead') this.#membership.onDead(node);
    this.#autonomy.onSnapshotInstalled();
    this.#hosting.onSnapshotInstalled();
    this.#hostRoute.onSnapshotInstalled();
    this.#replicaStore.onSnapshotInstalled(index, (agent) => state.hasRecord(agent));
    this.#autonomy.reports.onSnapshotInstalled(before);
    this.#features.onSnapshotInstalled();
  }

  #onLeadershipChanged(): void {
    // A leader that only has more entries to apply still leads: the observations of its manager remain valid.
    if (!this.#log.mayLead()) this.#manager.endTerm();
    // Runs before a new leader declares the previous one dead, so that the reason of its exit is known by then.
    this.#exits.tick();
    this.#features.onLeadershipChanged();
    this.#manager.touch();
    this.#rpc.onLeadershipChanged();
    this.#hosting.reports.onLeadershipChanged();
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
    else this.#hosting.get(body.agent)?.handover.onPrepared(host, body);
  }

  /** Sends a message to another node, or handles it at once if it is for this one. */
  #sendTo(node: NodeId, message: Extract<Message, { type: PartMessageType }>): void {
    if (node !== this.#context.self) this.#context.out.sendUrgent(node, message);
    else this.#dispatch(node, message);
  }

  readonly #submit = (origin: NodeId, ask: MessageOf<'taskAsk'>): void =>
    (ask.provisional ? this.#autonomy : this.#hosting).submit(ask.agent, queuedTask(ask, origin, this.#context.nowMs));
}
