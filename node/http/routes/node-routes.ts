import { Type } from 'typebox';
import { nodeKey } from '../../kernel/rpc/page.ts';
import { NodeAnswer, NodeDrainAnswer, StatusAnswer } from '../json/answers.ts';
import { list, text } from '../json/fields.ts';
import { DrainBody, ListQuery, NodeParams, ReadQuery } from '../json/schemas.ts';
import { nodeDrainJson, nodeJson, statusJson } from '../json/views.ts';
import { findNode, memberIn } from './find-node.ts';
import { cutToPage, next, pageIn } from './page.ts';
import { base, consistencyIn, perform, type Route, read } from './route.ts';

/** The routes for the status of the cluster and its nodes. */
export const nodeRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/status`,
    summary: 'Returns what this node sees of the cluster',
    answer: StatusAnswer,
    querystring: ReadQuery,
    async handle(api, request, reply) {
      return statusJson(await read(api, { type: 'status', ...consistencyIn(request) }, reply));
    },
  },
  {
    method: 'GET',
    url: `${base}/nodes`,
    summary: 'Lists the nodes',
    answer: Type.Object({ nodes: list(NodeAnswer), next }),
    querystring: ListQuery,
    async handle(api, request, reply) {
      const nodes = await read(api, { type: 'nodes', ...pageIn(request) }, reply);
      const page = cutToPage(request, nodes, nodeKey);
      return { nodes: page.items.map(nodeJson), next: page.next };
    },
  },
  {
    method: 'GET',
    url: `${base}/nodes/:node`,
    summary: 'Returns one node, by id, name or the last six or more characters of its id',
    answer: NodeAnswer,
    errors: ['nodeUnknown'],
    params: NodeParams,
    querystring: ReadQuery,
    async handle(api, request, reply) {
      const nodes = await read(api, { type: 'nodes', ...consistencyIn(request) }, reply);
      return nodeJson(findNode(nodes, (request.params as NodeParams).node));
    },
  },
  {
    method: 'GET',
    url: `${base}/nodes/:node/drain`,
    summary: 'Returns the progress of a drain',
    answer: NodeDrainAnswer,
    errors: ['nodeUnknown'],
    params: NodeParams,
    querystring: ReadQuery,
    async handle(api, request, reply) {
      const nodes = await read(api, { type: 'nodes', ...consistencyIn(request) }, reply);
      return nodeDrainJson(findNode(nodes, (request.params as NodeParams).node));
    },
  },
  {
    method: 'POST',
    url: `${base}/nodes/:node/drain`,
    summary: 'Moves all agents, states and roles away from a node',
    description: 'Answers at once.',
    answer: NodeDrainAnswer,
    errors: ['nodeUnknown'],
    params: NodeParams,
    body: DrainBody,
    async handle(api, request) {
      const wanted = await memberIn(api, request);
      const { deadline_ms: deadlineMs } = request.body as DrainBody;
      const operation = { type: 'drain' as const, node: wanted, ...(deadlineMs !== undefined && { deadlineMs }) };
      return nodeDrainJson((await perform(api, operation)).node);
    },
  },
  {
    method: 'DELETE',
    url: `${base}/nodes/:node/drain`,
    summary: 'Undoes a drain; a node that was asked to stop and has not left stays',
    answer: NodeDrainAnswer,
    errors: ['nodeUnknown'],
    params: NodeParams,
    handle: async (api, request) =>
      nodeDrainJson((await perform(api, { type: 'undrain', node: await memberIn(api, request) })).node),
  },
  {
    method: 'POST',
    url: `${base}/nodes/:node/lead`,
    summary: 'Transfers leadership to a voter',
    description: 'Answers once the voter was told to stand for election. The status shows which node leads then.',
    answer: Type.Object({ node: text(), from: text('the former leader; the same as `node` if that led already') }),
    errors: ['nodeUnknown', 'cannotLead'],
    params: NodeParams,
    async handle(api, request) {
      const { node, from } = await perform(api, { type: 'lead', node: await memberIn(api, request) });
      return { node, from };
    },
  },
];
