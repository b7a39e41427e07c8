import { Type } from 'typebox';
import type { PlanAsked } from '../../agents/model/plan.ts';
import type { NodeView } from '../../kernel/interface/operation.ts';
import { errors } from '../../kernel/model/errors.ts';
import { nameText } from '../../lib/name-text.ts';
import { AgentAnswer } from '../json/answers.ts';
import { list, number } from '../json/fields.ts';
import { ApplyBody, PlanAnswer, PlanBody, planJson } from '../json/plan-json.ts';
import { agentJson } from '../json/views.ts';
import { toDeploy } from './deployment.ts';
import { findNode } from './find-node.ts';
import { type Api, base, namedBy, perform, type Route } from './route.ts';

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

/** The routes that plan a change without making it, and that apply a plan. */
export const planRoutes: readonly Route[] = [
  {
    method: 'POST',
    url: `${base}/plan`,
    role: 'read',
    summary: 'Plans a change without making it',
    answer: PlanAnswer,
    errors: ['nodeUnknown', 'siteUnknown', 'remoteSiteUnknown', 'typeUnknown', 'agentExists', 'strategyUnknown'],
    body: PlanBody,
    async handle(api, request) {
      const body = request.body as PlanBody;
      const asked = await askedBy(api, body);
      return planJson(await perform(api, { type: 'plan', consistency: 'leader', asked }), body);
    },
  },
  {
    method: 'POST',
    url: `${base}/plan/apply`,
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
    body: ApplyBody,
    async handle(api, request) {
      const { version, request: planned, moves } = request.body as ApplyBody;
      const asked = await askedBy(api, planned);
      if (asked.kind === 'lose')
        throw errors.bodyMalformed({ reason: 'the loss of nodes can be planned and not applied' });
      if (asked.kind === 'deploy') {
        const operation = {
          ...toDeploy(api, planned.deploy as NonNullable<PlanBody['deploy']>, namedBy(request)),
          plan: version,
        };
        const { agents } = await perform(api, operation);
        return { kind: asked.kind, moves: 0, agents: agents.map(agentJson) };
      }
      const drain = asked.kind === 'drain' ? { drain: asked.node } : {};
      const steps = moves.map(({ agent, to }) => ({ agent, to }));
      const applied = await perform(api, { type: 'applyPlan', ...namedBy(request), version, ...drain, moves: steps });
      return { kind: asked.kind, moves: applied.moves, agents: [] };
    },
  },
];
