import type { FastifyRequest } from 'fastify';
import { Type } from 'typebox';
import { errors } from '../../kernel/model/errors.ts';
import { BranchAnswer, ForkAnswer } from '../json/answers.ts';
import { list, text } from '../json/fields.ts';
import { AgentParams, ForkParams, ReadQuery } from '../json/schemas.ts';
import { branchJson, forkText } from '../json/views.ts';
import { type Api, agentOf, base, perform, type Route, read } from './route.ts';

const url = `${base}/agents/:agent/forks`;

/** Parses the name of a fork: the id of its branch and the number under which the branch ended. */
function forkIn(request: FastifyRequest): { agent: string; fork: string; number: number } {
  const { agent, fork: name } = request.params as ForkParams;
  const [fork = '', number = ''] = name.split('.');
  if (!/^\d{1,16}$/.test(number)) throw errors.forkUnknown({ agent, fork: name });
  return { agent, fork, number: Number(number) };
}

/** The routes for forks: branches whose changes were not merged into the history of their agents. */
export const forkRoutes: readonly Route[] = [
  {
    method: 'GET',
    url,
    summary: 'Lists the forks of an agent: branches that were kept beside its history',
    answer: Type.Object({ agent: text(), forks: list(BranchAnswer) }),
    errors: ['agentUnknown'],
    params: AgentParams,
    querystring: ReadQuery,
    async handle(api: Api, request, reply) {
      const { consistency } = request.query as ReadQuery;
      const agent = agentOf(request);
      const view = await read(api, { type: 'agent', agent, ...(consistency !== undefined && { consistency }) }, reply);
      return { agent, forks: (view.branches ?? []).filter(({ end }) => end?.outcome === 'forked').map(branchJson) };
    },
  },
  {
    method: 'GET',
    url: `${url}/:fork`,
    summary: 'Returns a fork with its state',
    description: 'Only a leader knows that there is no such fork: without one, `agentNotReady` or `leaderUnknown`.',
    answer: ForkAnswer,
    errors: ['forkUnknown', 'forkOutOfReach', 'agentNotReady'],
    params: ForkParams,
    handle: async (api, request) => forkText(await perform(api, { type: 'fork', ...forkIn(request) })),
  },
  {
    method: 'DELETE',
    url: `${url}/:fork`,
    role: 'admin',
    summary: 'Deletes a fork for good',
    answer: Type.Object({ agent: text(), fork: text() }),
    errors: ['forkUnknown'],
    params: ForkParams,
    async handle(api, request) {
      const wanted = forkIn(request);
      await perform(api, { type: 'forkDelete', ...wanted });
      return { agent: wanted.agent, fork: (request.params as ForkParams).fork };
    },
  },
];
