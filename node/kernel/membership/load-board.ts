import { ChangeFeed, Changes } from '../../lib/change-feed.ts';
import type { Context } from '../interface/context.ts';
import type { LoadSample } from '../interface/event.ts';
import { limits } from '../model/settings.ts';
import type { Load, MessageOf, NodeId, Profile } from '../wire/message.ts';
import { DiskSpace } from './disk-space.ts';

const cpuChange = 0.15;
const memoryChange = 0.2;
const sizeChangeBytes = limits.stateBytesMax / 2;
/** Above this delay an event loop counts as late, and a disk as slow, ms. */
const lateMs = 50;

/** Up to this many nodes, each of them gossips every change at once. */
const eagerNodesMax = 8;
/**
 * Pause between two load reports of a node in a larger cluster, ms per node: every node receives all reports, checks
 * their signatures and passes them on.
 */
const pauseMsPerNode = 750;
/** The same for reports without a significant change. */
const floorMsPerNode = 2_000;
/** Longest delay of the first report of a node that joins a larger cluster, ms. */
const firstReportMsMax = 20_000;

/** Number of groups in a digest. Two boards seldom differ in more than a few reports. */
const groupsMax = 32;
/**
 * Largest cluster whose reports may travel by digests alone. Some digests are answered with whole groups, which grow with the
 * cluster, while gossip costs each node the same at any size.
 */
const byDigestsNodesMax = 4 * groupsMax;
const hashStart = 0x811c9dc5;
/** Number of reports that a receiver accepts in one message. */
const viewLoadsMax = 1_024;

type Members = ReadonlyMap<NodeId, { boot: number; profile: Profile } | undefined>;

interface Group {
  nodes: Set<NodeId>;
  /** The hashes of the group's reports, combined so that one of them can be replaced without the others. */
  hash: number;
}

/**
 * The last load report of each node. A significant change is reported at once in a small cluster and after a pause in a
 * large one, so that a node receives a few messages a second however many nodes there are. Smaller changes follow at
 * the slow rate of `floorMs`.
 */
export class LoadBoard {
  readonly #context: Context;
  readonly #loads = new Map<NodeId, Load>();
  /** The nodes with a report, by group. */
  readonly #groups = Array.from({ length: groupsMax }, (): Group => ({ nodes: new Set(), hash: 0 }));
  #answers = 0;
  readonly #feed = new ChangeFeed();
  readonly #heardMs = new Map<NodeId, number>();
  readonly #diskSpace: DiskSpace;
  readonly #fullDisks = new Set<NodeId>();
  #latest: LoadSample | undefined;
  /** The members of the cluster, kept up to date by the log. */
  #members: Members = new Map();
  #sequence = 0;
  /** When this node may make its first report as a member, and when it made its last one, ms. */
  #firstDueMs: number | undefined;
  #reportedMs: number | undefined;
  #tasks = 0;
  #tasksSinceMs: number;
  /**
   * Set while processor time is short. A cluster of medium size then spreads reports by digests alone. That takes up to half a
   * minute, but one message carries many reports, and no signature.
   */
  skipsGossip = false;

  constructor(context: Context) {
    this.#context = context;
    this.#diskSpace = new DiskSpace(context);
    this.#tasksSinceMs = context.nowMs;
  }

  of(node: NodeId): Load | undefined {
    return this.#loads.get(node);
  }

  /** The nodes whose disk is near its end, by their last reports. */
  get fullDisks(): ReadonlySet<NodeId> {
    return this.#fullDisks;
  }

  /** The space that a node has for further rows, by its last report; for this node by its last measurement. */
  roomBytes(node: NodeId): number {
    const disk = node === this.#context.self && !this.#fullDisks.has(node) ? this.#latest?.disk : undefined;
    return disk
      ? Math.max(0, disk.freeBytes - disk.reserveBytes)
      : (this.#loads.get(node)?.roomBytes ?? Number.POSITIVE_INFINITY);
  }

  /** Follows which nodes have another report, or none any more. */
  watch(): Changes {
    return new Changes(this.#feed, () => this.#loads.keys());
  }

  /** The latest measurement of this node, which may not have been worth a report. */
  get latest(): LoadSample | undefined {
    return this.#latest;
  }

  /** Age of a node's last load report, ms; infinite when there is none. */
  ageMs(node: NodeId): number {
    return this.#context.nowMs - (this.#heardMs.get(node) ?? Number.NEGATIVE_INFINITY);
  }

  /** Longest time between two load reports of a node, ms. */
  get floorMs(): number {
    return Math.max(this.#context.settings.loadFloorMs, this.#members.size * floorMsPerNode);
  }

  countTask(): void {
    this.#tasks += 1;
  }

  /**
   * Takes a new measurement of this node, and reports it if it differs enough from the last report or that one is too
   * old. A node that is no member reports nothing: the others would drop it, and where many nodes start together, their
   * reports would keep the machine too busy to admit them.
   */
  sample(sample: LoadSample, own: Pick<Load, 'agents' | 'queueDepth' | 'replicaBytesMax'>): void {
    const { self, boot, nowMs, out, random } = this.#context;
    this.#latest = sample;
    const seconds = Math.max(0.001, (nowMs - this.#tasksSinceMs) / 1_000);
    const load: Load = {
      node: self,
      boot,
      sequence: this.#sequence + 1,
      cpu: sample.cpu,
      memoryBytes: sample.memoryBytes,
      loopDelayMs: sample.loopDelayMs,
      ...own,
      tasksPerS: this.#tasks / seconds,
      writeDelayMs: out.writeDelay.takeMs(nowMs),
      ...this.#diskSpace.sample(sample.disk),
      ...(sample.engineDown === true && { engineDown: true }),
    };
    this.#tasks = 0;
    this.#tasksSinceMs = nowMs;
    const isMember = this.#members.has(self);
    const { size } = this.#members;
    const pauseMs = size > eagerNodesMax ? size * pauseMsPerNode : 0;
    // Nodes that join a large cluster together make their first report one after the other. After a restart, the others
    // still have the report of the earlier start.
    if (isMember && boot === 1 && pauseMs > 0)
      this.#firstDueMs ??= nowMs + random() * Math.min(pauseMs, firstReportMsMax);
    if (!this.#isDue(load, pauseMs)) return;
    this.#sequence += 1;
    this.#store(load);
    if (!isMember) return;
    // The first pause is of random length, or nodes that joined together would report together forever.
    this.#reportedMs = this.#reportedMs !== undefined || pauseMs === 0 ? nowMs : nowMs - random() * pauseMs;
    this.#tell(load);
  }

  #isDue(load: Load, pauseMs: number): boolean {
    const { self, nowMs } = this.#context;
    if (this.#reportedMs === undefined) return nowMs >= (this.#firstDueMs ?? nowMs);
    const last = this.#loads.get(self);
    const agoMs = nowMs - this.#reportedMs;
    // Hosts keep writing to this disk until they hear that it is full.
    if (last !== undefined && last.diskFull !== load.diskFull) return true;
    return agoMs >= this.floorMs || (agoMs >= pauseMs && (last === undefined || differs(last, load)));
  }

  /** In a small cluster every node gets the report directly. By gossip, it would get several copies. */
  #tell(load: Load): void {
    const { self, out, settings } = this.#context;
    const message = { type: 'load', body: load } as const;
    const { size } = this.#members;
    if (size <= settings.fullMeshMax) {
      for (const node of this.#members.keys()) if (node !== self) out.sendUrgent(node, message);
    } else if (!this.skipsGossip || load.diskFull || size > byDigestsNodesMax) out.publish('load', message);
  }

  /** Stores another node's load report if it is newer than the known one. `isMember` bounds the size of the board. */
  onLoad(from: NodeId, load: Load, isMember: boolean): void {
    if (load.node !== from || !isMember) return;
    const known = this.#loads.get(from);
    const newer =
      known === undefined || load.boot > known.boot || (load.boot === known.boot && load.sequence > known.sequence);
    if (newer) this.#store(load);
  }

  #store(load: Load): void {
    this.forget(load.node);
    this.#toggle(load).nodes.add(load.node);
    this.#loads.set(load.node, load);
    if (load.diskFull) this.#fullDisks.add(load.node);
    this.#heardMs.set(load.node, this.#context.nowMs);
  }

  /** Takes the members of the cluster, which may change later, and forgets other nodes. */
  keep(members: Members): void {
    this.#members = members;
    for (const node of this.#loads.keys()) if (node !== this.#context.self && !members.has(node)) this.forget(node);
  }

  /** Summary of all reports: boards with the same reports have the same digest. */
  digest(): MessageOf<'digest'> {
    const bytes = new DataView(new ArrayBuffer(4 * groupsMax));
    let hash = hashStart;
    for (const [at, group] of this.#groups.entries()) {
      bytes.setUint32(4 * at, group.hash);
      hash = hashOf(`${group.hash};`, hash);
    }
    return { hash, groups: new Uint8Array(bytes.buffer) };
  }

  /** The reports that the board with this digest may lack, as many as a message takes. */
  differing({ hash, groups }: MessageOf<'digest'>): Load[] {
    if (hash === this.digest().hash) return [];
    const theirs = groups.byteLength === 4 * groupsMax ? new DataView(groups.buffer, groups.byteOffset) : undefined;
    const differing = this.#groups.flatMap((group, at) => {
      const difference = theirs && (group.hash ^ theirs.getUint32(4 * at)) >>> 0;
      return difference === 0 ? [] : [lackedOf(this.#reportsOf(group), difference)];
    });
    // Each answer begins with another group, so that those beyond the limit have their turn.
    const first = this.#answers++ % Math.max(1, differing.length);
    return [...differing.slice(first), ...differing.slice(0, first)].flat().slice(0, viewLoadsMax);
  }

  #reportsOf({ nodes }: Group): Load[] {
    return [...nodes].flatMap((node) => this.#loads.get(node) ?? []);
  }

  /** Adds a report to the hash of its group, or takes it out again. Returns the group. */
  #toggle(load: Load): Group {
    const group = this.#groups[hashOf(load.node) % groupsMax] as Group;
    group.hash = (group.hash ^ versionOf(load)) >>> 0;
    this.#feed.add(load.node);
    return group;
  }

  forget(node: NodeId): void {
    const load = this.#loads.get(node);
    if (load !== undefined) this.#toggle(load).nodes.delete(node);
    this.#loads.delete(node);
    this.#fullDisks.delete(node);
    this.#heardMs.delete(node);
  }
}

/** FNV-1a hash of a text, continued from the hash of what is before it. */
function hashOf(text: string, before = hashStart): number {
  let hash = before;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193) >>> 0;
  return hash;
}

/** The hash of a report's version, or of the version that is `steps` later. */
const versionOf = ({ node, boot, sequence }: Load, steps = 0): number => hashOf(`${node}/${boot}/${sequence + steps};`);

/**
 * The reports of a group that another board may lack. Mostly the two differ by one step of one report, and then the
 * `difference` of their hashes tells which report that is and who is behind. Otherwise it may lack any.
 */
function lackedOf(reports: Load[], difference: number | undefined): Load[] {
  const explains = (load: Load, steps: number): boolean =>
    (versionOf(load) ^ versionOf(load, steps)) >>> 0 === difference;
  const newer = reports.filter((load) => explains(load, -1));
  return newer.length > 0 || reports.some((load) => explains(load, 1)) ? newer : reports;
}

function differs(before: Load, now: Load): boolean {
  return (
    Math.abs(before.cpu - now.cpu) > cpuChange ||
    Math.abs(before.memoryBytes - now.memoryBytes) > memoryChange * before.memoryBytes ||
    before.agents !== now.agents ||
    before.engineDown !== now.engineDown ||
    Math.abs((before.roomBytes ?? 0) - (now.roomBytes ?? 0)) > sizeChangeBytes ||
    Math.abs((before.replicaBytesMax ?? 0) - (now.replicaBytesMax ?? 0)) > sizeChangeBytes ||
    isOtherDelay(before.loopDelayMs, now.loopDelayMs) ||
    isOtherDelay(before.writeDelayMs ?? 0, now.writeDelayMs ?? 0) ||
    (before.queueDepth === 0) !== (now.queueDepth === 0)
  );
}

/** Whether a delay crossed the limit of `lateMs`, or is above it and changed by more than half. */
const isOtherDelay = (saidMs: number, nowMs: number): boolean =>
  saidMs > lateMs !== nowMs > lateMs || (nowMs > lateMs && Math.abs(nowMs - saidMs) > saidMs / 2);
