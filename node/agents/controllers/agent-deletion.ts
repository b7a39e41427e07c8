import type { Context } from '../../kernel/interface/context.ts';
import type { Decisions } from '../../kernel/log/decisions.ts';
import { recoveryQuorumOf } from '../../kernel/model/quorum.ts';
import { isTransientRefusal } from '../../kernel/state/applied.ts';
import type { DeletedAgent } from '../../kernel/state/cluster-state.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import type { Holder } from '../replication/holder.ts';

/**
 * AgentDeletion fences a deleted agent, on the leader: it seals holders of the last active epoch at the log index of
 * the deletion, until the others are no majority. From then on no host, however late it learns of the deletion, can
 * acknowledge anything for that agent, and the agent's name is free again. Where sealing cannot achieve that, it waits
 * until such a host must have stopped.
 */
export class AgentDeletion {
  readonly #context: Context;
  readonly #decisions: Decisions;
  readonly #holder: Holder;
  /** Whether a holder can no longer back any host, because it has no contact with a majority. */
  readonly #hasStopped: (node: NodeId) => boolean;
  readonly #sealedHolders = new Map<string, Set<NodeId>>();
  /** When this leader first saw each deletion in the log. */
  readonly #seenMs = new Map<string, { index: number; atMs: number }>();
  #retryMs = 0;

  constructor(context: Context, decisions: Decisions, holder: Holder, hasStopped: (node: NodeId) => boolean) {
    this.#context = context;
    this.#decisions = decisions;
    this.#holder = holder;
    this.#hasStopped = hasStopped;
  }

  /** Starts the sealing at the next tick, without waiting for the retry interval. */
  onDeleted(): void {
    this.#retryMs = 0;
  }

  tick(): void {
    const { deletedAgents } = this.#decisions.state;
    const { nowMs, settings } = this.#context;
    if (deletedAgents.size === 0 || nowMs < this.#retryMs || !this.#decisions.isReady()) return;
    this.#retryMs = nowMs + settings.holderRetryMs;
    for (const [agent, end] of deletedAgents) {
      this.#seal(agent, end);
      this.#endIfSealed(agent, end);
    }
  }

  #seal(agent: string, { index, holders }: DeletedAgent): void {
    // The state that the holders keep is older than the deletion, and is not needed.
    const known = { epoch: index, sequence: 0, checksum: 0 };
    for (const node of holders) {
      if (this.#sealedHolders.get(agent)?.has(node)) continue;
      if (node === this.#context.self) this.#holder.seal(agent, index, known, (sealed) => this.onSealed(node, sealed));
      else this.#context.out.sendUrgent(node, { type: 'seal', body: { agent, epoch: index, known } });
    }
  }

  onSealed(from: NodeId, { agent, epoch, granted }: MessageOf<'sealed'>): void {
    const end = this.#decisions.state.deletedAgents.get(agent);
    if (end?.index !== epoch || !granted || !end.holders.includes(from)) return;
    const sealed = this.#sealedHolders.get(agent) ?? new Set();
    this.#sealedHolders.set(agent, sealed.add(from));
    this.#endIfSealed(agent, end);
  }

  #endIfSealed(agent: string, { index, holders, awaitsFormerHost }: DeletedAgent): void {
    if (!this.#decisions.mayLead()) return;
    const isFenced = this.#isFenced(agent, index);
    if (awaitsFormerHost && !isFenced) return;
    const sealed = holders.filter(
      (node) => this.#sealedHolders.get(agent)?.has(node) || (isFenced && this.#hasStopped(node)),
    );
    if (holders.length > 0 && sealed.length < recoveryQuorumOf(holders.length)) return;
    this.#decisions.proposeOnce('agentGone', agent, { kind: 'agentGone', agent, index }, (result) => {
      if (isTransientRefusal(result)) return;
      this.#sealedHolders.delete(agent);
      this.#seenMs.delete(agent);
    });
  }

  /**
   * Whether `fenceMs` have passed since this leader saw the deletion: by then a host that cannot be sealed has learned
   * of the deletion or has stopped.
   */
  #isFenced(agent: string, index: number): boolean {
    const { nowMs, settings } = this.#context;
    let seen = this.#seenMs.get(agent);
    if (seen?.index !== index) this.#seenMs.set(agent, (seen = { index, atMs: nowMs }));
    return nowMs - seen.atMs >= settings.fenceMs;
  }
}
