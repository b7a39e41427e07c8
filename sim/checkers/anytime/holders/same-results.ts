import type { Write } from '../../../../node/kernel/interface/effect.ts';
import { keys } from '../../../../node/kernel/log/records.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type HolderRecord, TaskResult } from '../../../../node/kernel/wire/messages.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import { holderOf, holderWritesIn } from '../../../oracle/written.ts';

interface Disks {
  running(): readonly NodeId[];
  read(node: NodeId, key: string): Uint8Array | undefined;
}

/** Number of steps that are compared. Unacknowledged steps are the last ones that a holder had. */
const comparedMax = 8;

/**
 * A holder that enters an epoch has the same tasks on disk as the other holders of that epoch, also under the sequence
 * numbers that it had for a deposed host's steps. The checksum of a state does not cover the results, and a wrong one
 * shows only after a restart, a recovery from that holder, and a retry of the task.
 */
export class SameResults implements Checker {
  readonly name = 'anytime-same-results';
  readonly #disks: Disks;
  /** The last record, by agent and node. */
  readonly #records = new Map<string, Map<NodeId, HolderRecord>>();

  constructor(disks: Disks) {
    this.#disks = disks;
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const { agent, record } of holderWritesIn(writes)) {
      let records = this.#records.get(agent);
      if (records === undefined) this.#records.set(agent, (records = new Map()));
      const before = records.get(node);
      if (record === undefined) records.delete(node);
      else records.set(node, record);
      if (before !== undefined && record !== undefined && before.epoch > 0 && record.epoch > before.epoch)
        this.#compare(node, agent, before.sequence);
    }
  }

  #compare(node: NodeId, agent: string, lastSequence: number): void {
    const own = this.#recordOn(node, agent);
    if (own === undefined) return;
    for (const other of this.#disks.running()) {
      const theirs = other === node ? undefined : this.#recordOn(other, agent);
      if (theirs?.epoch !== own.epoch) continue;
      const last = Math.min(lastSequence, own.sequence, theirs.sequence);
      for (let sequence = last; sequence > Math.max(0, last - comparedMax); sequence--) {
        const task = this.#taskOn(node, keys.result(agent, sequence, own.table));
        const otherTask = this.#taskOn(other, keys.result(agent, sequence, theirs.table));
        if (task === undefined || otherTask === undefined || task === otherTask) continue;
        const what = `in epoch ${own.epoch} of ${agent}, step ${sequence} is ${task} on the disk of ${node}`;
        throw new Violation(this.name, `${what}, and ${otherTask} on that of ${other}`);
      }
    }
  }

  #recordOn(node: NodeId, agent: string): HolderRecord | undefined {
    const value = this.#disks.read(node, keys.holder(agent));
    return value && holderOf(value);
  }

  #taskOn(node: NodeId, key: string): string | undefined {
    const value = this.#disks.read(node, key);
    return value && TaskResult.decode(value).task;
  }
}
