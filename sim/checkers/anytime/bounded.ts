import { taskLimits } from '../../../node/agents/model/task-limits.ts';
import type { Effect } from '../../../node/kernel/interface/effect.ts';
import { defaultSettings, limits, type Settings } from '../../../node/kernel/model/settings.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { World } from '../../world/world.ts';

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
const entriesMax = 100_000;

/** Queues, logs and traffic stay within their bounds. */
export class Bounded implements Checker {
  readonly name = 'anytime-bounded';
  readonly #world: World;
  readonly #frames = new Map<NodeId, { sinceMs: number; count: number }>();
  readonly #stateBytesMax: number;
  #count = 0;

  constructor(world: World, settings: Pick<Settings, 'stateChunkBytes' | 'statePartBytes'> = defaultSettings) {
    this.#world = world;
    // The part that fills a message may exceed the limit, so one more part is allowed.
    this.#stateBytesMax = settings.stateChunkBytes + Math.max(settings.statePartBytes, settings.stateChunkBytes);
  }

  did(node: NodeId, _effect: Effect): void {
    const { effectsWaiting } = this.#world.host(node);
    if (effectsWaiting > effectsMax) {
      throw new Violation(this.name, `${effectsWaiting} effects wait for the disk of ${node}, at most ${effectsMax}`);
    }
  }

  sent(node: NodeId, _cluster: string, message: Message): void {
    const bytes = stateBytesIn(message);
    if (bytes > this.#stateBytesMax) {
      const what = `${bytes} bytes of a state in one ${message.type}, at most ${this.#stateBytesMax}`;
      throw new Violation(this.name, `${node} sent ${what}`);
    }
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

  /** Only a large cluster may have so many frames. */
  #expectLarge(node: NodeId, count: number, { type }: Message): void {
    const max = Math.max(framesPerSMin, framesPerNodeAndS * this.#world.nodes.length);
    if (count <= max) return;
    throw new Violation(this.name, `${node} sent more than ${max} frames within a second, ${type} the last`);
  }

  #measure(node: NodeId): void {
    const { size } = this.#world.host(node).disk;
    const agents = new Set(this.#world.instances().map(({ agent }) => agent)).size + 8;
    const max = entriesMax + agents * (taskLimits.resultsMax + limits.messageResultsMax + 1);
    if (size > max) throw new Violation(this.name, `the disk of ${node} has ${size} records, at most ${max}`);
  }
}

/** Bytes of agent state in a message, whole or in parts: what the receiver processes in one turn of its event loop. */
function stateBytesIn({ type, body }: Message): number {
  if (type === 'replicate') return body.state.byteLength;
  if (type === 'sealed') return body.checkpoint?.state.byteLength ?? 0;
  if (type !== 'statePieces') return 0;
  return body.pieces.reduce((sum, piece) => sum + piece.byteLength, 0);
}
