import { type Applied, accepted, refuse } from '../../kernel/state/applied.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Command } from '../../kernel/state/command.ts';
import type { CrashLoopCommand } from '../model/agent-spec.ts';

type CrashLoopAppliers = {
  [K in CrashLoopCommand['kind']]: (
    state: ClusterState,
    command: Extract<Command, { kind: K }>,
    index: number,
  ) => Applied;
};

/** Applies the commands about crash loops. Deterministic, like `apply`. */
export const crashLoopAppliers: CrashLoopAppliers = {
  agentCrashLooping(state, { agent: id, epoch, failures, earlier, placements, reason, retryInMs, atMs }, index) {
    const agent = state.agents.get(id);
    if (agent?.placement?.epoch !== epoch) return refuse('the agent was placed again in the meantime');
    const { since = index, sinceMs = atMs } = agent.crashLoop ?? {};
    const nextMs = atMs + retryInMs;
    const crashLoop = { since, sinceMs, failures, earlier, epoch, placements, reason, nextMs };
    state.changeAgent(agent, { crashLoop });
    const text = `${id} keeps failing, ${failures} times so far: ${reason}; next try in ${retryInMs} ms`;
    return accepted('agentCrashLooping', text, { agent: id, epoch, failures, reason, retryInMs }, [id]);
  },

  agentHealed(state, { agent: id, epoch }) {
    const agent = state.agents.get(id);
    if (agent?.placement?.epoch !== epoch) return refuse('the agent was placed again in the meantime');
    if (agent.crashLoop === undefined) return refuse('it is in no crash loop');
    const { failures } = agent.crashLoop;
    state.changeAgent(agent, { crashLoop: undefined });
    return accepted('agentHealed', `${id} runs again after ${failures} failures`, { agent: id, epoch, failures }, [id]);
  },
};
