import type { Write } from '../../node/kernel/interface/effect.ts';
import { snapshotRecordIn } from '../../node/kernel/log/log-records.ts';
import { keys } from '../../node/kernel/log/records.ts';
import type { Settings } from '../../node/kernel/model/settings.ts';
import type { Message, NodeId } from '../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import { entryPrefix, logWritesIn } from '../oracle/written.ts';
import type { World } from '../world/world.ts';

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
