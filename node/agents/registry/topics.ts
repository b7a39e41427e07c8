import { type Applied, accepted } from '../../kernel/state/applied.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { agentErrors } from '../model/errors.ts';

/** Replaces the topics to which an agent subscribes, from this log index on. */
export interface TopicsCommand {
  kind: 'agentTopics';
  agent: string;
  topics: string[];
}

/** Applies the command. Deterministic, like `apply`. */
export const topicsAppliers = {
  agentTopics(state: ClusterState, { agent: id, topics: wanted }: TopicsCommand): Applied {
    const agent = state.agents.get(id);
    if (agent === undefined) return { ok: false, error: agentErrors.agentUnknown({ agent: id }) };
    const topics = [...new Set(wanted)];
    state.changeAgent(agent, { topics });
    const text = topics.length === 0 ? `${id} no longer has topics` : `${id} has the topics ${topics.join(', ')}`;
    return accepted('topicsChanged', text, { agent: id, topics }, [id]);
  },
};

/** Whether the agent relays messages to a receiver that is gone. Its topics no longer count. */
export const isOrphan = (state: ClusterState, agent: string): boolean =>
  state.modules.systemTypeOf(agent)?.relay?.isOrphan(state, agent) === true;
