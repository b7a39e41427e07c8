import { type Static, Type } from 'typebox';
import type { AgentView } from '../../kernel/interface/operation.ts';
import { ConclaveError } from '../../kernel/model/errors.ts';
import { AgentAnswer } from '../json/answers.ts';
import { flag, list, orNull, text } from '../json/fields.ts';
import { SummariesQuery } from '../json/schemas.ts';
import { agentStatusJson } from '../json/views.ts';
import { gzipped, takesGzip } from './compression.ts';
import { cutToPage, next, pageIn } from './page.ts';
import { type Api, base, consistencyIn, perform, type Route, read } from './route.ts';

export const SummaryAnswer = Type.Object({
  id: text(),
  type: text(),
  status: AgentAnswer.properties.status,
  host: orNull(text()),
  container_name: Type.Optional(text('only for a remote agent that is in a container')),
  reason: orNull(text(), 'why the agent does not answer; `null` while it is active'),
  stuck: flag('a majority of its holders is missing'),
  moving: flag(),
});

const summaryJson = (agent: AgentView): Static<typeof SummaryAnswer> => ({
  id: agent.id,
  type: agent.type,
  status: agentStatusJson(agent),
  host: agent.host ?? null,
  ...(agent.remote?.containerName !== undefined && { container_name: agent.remote.containerName }),
  reason: agent.status === 'active' ? null : (agent.crashLoop?.reason ?? agent.reason),
  stuck: agent.stuck !== undefined,
  moving: agent.migration !== undefined,
});

async function agentIfKnown(api: Api, agent: string, asked: ReturnType<typeof consistencyIn>): Promise<AgentView[]> {
  try {
    return [await perform(api, { type: 'agent', agent, ...asked })];
  } catch (error) {
    if (error instanceof ConclaveError && error.code === 'agentUnknown') return [];
    throw error;
  }
}

/** The route for programs that watch many agents. */
export const summaryRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/agent-summaries`,
    summary: 'Lists the agents with their type, status and host only',
    description:
      'To keep a copy of the list, read it once, follow the events from its `Conclave-Log-Index`, and ask with `ids` for ' +
      'the agents that the events name.',
    answer: Type.Object({ agents: list(SummaryAnswer), next }),
    querystring: SummariesQuery,
    async handle(api, request, reply) {
      const { ids } = request.query as SummariesQuery;
      if (ids !== undefined) {
        const found = await Promise.all(ids.split(',').map((one) => agentIfKnown(api, one, consistencyIn(request))));
        return { agents: found.flat().map(summaryJson), next: null };
      }
      const agents = await read(api, { type: 'agents', ...pageIn(request) }, reply);
      const page = cutToPage(request, agents, (agent) => agent.id);
      const text = JSON.stringify({ agents: page.items.map(summaryJson), next: page.next });
      if (!takesGzip(request)) return text;
      // The rows are much alike, so the list shrinks to a fraction.
      const compressed = await gzipped(text);
      reply.header('content-encoding', 'gzip');
      return compressed;
    },
  },
];
