import { decodeMailbox } from '../../../../node/agents/model/mailbox.ts';
import type { Effect, EffectOf, Write } from '../../../../node/kernel/interface/effect.ts';
import { keys, tableOf } from '../../../../node/kernel/log/records.ts';
import type { Checkpoint, NodeId } from '../../../../node/kernel/wire/message.ts';
import { joined } from '../../../../node/lib/bytes.ts';
import { fromBytes } from '../../../../node/lib/text.ts';
import type { RestoreLog } from '../../../clients/backup/logs.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import { resultPrefix } from '../../../oracle/written.ts';

interface Expected {
  own: string;
  above: number;
  /** The sequence numbers of the task results. */
  results: readonly number[];
}

interface Incarnation extends Expected {
  /** Log index of its creation. */
  index: number;
  /** A task or a conversion may have changed the state. */
  hasMoved: boolean;
  /** Log index of its deletion. Its results may be gone from all disks then, and a lagging host may still start it. */
  deleted?: number;
}

/**
 * A restored agent starts with the state of its checkpoint, never with another or none, and with its task results, which
 * keep a repeated task from taking effect twice. All its epochs are above those of the cluster that it comes from.
 */
export class Restored implements Checker, RestoreLog {
  readonly name = 'anytime-restored';
  /** By the id of the restore and the agent. */
  readonly #expected = new Map<string, Expected>();
  readonly #incarnations = new Map<string, Incarnation>();
  /** For the key of a task result without its table: the disks and tables that have it. A restore may keep it. */
  readonly #storedResults = new Map<string, Set<string>>();

  restoring(id: string, agent: string, { state, results }: Pick<Checkpoint, 'state' | 'results'>, above: number): void {
    const own = fromBytes(state.subarray(0, decodeMailbox(state).length));
    this.#expected.set(`${id} ${agent}`, { own, above, results: results.map(({ sequence }) => sequence) });
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const { key, value } of writes) {
      if (!key.startsWith(resultPrefix)) continue;
      const table = tableOf(key);
      const result = table === 0 ? key : key.slice(0, key.lastIndexOf('.'));
      const places = this.#storedResults.get(result) ?? new Set();
      if (value === undefined) places.delete(`${node} ${table}`);
      else this.#storedResults.set(result, places.add(`${node} ${table}`));
    }
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    const gone = kind === 'agentDeleted' ? this.#incarnations.get(String(details['agent'])) : undefined;
    if (gone !== undefined && index > gone.index) gone.deleted = Math.min(index, gone.deleted ?? index);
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
    // An agent that has moved to another cluster may come back under its name, with a later state.
    if (epoch > (known.deleted ?? epoch)) return;
    const fail = (what: string): never => {
      throw new Violation(this.name, `${node} starts the restored ${agent} in epoch ${epoch}${what}`);
    };
    if (epoch <= known.above) fail(`, which is not above ${known.above}`);
    const own = state === undefined ? fail(' without a state') : fromBytes(joined([state, ...more]));
    if (!known.hasMoved && own !== known.own) fail(` from ${own}, and its checkpoint is ${known.own}`);
    const lost = known.results.find((sequence) => !this.#storedResults.get(keys.result(agent, sequence))?.size);
    // A step that runs no code, such as the record that a task begins, evicts the oldest result of a full table.
    const hasNextStep = this.#storedResults.has(keys.result(agent, (known.results.at(-1) ?? 0) + 1));
    if (!known.hasMoved && !hasNextStep && known.deleted === undefined && lost !== undefined)
      fail(`, and no disk has the result of its step ${lost}`);
    known.hasMoved ||= change !== undefined;
  }
}
