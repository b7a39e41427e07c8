import { nodeCodeOf } from '../../../../node/agents/model/node-code.ts';
import { isOfBlobs } from '../../../../node/core/model/flows/blob-shards.ts';
import { moveOfOrigin } from '../../../../node/features/sites/model/move.ts';
import type { Effect, EffectOf } from '../../../../node/kernel/interface/effect.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { Message, NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

interface Incarnation {
  /** The id of its restore. */
  id: string;
  /** Log index of its creation. Lower epochs are those of an agent that it has replaced. */
  created: number;
  /** Log index of its deletion. Higher epochs are those of a later agent. */
  deleted?: number;
}

/**
 * Until an operator has asked to resume a restore, none of its agents loads or starts users' code, or runs a task. In a
 * restored cluster, no agent at all does, and no message leaves a node. Shards of blobs are exempt.
 */
export class Paused implements Checker {
  readonly name = 'anytime-paused';
  readonly #incarnations = new Map<string, Incarnation>();
  /** By name, the latest creation of an agent that an operator has asked to resume. A replacement skips one index. */
  readonly #resumed = new Map<string, number>();
  /** The ids of whole restores that have begun, and whether an operator has asked to resume each. */
  readonly #clusters = new Map<string, boolean>();
  /** The whole restore that pauses the cluster now. */
  #pausing: string | undefined;

  /** Whether the whole cluster has to stand still. */
  get isClusterPaused(): boolean {
    return this.#pausing !== undefined;
  }

  asked(_node: NodeId, _request: string, operation: Operation): void {
    if (operation.type !== 'restoreResume') return;
    const { id, name: agent, created = 0 } = operation;
    if (agent !== undefined) return void this.#resumed.set(agent, Math.max(created, this.#resumed.get(agent) ?? 0));
    this.#clusters.set(id, true);
    if (this.#pausing === id) this.#pausing = undefined;
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    const id = String(details['id']);
    const gone = kind === 'agentDeleted' ? this.#incarnations.get(String(details['agent'])) : undefined;
    if (gone !== undefined && index > gone.created) gone.deleted = Math.min(index, gone.deleted ?? index);
    if (kind === 'restoreBegun' && !this.#clusters.has(id)) this.#clusters.set((this.#pausing = id), false);
    // The cluster's own agents may run once its restore is abandoned. The restored ones never may.
    if (kind === 'restoreAbandoned' && this.#pausing === id) this.#pausing = undefined;
    if (kind !== 'agentsRestoring' || moveOfOrigin(id) !== undefined) return;
    for (const agent of details['agents'] as string[])
      if (index > (this.#incarnations.get(agent)?.created ?? 0)) this.#incarnations.set(agent, { id, created: index });
  }

  decided(node: NodeId, { agent, epoch, task }: EffectOf<'runTask'>): void {
    this.#judge(agent, epoch, `${node} runs the task ${task} of`);
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type === 'prepareAgent') this.#judge(effect.agent, effect.migration, `${node} loads the code of`);
    if (effect.type !== 'startAgent' || (effect.isPaused && nodeCodeOf(effect.source) !== undefined)) return;
    const { agent, epoch } = effect.identity ?? effect;
    this.#judge(agent, epoch, `${node} starts the code of`);
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message): void {
    if (type === 'taskAsk' && body.settledBelow !== undefined && this.isClusterPaused)
      throw new Violation(this.name, `${node} sends the message ${body.task} in a paused cluster`);
  }

  #judge(agent: string, epoch: number, what: string): void {
    const known = this.#incarnations.get(agent);
    const isMeant = known !== undefined && epoch >= known.created && epoch < (known.deleted ?? epoch + 1);
    const isResumed = isMeant && ((this.#resumed.get(agent) ?? 0) >= known.created || this.#clusters.get(known.id));
    const isPaused = this.isClusterPaused || (isMeant && !isResumed);
    if (isPaused && !isOfBlobs(agent)) throw new Violation(this.name, `${what} ${agent}, which nobody has resumed`);
  }
}
