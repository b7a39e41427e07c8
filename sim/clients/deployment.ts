import type { OperationOf } from '../../node/kernel/interface/operation.ts';

/** The request that deploys `count` simulated agents of a type. The agents are named after it. */
export const deploymentOf = (type: string, count: number, holders: number): OperationOf<'deploy'> => ({
  type: 'deploy',
  request: `deploy-${type}`,
  agentType: type,
  source: 'simulated',
  name: type,
  count,
  strategy: 'least_loaded',
  capabilities: [],
  holders,
});
