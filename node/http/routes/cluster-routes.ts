import type { FastifyReply } from 'fastify';
import { type Static, Type } from 'typebox';
import type { RebalanceView } from '../../agents/model/migration.ts';
import type { PlanAsked } from '../../agents/model/plan.ts';
import { agents } from '../../agents/module.ts';
import { AgentAnswer } from '../../agents/operations/answers.ts';
import { rebalanceRoute } from '../../agents/operations/plans.ts';
import type { NodeView } from '../../kernel/interface/views.ts';
import { errors } from '../../kernel/model/errors.ts';
import type { TimeoutsView } from '../../kernel/model/settings.ts';
import { NodeAnswer, NodeDrainAnswer } from '../../kernel/node-answers.ts';
import { nodes } from '../../kernel/nodes.ts';
import { clusterUrl } from '../../kernel/operation.ts';
import { nodeKey } from '../../kernel/rpc/page.ts';
import { asIs, flag, Id, list, number } from '../../kernel/schema.ts';
import { nameText } from '../../lib/name-text.ts';
import { ApplyBody, PlanAnswer, PlanBody, planJson } from '../json/plan-json.ts';
import { showAgent, showNode, showStatus } from '../json/views.ts';
import { toDeploy } from './deployment.ts';
import { findNode, withMember } from './find-node.ts';
import { defineRoute, routeOf } from './operation-routes.ts';
import { listFields, next, readPage } from './page.ts';
import { type Api, namedBy, perform, type Route, read } from './route.ts';

const OneNode = Type.Object({ node: Id, consistency: listFields.consistency });
const oneNode = { method: 'GET', query: ['consistency'], errors: ['nodeUnknown'], passesOn: { nodes: [] } } as const;
const readNode = async (asked: Static<typeof OneNode>, api: Api, _request: unknown, reply: FastifyReply) =>
  showNode(findNode(await read(api, { type: 'nodes', consistency: asked.consistency }, reply), asked.node));

export const nodeRoutes: readonly Route[] = [
  defineRoute(
    nodes,
    {},
    {
      method: 'GET',
      url: `${clusterUrl}/demand`,
      summary: 'Counts the agents that wait for room, for an autoscaler',
      description: 'All nodes that have applied the log up to the same index give the same answer.',
      answer: Type.Object({
        agentsWaitingForRoom: number('agents that no node has room for, and that a new node like a member would take'),
        agentsPending: number('all agents without a node, for whatever reason'),
        index: number('the log index up to which the node has applied the log'),
      }),
      async handle(_, api) {
        const counts = await perform(api, { type: 'counts' });
        return {
          agentsWaitingForRoom: counts.waitingForRoom,
          agentsPending: counts.agents.pending,
          index: counts.index,
        };
      },
    },
  ),
  routeOf(nodes, 'status', showStatus),
  defineRoute(nodes, listFields, {
    method: 'GET',
    url: `${clusterUrl}/nodes`,
    summary: 'Lists the nodes',
    query: ['limit', 'after', 'consistency'],
    passesOn: { nodes: ['limit'] },
    answer: Type.Object({ nodes: list(NodeAnswer), next }),
    async handle(asked, api, _request, reply) {
      const { consistency } = asked;
      const page = await readPage(asked, (part) => read(api, { type: 'nodes', ...part, consistency }, reply), nodeKey);
      return { nodes: page.items.map(showNode), next: page.next };
    },
  }),
  defineRoute(nodes, OneNode.properties, {
    ...oneNode,
    url: `${clusterUrl}/nodes/:node`,
    summary: 'Returns one node, by id, name or the last six or more characters of its id',
    answer: NodeAnswer,
    handle: readNode,
  }),
  defineRoute(nodes, OneNode.properties, {
    ...oneNode,
    url: `${clusterUrl}/nodes/:node/drain`,
    summary: 'Returns the progress of a drain',
    answer: NodeDrainAnswer,
    handle: readNode,
  }),
  routeOf(nodes, 'drain', ({ node }) => node, withMember),
  routeOf(nodes, 'undrain', ({ node }) => node, withMember),
  routeOf(nodes, 'lead', undefined, withMember),
];

/** Reads the planned change. Throws `bodyMalformed` if a field that its kind needs is missing, and `nodeUnknown`. */
async function askedBy(api: Api, body: PlanBody): Promise<PlanAsked> {
  const { kind, deploy, node, nodes = [], sites = [], remote_site: remoteSite } = body;
  const missing = (what: string): Error =>
    errors.bodyMalformed({ reason: `a plan of the kind "${kind}" needs ${what}` });
  if (kind === 'rebalance') return { kind };
  if (kind === 'deploy') {
    if (deploy === undefined) throw missing('"deploy"');
    const { source, ...asked } = toDeploy(api, deploy, {});
    // The leader does not need the code to make a plan, so it is not sent.
    return { kind, deploy: { ...asked, ...(source !== undefined && { source: '' }) } };
  }
  const known: NodeView[] = await perform(api, { type: 'nodes' });
  if (kind === 'drain') {
    if (node === undefined) throw missing('"node"');
    return { kind, node: findNode(known, node).id };
  }
  if (remoteSite !== undefined) {
    if (nodes.length + sites.length > 0) throw missing('either "remote_site", or "nodes" and "sites"');
    return { kind, nodes, sites, remoteSite: nameText(remoteSite) };
  }
  if (nodes.length + sites.length === 0) throw missing('"nodes" or "sites"');
  return { kind, nodes: nodes.map((name) => findNode(known, name).id), sites: sites.map(nameText) };
}

const showRebalance = ({ containers, ...view }: RebalanceView) => ({
  ...view,
  ...(containers && { containers: containers.fullness }),
});

const showTimeouts = (view: TimeoutsView) => ({
  ...view,
  source: view.isInLog ? ('cluster' as const) : ('setting' as const),
  electionMinMs: view.electionMsMin,
  electionMaxMs: view.electionMsMax,
});

/** Plans, rebalancing and timeouts. */
export const tuningRoutes: readonly Route[] = [
  defineRoute(
    nodes,
    { body: PlanBody },
    {
      method: 'POST',
      url: `${clusterUrl}/plan`,
      role: 'read',
      summary: 'Plans a change without making it',
      wholeBody: 'body',
      answer: asIs(PlanAnswer),
      errors: ['nodeUnknown', 'siteUnknown', 'remoteSiteUnknown', 'typeUnknown', 'agentExists', 'strategyUnknown'],
      handle: async ({ body }, api) =>
        planJson(await perform(api, { type: 'plan', consistency: 'leader', asked: await askedBy(api, body) }), body),
    },
  ),
  defineRoute(
    nodes,
    { body: ApplyBody },
    {
      method: 'POST',
      url: `${clusterUrl}/plan/apply`,
      summary: 'Carries out a plan, unless it is outdated',
      description:
        'Takes a plan as it was answered, except one for a loss, and answers once it is decided. A plan is outdated when agents ' +
        'were deployed, placed or deleted, or nodes joined, left or were drained since it was made.',
      answer: Type.Object({
        kind: PlanBody.properties.kind,
        moves: number(),
        agents: list(AgentAnswer, 'the deployed ones'),
      }),
      errors: ['planOutdated', 'idReused'],
      takesKey: true,
      wholeBody: 'body',
      passesOn: { applyPlan: [] },
      async handle({ body: { version, request: planned, moves } }, api, request) {
        const asked = await askedBy(api, planned);
        if (asked.kind === 'lose')
          throw errors.bodyMalformed({ reason: 'the loss of nodes can be planned and not applied' });
        if (asked.kind === 'deploy' && planned.deploy !== undefined) {
          const deployed = await perform(api, { ...toDeploy(api, planned.deploy, namedBy(request)), plan: version });
          return { kind: asked.kind, moves: 0, agents: deployed.agents.map(showAgent) };
        }
        const drain = asked.kind === 'drain' ? { drain: asked.node } : {};
        const steps = moves.map(({ agent, to }) => ({ agent, to }));
        const applied = await perform(api, { type: 'applyPlan', ...namedBy(request), version, ...drain, moves: steps });
        return { kind: asked.kind, moves: applied.moves };
      },
    },
  ),
  routeOf(agents, 'rebalance', showRebalance),
  defineRoute(
    nodes,
    { suspended: flag('`true`: no agent is moved to rebalance, until `false`') },
    {
      ...rebalanceRoute,
      method: 'PUT',
      summary: 'Suspends or resumes rebalancing',
      body: ['suspended'],
      isBodyOpen: true,
      handle: async ({ suspended }, api) =>
        showRebalance(await perform(api, { type: 'orderRebalance', wish: suspended ? 'suspend' : 'resume' })),
    },
  ),
  routeOf(agents, 'orderRebalance', showRebalance),
  routeOf(nodes, 'timeouts', showTimeouts),
  routeOf(nodes, 'setTimeouts', showTimeouts),
];
