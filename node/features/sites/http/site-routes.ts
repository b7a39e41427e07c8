import type { FastifyReply, FastifyRequest } from 'fastify';
import { type Static, Type } from 'typebox';
import { list } from '../../../http/json/fields.ts';
import { ForceQuery, GroupBody, GroupWriteQuery, ReadQuery, UpgradeBody } from '../../../http/json/schemas.ts';
import { codeIn, conditionIn, declarationIn } from '../../../http/routes/deployment.ts';
import {
  type Api,
  base,
  consentIn,
  consistencyIn,
  namedBy,
  perform,
  type Route,
  read,
} from '../../../http/routes/route.ts';
import { errors } from '../../../kernel/model/errors.ts';
import { Id } from '../../../kernel/schema.ts';
import type { Order } from '../model/intent.ts';
import { IntentAnswer, intentJson, PartedAnswer, SiteAnswer, siteJson } from './site-json.ts';

const SiteParams = Type.Object({ site: Id });
/** Not `:type` or `:agent`: a token for one type or agent of home has no say at a site. */
const NamedParams = Type.Object({ site: Id, name: Id });

const paramsOf = (request: FastifyRequest) => request.params as Static<typeof NamedParams>;

async function submit(api: Api, request: FastifyRequest, reply: FastifyReply, order: Order) {
  const { intent } = await perform(api, {
    type: 'siteOrder',
    site: paramsOf(request).site,
    order,
    ...namedBy(request),
  });
  reply.code(202);
  return intentJson(intent);
}

function groupOrder(request: FastifyRequest): Order {
  const body = request.body as GroupBody;
  const order = { group: paramsOf(request).name, replicas: body.replicas, ...conditionIn(request) };
  const declaration = declarationIn(body);
  return declaration === undefined ? { kind: 'scale', ...order } : { kind: 'deploy', ...order, ...declaration };
}

function upgradeOrder(request: FastifyRequest): Order {
  const body = request.body as UpgradeBody;
  if (body.previous) throw errors.bodyMalformed({ reason: 'a site takes no "previous": send the earlier code' });
  const { max_failures: maxFailures, settle_ms: settleMs } = body;
  return { kind: 'upgrade', agentType: paramsOf(request).name, ...codeIn(body), maxFailures, settleMs };
}

const intent = {
  description:
    'Answers once this cluster has the intent in its log, also while the line is cut. The site applies its intents once ' +
    'and in order; `GET /sites/{site}` shows the outcomes.',
  takesKey: true,
  status: 202,
  answer: IntentAnswer,
  params: NamedParams,
  errors: ['remoteSiteUnknown', 'commandInvalid'],
} as const;

/** The routes by which a home sees its remote sites, and tells them what it wants there. */
export const siteRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/sites`,
    summary: 'Lists the remote sites, and the invitations for them',
    answer: Type.Object({ sites: list(SiteAnswer) }),
    querystring: ReadQuery,
    handle: async (api, request, reply) => ({
      sites: (await read(api, { type: 'sites', ...consistencyIn(request) }, reply)).map(siteJson),
    }),
  },
  {
    method: 'GET',
    url: `${base}/sites/:site`,
    summary: 'Returns one remote site with its latest intents',
    answer: SiteAnswer,
    errors: ['remoteSiteUnknown'],
    params: SiteParams,
    querystring: ReadQuery,
    handle: async (api, request, reply) =>
      siteJson(await read(api, { type: 'site', site: paramsOf(request).site, ...consistencyIn(request) }, reply)),
  },
  {
    method: 'DELETE',
    url: `${base}/sites/:site`,
    role: 'admin',
    summary: 'Removes a remote site, or withdraws its invitation',
    description: "This cluster's agents go on at the site, as its owner's. Intents that wait are dropped.",
    answer: PartedAnswer,
    errors: ['remoteSiteUnknown'],
    params: SiteParams,
    async handle(api, request) {
      const { site } = paramsOf(request);
      const { status } = await perform(api, { type: 'site', site, consistency: 'linearizable' });
      const { agents } = await perform(api, { type: 'siteRemove', site });
      // A command that was repeated after a lost answer finds no site any more, and so no agents.
      return { site, agents: agents.length > 0 ? agents : (status?.agents.map(({ id }) => id) ?? []) };
    },
  },
  {
    ...intent,
    method: 'PUT',
    url: `${base}/sites/:site/groups/:name`,
    summary: 'Asks a site to create, change or scale a group',
    querystring: GroupWriteQuery,
    body: GroupBody,
    handle: (api, request, reply) => submit(api, request, reply, groupOrder(request)),
  },
  {
    ...intent,
    method: 'DELETE',
    url: `${base}/sites/:site/groups/:name`,
    summary: 'Asks a site to delete a group with its agents, or a single agent',
    errors: [...intent.errors, 'agentSealed'],
    querystring: ForceQuery,
    handle: (api, request, reply) =>
      submit(api, request, reply, { kind: 'delete', name: paramsOf(request).name, ...consentIn(request) }),
  },
  {
    ...intent,
    method: 'POST',
    url: `${base}/sites/:site/types/:name/upgrade`,
    summary: "Asks a site to roll out new code of a type; without code, this cluster's",
    body: UpgradeBody,
    handle: (api, request, reply) => submit(api, request, reply, upgradeOrder(request)),
  },
];
