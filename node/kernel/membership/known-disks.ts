import { majorityOf } from '../../../consensus/quorum.ts';
import type { DiskMark } from '../interface/codec.ts';
import { type Context, reportLocally } from '../interface/context.ts';
import { type KnownDisk, keys, type UnconfirmedStarts, writeJson } from '../log/records.ts';
import type { ReplicatedLog } from '../log/replicated-log.ts';
import { limits } from '../model/settings.ts';
import type { Member } from '../state/cluster-state.ts';
import type { Contact, MessageOf, NodeId } from '../wire/message.ts';
import type { KnownDisk as DiskOfStart } from '../wire/messages.ts';
import type { Introduction, Peers } from './peers.ts';

/** Exit code EX_DATAERR of sysexits.h: the data directory is an older copy. */
export const exitCodeOutdated = 65;
/** Exit code EX_CANTCREAT of sysexits.h, the same as for a store that another process has open. */
const exitCodeRunsAlready = 73;
/** Most records of other nodes' disks in one batch. Nothing waits for them, so the next batches take the rest. */
const writtenAtOnceMax = 64;

/** What this start of the node found in its own store. */
interface FoundDisk {
  /** What the store says of the disks of other nodes. */
  disks: ReadonlyMap<NodeId, KnownDisk>;
  /** Number of the last batch that was written; undefined when the store does not count batches. */
  batch: number | undefined;
  unconfirmed: UnconfirmedStarts | undefined;
}

/**
 * Detects that a node's disk was replaced by an older copy of itself, which the node alone cannot notice.
 *
 * Every message carries the number of the last durable batch on its sender's disk. The other nodes remember the number
 * and tell it to the node when it comes back. A node that finds fewer batches on its disk has an older copy. It must
 * learn so before others rely on its promises, so votes, acknowledgements and seals are withheld in two situations:
 * - after a start, until the node has heard from as many other voters as it needs for a majority;
 * - after the process has stalled, as it does while a virtual machine is copied, until so many voters have stored a
 *   batch number from after the pause that every such group of voters includes one of them. Both waits are bounded,
 *   since an unreachable node must not stop a cluster.
 *
 * A start is confirmed once enough voters for a majority have compared its disk. The batches of unconfirmed starts are
 * left out of the comparison, or a copy in a restart loop would reach the number that the others remember.
 *
 * The numbers also advance while a node is idle, since a disk that never changes cannot be told from its copy. Branches
 * of autonomous agents are exempt from the waits: no majority relies on them.
 *
 * The detection is not complete. A copy passes for a restart if no running node has heard a later number. Repeated
 * starts can make a copy pass if it is of the only voter, if it lacks only writes of unconfirmed starts, or if voters
 * that were away confirm it. A leader with an outdated record can admit a copy that another voter refuses: in a cluster
 * too large for a full mesh, after the wait has run out, or if the copy's log names no other voter. Conversely, if a
 * copy of a running node starts several times while the two cannot meet, the original may need `conclave rejoin`.
 */
export class KnownDisks {
  readonly #context: Context;
  readonly #peers: Peers;
  readonly #log: ReplicatedLog;
  readonly #countsBatches: boolean;
  /** Number of the last batch that this start found on its disk. */
  readonly #foundBatch: number;
  /** The same without the batches of the unconfirmed starts that directly preceded this one. */
  readonly #firstFoundBatch: number;
  /** Whether the disk records this start as unconfirmed. */
  #isMarked: boolean;
  readonly #disks: Map<NodeId, KnownDisk>;
  /** Nodes whose record on this node's disk is out of date. */
  readonly #outdatedRecords = new Set<NodeId>();
  /**
   * Nodes of which one start must be ignored, each with the last batch that this start found on its disk. The disk is an
   * older copy, or a later start has taken the place of this one.
   */
  readonly #refusedStarts = new Map<NodeId, number>();
  readonly #rivals: Rivals;
  /**
   * The earlier start of each node that was heard under two starts. If the earlier one speaks again, the later one runs
   * on a copy of its disk. The log says which of them is the node: the later one from the moment when it is admitted.
   */
  readonly #replacedStarts = new Map<NodeId, string>();
  /**
   * Nodes heard since this start, each with whether it votes: by its own log, or by this node's, which may be outdated.
   */
  readonly #heardNodes = new Map<NodeId, boolean>();
  /** Nodes that have stored a batch number of this node from after its last pause. */
  readonly #informedNodes = new Set<NodeId>();
  readonly #startedMs: number;
  #isStarting: boolean;
  /**
   * Whether this start's disk was compared with what others know of it by as many voters as this node needs for a
   * majority.
   */
  #isConfirmed: boolean;
  #wokeMs: number | undefined;
  /** The first batch since the last pause; undefined until it is durable. */
  #wokeBatch: number | undefined;
  #batch: number;
  /** The version of the members and the numbers of known nodes when all of these were members. */
  #allMembersAt = '';
  #writtenMs: number;
  #clocks: { nowMs: number; offMs: number } | undefined;
  #isOver = false;

  constructor(context: Context, peers: Peers, log: ReplicatedLog, found: FoundDisk) {
    this.#context = context;
    this.#peers = peers;
    this.#log = log;
    this.#rivals = new Rivals(context, peers);
    this.#disks = new Map(found.disks);
    this.#countsBatches = found.batch !== undefined;
    this.#foundBatch = found.batch ?? 0;
    // A record of another boot is stale.
    this.#firstFoundBatch = found.unconfirmed?.boot === context.boot - 1 ? found.unconfirmed.found : this.#foundBatch;
    this.#batch = this.#foundBatch;
    this.#startedMs = context.nowMs;
    this.#writtenMs = context.nowMs;
    this.#isStarting = this.#others().length > 0;
    this.#isConfirmed = this.#knowsAll();
    this.#isMarked = !this.#isConfirmed && this.#foundBatch > 0;
    if (this.#isMarked) this.#mark();
    if (this.#isStarting) context.out.withhold();
  }

  /** Whether this start still waits until enough voters for a majority have compared its disk. */
  get awaitsComparison(): boolean {
    return this.#isStarting;
  }

  inJoin(): Pick<MessageOf<'join'>, 'foundBatch' | 'firstFound'> {
    return this.#countsBatches ? { foundBatch: this.#foundBatch, firstFound: this.#firstFoundBatch } : {};
  }

  /**
   * What a `hello` to a node says of disks: the start of this node, whether it votes, and what it knows of the other
   * node's disk.
   */
  introduction(node: NodeId): Omit<Introduction, 'incarnation'> {
    const known = this.#knownOf(node);
    return {
      start: this.#context.start,
      votes: this.#voters.includes(this.#context.self),
      ...(known && { knownDisk: known }),
      firstFound: this.#firstFoundBatch,
      ...(this.#isMarked && { unconfirmed: true }),
    };
  }

  /** Whether a message comes from a start that runs on a copy of its node's disk. Such a message must be ignored. */
  isRefused(node: NodeId, disk: DiskMark | undefined): boolean {
    return disk !== undefined && (this.#refusedStarts.get(node) === disk.found || this.#rivals.isOf(node, disk));
  }

  /**
   * Whether a join request comes from an older copy of its node's disk. Another node may have forwarded the request, so
   * this node may never have met that start. If the node is within reach or has started since, such a request is
   * taken to be late and is dropped without a report: it may come from an earlier start on a complete disk. The same
   * holds until this start has heard of the node, and so knows its boot number.
   */
  refusesJoin(from: NodeId, join: MessageOf<'join'>): boolean {
    const { node, start, foundBatch: found } = join;
    const known = this.#knownOf(node);
    if (known === undefined || found === undefined || known.start === start) return false;
    if (comparedBatch(known, found, join.firstFound) >= known.batch) return false;
    if (this.#replacedStarts.get(node) === start) return false;
    const boot = this.#peers.bootOf(node);
    const isLate = from !== node && (this.#peers.canReach(node) || boot === 0 || join.boot < boot);
    if (!isLate) this.#reportRefused(node, join, found, known);
    return true;
  }

  /** Detects that the process has stalled. Call it before any other work at a new time. */
  observe(): void {
    const { nowMs, wallMs, settings } = this.#context;
    const before = this.#clocks;
    const offMs = wallMs - nowMs;
    this.#clocks = { nowMs, offMs };
    if (before === undefined) return;
    // The monotonic clock may stop while the machine is suspended. Then the wall clock jumps.
    const stoodMs = Math.max(nowMs - before.nowMs, offMs - before.offMs);
    if (stoodMs > settings.standstillMs) this.#onStalled();
  }

  /** Records that a batch is durable on this node's own disk. */
  onDurable(batch: number): void {
    this.#batch = Math.max(this.#batch, batch);
  }

  onMessage(from: NodeId, disk: DiskMark | undefined): void {
    const known = this.#disks.get(from);
    // A message of a new start may arrive before its `hello`.
    if (disk === undefined || known === undefined || disk.found !== known.found || disk.batch <= known.batch) return;
    known.batch = disk.batch;
    this.#outdatedRecords.add(from);
  }

  /**
   * Handles the `hello` of a node. Returns false when its messages must be ignored, because its disk is a copy or may
   * be one.
   */
  onHello(from: NodeId, cluster: string, hello: MessageOf<'hello'>, disk: DiskMark | undefined): boolean {
    const { start } = hello;
    const own = this.#context.out.cluster;
    // A node without a cluster has promised nothing, and a node of another cluster nothing to this one. A node that has
    // no cluster yet may be about to join the sender's, so it makes the checks below.
    if (cluster === '' || (own !== '' && cluster !== own)) return true;
    this.#heardNodes.set(from, hello.votes === true || this.#voters.includes(from));
    if (own !== '') this.#compareOwn(from, hello);
    if (start === undefined || disk === undefined) return true;
    const known = this.#knownOf(from);
    const wasReplaced = this.#replacedStarts.get(from) === start;
    if (known !== undefined && (known.start === start || wasReplaced)) {
      const member = this.#log.state.members.get(from);
      if (member !== undefined && this.#log.state.isOutdated(from, hello.boot, start)) {
        this.#refusedStarts.set(from, disk.found);
        this.#rivals.sendReplaced(member, known);
        return false;
      }
      if (wasReplaced) return true;
      this.#rivals.answered(from);
    } else if (known !== undefined) {
      if (comparedBatch(known, disk.found, hello.firstFound) < known.batch) {
        this.#refuse(from, hello, disk, known);
        return false;
      }
      if (this.#rivals.isRival(from, disk, known)) return false;
    }
    if (this.#refusedStarts.get(from) === disk.found) this.#refusedStarts.delete(from);
    const before = known?.start === start ? known : undefined;
    const batch = Math.max(disk.batch, before?.batch ?? 0);
    const confirmed = before?.confirmed === true || hello.unconfirmed !== true;
    if (before?.batch !== batch || before.confirmed !== confirmed)
      this.#remember(from, {
        cluster,
        start,
        found: disk.found,
        batch,
        confirmed,
        firstFound: hello.firstFound ?? disk.found,
      });
    // The node may rely on the answer, so its record must be on disk before the answer leaves.
    if (this.#outdatedRecords.has(from)) this.#write([from]);
    return true;
  }

  tick(): void {
    this.#rivals.tick();
    this.#releaseIfKnown();
    const { nowMs, settings } = this.#context;
    if (this.#isStarting) this.#callVoters();
    if (nowMs - this.#writtenMs < settings.disksWrittenMs) return;
    this.#writtenMs = nowMs;
    if (!this.#isStarting) this.#forgetGone();
    this.#write([...this.#outdatedRecords].slice(0, writtenAtOnceMax));
  }

  /** Connects to the voters that this node has to hear. */
  #callVoters(): void {
    const silent = this.#others().filter((node) => !this.#heardNodes.has(node));
    this.#peers.callSome(silent, this.#partnersMin() - (this.#others().length - silent.length));
  }

  /** Forgets nodes that are neither members nor connected, and so not about to become members. */
  #forgetGone(): void {
    const { members } = this.#log.state;
    const now = `${members.version} ${this.#heardNodes.size} ${this.#disks.size}`;
    if (now === this.#allMembersAt) return;
    const strangers = [...this.#heardNodes.keys(), ...this.#disks.keys()].filter((node) => !members.has(node));
    this.#allMembersAt = strangers.length === 0 ? now : '';
    for (const node of strangers) {
      if (this.#peers.isConnected(node)) continue;
      this.#heardNodes.delete(node);
      this.#replacedStarts.delete(node);
      this.#refusedStarts.delete(node);
      if (this.#disks.delete(node)) this.#outdatedRecords.add(node);
    }
  }

  #knownOf(node: NodeId): KnownDisk | undefined {
    const known = this.#disks.get(node);
    return known?.cluster === this.#context.out.cluster ? known : undefined;
  }

  #remember(node: NodeId, disk: KnownDisk): void {
    if (!this.#disks.has(node) && this.#disks.size >= limits.contactsMax) return;
    const before = this.#disks.get(node);
    if (before !== undefined && before.start !== disk.start) this.#replacedStarts.set(node, before.start);
    this.#disks.set(node, disk);
    this.#outdatedRecords.add(node);
  }

  #write(nodes: readonly NodeId[]): void {
    if (nodes.length === 0) return;
    const writes = nodes.map((node) => {
      this.#outdatedRecords.delete(node);
      const known = this.#disks.get(node);
      return known === undefined ? { key: keys.disk(node), value: undefined } : writeJson(keys.disk(node), known);
    });
    this.#context.out.persist(writes);
  }

  // ---- another node's disk ----

  #refuse(node: NodeId, hello: MessageOf<'hello'>, { found }: DiskMark, known: KnownDisk): void {
    // The answer goes out on all connections, here on the one in use and in `turnAway` on the others: the original may
    // be running, and use any of them.
    this.#peers.introduce(node, false);
    this.#rivals.turnAway(node, known, false);
    this.#reportRefused(node, hello, found, known);
  }

  #reportRefused(
    node: NodeId,
    { boot, profile, firstFound }: Pick<MessageOf<'hello'>, 'boot' | 'profile' | 'firstFound'>,
    found: number,
    known: KnownDisk,
  ): void {
    if (this.#refusedStarts.get(node) === found) return;
    this.#refusedStarts.set(node, found);
    const name = profile?.name ?? node;
    const batch = comparedBatch(known, found, firstFound);
    const why = whyOlder(name, batch, this.#context.profile.name, known.batch);
    const details = { node, name, boot, batch, knownBatch: known.batch };
    reportLocally(this.#context, 'joinRefused', `${name} is not admitted: ${why}`, details);
  }

  // ---- this node's disk ----

  /** Compares this node's disk with what another node remembers of it, which is what this node has promised. */
  #compareOwn(from: NodeId, hello: MessageOf<'hello'>): void {
    const { start, profile } = this.#context;
    const { knownDisk: known, profile: witness } = hello;
    if (known === undefined) return this.#releaseIfKnown();
    const batch = comparedBatch(known, this.#foundBatch, this.#firstFoundBatch);
    if (known.start === start) {
      if (this.#wokeBatch !== undefined && known.batch >= this.#wokeBatch) this.#informedNodes.add(from);
    } else if (isReplaced(this.#context, hello)) this.#end(exitCodeOutdated, whyReplaced(this.#context, hello));
    else if (hello.knownRuns === true) this.#end(exitCodeRunsAlready, whyRival(this.#context, hello));
    else if (known.batch > batch && !this.#isCopied(known)) {
      const why = whyOlder(profile.name, batch, witness?.name ?? from, known.batch);
      // Voters that were away may have confirmed this start by mistake. An unconfirmed start proves nothing, though: it
      // may have run on a copy of this disk.
      if (this.#firstFoundBatch < confirmedBatchOf(known)) this.#mark();
      this.#end(exitCodeOutdated, why + whereElse(this.#context, hello));
    }
    this.#releaseIfKnown();
  }

  /**
   * Whether another start of this node runs on a copy of this start's disk that was made after this start was
   * confirmed.
   */
  #isCopied({ found }: DiskMark): boolean {
    return this.#isConfirmed && found > this.#foundBatch && found <= this.#batch;
  }

  #end(code: number, reason: string): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#context.out.push({ type: 'exit', code, reason });
  }

  /**
   * Withholds promises after a pause. The disk may have been copied meanwhile, and what this node says from now on must
   * not be attributed to that copy.
   */
  #onStalled(): void {
    const { out, nowMs, boot } = this.#context;
    if (out.cluster === '' || this.#others().length === 0) return;
    // Ends an earlier wait that is over, so that a process that stalls repeatedly does not wait forever.
    this.#releaseIfKnown();
    this.#wokeMs = nowMs;
    this.#wokeBatch = undefined;
    this.#informedNodes.clear();
    const announce = (): void => {
      this.#wokeBatch = this.#batch;
      for (const node of this.#others()) if (this.#peers.canReach(node)) this.#peers.introduce(node, true);
    };
    out.persist([writeJson(keys.woke, { boot, batch: this.#batch })], announce, true);
    out.withhold();
  }

  #mark(): void {
    const { out, boot } = this.#context;
    out.persist([writeJson(keys.unconfirmed, { boot, found: this.#firstFoundBatch } satisfies UnconfirmedStarts)]);
  }

  /** The `hello` leaves only after the deletion is durable. Otherwise the next start could be taken for a copy. */
  #unmark(): void {
    this.#isMarked = false;
    this.#context.out.persist([{ key: keys.unconfirmed, value: undefined }]);
    this.#peers.introduceToAll();
  }

  #releaseIfKnown(): void {
    const { nowMs, settings, out } = this.#context;
    if (this.#isOver) return;
    this.#isConfirmed ||= this.#knowsAll();
    if (this.#isConfirmed && this.#isMarked) this.#unmark();
    if (!out.isWithholding) return;
    const others = this.#others();
    const heardMin = this.#partnersMin();
    if (this.#isConfirmed || nowMs - this.#startedMs >= settings.diskUnconfirmedMsMax) this.#isStarting = false;
    if (this.#wokeMs !== undefined) {
      const informedCount = others.filter((node) => this.#informedNodes.has(node)).length;
      const areAllInformed = others.every((node) => this.#informedNodes.has(node) || !this.#peers.canReach(node));
      const areEnoughInformed =
        this.#wokeBatch !== undefined && (informedCount > others.length - heardMin || areAllInformed);
      if (areEnoughInformed || nowMs - this.#wokeMs >= settings.diskUntoldMsMax) this.#wokeMs = undefined;
    }
    if (!this.#isStarting && this.#wokeMs === undefined) out.release();
  }

  /**
   * Whether as many other voters as this node needs for a majority have told what they know of its disk. A node that knows
   * no voters yet, such as one whose disk was copied while it joined, cannot say so.
   */
  #knowsAll(): boolean {
    if (this.#voters.length === 0) return false;
    const heard = this.#heardNodes.values().filter((votes) => votes);
    return heard.toArray().length >= this.#partnersMin();
  }

  get #voters(): readonly NodeId[] {
    return this.#log.raft.configuration().voters;
  }

  #others(): NodeId[] {
    return this.#voters.filter((node) => node !== this.#context.self);
  }

  /**
   * Number of other voters that this node needs for a majority. With fewer of them, nothing that it says has an effect.
   */
  #partnersMin(): number {
    const voters = this.#voters;
    return majorityOf(voters.length) - (voters.includes(this.#context.self) ? 1 : 0);
  }
}

/** The last batch that a confirmed start is known to have written; 0 if the record names none. */
const confirmedBatchOf = ({ confirmed, batch, firstFound = 0 }: Omit<KnownDisk, 'cluster'>): number =>
  confirmed === true ? batch : firstFound;

/**
 * Returns the batch number to compare with `known.batch`. If the disk's unconfirmed starts began before a confirmed
 * batch, the disk is a copy, and their batches are ignored. Otherwise they count: the known start may be one of them.
 */
const comparedBatch = (known: Omit<KnownDisk, 'cluster'>, found: number, firstFound = found): number =>
  firstFound < confirmedBatchOf(known) ? firstFound : found;

const whyOlder = (name: string, batch: number, witness: string, knownBatch: number): string =>
  `the data directory of ${name} is an older copy: it ends with write ${batch}, but ${witness} knows that ${name} had ` +
  `write ${knownBatch} on its disk. The writes that it acknowledged since then are missing, so the copy cannot be used. ` +
  `Was its machine restored from a snapshot? ${howToRejoin(name)}`;

/** The advice for a node whose disk is refused. */
export const howToRejoin = (name: string): string =>
  `"conclave rejoin ${name}" on its host makes it a new member that gets its state from the others; for a node that ` +
  '"up" or "join" did not start, "conclave rejoin --data <its data directory>"';

/**
 * Answers of the earlier process before the later one is told to exit. A single answer may have been on its way
 * already.
 */
const answersMin = 2;
/** An earlier process that is silent for this long has ended, and only its connection is not closed yet, ms. */
const silentMsMax = 3_000;

interface Rival {
  /**
   * The last batch that the later process found on its disk. It tells its messages from those of the earlier process.
   */
  found: number;
  sinceMs: number;
  answers: number;
}

/**
 * Resolves two processes with the identity of one node: the earlier one is running, and the later one was started on a
 * copy of its data directory. The earlier one wins. Until it is certain that there are two, messages of the later one
 * are ignored.
 *
 * If the earlier one was unreachable for so long that the cluster admitted the later one, the later one wins: others
 * may rely on what it has promised since. The earlier one is told to exit as soon as it is heard again.
 */
class Rivals {
  readonly #context: Context;
  readonly #peers: Peers;
  /** At most one entry for each connected node. */
  readonly #rivals = new Map<NodeId, Rival>();
  /** The nodes among them whose earlier process is asked again at the next tick. */
  readonly #toAsk = new Set<NodeId>();

  constructor(context: Context, peers: Peers) {
    this.#context = context;
    this.#peers = peers;
  }

  /** Whether a message of a node comes from the later one of its processes. */
  isOf(node: NodeId, { found }: DiskMark): boolean {
    return this.#rivals.get(node)?.found === found;
  }

  /** Records that the earlier process sent a `hello` again. */
  answered(node: NodeId): void {
    const rival = this.#rivals.get(node);
    if (rival !== undefined) rival.answers += 1;
  }

  /**
   * Handles the `hello` of a new start of a node when another start, `known`, had sent one before. Returns false for an
   * ordinary restart: the connection of the earlier start has closed, or nothing answers there.
   */
  isRival(node: NodeId, { found }: DiskMark, known: DiskOfStart): boolean {
    const { nowMs } = this.#context;
    const before = this.#rivals.get(node);
    const rival = before?.found === found ? before : { found, sinceMs: nowMs, answers: 0 };
    const isSilent = rival.answers === 0 && nowMs - rival.sinceMs >= silentMsMax;
    if (this.#peers.peer(node) === undefined || isSilent) {
      this.#rivals.delete(node);
      this.#toAsk.delete(node);
      return false;
    }
    this.#rivals.set(node, rival);
    if (rival.answers >= answersMin) this.turnAway(node, known, true);
    // Asks the earlier process, over the connection in use. The later one repeats its `hello` meanwhile.
    else if (rival !== before) this.#peers.introduce(node, true);
    else this.#toAsk.add(node);
    return true;
  }

  /**
   * Repeats the questions to earlier processes. If the transport has moved to the connection of the later process, that
   * one answers each question, which leads to the next. The exchange must continue, since only a `hello` gets the later
   * process accepted, but not at the speed of the network.
   */
  tick(): void {
    for (const node of this.#toAsk) if (this.#peers.isConnected(node)) this.#peers.introduce(node, true);
    this.#toAsk.clear();
  }

  /** Tells all further processes of a node what is known of its disk, and where the earlier process runs. */
  turnAway(node: NodeId, known: DiskOfStart, knownRuns: boolean): void {
    const { out } = this.#context;
    const running = this.#peers.peer(node);
    const contacts = running === undefined ? [] : [{ node, addresses: running.profile.addresses, boot: running.boot }];
    out.push({
      type: 'sendBeside',
      to: node,
      message: this.#helloWith(known, knownRuns, contacts),
      cluster: out.cluster,
    });
  }

  /**
   * Tells the earlier process of a node that a later start is the member now. The message goes out on all connections,
   * as this node may be connected to either process.
   */
  sendReplaced({ node, boot, start, profile }: Member, { found, batch }: DiskOfStart): void {
    const { out } = this.#context;
    const message = this.#helloWith({ start, found, batch }, true, [{ node, addresses: profile.addresses, boot }]);
    out.send(node, message);
    out.push({ type: 'sendBeside', to: node, message, cluster: out.cluster });
  }

  #helloWith(
    knownDisk: DiskOfStart,
    knownRuns: boolean,
    known: Contact[],
  ): { type: 'hello'; body: MessageOf<'hello'> } {
    const { boot, profile } = this.#context;
    return { type: 'hello', body: { boot, profile, known, wants: false, incarnation: 0, knownDisk, knownRuns } };
  }
}

const contactIn = (self: NodeId, hello: MessageOf<'hello'>): Contact | undefined =>
  hello.known.find(({ node }) => node === self);

const addressesIn = (self: NodeId, hello: MessageOf<'hello'>): string | undefined =>
  contactIn(self, hello)?.addresses.join(', ');

/** Whether a later start of this node is the member now, as another node says. */
const isReplaced = ({ self, boot }: Context, hello: MessageOf<'hello'>): boolean =>
  hello.knownRuns === true && (contactIn(self, hello)?.boot ?? 0) > boot;

/** Explains to people why a process exits that was out of reach while a later one took its place. */
function whyReplaced({ self, profile }: Context, hello: MessageOf<'hello'>): string {
  return (
    `${profile.name} was started again, at ${addressesIn(self, hello)}, while this process, at ${profile.addresses.join(', ')}, ` +
    `was paused or disconnected, as ${hello.profile?.name ?? 'another node'} sees. The later process continues and this one ends, ` +
    'since its data directory lacks what the later one has written. Start another node with an empty data directory'
  );
}

/** A sentence for people about the other addresses from which this node is connected; empty when there are none. */
function whereElse({ self, profile }: Context, hello: MessageOf<'hello'>): string {
  const running = addressesIn(self, hello);
  if (running === undefined) return '';
  return `. ${profile.name} is still connected from ${running}; this process is at ${profile.addresses.join(', ')}`;
}

/** Explains to people why a process on a copy of a running node's data directory exits. */
function whyRival({ self, profile }: Context, hello: MessageOf<'hello'>): string {
  const running = addressesIn(self, hello) ?? 'another address';
  return (
    `${profile.name} runs already at ${running}, as ${hello.profile?.name ?? 'another node'} sees. This process, at ` +
    `${profile.addresses.join(', ')}, runs on a copy of its data directory and ends; the other one continues. Start another ` +
    'node with an empty data directory'
  );
}
