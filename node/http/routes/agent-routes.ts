import type { FastifyReply, FastifyRequest } from 'fastify';
import { type Static, type TObject, Type } from 'typebox';
import { agentErrors } from '../../agents/model/errors.ts';
import { agents } from '../../agents/module.ts';
import { OneAgent } from '../../agents/operations/agents.ts';
import { AgentAnswer, BranchAnswer, RecoveryAnswer } from '../../agents/operations/answers.ts';
import { agentUrl } from '../../agents/operations/fields.ts';
import { idPattern } from '../../kernel/interface/checks.ts';
import type { Consistency, OperationOf, Outcome, Results } from '../../kernel/interface/operation.ts';
import type { AgentView } from '../../kernel/interface/views.ts';
import { ConclaveError, errors } from '../../kernel/model/errors.ts';
import { clusterUrl } from '../../kernel/operation.ts';
import { between, described, flag, Id, list, matching, omittable, optional, text } from '../../kernel/schema.ts';
import { jsonOf } from '../json/convert.ts';
import { DeployBody, MigrateBody } from '../json/schemas.ts';
import {
  forkText,
  historyText,
  rowsText,
  showAgent,
  showBranch,
  showExplanation,
  showMailbox,
  shownStatus,
  showOutput,
  stateText,
} from '../json/views.ts';
import { gzipped, takesGzip } from './compression.ts';
import { refuseLongNames, toDeploy } from './deployment.ts';
import { findNode } from './find-node.ts';
import { defineRoute, routeOf } from './operation-routes.ts';
import { listFields, next, readPage } from './page.ts';
import { type Api, namedBy, perform, type Route, read, thrown } from './route.ts';

const showChanged = ({ agent }: { agent: AgentView }) => ({ agent: showAgent(agent) });

const idOfNode = async (api: Api, name: string) => findNode(await perform(api, { type: 'nodes' }), name).id;

const readAgents = (api: Api, asked: Static<TObject<typeof listFields>>, reply: FastifyReply) =>
  readPage(
    asked,
    (page) => read(api, { type: 'agents', ...page, consistency: asked.consistency }, reply),
    ({ id }) => id,
  );

/** The operation for a move within this cluster, or between home and a site. */
async function moveOf(api: Api, agent: string, { target, container, site, home, wait }: MigrateBody) {
  const places = [target, container, site, home].filter((place) => place !== undefined).length;
  if ((site ?? home) !== undefined) {
    if (places === 1) return { type: 'siteMove' as const, agent, site, wait };
    throw errors.bodyMalformed({ reason: '"target", "container", "site" and "home" exclude each other' });
  }
  if (places !== 1) {
    const problem = target === undefined ? '"target" is missing' : '"target" and "container" exclude each other';
    throw errors.bodyMalformed({ reason: `${problem}: name a node or, for a remote agent, a container` });
  }
  const to = target === undefined ? container !== true && { container } : { target: await idOfNode(api, target) };
  return { type: 'migrate' as const, agent, ...to, wait };
}

/** The client repeats the step that it was shown, so that it cannot accept the loss of another one. */
const recoverFields = {
  agent: Id,
  acceptLoss: Type.Literal(true, { description: 'confirms that later steps are lost' }),
  epoch: between(1, Number.MAX_SAFE_INTEGER, 'epoch of the survivor'),
  sequence: between(0, Number.MAX_SAFE_INTEGER, 'step of the survivor'),
  from: optional(
    Type.String({ minLength: 1, maxLength: 128, description: 'node of the survivor; the best one when omitted' }),
  ),
};

const id = idPattern.source.slice(1, -1);
const ids = described(
  matching(new RegExp(`^${id}(,${id}){0,99}$`), '1 to 100 names of agents, separated by commas'),
  'only these agents, at most 100, separated by commas, in place of a page; unknown ones are left out',
);

export const SummaryAnswer = Type.Object({
  id: text(),
  type: text(),
  status: AgentAnswer.properties.status,
  host: optional(text()),
  containerName: omittable(text('only for a remote agent that is in a container')),
  reason: optional(text('why the agent does not answer; `null` while it is active')),
  stuck: flag('a majority of its holders is missing'),
  moving: flag(),
});

const Summaries = Type.Object({ agents: list(SummaryAnswer), next });
const writeSummaries = jsonOf(Summaries);

const showSummary = (agent: AgentView): Static<typeof SummaryAnswer> => ({
  id: agent.id,
  type: agent.type,
  status: shownStatus(agent),
  host: agent.host,
  ...(agent.remote?.containerName !== undefined && { containerName: agent.remote.containerName }),
  reason: agent.status === 'active' ? undefined : (agent.crashLoop?.reason ?? agent.reason),
  stuck: agent.stuck !== undefined,
  moving: agent.migration !== undefined,
});

async function agentIfKnown(api: Api, agent: string, consistency: Consistency | undefined): Promise<AgentView[]> {
  try {
    return [await perform(api, { type: 'agent', agent, consistency })];
  } catch (error) {
    if (error instanceof ConclaveError && error.code === 'agentUnknown') return [];
    throw error;
  }
}

async function readState(api: Api, request: FastifyRequest, asked: OperationOf<'state'>): Promise<Results['state']> {
  const outcome = await api.stateReads.read(asked.agent, () => api.ask(asked) as Promise<Outcome<'state'>>);
  const summary = await api.summarizeState(api, request, asked, outcome);
  if (summary !== undefined) return summary;
  if (outcome.ok) return outcome.result;
  throw thrown(outcome.error);
}

/** The name of a fork has the id of its branch, and the number under which the branch ended. */
function withForkName<Output>(
  { agent, fork: name }: { agent: string; fork: string },
  _api: Api,
  next: (input: { agent: string; fork: string; number: number }) => Promise<Output>,
): Promise<Output> {
  const [fork = '', digits = ''] = name.split('.');
  if (!/^\d{1,16}$/.test(digits)) throw agentErrors.forkUnknown({ agent, fork: name });
  return next({ agent, fork, number: Number(digits) });
}

export const agentRoutes: readonly Route[] = [
  defineRoute(agents, listFields, {
    method: 'GET',
    url: `${clusterUrl}/agents`,
    summary: 'Lists the agents',
    query: ['limit', 'after', 'consistency'],
    passesOn: { agents: ['limit'] },
    answer: Type.Object({ agents: list(AgentAnswer), next }),
    async handle(asked, api, _request, reply) {
      const page = await readAgents(api, asked, reply);
      return { agents: page.items.map(showAgent), next: page.next };
    },
  }),
  defineRoute(
    agents,
    { body: DeployBody },
    {
      method: 'POST',
      url: `${clusterUrl}/agents/deploy`,
      summary: 'Creates agents',
      description:
        'Unknown fields are ignored. `bodyMalformed` also means fields of another runtime, and `commandInvalid` that the ' +
        'type has another runtime.',
      status: 201,
      answer: Type.Object({ agents: list(AgentAnswer), agent: optional(described(AgentAnswer, 'the first of them')) }),
      errors: [
        'typeUnknown',
        'diskFull',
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
      wholeBody: 'body',
      names: { preempts: 'preempt' },
      passesOn: { deploy: [] },
      async handle({ body }, api, request, reply) {
        refuseLongNames(body);
        const views = (await perform(api, toDeploy(api, body, namedBy(request)))).agents.map(showAgent);
        const [first, second] = views;
        const made = first === undefined || second !== undefined ? '' : `/${first.id}`;
        reply.header('location', `${clusterUrl}/agents${made}`);
        return { agents: views, agent: first };
      },
    },
  ),
  routeOf(agents, 'agent', showAgent),
  routeOf(agents, 'delete'),
  routeOf(agents, 'state', stateText, (input, api, _next, request) =>
    readState(api, request, { type: 'state', ...input }),
  ),
  defineRoute(
    agents,
    { agent: Id, body: MigrateBody },
    {
      method: 'POST',
      url: `${agentUrl}/migrate`,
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
      wholeBody: 'body',
      passesOn: { migrate: [], siteMove: [] },
      handle: async ({ agent, body }, api) =>
        showChanged(await perform<'migrate' | 'siteMove'>(api, await moveOf(api, agent, body))),
    },
  ),
  routeOf(agents, 'cancelMigration', showChanged),
  routeOf(agents, 'setTopics', showChanged),
  defineRoute(agents, recoverFields, {
    method: 'POST',
    url: `${agentUrl}/recover`,
    role: 'admin',
    summary: 'Recovers a stuck agent from one surviving replica and accepts the loss of later steps',
    description:
      'The agent continues from the named survivor, and every later step is lost. `stuck` of the agent lists the survivors.',
    answer: RecoveryAnswer,
    errors: ['agentUnknown', 'agentNotStuck', 'checkpointChanged', 'agentAtSite'],
    body: ['acceptLoss', 'epoch', 'sequence', 'from'],
    isBodyOpen: true,
    passesOn: { recoverAgent: ['epoch', 'sequence'] },
    handle: async ({ agent, epoch, sequence, from }, api) =>
      perform(api, { type: 'recoverAgent', agent, from: from && (await idOfNode(api, from)), epoch, sequence }),
  }),
  defineRoute(
    agents,
    { ...listFields, ids: optional(ids) },
    {
      method: 'GET',
      url: `${clusterUrl}/agent-summaries`,
      summary: 'Lists the agents with their type, status and host only',
      description:
        'To keep a copy of the list, read it once, follow the events from its `Conclave-Log-Index`, and ask with `ids` for ' +
        'the agents that the events name.',
      query: ['limit', 'after', 'consistency', 'ids'],
      answer: Summaries,
      passesOn: { agents: ['limit'], agent: ['agent'] },
      async handle(asked, api, request, reply) {
        if (asked.ids !== undefined) {
          const found = await Promise.all(asked.ids.split(',').map((one) => agentIfKnown(api, one, asked.consistency)));
          return { agents: found.flat().map(showSummary) };
        }
        const page = await readAgents(api, asked, reply);
        const json = JSON.stringify(writeSummaries({ agents: page.items.map(showSummary), next: page.next }));
        if (!takesGzip(request)) return json;
        // The rows are much alike, so the list shrinks to a fraction.
        const compressed = await gzipped(json);
        reply.header('content-encoding', 'gzip');
        return compressed;
      },
    },
  ),
  routeOf(agents, 'explain', showExplanation),
  routeOf(agents, 'rows', rowsText),
  routeOf(agents, 'history', historyText),
  routeOf(agents, 'output', showOutput),
  routeOf(agents, 'mailbox', showMailbox),
  routeOf(agents, 'unfinishedWork'),
  defineRoute(agents, agents.operations.agent.fields, {
    method: 'GET',
    url: `${agentUrl}/forks`,
    summary: 'Lists the forks of an agent: branches that were kept beside its history',
    query: ['consistency'],
    answer: Type.Object({ agent: text(), forks: list(BranchAnswer) }),
    errors: ['agentUnknown'],
    passesOn: { agent: [] },
    async handle(asked, api, _request, reply) {
      const { branches = [] } = await read(api, { type: 'agent', ...asked }, reply);
      return { agent: asked.agent, forks: branches.filter(({ end }) => end?.outcome === 'forked').map(showBranch) };
    },
  }),
  routeOf(agents, 'fork', forkText, withForkName),
  routeOf(agents, 'forkDelete', ({ agent }, { fork }) => ({ agent, fork }), withForkName),
];
