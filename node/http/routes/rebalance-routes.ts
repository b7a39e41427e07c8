import { type Static, Type } from 'typebox';
import type { RebalanceView } from '../../agents/model/migration.ts';
import { number, orNull, text } from '../json/fields.ts';
import { RebalanceBody } from '../json/schemas.ts';
import { base, perform, type Route, read } from './route.ts';

const evenness = { least: number(), mean: number(), most: number() };

export const RebalanceAnswer = Type.Object(
  {
    phase: Type.Enum(['idle', 'due', 'waiting', 'moving', 'suspended']),
    text: text('why'),
    fullness: Type.Object(evenness, { description: 'how full the nodes are, in percent' }),
    containers: Type.Optional(
      Type.Object(evenness, { description: 'the same for registered containers, if there are any' }),
    ),
    moves: orNull(Type.Object({ done: number(), failed: number(), all: number() }), 'of the current plan'),
  },
  { title: 'Rebalance' },
);
export type RebalanceJson = Static<typeof RebalanceAnswer>;

const rebalanceJson = ({ phase, text: why, fullness, containers, moves }: RebalanceView): RebalanceJson => ({
  phase,
  text: why,
  fullness,
  ...(containers && { containers: containers.fullness }),
  moves: moves ?? null,
});

const url = `${base}/rebalance`;

/** The routes for rebalancing, which moves agents that are unevenly distributed. */
export const rebalanceRoutes: readonly Route[] = [
  {
    method: 'GET',
    url,
    summary: 'Returns how evenly the agents are distributed',
    answer: RebalanceAnswer,
    handle: async (api, _request, reply) =>
      rebalanceJson(await read(api, { type: 'rebalance', consistency: 'leader' }, reply)),
  },
  {
    method: 'PUT',
    url,
    summary: 'Suspends or resumes rebalancing',
    answer: RebalanceAnswer,
    body: RebalanceBody,
    async handle(api, request) {
      const { suspended } = request.body as RebalanceBody;
      return rebalanceJson(await perform(api, { type: 'orderRebalance', wish: suspended ? 'suspend' : 'resume' }));
    },
  },
  {
    method: 'POST',
    url,
    summary: 'Starts rebalancing now',
    description: 'Begins as soon as the cluster is calm. `commandInvalid`: rebalancing is suspended.',
    answer: RebalanceAnswer,
    errors: ['commandInvalid'],
    handle: async (api) => rebalanceJson(await perform(api, { type: 'orderRebalance', wish: 'now' })),
  },
];
