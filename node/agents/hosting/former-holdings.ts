import type { Context } from '../../kernel/interface/context.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { isLeftover } from '../model/agent-loss.ts';
import type { Holder } from '../replication/holder.ts';

const lookEveryMs = 1_000;

/**
 * Whether a node may delete its replica of an agent: a later epoch is active, the node is no holder in it, and no
 * placement or move can still ask for the state. A state that an operator gave up is kept.
 */
export function mayLetGo(agent: AgentRecord, kept: { epoch: number; sequence: number }, node: NodeId): boolean {
  const { active, placement, migration, loss } = agent;
  // While another epoch is being started, this node, the new host or an operator may still need the replica.
  if (active === undefined || placement?.epoch !== active.epoch || kept.epoch > active.epoch) return false;
  if (active.holders.includes(node) || placement.host === node || migration?.target === node) return false;
  if (loss !== undefined && active.epoch < loss.index) return false;
  return !isLeftover(loss, kept);
}

/** A replica that may be deleted, as it was when this was first noticed. */
interface Candidate {
  epoch: number;
  sequence: number;
  sealedEpoch: number;
  /** The last index of this node's log at that time. */
  lastIndex: number;
}

/**
 * Deletes the states of agents of which this node is no longer a holder. Only the sealed epoch stays, so that older
 * epochs are still refused.
 */
export class FormerHoldings {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #holder: Holder;
  readonly #lastIndex: () => number;
  readonly #candidates = new Map<string, Candidate>();
  #nextMs = 0;

  /** `lastIndex` is that of this node's own log, entries that are not applied yet included. */
  constructor(context: Context, state: ClusterState, holder: Holder, lastIndex: () => number) {
    this.#context = context;
    this.#state = state;
    this.#holder = holder;
    this.#lastIndex = lastIndex;
  }

  tick(): void {
    const { nowMs, self } = this.#context;
    if (nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + lookEveryMs;
    for (const id of this.#holder.agents()) {
      const agent = this.#state.agents.get(id);
      const kept = this.#holder.stepOf(id);
      if (agent?.active === undefined || kept === undefined || kept.epoch === 0 || !mayLetGo(agent, kept, self)) {
        this.#candidates.delete(id);
        continue;
      }
      // This node stored the replica after the log entries that asked for it were on its disk. Until it has applied
      // these entries, it cannot know whether the replica is still needed.
      if (this.#state.raftIndex < this.#noted(id, kept).lastIndex) continue;
      this.#candidates.delete(id);
      this.#holder.letGo(id, agent.active.epoch);
    }
    for (const id of this.#candidates.keys()) if (this.#holder.stepOf(id) === undefined) this.#candidates.delete(id);
  }

  #noted(id: string, { epoch, sequence, sealedEpoch }: Omit<Candidate, 'lastIndex'>): Candidate {
    const noted = this.#candidates.get(id);
    const isSame = noted?.epoch === epoch && noted.sequence === sequence && noted.sealedEpoch === sealedEpoch;
    if (noted !== undefined && isSame) return noted;
    const candidate = { epoch, sequence, sealedEpoch, lastIndex: this.#lastIndex() };
    this.#candidates.set(id, candidate);
    return candidate;
  }
}
