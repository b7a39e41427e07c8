import { partOf, StateBytes } from '../../../../node/agents/replication/state-bytes.ts';
import type { Write } from '../../../../node/kernel/interface/effect.ts';
import { keys } from '../../../../node/kernel/log/records.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { StateParts, StateStep } from '../../../../node/kernel/wire/messages.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import { holderOf } from '../../../oracle/written.ts';

const listPrefix = keys.state('');
const stepPrefix = keys.stateStep('', 0).slice(0, 'state-step/'.length);
const anySize = 1024;

/**
 * When a holder's disk lists the parts of a state, all these parts are there, and their checksum is that of the
 * step.
 */
export class WholeState implements Checker {
  readonly name = 'anytime-whole-state';

  durable(node: NodeId, writes: readonly Write[], read: (key: string) => Uint8Array | undefined): void {
    const lists = new Map<string, number>();
    for (const [at, { key, value }] of writes.entries()) {
      if (!key.startsWith(listPrefix)) continue;
      const agent = key.slice(listPrefix.length);
      if (value === undefined) lists.delete(agent);
      else lists.set(agent, at);
    }
    for (const [agent, at] of lists) this.#compare(node, agent, writes.slice(at), read);
  }

  /**
   * `since`: the writes of the batch from the list of parts on. Earlier changes in the batch do not apply to these
   * parts.
   */
  #compare(node: NodeId, agent: string, since: readonly Write[], read: (key: string) => Uint8Array | undefined): void {
    const holder = read(keys.holder(agent));
    const list = read(keys.state(agent));
    if (holder === undefined || list === undefined) return;
    const parts = StateParts.decode(list).parts.map((part) => read(keys.statePart(agent, part)));
    const what = `${node} keeps step ${holderOf(holder).sequence} of epoch ${holderOf(holder).epoch} of ${agent}`;
    if (parts.some((part) => part === undefined)) throw new Violation(this.name, `${what} without all of its parts`);
    let state = StateBytes.ofParts((parts as Uint8Array[]).map(partOf), anySize);
    for (const { key, value } of since) {
      if (!key.startsWith(`${stepPrefix}${agent}/`) || value === undefined) continue;
      for (const change of StateStep.decode(value).changes) state = state.splice(change);
    }
    if (state.checksum !== holderOf(holder).checksum)
      throw new Violation(this.name, `${what}, and its parts are others`);
  }
}
