import type { Effect, Write } from '../../node/kernel/interface/effect.ts';
import { snapshotRecordIn } from '../../node/kernel/log/log-records.ts';
import { keys } from '../../node/kernel/log/records.ts';
import { defaultSettings, type Settings } from '../../node/kernel/model/settings.ts';
import type { Message, NodeId } from '../../node/kernel/wire/message.ts';
import { BatchReader } from '../../node/lib/rows/batch.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import { entryPrefix, logWritesIn } from '../world/oracle/written.ts';
import type { World } from '../world/world.ts';

/** Maximum number of effects that wait for one disk. */
const effectsMax = 20_000;
/**
 * Maximum number of frames that a node sends within a second: this number, or the next one for each node in the
 * cluster, whichever is larger. Both are several times what the busiest leader needs.
 */
const framesPerSMin = 20_000;
const framesPerNodeAndS = 2_000;
/** Number of frames between two measurements of a disk. */
const everyFrames = 256;
/** Raft's entries, and the steps that the replicas have not folded. */
const recordsMax = 100_000;

/** For the deletions of ranges that come with the rows. */
const slackBytes = 512;

/** Queues, logs and traffic stay within their bounds. */
export class Bounded implements Checker {
  readonly name = 'anytime-bounded';
  readonly #world: World;
  readonly #frames = new Map<NodeId, { sinceMs: number; count: number }>();
  readonly #stepBytesMax: number;
  readonly #pieceBytes: number;
  #count = 0;

  constructor(world: World, settings: Pick<Settings, 'stateChunkBytes' | 'copyPieceBytes'> = defaultSettings) {
    this.#world = world;
    this.#stepBytesMax = 4 * settings.stateChunkBytes;
    this.#pieceBytes = settings.copyPieceBytes;
  }

  did(node: NodeId, _effect: Effect): void {
    const { effectsWaiting } = this.#world.host(node);
    if (effectsWaiting > effectsMax) {
      throw new Violation(this.name, `${effectsWaiting} effects wait for the disk of ${node}, at most ${effectsMax}`);
    }
  }

  sent(node: NodeId, _cluster: string, message: Message): void {
    this.#expectSmall(node, message);
    const { nowMs } = this.#world;
    let frames = this.#frames.get(node);
    if (frames === undefined || nowMs - frames.sinceMs >= 1_000) {
      this.#frames.set(node, (frames = { sinceMs: nowMs, count: 0 }));
    }
    frames.count += 1;
    if (frames.count > framesPerSMin) this.#expectLarge(node, frames.count, message);
    this.#count += 1;
    if (this.#count % everyFrames === 0) this.#measure(node);
  }

  /** The receiver handles a message in one turn. Only the row that fills it may exceed its limit, since no row is cut. */
  #expectSmall(node: NodeId, { type, body }: Message): void {
    if (type !== 'replicate' && type !== 'sealed' && type !== 'statePiece') return;
    const batches = type === 'statePiece' ? [body.writes] : body.entries.map(({ writes }) => writes);
    // A piece has the steps since the last one, at least one of them, and then rows.
    const max = type === 'statePiece' ? 2 * this.#pieceBytes + this.#stepBytesMax : this.#stepBytesMax;
    const bytes = batches.reduce((sum, { length }) => sum + length, 0);
    if (bytes > max && bytes > max + 2 * longestWriteIn(batches) + slackBytes)
      throw new Violation(this.name, `${node} sent ${bytes} bytes of rows in one ${type}, at most ${max}`);
  }

  /** Only a large cluster may have so many frames. */
  #expectLarge(node: NodeId, count: number, { type }: Message): void {
    const max = Math.max(framesPerSMin, framesPerNodeAndS * this.#world.nodes.length);
    if (count <= max) return;
    throw new Violation(this.name, `${node} sent more than ${max} frames within a second, ${type} the last`);
  }

  #measure(node: NodeId): void {
    const { size } = this.#world.host(node).disk;
    if (size > recordsMax)
      throw new Violation(this.name, `the disk of ${node} has ${size} records, at most ${recordsMax}`);
  }
}

function longestWriteIn(batches: readonly Uint8Array[]): number {
  let longest = 0;
  for (const batch of batches)
    for (const reader = new BatchReader(batch); reader.next();) longest = Math.max(longest, reader.end - reader.start);
  return longest;
}

/** For entries that are not applied yet, and for those that come between a compaction's last write and its end. */
const slackEntries = 16;
const pollMs = 200;

/** What a node's process has written of its log. */
interface Log {
  lastIndex: number;
  /** `lastIndex` at the last write of a compaction; undefined if this process has written no snapshot. */
  compactedAt?: number;
  hasSentSnapshot: boolean;
}

/**
 * In a settled cluster every log on disk is short: `compactEntries` after its snapshot, and `keptEntries` before it.
 *
 * A node looks at its log only when it applies an entry and no compaction runs, so the entries that came during the
 * last one may stay. More stay before the snapshot if a crash cut a compaction short, or if a leader kept them for the
 * receiver of an earlier snapshot.
 */
export class Compacted implements Checker {
  readonly name = 'eventually-compacted';
  readonly #world: World;
  readonly #settings: Pick<Settings, 'compactEntries' | 'keptEntries'>;
  readonly #logs = new Map<NodeId, Log>();

  constructor(world: World, settings: Pick<Settings, 'compactEntries' | 'keptEntries'>) {
    this.#world = world;
    this.#settings = settings;
  }

  started(node: NodeId): void {
    this.#logs.delete(node);
  }

  sent(node: NodeId, _cluster: string, message: Message): void {
    if (message.type === 'snapshotChunk') this.#logOf(node).hasSentSnapshot = true;
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const write of logWritesIn(writes)) {
      const log = this.#logOf(node);
      if (write.type === 'entry') log.lastIndex = write.index;
      else if (write.type === 'snapshot' || (write.type === 'removal' && log.compactedAt !== undefined))
        log.compactedAt = log.lastIndex;
    }
  }

  /** Waits until the log of each running node has been short once. `agents`: how many the cluster has. */
  await(agents: number, withinMs: number): void {
    const world = this.#world;
    const endMs = world.nowMs + withinMs;
    // The log of a large state grows to a quarter of it.
    const dueEntries = Math.max(this.#settings.compactEntries, Math.ceil(agents / 4));
    for (const node of world.running) {
      const tooLong = (): string | undefined => this.#whatIsTooLong(node, dueEntries);
      while (tooLong() !== undefined && world.nowMs < endMs) world.runFor(pollMs);
      const text = tooLong();
      if (text !== undefined) throw world.failure(text, new Violation(this.name, text));
    }
  }

  #whatIsTooLong(node: NodeId, dueEntries: number): string | undefined {
    if (!this.#world.running.includes(node)) return undefined;
    const { disk } = this.#world.host(node);
    const snapshot = disk.read(keys.snapshot);
    const snapshotIndex = snapshot === undefined ? 0 : snapshotRecordIn(snapshot).index;
    const indexes = disk.keys(entryPrefix).map((key) => Number(key.slice(entryPrefix.length)));
    const after = indexes.filter((index) => index > snapshotIndex).length;
    const { compactedAt, hasSentSnapshot } = this.#logOf(node);
    const afterMax = Math.max(dueEntries, (compactedAt ?? 0) - snapshotIndex) + slackEntries;
    if (after > afterMax) return `${node} has ${after} log entries after its snapshot, at most ${afterMax}`;
    const before = indexes.length - after;
    const { keptEntries } = this.#settings;
    if (compactedAt === undefined || hasSentSnapshot || before <= keptEntries) return undefined;
    return `${node} has ${before} log entries that its snapshot covers, at most ${keptEntries}`;
  }

  #logOf(node: NodeId): Log {
    let log = this.#logs.get(node);
    if (log === undefined) this.#logs.set(node, (log = { lastIndex: 0, hasSentSnapshot: false }));
    return log;
  }
}
