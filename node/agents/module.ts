import type { Module } from '../kernel/module.ts';
import { leaderOf } from '../kernel/rpc/route.ts';
import type { NodeId } from '../kernel/wire/message.ts';
import { keeperOf } from './branches/branch-store.ts';
import { agentErrors } from './model/errors.ts';
import { agentEvents } from './model/events.ts';
import { agentHandlers, agentOperations } from './operations/agents.ts';
import { groupHandlers, groupOperations } from './operations/groups.ts';
import { inspectionHandlers, inspectionOperations } from './operations/inspection.ts';
import { nodeCodeHandlers, nodeCodeOperations } from './operations/node-code.ts';
import { planHandlers, planOperations } from './operations/plans.ts';
import { taskHandlers, taskOperations } from './operations/tasks.ts';
import { typeHandlers, typeOperations } from './operations/types.ts';
import { Waiters } from './operations/waiters.ts';

const declared = {
  name: 'agents',
  title: 'Agents',
  errors: agentErrors,
  events: agentEvents,
  operations: {
    ...agentOperations,
    ...taskOperations,
    ...inspectionOperations,
    ...typeOperations,
    ...groupOperations,
    ...planOperations,
    ...nodeCodeOperations,
  },
};

/** The operations on agents. Their commands and records are part of `ClusterState`, on which every feature builds. */
export const agents: Module<typeof declared> = {
  ...declared,
  start(kernel) {
    const { context, state, log, peers } = kernel;
    const { hostRoute, autonomy } = kernel.agents;
    const waiters = new Waiters(context, state);
    const leader = () => leaderOf(context, log);
    const reach = { self: context.self, canReach: (node: NodeId) => peers.canReach(node) };
    return {
      handle: {
        ...agentHandlers({ ...kernel, waiters }),
        ...taskHandlers(kernel),
        ...inspectionHandlers(kernel),
        ...typeHandlers(kernel),
        ...groupHandlers(kernel),
        ...planHandlers(kernel),
        ...nodeCodeHandlers(kernel),
      },
      targets: {
        agent: ({ agent }) => (hostRoute.isKnown(agent) ? context.self : leader()),
        // An agent that never was active may have no host, and only the leader knows that it still never was.
        unfinishedWork: ({ agent }) => (state.agents.get(agent)?.active ? hostRoute.hostOf(agent) : leader()),
        fork: (asked, attempts) => keeperOf(state, autonomy.store, reach, asked, attempts) ?? leader(),
      },
      reconcile: () => waiters.reconcile(),
    };
  },
};
