import type { FastifyRequest } from 'fastify';
import { type Static, Type } from 'typebox';
import { runtimeOf } from '../../agents/model/agent-type.ts';
import type { RolloutEnd, RolloutView, TypeView } from '../../agents/model/rollout.ts';
import { limits } from '../../kernel/model/settings.ts';
import { list, mapOf, number, orNull, text } from '../json/fields.ts';
import { ReadQuery, TypeParams, UpgradeBody } from '../json/schemas.ts';
import { type Api, base, consistencyIn, namedBy, perform, type Route, read, refuseAbove } from './route.ts';
import { runtimeIn } from './type-code.ts';

const typeOf = (request: FastifyRequest): string => (request.params as TypeParams).type;

const progress = ['pending', 'upgrading', 'settling', 'upgraded', 'going_back', 'back', 'stays', 'left'] as const;

export const TypeAnswer = Type.Object(
  {
    type: text(),
    runtime: text(),
    version: number('of new agents'),
    previous_version: orNull(number()),
    versions: list(Type.Object({ version: number(), agents: number() })),
    rollout: orNull(
      Type.Object({
        since: number('log index'),
        since_ms: number(),
        from: number(),
        to: number(),
        phase: Type.Enum(['forward', 'back']),
        max_failures: number(),
        settle_ms: number(),
        reason: orNull(text(), 'why it is rolled back'),
        failed_agent: orNull(text()),
        counts: mapOf(number(), 'agents by their progress'),
        agents: list(
          Type.Object({
            agent: text(),
            version: number(),
            progress: Type.Enum([...progress]),
            reason: orNull(text()),
          }),
          'the first 1,000 that are not there yet',
        ),
      }),
    ),
    rollout_end: orNull(
      Type.Object({
        since: number(),
        from: number(),
        to: number(),
        outcome: Type.Enum(['complete', 'rolledBack']),
        reason: text(),
        failed_agent: orNull(text()),
        stays: list(Type.Object({ agent: text(), reason: text() }), 'the first 64 agents that could not go back'),
        left: list(
          Type.Object({ agent: text(), reason: text() }),
          'the first 64 agents that did not answer and keep their version',
        ),
      }),
      'how the last rollout ended',
    ),
  },
  { title: 'Type' },
);

function rolloutJson({ sinceMs, maxFailures, settleMs, reason, failed, agents, ...rollout }: RolloutView) {
  const { since, from, to, phase, counts } = rollout;
  return {
    since,
    since_ms: sinceMs,
    from,
    to,
    phase,
    max_failures: maxFailures,
    settle_ms: settleMs,
    reason: reason ?? null,
    failed_agent: failed ?? null,
    counts,
    agents: agents.map((agent) => ({ ...agent, reason: agent.reason ?? null })),
  };
}

/** Converts an agent type to JSON. Unknown values are `null`. */
export function typeJson({
  type,
  runtime,
  version,
  previous,
  versions,
  rollout,
  rolloutEnd,
}: TypeView): Static<typeof TypeAnswer> {
  return {
    type,
    runtime,
    version,
    previous_version: previous ?? null,
    versions,
    rollout: rollout === undefined ? null : rolloutJson(rollout),
    rollout_end: rolloutEnd === undefined ? null : endJson(rolloutEnd),
  };
}

function endJson({ since, from, to, outcome, reason, failed, stays, left = [] }: RolloutEnd) {
  return { since, from, to, outcome, reason, failed_agent: failed ?? null, stays, left };
}

async function upgrade(api: Api, request: FastifyRequest) {
  const body = request.body as UpgradeBody;
  const runtime = runtimeIn(body);
  const { source } = body;
  if (source !== undefined) refuseAbove(limits.sourceBytesMax, Buffer.byteLength(source), '"source"');
  const { type } = await perform(api, {
    type: 'upgrade',
    agentType: typeOf(request),
    ...namedBy(request),
    ...(source !== undefined && { source }),
    ...runtimeOf(runtime),
    ...(body.previous === true && { previous: true }),
    ...(body.max_failures !== undefined && { maxFailures: body.max_failures }),
    ...(body.settle_ms !== undefined && { settleMs: body.settle_ms }),
  });
  return typeJson(type);
}

/** The routes for agent types and the versions of their code. */
export const typeRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/types`,
    summary: 'Lists the agent types',
    answer: Type.Object({ types: list(TypeAnswer) }),
    querystring: ReadQuery,
    handle: async (api, request, reply) => ({
      types: (await read(api, { type: 'agentTypes', ...consistencyIn(request) }, reply)).map(typeJson),
    }),
  },
  {
    method: 'GET',
    url: `${base}/types/:type`,
    summary: 'Returns one type with its versions and its rollout',
    answer: TypeAnswer,
    errors: ['typeUnknown'],
    params: TypeParams,
    querystring: ReadQuery,
    handle: async (api, request, reply) =>
      typeJson(await read(api, { type: 'agentType', agentType: typeOf(request), ...consistencyIn(request) }, reply)),
  },
  {
    method: 'POST',
    url: `${base}/types/:type/upgrade`,
    summary: 'Rolls new code out to the agents of a type',
    description: 'Answers as soon as the rollout is decided.',
    answer: TypeAnswer,
    errors: [
      'typeUnknown',
      'typeUpgrading',
      'agentPaused',
      'typeUnchanged',
      'versionUnknown',
      'versionsTooMany',
      'bodyTooLarge',
      'idReused',
    ],
    takesKey: true,
    params: TypeParams,
    body: UpgradeBody,
    handle: (api, request) => upgrade(api, request),
  },
  {
    method: 'DELETE',
    url: `${base}/types/:type/upgrade`,
    summary: 'Rolls a rollout back',
    answer: TypeAnswer,
    errors: ['typeUnknown', 'rolloutUnknown'],
    params: TypeParams,
    handle: async (api, request) =>
      typeJson((await perform(api, { type: 'cancelUpgrade', agentType: typeOf(request) })).type),
  },
];
