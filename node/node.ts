import { isRaftMessage, type RaftMessageType } from '../consensus/message.ts';
import { runnerEvents } from './agents/hosting/hosting.ts';
import { pastStates } from './agents/model/inspection.ts';
import { type AgentMessageType, AgentParts } from './agents/parts.ts';
import { restore } from './agents/replication/restored.ts';
import type { ModuleMessageType } from './kernel/declared.ts';
import { type Context, queuedBytes, reportLocally } from './kernel/interface/context.ts';
import type { Effect } from './kernel/interface/effect.ts';
import type { Event, EventOf, EventType, ModuleEventType } from './kernel/interface/event.ts';
import type { Done, Operation } from './kernel/interface/operation.ts';
import { Outbox } from './kernel/interface/outbox.ts';
import type { RowStore } from './kernel/interface/row-store.ts';
import type { LeaderView } from './kernel/interface/views.ts';
import type { StoredLog } from './kernel/log/log-records.ts';
import { keys, writeJson } from './kernel/log/records.ts';
import { type LogEvents, ReplicatedLog } from './kernel/log/replicated-log.ts';
import { TimeoutsController } from './kernel/log/timeouts-controller.ts';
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
import { RunningModules } from './kernel/module.ts';
import type { Registry } from './kernel/registry.ts';
import { Rpc } from './kernel/rpc/rpc.ts';
import type { Applied } from './kernel/state/applied.ts';
import { changesMembers } from './kernel/state/apply.ts';
import type { ClusterState } from './kernel/state/cluster-state.ts';
import { nameOf } from './kernel/state/members.ts';
import { Transfers } from './kernel/transfers/transfers.ts';
import { type Message, type MessageOf, type MessageType, type NodeId, type Profile } from './kernel/wire/message.ts';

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
  /** The rows of this node's replicas, which stay on disk. */
  rows: RowStore;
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
  /** Sees each large message before it is handled, as if it had come in one frame. For the simulator's checkers. */
  onAssembled?: ((event: EventOf<'message'>) => void) | undefined;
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

/** Messages other than `hello`, `removed`, and those of Raft, of agents and of modules. */
type PartMessageType = Exclude<
  MessageType,
  'hello' | 'removed' | RaftMessageType | AgentMessageType | ModuleMessageType
>;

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
  readonly #transfers: Transfers;
  readonly #onAssembled: NodeInit['onAssembled'];
  readonly #disks: KnownDisks;
  readonly #watchdog: DiskWatchdog;
  readonly #founding: Founding;
  readonly #log: ReplicatedLog;
  readonly #detector: Detector;
  readonly #loads: LoadBoard;
  readonly #fitness: Fitness;
  readonly #agents: AgentParts;
  readonly #rpc: Rpc;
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
  #tickMs = Number.NEGATIVE_INFINITY;
  #wakeAtMs: number;

  constructor(init: NodeInit) {
    this.#wakeAtMs = init.at.nowMs;
    const restored = restore(init.records);
    const out = new Outbox(init.at.nowMs, (report) => this.#features.onReport(report));
    const context = contextOf(init, restored.boot + 1, out);
    this.#context = context;
    this.#watchdog = new DiskWatchdog(context);
    this.#transfers = new Transfers(context);
    out.transfers = this.#transfers;
    this.#onAssembled = init.onAssembled;
    out.cluster = restored.cluster;
    out.persist([writeJson(keys.boot, context.boot)]);
    for (const writes of restored.migrations) out.persist(writes);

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

    // Agents, the requests of users, and the features.
    const features = this.#features;
    const exits = this.#exits;
    const { builtinTypes, rows } = init;
    const agents = new AgentParts({
      context,
      log,
      peers,
      detector,
      loads,
      exits,
      features,
      restored,
      rows,
      builtinTypes,
    });
    this.#agents = agents;
    this.#timeouts = new TimeoutsController(context, log);
    const rpc = new Rpc(context, log, peers, features, (created) => agents.attach(created));
    this.#rpc = rpc;
    const ask = (operation: Operation, done: Done): void => rpc.ask(operation, done);
    features.start({ keys: this.#keys, context, log, peers, fitness: this.#fitness, ask, rpc, agents });

    const gone = new GoneMembers(context, log);
    this.#membership = new Membership(context, log, peers, agents.hosting, gone, this.#ownStatus);
    const { removed } = this.#keys.ring;
    this.#removed = new RemovedNodes(context, log.state, peers, removed, (own) => features.onRemoved(own));
    this.#resume(restored.log);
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

  /** The factor by which this node waits longer, since it or its leader runs late; 1 in a small cluster. */
  get timeoutScale(): number {
    return this.#log.raft.sharedTimeoutScale;
  }

  /** The name of a node with a replica of this agent, which runs here, whose disk is near its end. */
  fullDiskOf(agent: string): string | undefined {
    return this.#agents.nameOfFullDisk(this.#agents.hosting.get(agent)?.assignment.holders ?? []);
  }

  /** The profiles of the members that are alive. */
  profiles(): readonly Profile[] {
    return this.#log.state.members.profiles();
  }

  leader(): LeaderView | undefined {
    return this.#agents.views.leader();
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
    this.#agents.replicaStore.runLater();
    this.#agents.mailWakeups.flush();
    this.#settle();
    this.#lookForQuorum();
    this.#lookForFreshLog();
    this.#context.out.runCompletions();
    this.#transfers.flush();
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
    return Math.min(
      this.#tickMs + intervals * tickMs,
      Math.max(this.#agents.mailWakeups.timerMs, this.#tickMs + tickMs / 2),
    );
  }

  #tick(): void {
    this.#tickMs = this.#context.nowMs;
    this.#agents.mailWakeups.forgetTimers();
    this.#peers.overlay.voters = this.#log.raft.configuration().voters;
    this.#peers.setCutOff(this.#agents.autonomy.isAutonomous);
    this.#peers.timeoutScale = this.#log.raft.sharedTimeoutScale;
    this.#loads.skipsGossip = this.#peers.timeoutScale >= 2 || this.#log.timeouts.profile === 'busy';
    this.#peers.tick();
    this.#peers.unreached.report(this.#log.leader, this.#detectorEvents.nameOf);
    this.#connections.tick();
    this.#transfers.tick();
    this.#disks.tick();
    this.#watchdog.tick(this.#hasQuorum && this.#log.leader !== this.#context.self);
    if (this.#cluster === '') this.#founding.tick();
    this.#detector.tick();
    this.#fitness.tick();
    this.#membership.tick();
    this.#agents.tick();
    this.#rpc.tick();
    this.#agents.tickWaiting();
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
      if (this.#agents.manager.reconcile()) this.#features.lead();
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
    this.#agents.autonomy.onQuorumChanged(hasQuorum);
    if (hasQuorum) this.#peers.onQuorumFound();
  }

  /** A node that finds a majority may still lack entries, and acknowledges no task until it has applied them. */
  #lookForFreshLog(): void {
    const wasFresh = this.#isLogFresh;
    this.#isLogFresh = this.#log.freshness.isRecent;
    if (this.#isLogFresh && !wasFresh) this.#agents.hosting.acknowledge();
  }

  /**
   * Sets the timer for the next tick or deadline. While no request and no probe is pending, the timer fires less often:
   * every event, such as a heartbeat, also runs a tick that is due.
   */
  #askToWake(): void {
    const isQuiet = this.#rpc.isIdle && this.#transfers.isIdle && !this.#detector.isWaiting;
    const dueMs = Math.min(this.#log.deadlineMs(), this.#agents.replicaStore.laterMs, this.#features.deadlineMs());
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
      this.#transfers.onConnected(node);
      this.#log.raft.peerConnected(node, this.#context.nowMs);
      this.#agents.onConnected(node);
      this.#detector.onHeard(node);
    },
    disconnected: ({ node }) => {
      this.#peers.onDisconnected(node);
      this.#transfers.onDisconnected(node);
      const end = this.#connections.onDisconnected(node);
      if (end === 'idle') return;
      this.#log.raft.peerLost(node, this.#context.nowMs);
      if (end === 'failed') this.#detector.onDisconnected(node);
      this.#rpc.onDisconnected(node);
      this.#agents.onDisconnected(node, end === 'used');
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
    rowsWritten: ({ tables }) => this.#agents.replicaStore.onRowsWritten(tables),
    request: ({ request, operation, trace, requester, checked }) => {
      const { modules, out } = this.#context;
      const reason = modules.validate(operation, checked);
      if (reason !== undefined) return out.reply(request, refusal(errors.bodyMalformed({ reason })));
      const full =
        modules.declarationOf(operation).isNewWork &&
        this.#agents.nameOfFullDisk(this.#log.raft.configuration().voters);
      if (full) return out.reply(request, refusal(errors.diskFull({ node: full })));
      const refused = requester === undefined ? undefined : this.#features.admit(operation);
      if (refused !== undefined) return out.reply(request, refusal(refused));
      const reply: Done = (outcome) => out.reply(request, outcome, modules.declarationOf(operation).isUrgent === true);
      const progress = (number: number, value: Uint8Array) => out.push({ type: 'progress', request, number, value });
      this.#rpc.ask(operation, this.#agents.hold.ifForStorage(modules, operation, reply), {
        progress,
        trace,
        requester,
      });
    },
    agentQueried: (event) => this.#agents.onQueried(event),
    load: ({ sample }) => this.#loads.sample(sample, this.#agents.hosting.load()),
    stop: () => this.#membership.leave(),
    seen: ({ report }) => this.#features.onReport(report),
    ...runnerEvents(() => this.#agents.hosting),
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
    const handle =
      this.#onMessageOf[message.type as PartMessageType] ?? this.#agents.messages[message.type as AgentMessageType];
    if (handle === undefined) this.#features.onMessage(from, message);
    else handle(from, message.body as never);
  }

  #onFragment(from: NodeId, fragment: MessageOf<'fragment'>): void {
    const whole = this.#transfers.onFragment(from, fragment);
    if (whole?.cluster !== this.#cluster) return;
    this.#onAssembled?.({ type: 'message', from, ...whole });
    const message = this.#removed.filterMessage(from, whole.message);
    if (message !== undefined) this.#dispatch(from, message);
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

  readonly #onMessageOf: MessageHandlers = {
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
    load: (from, body) => this.#loads.onLoad(from, body, this.#log.state.members.has(from)),
    digest: (from, body) => this.#membership.onDigest(from, body),
    view: (from, body) => this.#membership.onView(from, body),
    forward: (from, body) => this.#rpc.server.onForward(from, withValidTrace(body)),
    answer: (from, body) => this.#rpc.onAnswer(from, body),
    routed: (from, body) => this.#rpc.onRouted(from, body),
    transfer: (from, body) => this.#transfers.onTransfer(from, body),
    pull: (from, body) => this.#transfers.onPull(from, body),
    fragment: (from, body) => this.#onFragment(from, body),
  };

  // ---- what the parts tell each other ----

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
      this.#agents.hosting.onLeaderReady();
      this.#membership.onLeaderReady();
    },
    siteLinked: (siteId) => this.#features.detour?.onLinked(siteId),
  };

  readonly #detectorEvents: DetectorEvents = {
    accusationsChanged: () => this.#agents.manager.touch(),
    voters: () => this.#log.raft.configuration().voters,
    leader: () => this.#log.leader,
    nameOf: (node) => nameOf(this.#log.state, node),
    timeoutScale: () => this.#log.raft.sharedTimeoutScale,
  };

  /** What a node that leaves has to know of itself. */
  readonly #ownStatus = {
    cluster: (): string => this.#cluster,
    waitsFor: (): readonly string[] => {
      const { self } = this.#context;
      return this.#agents.manager.term.drains.progress([self]).get(self)?.waitsFor ?? [];
    },
    disks: () => this.#disks,
    credentials: () => this.#credentials,
  };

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
    this.#agents.invalidate(applied.kind);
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
    this.#agents.onApplied(applied);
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
    this.#agents.invalidate();
    this.#membership.onMembersChanged(this.#detector, this.#loads);
    this.#removed.shutOut();
    for (const { node, membership } of state.members.values()) if (membership === 'dead') this.#membership.onDead(node);
    this.#agents.onSnapshotInstalled(before);
    this.#features.onSnapshotInstalled();
  }

  #onLeadershipChanged(): void {
    // A leader that only has more entries to apply still leads: the observations of its manager remain valid.
    if (!this.#log.mayLead()) this.#agents.manager.endTerm();
    // Runs before a new leader declares the previous one dead, so that the reason of its exit is known by then.
    this.#exits.tick();
    this.#features.onLeadershipChanged();
    this.#agents.manager.touch();
    this.#rpc.onLeadershipChanged();
    this.#agents.hosting.reports.onLeadershipChanged();
  }
}
