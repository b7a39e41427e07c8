import type { Effect, EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';

/** What the world knows of disks and the log. */
export interface DiskAges {
  /** Whether an older copy has replaced a node's disk. */
  isOlder(node: NodeId): boolean;
  /** Name of the start of a node that an entry admits, as far as a disk still has the entry. */
  startIn(index: number, node: NodeId): string | undefined;
}

const exitCodeOutdated = 65;

/**
 * The cluster admits no node that starts from a disk older than what the node has acknowledged. Nor does it refuse a
 * node for that reason whose disk is complete.
 */
export class OlderDisk implements Checker {
  readonly name = 'anytime-older-disk';
  readonly #ages: DiskAges;
  #index = 0;
  /** Names of the starts from older disks that introduced themselves to others. */
  readonly #older = new Set<string>();

  constructor(ages: DiskAges) {
    this.#ages = ages;
  }

  did(node: NodeId, effect: Effect): void {
    const isOlder = this.#ages.isOlder(node);
    if (isOlder && effect.type === 'send' && effect.message.type === 'hello')
      this.#older.add(effect.message.body.start ?? '');
    if (effect.type !== 'exit' || effect.code !== exitCodeOutdated || isOlder) return;
    throw new Violation(this.name, `${node} ended for an older disk, but its disk is complete: ${effect.reason}`);
  }

  reported(witness: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    const { node = '', knownBatch } = details as { node?: NodeId; knownBatch?: number };
    if (kind === 'joinRefused' && knownBatch !== undefined && !this.#ages.isOlder(node))
      throw new Violation(this.name, `${witness} refuses ${node}, whose disk is complete`);
    if (index <= this.#index) return;
    this.#index = index;
    // The request of an earlier start of the node may be granted late.
    if (kind === 'memberJoined' && this.#older.has(this.#ages.startIn(index, node) ?? 'unknown'))
      throw new Violation(this.name, `entry ${index} admits ${node} with an older copy of its disk`);
  }
}
