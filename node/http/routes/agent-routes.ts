import { Type } from 'typebox';
import { readState } from '../../features/flows/http.ts';
import type { OperationOf } from '../../kernel/interface/operation.ts';
import { errors } from '../../kernel/model/errors.ts';
import { AgentAnswer, RecoveryAnswer, StateAnswer } from '../json/answers.ts';
import { list, orNull, text } from '../json/fields.ts';
import {
  AgentParams,
  CancelMigrationQuery,
  DeployBody,
  ForceQuery,
  ListQuery,
  MigrateBody,
  ReadQuery,
  RecoverBody,
  TopicsBody,
} from '../json/schemas.ts';
import { agentJson, lossJson, stateText, waitsJson } from '../json/views.ts';
import { refuseLongNames, toDeploy } from './deployment.ts';
import { findNode } from './find-node.ts';
import { cutToPage, next, pageIn } from './page.ts';
import {
  type Api,
  agentOf,
  base,
  consentIn,
  consistencyIn,
  namedBy,
  perform,
  type Route,
  read,
  siteErrors,
} from './route.ts';

const stateTtlMs = 10_000;

const OneAgent = Type.Object({ agent: AgentAnswer });

/** Carries out an operation that changes an agent, and answers with the agent as it is then. */
async function changed(api: Api, operation: OperationOf<'migrate' | 'siteMove' | 'cancelMigration' | 'setTopics'>) {
  const { agent } = await perform(api, operation);
  return { agent: agentJson(agent) };
}

/** Reads where an agent is to move. */
async function destinationIn(api: Api, { target, container }: MigrateBody) {
  if ((target === undefined) === (container === undefined)) {
    const problem = target === undefined ? '"target" is missing' : '"target" and "container" exclude each other';
    throw errors.bodyMalformed({ reason: `${problem}: name a node or, for a remote agent, a container` });
  }
  if (target !== undefined) return { target: findNode(await perform(api, { type: 'nodes' }), target).id };
  return typeof container === 'string' ? { container } : {};
}

/** Reads a move between home and a site; undefined for a move within this cluster. */
function siteMoveIn(agent: string, { target, container, site, home, wait }: MigrateBody) {
  if ((site ?? home) === undefined) return undefined;
  if ([target, container, site, home].filter((place) => place !== undefined).length > 1)
    throw errors.bodyMalformed({ reason: '"target", "container", "site" and "home" exclude each other' });
  return { type: 'siteMove' as const, agent, site, ...(wait !== undefined && { wait }) };
}

/** The routes for agents. */
export const agentRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/agents`,
    summary: 'Lists the agents',
    answer: Type.Object({ agents: list(AgentAnswer), next }),
    querystring: ListQuery,
    async handle(api, request, reply) {
      const agents = await read(api, { type: 'agents', ...pageIn(request) }, reply);
      const page = cutToPage(request, agents, ({ id }) => id);
      return { agents: page.items.map(agentJson), next: page.next };
    },
  },
  {
    method: 'POST',
    url: `${base}/agents/deploy`,
    summary: 'Creates agents',
    description:
      'Unknown fields are ignored. `bodyMalformed` also means fields of another runtime, and `commandInvalid` that the ' +
      'type has another runtime.',
    status: 201,
    answer: Type.Object({ agents: list(AgentAnswer), agent: orNull(AgentAnswer, 'the first of them') }),
    errors: [
      'typeUnknown',
      'agentExists',
      'agentsTooMany',
      'clusterPaused',
      'commandInvalid',
      'bodyTooLarge',
      'strategyUnknown',
      'agentUnplaceable',
      'registrantUnknown',
      'idReused',
    ],
    takesKey: true,
    body: DeployBody,
    async handle(api, request, reply) {
      const body = request.body as DeployBody;
      refuseLongNames(body);
      const { agents } = await perform(api, toDeploy(api, body, namedBy(request)));
      const views = agents.map(agentJson);
      const [first, second] = views;
      const made = first === undefined || second !== undefined ? '' : `/${first.id}`;
      reply.header('location', `${base}/agents${made}`);
      return { agents: views, agent: views[0] ?? null };
    },
  },
  {
    method: 'GET',
    url: `${base}/agents/:agent`,
    summary: 'Returns one agent',
    answer: AgentAnswer,
    errors: ['agentUnknown'],
    params: AgentParams,
    querystring: ReadQuery,
    handle: async (api, request, reply) =>
      agentJson(await read(api, { type: 'agent', agent: agentOf(request), ...consistencyIn(request) }, reply)),
  },
  {
    method: 'DELETE',
    url: `${base}/agents/:agent`,
    summary: 'Deletes an agent and its state',
    description:
      'Answers once at least half of the holders refuse a host that has not heard of the deletion. Then the name is free.',
    answer: Type.Object({ agent: text() }),
    errors: ['agentUnknown', 'workUnfinished', 'agentSealed', 'siteUnreachable', 'siteRefuses'],
    params: AgentParams,
    querystring: ForceQuery,
    handle: async (api, request) => {
      const { agent } = await perform(api, { type: 'delete', agent: agentOf(request), ...consentIn(request) });
      return { agent };
    },
  },
  {
    method: 'GET',
    url: `${base}/agents/:agent/state`,
    summary: "Returns an agent's state",
    description:
      'Of an agent of flows, the answer has the numbers of its runs and open approvals in place of its journal.',
    answer: StateAnswer,
    errors: ['agentUnknown', 'agentNotReady', 'stateTooLargeToTell', ...siteErrors],
    params: AgentParams,
    handle: async (api, request) => stateText(await readState(api, agentOf(request), stateTtlMs)),
  },
  {
    method: 'POST',
    url: `${base}/agents/:agent/migrate`,
    summary: 'Moves an agent to another node, container or site',
    description:
      'The agent keeps running while the target is prepared. Answers when the agent is at its new place, or after 10 s ' +
      'with the move still under way. An agent that moves to a remote site, or home, is stopped while its state travels.',
    answer: OneAgent,
    errors: [
      'agentUnknown',
      'nodeUnknown',
      'nodeNotEligible',
      'registrantUnknown',
      'registrantAmbiguous',
      'containerNotEligible',
      'agentBusyMoving',
      'migrationFailed',
      'remoteSiteUnknown',
      'siteUnreachable',
      'agentAtSite',
      'agentImmovable',
      'agentSealed',
    ],
    params: AgentParams,
    body: MigrateBody,
    async handle(api, request) {
      const siteMove = siteMoveIn(agentOf(request), request.body as MigrateBody);
      if (siteMove !== undefined) return changed(api, siteMove);
      const { wait, ...to } = request.body as MigrateBody;
      const operation = { type: 'migrate' as const, agent: agentOf(request), ...(await destinationIn(api, to)) };
      return changed(api, wait === undefined ? operation : { ...operation, wait });
    },
  },
  {
    method: 'DELETE',
    url: `${base}/agents/:agent/migration`,
    summary: 'Cancels a move, unless the agent already switches',
    description:
      'Also runs a copy that is `sealed` for a move to or from a site that can no longer end, unless `unseal` is `false`.',
    answer: OneAgent,
    errors: ['agentUnknown', 'migrationUnknown', 'migrationSwitched', 'agentSealed'],
    params: AgentParams,
    querystring: CancelMigrationQuery,
    handle: (api, request) => {
      const operation = { type: 'cancelMigration' as const, agent: agentOf(request) };
      const { unseal } = request.query as CancelMigrationQuery;
      return changed(api, unseal === 'false' ? { ...operation, unseal: false } : operation);
    },
  },
  {
    method: 'PUT',
    url: `${base}/agents/:agent/topics`,
    summary: "Replaces an agent's topics",
    description:
      'Answers once the log has the topics. A host that has not applied the change yet still sends by the old ones.',
    answer: OneAgent,
    errors: ['agentUnknown', 'agentAtSite', 'agentSealed'],
    params: AgentParams,
    body: TopicsBody,
    handle: (api, request) => {
      const { topics } = request.body as TopicsBody;
      return changed(api, { type: 'setTopics', agent: agentOf(request), topics });
    },
  },
  {
    method: 'POST',
    url: `${base}/agents/:agent/recover`,
    role: 'admin',
    summary: 'Recovers a stuck agent from one surviving replica and accepts the loss of later steps',
    description:
      'The agent continues from the named survivor, and every later step is lost. `stuck` of the agent lists the survivors.',
    answer: RecoveryAnswer,
    errors: ['agentUnknown', 'agentNotStuck', 'checkpointChanged', 'agentAtSite'],
    params: AgentParams,
    body: RecoverBody,
    async handle(api, request) {
      const { from, epoch, sequence } = request.body as RecoverBody;
      const named = from === undefined ? {} : { from: findNode(await perform(api, { type: 'nodes' }), from).id };
      const operation = { type: 'recoverAgent' as const, agent: agentOf(request), ...named, epoch, sequence };
      const { agent, text: what, waits, ...loss } = await perform(api, operation);
      return { agent, text: what, ...lossJson(loss), waits: waitsJson(waits) };
    },
  },
];
