import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { type ConclaveError, errors } from '../../kernel/model/errors.ts';
import { whyNoCapacityForAgent } from '../registry/cluster-limits.ts';

interface SystemAgent {
  agent: string;
  agentType: string;
  source: string;
  priority?: number;
}

/**
 * Has the leader create a missing agent of a `SystemType`. Returns the answer to the request that needs the agent, which
 * is then sent again.
 */
export function createSystemAgent(
  log: ReplicatedLog,
  { agent, agentType, source, priority }: SystemAgent,
): ConclaveError {
  const { state } = log;
  // Each refused command would stay in the log.
  if (!state.isNameTaken(agent) && whyNoCapacityForAgent(state, agentType) === undefined) {
    log.proposeOnce('systemAgentCreate', agent, {
      kind: 'agentsCreate',
      agentType,
      source: state.types.has(agentType) ? undefined : source,
      name: agent,
      base: agent,
      count: 1,
      strategy: 'least_loaded',
      capabilities: [],
      holders: 3,
      ...(priority !== undefined && { priority }),
    });
  }
  return errors.agentNotReady({ agent });
}
