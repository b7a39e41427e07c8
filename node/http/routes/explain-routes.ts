import { type Static, Type } from 'typebox';
import type { ExplanationView } from '../../kernel/interface/operation.ts';
import { AgentAnswer, DecisionAnswer, MigrationAnswer } from '../json/answers.ts';
import { number, orNull, text } from '../json/fields.ts';
import { AgentParams } from '../json/schemas.ts';
import { decisionJson, migrationJson } from '../json/views.ts';
import { agentOf, base, type Route, read } from './route.ts';

export const ExplanationAnswer = Type.Object({
  agent: text(),
  status: AgentAnswer.properties.status,
  host: orNull(text()),
  host_name: orNull(text()),
  since_ms: orNull(number()),
  reason: text('why the agent is on its node, or on none'),
  text: text('why the agent stays, or what it waits for'),
  site: Type.Optional(text('the remote site of the agent, whose decisions are not known here')),
  migration: orNull(MigrationAnswer),
  decision: orNull(DecisionAnswer, 'the one that placed the agent'),
  now: DecisionAnswer,
});

/** Converts the explanation of an agent's placement to JSON. Unknown values are `null`. */
export function explanationJson({
  hostName,
  sinceMs,
  migration,
  decision,
  now,
  ...explanation
}: ExplanationView): Static<typeof ExplanationAnswer> {
  const { agent, status, host, reason, text: why, site } = explanation;
  return {
    agent,
    status: explanation.isSiteCut ? 'unknown' : status,
    host: host ?? null,
    host_name: hostName ?? null,
    since_ms: sinceMs ?? null,
    reason,
    text: why,
    ...(site !== undefined && { site }),
    migration: migration === undefined ? null : migrationJson(migration),
    decision: decision === undefined ? null : decisionJson(decision),
    now: decisionJson(now),
  };
}

/** The route that explains the placement of an agent. */
export const explainRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/agents/:agent/explain`,
    summary: 'Explains why an agent is on its node, or on none',
    description: 'The leader answers. `now` is the decision if the agent were placed now, with every node.',
    answer: ExplanationAnswer,
    errors: ['agentUnknown'],
    params: AgentParams,
    handle: async (api, request, reply) =>
      explanationJson(await read(api, { type: 'explain', agent: agentOf(request), consistency: 'leader' }, reply)),
  },
];
