import type { FastifyRequest } from 'fastify';
import { type Static, Type } from 'typebox';
import type { AgentSpec, CodeSpec, GroupCondition, GroupView } from '../../agents/model/agent-spec.ts';
import { hasCode, runtimeOf } from '../../agents/model/agent-type.ts';
import type { OperationOf } from '../../kernel/interface/operation.ts';
import { errors } from '../../kernel/model/errors.ts';
import { agentPriorityDefault, limits } from '../../kernel/model/settings.ts';
import { AgentAnswer } from '../json/answers.ts';
import { ConstraintsBody, constraintsIn, constraintsJson, nameIn } from '../json/constraints-json.ts';
import { flag, list, number, orNull, text } from '../json/fields.ts';
import {
  CodeBody,
  GroupBody,
  GroupParams,
  GroupWriteQuery,
  holdersDefault,
  ReadQuery,
  TypeParams,
} from '../json/schemas.ts';
import { strategyDefault, strategyText } from '../json/strategy-text.ts';
import { type Api, base, consentIn, consistencyIn, perform, type Route, read, refuseAbove } from './route.ts';
import { runtimeIn } from './type-code.ts';

const groupOf = (request: FastifyRequest): string => (request.params as GroupParams).group;

/** Reads the preconditions of a write: the replicas that the client believes the group to have, and `force`. */
export function conditionIn(request: FastifyRequest): GroupCondition & { force?: true } {
  const { 'if-replicas': known } = request.query as GroupWriteQuery;
  return { ...(known !== undefined && { ifReplicas: Number(known) }), ...consentIn(request) };
}

export const GroupAnswer = Type.Object(
  {
    group: text(),
    type: text(),
    replicas: number(),
    strategy: text(),
    capabilities: list(text()),
    constraints: ConstraintsBody,
    holders: number(),
    topics: list(text()),
    partition: AgentAnswer.properties.partition,
    together: flag(),
    priority: number(),
    preempt: flag(),
    agents: list(text(), 'names; the last ones are deleted first'),
    active: number('agents that answer'),
    outdated: number('agents that are not yet where the present requirements are met'),
    reason: orNull(text(), 'why an agent has no node, or why the group is not changed as declared'),
    leaving: flag('the group is being deleted'),
  },
  { title: 'Group' },
);

/** Converts a group to JSON: its declaration, in the format of the request, and its current state. */
export function groupJson({
  agentType,
  constraints,
  reason,
  isLeaving,
  ...view
}: GroupView): Static<typeof GroupAnswer> {
  const { group, replicas, strategy, capabilities, holders, agents, active, outdated } = view;
  return {
    group,
    type: agentType,
    replicas,
    strategy,
    capabilities,
    constraints: constraintsJson(constraints ?? {}),
    holders,
    topics: view.topics ?? [],
    partition: view.partition ?? 'fenced',
    together: view.together ?? false,
    priority: view.priority ?? agentPriorityDefault,
    preempt: view.preempts === true,
    agents,
    active,
    outdated,
    reason: reason ?? null,
    leaving: isLeaving,
  };
}

/** Reads the code in a request body and the runtime for it. */
export function codeIn(body: CodeBody) {
  if (body.source !== undefined) refuseAbove(limits.sourceBytesMax, Buffer.byteLength(body.source), '"source"');
  return { ...(body.source !== undefined && { source: body.source }), ...runtimeOf(runtimeIn(body)) };
}

/** Reads the declaration of a group's agents; undefined when the body only scales the group. */
export function declarationIn(body: GroupBody): (AgentSpec & CodeSpec) | undefined {
  const { type, constraints, topics, partition, together } = body;
  if (type === undefined) {
    if (Object.keys(body).length === 1) return undefined;
    throw errors.bodyMalformed({ reason: 'a group has a "type"; only "replicas" may stand alone' });
  }
  return {
    agentType: type,
    ...codeIn(body),
    strategy: strategyText(body.strategy ?? strategyDefault),
    capabilities: [...new Set(body.capabilities?.map(nameIn))],
    holders: body.holders ?? holdersDefault,
    ...(constraints !== undefined && { constraints: constraintsIn(constraints) }),
    ...(topics !== undefined && { topics }),
    ...(partition !== undefined && { partition }),
    ...(together !== undefined && { together }),
    ...(body.priority !== undefined && { priority: body.priority }),
    ...(body.preempt !== undefined && { preempts: body.preempt }),
  };
}

function toSetGroup(api: Api, request: FastifyRequest): OperationOf<'setGroup' | 'scaleGroup'> {
  const body = request.body as GroupBody;
  const size = { group: groupOf(request), replicas: body.replicas, ...conditionIn(request) };
  const declaration = declarationIn(body);
  if (declaration === undefined) return { type: 'scaleGroup', ...size };
  const builtin = hasCode(declaration) ? undefined : api.builtinTypes.get(declaration.agentType);
  return {
    type: 'setGroup',
    ...size,
    ...declaration,
    ...(builtin !== undefined && { source: builtin, builtin: true }),
  };
}

async function setGroup(api: Api, request: FastifyRequest) {
  const operation = toSetGroup(api, request);
  return groupJson((await perform<'setGroup' | 'scaleGroup'>(api, operation)).group);
}

/**
 * The routes for groups. A group declares how many agents of a type have to exist, and the cluster maintains that
 * number.
 */
export const groupRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/groups`,
    summary: 'Lists the groups',
    answer: Type.Object({ groups: list(GroupAnswer) }),
    querystring: ReadQuery,
    handle: async (api, request, reply) => ({
      groups: (await read(api, { type: 'groups', ...consistencyIn(request) }, reply)).map(groupJson),
    }),
  },
  {
    method: 'GET',
    url: `${base}/groups/:group`,
    summary: 'Returns one group',
    answer: GroupAnswer,
    errors: ['groupUnknown'],
    params: GroupParams,
    querystring: ReadQuery,
    handle: async (api, request, reply) =>
      groupJson(await read(api, { type: 'group', group: groupOf(request), ...consistencyIn(request) }, reply)),
  },
  {
    method: 'PUT',
    url: `${base}/groups/:group`,
    summary: 'Creates, changes or scales a group',
    description:
      'Replaces the whole declaration: omitted fields get their defaults. The name has at most 120 characters. Agents beyond ' +
      '`replicas` are deleted with their states. `type` and `partition` cannot change (`commandInvalid`).',
    answer: GroupAnswer,
    errors: [
      'typeUnknown',
      'groupUnknown',
      'commandInvalid',
      'groupChanged',
      'workUnfinished',
      'bodyTooLarge',
      'strategyUnknown',
    ],
    params: GroupParams,
    querystring: GroupWriteQuery,
    body: GroupBody,
    handle: (api, request) => setGroup(api, request),
  },
  {
    method: 'DELETE',
    url: `${base}/groups/:group`,
    summary: 'Deletes a group and its agents',
    description: 'Answers once the deletion is decided; the agents then end one after the other.',
    answer: Type.Object({ group: text() }),
    errors: ['groupUnknown', 'groupChanged', 'workUnfinished'],
    params: GroupParams,
    querystring: GroupWriteQuery,
    handle: (api, request) => perform(api, { type: 'deleteGroup', group: groupOf(request), ...conditionIn(request) }),
  },
  {
    method: 'POST',
    url: `${base}/types/:type/compare`,
    role: 'read',
    summary: 'Compares code with the code that the agents of a type run',
    description: 'Changes nothing.',
    answer: Type.Object({
      type: text(),
      known: flag(),
      same: flag('all agents of the type run that code, or are being upgraded to it'),
    }),
    params: TypeParams,
    body: CodeBody,
    handle: (api, request) =>
      perform(api, {
        type: 'compareCode',
        agentType: (request.params as TypeParams).type,
        ...codeIn(request.body as CodeBody),
      }),
  },
];
