import type { Effect, EffectOf } from '../../../../node/core/interface/effect.ts';
import { decodeMailbox } from '../../../../node/core/model/mailbox.ts';
import { joined } from '../../../../node/core/primitives/bytes.ts';
import { fromBytes } from '../../../../node/core/primitives/text.ts';
import type { NodeId } from '../../../../node/core/wire/message.ts';
import type { RestoreLog } from '../../../clients/backup/logs.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

interface Expected {
  own: string;
  above: number;
}

interface Incarnation extends Expected {
  /** Log index of its creation. */
  index: number;
  /** A task or a conversion may have changed the state. */
  hasMoved: boolean;
}

/**
 * A restored agent starts with the state of its checkpoint, never with another or none, and all its epochs are above
 * those of the cluster that it comes from.
 */
export class Restored implements Checker, RestoreLog {
  readonly name = 'anytime-restored';
  /** By the id of the restore and the agent. */
  readonly #expected = new Map<string, Expected>();
  readonly #incarnations = new Map<string, Incarnation>();

  restoring(id: string, agent: string, state: Uint8Array, above: number): void {
    this.#expected.set(`${id} ${agent}`, { own: fromBytes(state.subarray(0, decodeMailbox(state).length)), above });
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (kind !== 'agentsRestoring') return;
    for (const agent of details['agents'] as string[]) {
      const expected = this.#expected.get(`${details['id']} ${agent}`);
      if (expected !== undefined && index > (this.#incarnations.get(agent)?.index ?? 0))
        this.#incarnations.set(agent, { ...expected, index, hasMoved: false });
    }
  }

  decided(_node: NodeId, { agent, epoch }: EffectOf<'runTask'>): void {
    const known = this.#incarnations.get(agent);
    if (known !== undefined && epoch > known.index) known.hasMoved = true;
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type !== 'startAgent') return;
    const { agent, epoch, state, more = [], change } = effect;
    const known = this.#incarnations.get(agent);
    // The agent that was replaced may still restart on a node that lags.
    if (known === undefined || epoch < known.index) return;
    const fail = (what: string): never => {
      throw new Violation(this.name, `${node} starts the restored ${agent} in epoch ${epoch}${what}`);
    };
    if (epoch <= known.above) fail(`, which is not above ${known.above}`);
    const own = state === undefined ? fail(' without a state') : fromBytes(joined([state, ...more]));
    if (!known.hasMoved && own !== known.own) fail(` from ${own}, and its checkpoint is ${known.own}`);
    known.hasMoved ||= change !== undefined;
  }
}
