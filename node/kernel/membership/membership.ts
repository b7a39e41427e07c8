import type { Entry } from '../../../consensus/entry.ts';
import type { Changes } from '../../lib/change-feed.ts';
import { type Context, reportLocally } from '../interface/context.ts';
import type { ReplicatedLog } from '../log/replicated-log.ts';
import { defaultSettings, limits, logVersionOf } from '../model/settings.ts';
import type { Member } from '../state/cluster-state.ts';
import { type Draft, type Joiner, joinsIn } from '../state/command.ts';
import { hasNetworkKey } from '../state/member-apply.ts';
import { isTooOld, whyNoMember } from '../state/member-limits.ts';
import { nameOf } from '../state/members.ts';
import type { MessageOf, NodeId } from '../wire/message.ts';
import { AdmissionBatches } from './admission-batches.ts';
import type { Credentials, Denial } from './credentials.ts';
import type { Detector } from './detector.ts';
import { exitCodeOutdated, howToRejoin, type KnownDisks } from './known-disks.ts';
import type { LoadBoard } from './load-board.ts';
import { type Ring, ringWith } from './overlay.ts';
import type { Peers } from './peers.ts';
import type { GoneMembers } from './removed-nodes.ts';

/** The agents on this node, for which it waits before it leaves. */
interface Hosted {
  readonly size: number;
  /** Lets them finish their open calls until the deadline. Returns true while one has some. */
  windDown(deadlineMs: number): boolean;
}

const lookIntervalMs = 5_000;
const startLengthMax = 64;
const reportIntervalMs = 500;
/** The part of a stop's drain that is left for the moves of flow agents, after they have waited for their model calls. */
const moveAfterCallsMs = 1_500;
/** Number of peers that forward a node's join request to the leader while the node does not know the leader itself. */
const joinAskedMax = 3;
/** Interval between the join requests of one node among many, ms. They may wait for a batch. */
const askAmongManyMs = 1_000;
/** Keeps an entry far below its largest size. */
const joinersPerEntryMax = 64;
/** With more nodes for each core of its machine, a leader can be late in any burst of work, without a warning. */
const calmNodesPerCore = 4;

type DisksForJoin = Pick<KnownDisks, 'inJoin' | 'awaitsComparison'>;

/** The name under which the admission of a node's start is proposed. */
const nameOfJoin = ({ node, start }: Pick<Joiner, 'node' | 'start'>): string => `${node} ${start}`;

const whyOutdated = (name: string): string =>
  `the data directory of ${name} is older than what the cluster has seen of it. Nothing was changed. ${howToRejoin(name)}`;

const exitCodeOtherFormat = 73;
const whyTooOld = (version: number, known: number): string =>
  `the log has version ${version}, and this program knows only ${known}. Keep the data directory, and start the ` +
  'node with the program of the others';

/** Lets this node join the cluster, stay a member and leave. On the leader, it also admits other nodes. */
export class Membership {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #peers: Peers;
  readonly #hosting: Hosted;
  readonly #cluster: () => string;
  /** What the drain of this node waits for. */
  readonly #waitsFor: () => readonly string[];
  readonly #disks: () => DisksForJoin;
  readonly #credentials: Credentials;
  /** The leader's last reason not to admit this start. */
  #denial: string | undefined;
  #askedMs = Number.NEGATIVE_INFINITY;
  #joinAskedMs = Number.NEGATIVE_INFINITY;
  #lookMs = Number.NEGATIVE_INFINITY;
  #leavingSinceMs: number | undefined;
  /** The log index since which this node was a member when the log said that it is to stop; undefined before that. */
  #stoppingAs: number | undefined;
  #lastReport = { waitsFor: '', atMs: Number.NEGATIVE_INFINITY };
  #loads: LoadBoard | undefined;
  /** The living members, each with its boot number, and their ids in order. */
  readonly #boots = new Map<NodeId, number>();
  #ring: Ring = [];
  /** The living members on this node's machine. */
  readonly #onMachine = new Set<NodeId>();
  readonly #goneMembers: GoneMembers;
  readonly #changes: Changes;
  readonly #batches: AdmissionBatches;
  readonly #refusedNodes = new Set<NodeId>();
  readonly #strangers = new Set<NodeId>();
  /** Members that the entries applied just now declared dead. */
  readonly #dead = new Set<NodeId>();

  constructor(
    context: Context,
    log: ReplicatedLog,
    peers: Peers,
    hosting: Hosted,
    goneMembers: GoneMembers,
    of: {
      cluster: () => string;
      waitsFor: () => readonly string[];
      disks: () => DisksForJoin;
      credentials: () => Credentials;
    },
  ) {
    this.#context = context;
    this.#log = log;
    this.#goneMembers = goneMembers;
    this.#credentials = of.credentials();
    this.#changes = log.state.members.watch();
    this.#batches = new AdmissionBatches(context);
    this.#peers = peers;
    this.#hosting = hosting;
    this.#cluster = of.cluster;
    this.#waitsFor = of.waitsFor;
    this.#disks = of.disks;
  }

  /** Whether the log lists this very start of the node as a living member. */
  isMember(): boolean {
    const { self, start } = this.#context;
    return this.#log.state.sessionOf(self, start) !== undefined;
  }

  tick(): void {
    this.#peers.isMember = this.isMember();
    if (this.#peers.isMember) this.#denial = undefined;
    if (this.#isOver()) return;
    if (this.#cluster() === '') {
      if (this.#leavingSinceMs !== undefined) this.#exit('it was no member of a cluster');
      return;
    }
    const { nowMs, settings } = this.#context;
    const askMs = this.#peers.isAmongMany ? askAmongManyMs : settings.retryIntervalMs;
    if (this.#leavingSinceMs !== undefined) this.#continueLeaving();
    else if (nowMs - this.#askedMs >= askMs) {
      if (!this.isMember()) this.#askToJoin();
      else if (this.#peers.overlay.isCutOff && this.#peers.overlay.isLarge) this.#askToRejoin();
    }
    this.#admitBatch();
    if (settings.machineCores !== undefined)
      this.#log.raft.expectLoad(nowMs, this.#onMachine.size / settings.machineCores / calmNodesPerCore);
    if (nowMs - this.#lookMs < lookIntervalMs) return;
    this.#lookMs = nowMs;
    this.#goneMembers.look();
    this.#compareWithOne();
  }

  /**
   * Exits when this node's disk is an older copy. It lacks what the node has promised since, so the node must not
   * continue, least of all as a voter. Also exits when this binary is too old for the log.
   */
  #isOver(): boolean {
    const { self, boot, start, profile, settings, out } = this.#context;
    const { state } = this.#log;
    const known = logVersionOf(settings);
    if (state.logVersion > known) {
      out.push({ type: 'exit', code: exitCodeOtherFormat, reason: whyTooOld(state.logVersion, known) });
      return true;
    }
    if (!state.isOutdated(self, boot, start)) return false;
    out.push({ type: 'exit', code: exitCodeOutdated, reason: whyOutdated(profile.name) });
    return true;
  }

  /**
   * Learns addresses from the stored log. The node gets committed entries from a leader, which it must reach first. Its
   * join addresses may lead nowhere by now, but every member, and every node that ever joined by these entries, may
   * know the leader.
   */
  learnOf(entries: readonly Entry[]): void {
    for (const { node, boot, profile } of [
      ...this.#log.state.members.values(),
      ...joinsIn(entries, this.#log.state.modules),
    ]) {
      this.#peers.learn(node, profile.addresses, boot);
    }
  }

  // ---- joining ----

  /**
   * Whether the join request waits for the voters, since the leader's record of this node's disk may be outdated. In a
   * large cluster it cannot wait: it may be the only way to meet the current voters.
   */
  get #holdsJoin(): boolean {
    return this.#disks().awaitsComparison && !this.#peers.overlay.isLarge;
  }

  /**
   * Repeats the request of a restarted node, which may have found no leader, once for all elections that are applied
   * together. In a large cluster nodes keep their pause, which spreads their requests.
   */
  onLeaderReady(): void {
    // On its first boot a node applies old elections while the leader is already admitting it.
    if (this.#context.boot === 1) return;
    if (this.isMember() || this.isLeaving || this.#peers.isAmongMany || this.#log.leader === '') return;
    if (this.#context.nowMs > this.#askedMs) this.#askToJoin();
  }

  #askToJoin(): void {
    if (this.#holdsJoin) return;
    const { nowMs, out } = this.#context;
    this.#askedMs = nowMs;
    this.#joinAskedMs = nowMs;
    const join = this.#join();
    const { leader } = this.#log;
    if (this.#log.isReady()) this.#admit([join]);
    else if (leader !== '' && this.#peers.canReach(leader)) out.send(leader, { type: 'join', body: join });
    else for (const node of this.#somePeers(joinAskedMax)) out.send(node, { type: 'join', body: join });
  }

  /**
   * A node that was cut off from a large cluster does not learn of its death from the leader, which calls only living
   * members. Most of its peers were cut off with it, so it takes several requests to find one that knows the leader.
   */
  #askToRejoin(): void {
    this.#askedMs = this.#context.nowMs;
    for (const node of this.#somePeers(1)) this.#context.out.send(node, { type: 'join', body: this.#join() });
  }

  /** Chooses random peers, others each time. Messages to all peers would be as many as there are pairs of nodes. */
  #somePeers(max: number): NodeId[] {
    const peers = [...this.#peers.connected()];
    const chosen: NodeId[] = [];
    while (chosen.length < max && peers.length > 0)
      chosen.push(...peers.splice(Math.floor(this.#context.random() * peers.length), 1));
    return chosen;
  }

  #join(): MessageOf<'join'> {
    const { self, boot, start, profile, settings } = this.#context;
    const { growsTo } = this.#peers;
    return {
      node: self,
      boot,
      start,
      profile: { ...profile, logVersion: logVersionOf(settings) },
      ...this.#disks().inJoin(),
      ...this.#credentials.inJoin(),
      ...(growsTo > 0 && { growsTo }),
    };
  }

  onJoin(from: NodeId, join: MessageOf<'join'>): void {
    const { leader } = this.#log;
    if (this.#log.mayLead()) this.#onJoinAsLeader(from, join);
    // A join request is forwarded only once: when it comes from the joining node itself.
    else if (join.node === from && leader !== '' && leader !== this.#context.self && this.#peers.canReach(leader)) {
      this.#context.out.send(leader, { type: 'join', body: join });
    }
  }

  #onJoinAsLeader(from: NodeId, join: MessageOf<'join'>): void {
    const { node, start, growsTo } = join;
    // Credentials are checked before the request joins a batch, while the node that forwarded it is still known.
    const verdict = this.#credentials.judge(join);
    if ('reason' in verdict) return this.#deny(from, join, verdict);
    if (!this.#peers.overlay.isLarge && growsTo === undefined) return this.#admit([join]);
    // A node repeats its request until it has read its admission.
    const isAdmitted = this.#log.state.sessionOf(node, start) !== undefined;
    if (isAdmitted || this.#log.isProposed('memberJoin', nameOfJoin(join))) return;
    this.#batches.add(join);
    this.#admitBatch();
  }

  #deny(via: NodeId, { node, start, boot, profile }: MessageOf<'join'>, denial: Denial): void {
    this.#context.out.send(via, { type: 'joinDenied', body: { node, start, ...denial } });
    if (!denial.isTransient) this.#refuse(node, profile?.name ?? node, boot, denial.reason);
  }

  /**
   * A denied node continues asking: the leader may be a deposed one, and an operator may change the cluster's join key.
   */
  onDenied(from: NodeId, denied: MessageOf<'joinDenied'>): void {
    const { self, start, profile, out } = this.#context;
    const { node, reason, isTransient } = denied;
    if (node !== self) {
      if (from === this.#log.leader && this.#peers.isConnected(node))
        out.send(node, { type: 'joinDenied', body: denied });
      return;
    }
    if (denied.start !== start || this.isMember() || reason === this.#denial) return;
    this.#denial = reason;
    if (!isTransient) reportLocally(this.#context, 'joinDenied', `${profile.name} is not admitted: ${reason}`);
  }

  #admitBatch(): void {
    this.#admit(this.#batches.takeDue(this.#ring.length + this.#log.countProposed('memberJoin')));
  }

  /**
   * Repeats the admissions that a full backlog refused. Call this before the controllers run: their proposals would fill
   * the backlog again before the nodes retry, and the agents of a restarted node run nowhere meanwhile.
   */
  admitDeferred(): void {
    this.#admit(this.#batches.takeDeferred(this.#log.raft.commitIndex));
  }

  #admit(batch: readonly MessageOf<'join'>[]): void {
    if (batch.length === 0 || !this.#log.mayLead()) return;
    const isNew = (join: MessageOf<'join'>): boolean => !this.#log.isProposed('memberJoin', nameOfJoin(join));
    const joiners = batch.filter(isNew).flatMap((join) => this.#checked(join) ?? []);
    for (let at = 0; at < joiners.length; at += joinersPerEntryMax) {
      if (this.#propose(joiners.slice(at, at + joinersPerEntryMax))) continue;
      const rest = new Set(joiners.slice(at).map(({ node }) => node));
      return this.#batches.defer(
        batch.filter(({ node }) => rest.has(node)),
        this.#log.raft.commitIndex,
      );
    }
  }

  /** Proposes one entry that admits these nodes. Returns false if the backlog is full. */
  #propose(joiners: Joiner[]): boolean {
    const draft: Draft =
      joiners.length > 1 ? { kind: 'membersJoin', joiners } : { kind: 'memberJoin', ...(joiners[0] as Joiner) };
    // A proposal that the log does not take is refused at once.
    let isFull = false;
    this.#log.proposeForAll('memberJoin', joiners.map(nameOfJoin), draft, (result) => {
      isFull = !result.ok && result.error.code === 'backlogFull';
    });
    return !isFull;
  }

  /** The node of a request, unless it is a member already or may not become one. */
  #checked(join: MessageOf<'join'>): Joiner | undefined {
    const { node, boot, start, profile, keyGeneration = 1 } = join;
    const { state } = this.#log;
    if (profile === undefined || start === '' || start.length > startLengthMax) return undefined;
    if (state.isOutdated(node, boot, start)) return this.#refuse(node, profile.name, boot, whyOutdated(profile.name));
    if (state.sessionOf(node, start) !== undefined) return undefined;
    // The node asks again, and is admitted once it has come with the newest key.
    if (!hasNetworkKey(state, node, keyGeneration)) return undefined;
    const refused = whyNoMember(state, profile, !state.members.has(node));
    if (refused !== undefined) return this.#refuse(node, profile.name, boot, refused);
    const verdict = this.#credentials.judge(join);
    return 'reason' in verdict ? undefined : { node, boot, start, profile, ...verdict };
  }

  /**
   * Reports once that a node is not admitted. An older copy of its disk, for one, lacks what the node has promised since,
   * so it must not come back as the same node.
   */
  #refuse(node: NodeId, name: string, boot: number, why: string): undefined {
    if (this.#refusedNodes.has(node) || this.#refusedNodes.size >= limits.contactsMax) return;
    this.#refusedNodes.add(node);
    const text = `${name} is not admitted: ${why}`;
    reportLocally(this.#context, 'joinRefused', text, { node, name, boot });
  }

  /**
   * Whether a peer's binary cannot apply the log. Such a node must not vote or lead, though it may still be a voter.
   */
  isTooOld(node: NodeId): boolean {
    const profile = this.#peers.peer(node)?.profile;
    return profile !== undefined && isTooOld(this.#log.state, profile);
  }

  turnAwayStranger(node: NodeId, cluster: string): void {
    if (this.#strangers.has(node) || this.#strangers.size >= limits.contactsMax) return;
    this.#strangers.add(node);
    const text = `${node.slice(-8)} belongs to another cluster (${cluster}, this one is ${this.#cluster()}): it is ignored`;
    reportLocally(this.#context, 'strangerIgnored', text, { node, cluster });
  }

  // ---- leaving ----

  /** Why this node cannot serve users; undefined when it can. */
  whyNotReady(): string | undefined {
    if (this.#cluster() === '') return 'it has not met a cluster yet';
    if (!this.isMember()) return `the cluster has not admitted it yet${this.#denial ? `: ${this.#denial}` : ''}`;
    if (this.isLeaving) return 'it was asked to stop';
    return this.#log.hearsQuorum() ? undefined : 'it hears no leader with a majority';
  }

  /** What a node that knows its cluster lacks to serve users, for its log; undefined when it is ready or stops. */
  awaited(): string | undefined {
    if (this.isLeaving) return undefined;
    if (this.#denial !== undefined) return `the leader to admit it, but ${this.#denial}`;
    if (this.#log.hearsQuorum()) {
      if (this.isMember()) return undefined;
      return this.#holdsJoin ? 'a majority of the voters to check its data directory' : 'the leader to admit it';
    }
    const { growsTo } = this.#peers;
    if (growsTo > 0)
      return `the leader to admit it in one batch with the other new nodes (CONCLAVE_GROWS_TO is ${growsTo})`;
    const { state, raft } = this.#log;
    const isAway = (node: NodeId): boolean => node !== this.#context.self && !this.#peers.isConnected(node);
    const away = raft.configuration().voters.filter(isAway);
    const names = away.map((node) => nameOf(state, node)).sort();
    return `a leader with a majority${names.length === 0 ? '' : `; it has no connection to the voters ${names.join(', ')}`}`;
  }

  /** Whether this node was asked to stop and no operator has undone that. */
  get isLeaving(): boolean {
    return this.#leavingSinceMs !== undefined;
  }

  /**
   * Leaves the cluster: the leadership, the agents and their states move to other nodes, then the process exits. A
   * second call exits at once.
   */
  leave(): void {
    if (this.#leavingSinceMs !== undefined)
      return this.#exit('asked to stop a second time: it stops at once, and the others recover its agents');
    this.#leavingSinceMs = this.#context.nowMs;
    this.#askedMs = Number.NEGATIVE_INFINITY;
    this.tick();
  }

  #continueLeaving(): void {
    const { self, nowMs, settings, boot, out } = this.#context;
    const { state, leader } = this.#log;
    const member = state.members.get(self);
    // A node that is dead in the log but connected is about to be a member again, and can take agents then.
    const others = [...state.members.values()].filter(
      ({ node, membership }) => node !== self && membership !== 'left' && this.#peers.canReach(node),
    );
    const left = member?.membership !== 'alive';
    // A node that exits while its admission is on its way would be declared dead.
    const mayBeAdmitted = !this.isMember() && nowMs - this.#joinAskedMs < settings.retryIntervalMs;
    if (mayBeAdmitted && (left || others.length === 0)) return;
    const leavingSinceMs = this.#leavingSinceMs ?? nowMs;
    const hasOpenCalls = this.#hosting.windDown(leavingSinceMs + settings.stopDrainMs - moveAfterCallsMs);
    if (others.length === 0) return hasOpenCalls ? undefined : this.#exit('there are no other nodes');
    if (left && this.#hosting.size === 0 && leader !== self) return this.#exit('it left');
    const leavingMs = nowMs - leavingSinceMs;
    if (leavingMs >= settings.leaveTimeoutMs) return this.#exit('it left without waiting longer');
    // A longer timeout is only for the drain. The leader soon sends nothing more to a node that has left and does not
    // vote, so the node may miss the commit of that.
    const isDrained = member?.drain?.stopping === true && member.drain.done && this.#hosting.size === 0;
    if (isDrained && leavingMs >= defaultSettings.leaveTimeoutMs && !this.#log.hearsQuorum())
      return this.#exit('it is drained, and hears no leader any more');
    if (!hasOpenCalls && member?.drain?.stopping === true && others.every(({ drain }) => drain?.stopping === true))
      return this.#exit('all others stop, too');
    if (this.#isUndone()) return this.#stay();
    this.#reportWhatItWaitsFor();
    if (left || nowMs - this.#askedMs < settings.retryIntervalMs) return;
    // The log lists an earlier start. The others hear this one, so only its admission recovers that start's agents.
    if (!this.isMember()) return this.#askToJoin();
    if (member.drain?.stopping === true) return;
    this.#askedMs = nowMs;
    const body = { node: self, boot };
    if (leader === self) this.onLeave(self, body);
    else if (leader !== '') out.send(leader, { type: 'leave', body });
  }

  /**
   * Whether an operator undid the stop: the log had it for this membership and has it no more. A node that was admitted
   * anew meanwhile asks to leave again instead.
   */
  #isUndone(): boolean {
    this.noteStop();
    const member = this.#log.state.members.get(this.#context.self);
    if (member?.membership !== 'alive') return false;
    return this.#stoppingAs === member.since && member.drain?.stopping !== true;
  }

  /**
   * Records whether the log has this node's stop. Call it when a drain begins: its undo may come before the next tick.
   */
  noteStop(): void {
    const member = this.#log.state.members.get(this.#context.self);
    if (this.isLeaving && this.isMember() && member?.drain?.stopping === true) this.#stoppingAs = member.since;
  }

  #stay(): void {
    this.#leavingSinceMs = undefined;
    this.#stoppingAs = undefined;
    reportLocally(
      this.#context,
      'stopUndone',
      `${this.#context.profile.name} no longer stops: an operator cancelled it`,
    );
  }

  /** Reports what the stop waits for, so that the person who stops the process knows why it still runs. */
  #reportWhatItWaitsFor(): void {
    const { nowMs, profile } = this.#context;
    if (nowMs - this.#lastReport.atMs < reportIntervalMs) return;
    const reasons = this.#waitsFor();
    const waitsFor = reasons.join('; ');
    if (waitsFor === '' || waitsFor === this.#lastReport.waitsFor) return;
    this.#lastReport = { waitsFor, atMs: nowMs };
    reportLocally(this.#context, 'stopWaits', `${profile.name} is stopping and waits for ${waitsFor}`, {
      waitsFor: reasons,
    });
  }

  /**
   * Handles the request of a node that was asked to stop: the node is drained first, and leaves when the drain has
   * ended.
   */
  onLeave(from: NodeId, { node, boot }: MessageOf<'leave'>): void {
    if (node !== from || !this.#log.mayLead()) return;
    const member = this.#log.state.members.get(node);
    if (member?.membership !== 'alive' || member.boot !== boot || member.drain?.stopping === true) return;
    const deadlineMs = this.#context.settings.stopDrainMs;
    this.#log.proposeOnce('drainBegin', `${node}/${boot}`, { kind: 'drainBegin', node, boot, deadlineMs });
  }

  #exit(reason: string): void {
    this.#context.out.push({ type: 'exit', code: 0, reason });
  }

  // ---- the others ----

  onDead(node: NodeId): void {
    this.#dead.add(node);
  }

  /**
   * Closes connections to dead members. A stale connection would hide that the node is back, so a new one is tried.
   * Call this when all committed entries are applied: a new node reads old entries by which members died that are alive
   * now.
   */
  hangUpOnDead(): void {
    if (this.#dead.size === 0) return;
    const { self, out } = this.#context;
    for (const node of this.#dead) {
      const member = this.#log.state.members.get(node);
      if (member?.membership !== 'dead' || node === self || !this.isMember()) continue;
      // The node may have restarted before the log declared its earlier start dead.
      const isOfLaterStart = (this.#peers.peer(node)?.boot ?? 0) > member.boot;
      if (this.#peers.isConnected(node) && !isOfLaterStart) out.push({ type: 'hangUp', node });
    }
    this.#dead.clear();
  }

  /**
   * Updates all state that is derived from the members. `node`: the only member that changed, which spares a mass join
   * a pass over all members for each node.
   */
  onMembersChanged(detector: Detector, loads: LoadBoard, node?: NodeId): void {
    const { members } = this.#log.state;
    const isFirst = this.#loads === undefined;
    this.#loads = loads;
    // Once this node is a member, it forgets all that left.
    if (isFirst || node === undefined || node === this.#context.self) {
      this.#boots.clear();
      this.#onMachine.clear();
      for (const member of members.values()) this.#follow(member);
      this.#ring = [...this.#boots.keys()].sort();
      loads.keep(members);
    } else {
      const member = members.get(node);
      if (member !== undefined) this.#follow(member);
      this.#ring = ringWith(this.#ring, node, this.#boots.has(node));
    }
    this.#peers.overlay.members = this.#ring;
    detector.watch(this.#boots, this.#ring);
  }

  #follow({ node, boot, profile, membership }: Member): void {
    if (membership === 'alive') this.#boots.set(node, boot);
    else this.#boots.delete(node);
    if (membership === 'alive' && profile.machine && profile.machine === this.#context.profile.machine)
      this.#onMachine.add(node);
    else this.#onMachine.delete(node);
    if (membership !== 'left') return this.#peers.learn(node, profile.addresses, boot);
    // Before this start is admitted, its log may be outdated, and the nodes that left by that log may be the only ones
    // to ask.
    if (this.isMember()) this.#peers.forget(node);
    this.#loads?.forget(node);
  }

  // ---- anti-entropy: load reports that gossip missed ----

  /** Compares one hash with a random peer. Reports are sent only when the hashes differ. */
  #compareWithOne(): void {
    const { out } = this.#context;
    const [peer] = this.#somePeers(1);
    if (peer === undefined) return;
    if (this.#loads !== undefined) out.sendUrgent(peer, { type: 'digest', body: this.#loads.digest() });
    if (!this.isMember() || this.#leavingSinceMs !== undefined) return;
    const { members } = this.#log.state;
    // A node that was cut off and forgotten meanwhile no longer receives the log that would say so. It asks to join as
    // if it knew.
    if (!this.#log.hearsQuorum()) return out.send(peer, { type: 'join', body: this.#join() });
    const changed = this.#changes.take({ keys: () => this.#peers.known() });
    this.#peers.forgetStrangers((node) => (members.get(node)?.membership ?? 'left') !== 'left', changed);
  }

  onDigest(from: NodeId, digest: MessageOf<'digest'>): void {
    const loads = this.#loads?.differing(digest) ?? [];
    if (loads.length > 0) this.#context.out.sendUrgent(from, { type: 'view', body: { rumors: [], loads } });
  }

  onView(from: NodeId, { loads }: MessageOf<'view'>): void {
    if (!this.#log.state.members.has(from)) return;
    for (const load of loads) {
      this.#loads?.onLoad(load.node, load, this.#log.state.members.has(load.node));
    }
  }
}
