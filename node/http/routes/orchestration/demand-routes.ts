import { Type } from 'typebox';
import { number } from '../../json/fields.ts';
import { base, perform, type Route } from '../route.ts';

/** The route that an autoscaler polls. */
export const demandRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/demand`,
    summary: 'Counts the agents that wait for room, for an autoscaler',
    description: 'All nodes that have applied the log up to the same index give the same answer.',
    answer: Type.Object({
      agents_waiting_for_room: number('agents that no node has room for, and that a new node like a member would take'),
      agents_pending: number('all agents without a node, for whatever reason'),
      index: number('the log index up to which the node has applied the log'),
    }),
    async handle(api) {
      const { waitingForRoom, agents, index } = await perform(api, { type: 'counts' });
      return { agents_waiting_for_room: waitingForRoom, agents_pending: agents.pending, index };
    },
  },
];
