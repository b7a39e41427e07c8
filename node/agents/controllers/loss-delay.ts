import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/member-name.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { type AgentLoss, isOvertaken } from '../model/agent-loss.ts';
import type { FenceView } from '../model/holder-views.ts';

interface Fence {
  /** Log index of the operator's decision. */
  index: number;
  /** When this leader first saw the decision in the log. */
  sinceMs: number;
  isOver: boolean;
  askMs: number;
}

type Overtaken = AgentRecord & { readonly loss: AgentLoss };

/**
 * LossDelay delays the placement of an agent that an operator let continue without most of its holders. Too few holders
 * are left to fence earlier hosts by sealing, so the agent waits until no host of an earlier epoch acknowledges any
 * more. The time counts from when this leader saw the decision in the log, so a new leader starts it again.
 */
export class LossDelay {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #fences = new Map<string, Fence>();

  constructor(context: Context, state: ClusterState) {
    this.#context = context;
    this.#state = state;
  }

  isOver(agent: AgentRecord): boolean {
    return !isWaiting(agent) || this.#leftMs(agent) === 0;
  }

  /** What the agent waits for; undefined when it does not wait for an earlier host. */
  of(agent: AgentRecord): FenceView | undefined {
    const host = agent.active?.host;
    if (host === undefined || !isWaiting(agent)) return undefined;
    const leftMs = Math.ceil(this.#leftMs(agent));
    if (leftMs === 0) return undefined;
    const hostName = nameOf(this.#state, host);
    const seconds = Math.ceil(leftMs / 1_000);
    const text = `it waits at most ${seconds} s until its previous host, ${hostName}, has certainly stopped`;
    return { host, hostName, leftMs, text };
  }

  /** The host that ran the agent confirms that it has read the decision. */
  onOver(from: NodeId, { agent: id, index }: MessageOf<'fenceOver'>): void {
    const fence = this.#fences.get(id);
    if (fence?.index === index && this.#state.agents.get(id)?.active?.host === from) fence.isOver = true;
  }

  tick(): void {
    const { nowMs, settings, out } = this.#context;
    for (const agent of this.#state.agents.unsettled()) {
      if (!isWaiting(agent)) continue;
      const { id, active, loss } = agent;
      const fence = this.#fenceOf(agent);
      if (active === undefined || nowMs < fence.askMs || this.#leftMs(agent) === 0) continue;
      fence.askMs = nowMs + settings.holderRetryMs;
      out.sendUrgent(active.host, { type: 'fenceAsk', body: { agent: id, index: loss.index } });
    }
    for (const id of this.#fences.keys()) {
      const agent = this.#state.agents.get(id);
      if (agent === undefined || !isWaiting(agent)) this.#fences.delete(id);
    }
  }

  #leftMs(agent: Overtaken): number {
    const fence = this.#fenceOf(agent);
    if (fence.isOver || this.#hasEnded(agent)) return 0;
    return Math.max(0, fence.sinceMs + this.#context.settings.fenceMs - this.#context.nowMs);
  }

  /**
   * Whether the earlier host is known to have stopped without an answer from it: the node has started again, or is this
   * node.
   */
  #hasEnded({ active }: AgentRecord): boolean {
    if (active === undefined || active.host === this.#context.self) return true;
    return (this.#state.members.get(active.host)?.boot ?? 0) > active.boot;
  }

  #fenceOf(agent: Overtaken): Fence {
    const { index } = agent.loss;
    const known = this.#fences.get(agent.id);
    if (known?.index === index) return known;
    const fence = { index, sinceMs: this.#context.nowMs, isOver: false, askMs: 0 };
    this.#fences.set(agent.id, fence);
    const waits = this.of(agent);
    if (waits !== undefined)
      reportLocally(this.#context, 'agentWaits', `${agent.id}: ${waits.text}`, { agent: agent.id });
    return fence;
  }
}

const isWaiting = (agent: AgentRecord): agent is Overtaken => isOvertaken(agent);
