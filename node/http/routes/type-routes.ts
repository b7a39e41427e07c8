import type { Static } from 'typebox';
import type { GroupView } from '../../agents/model/agent-spec.ts';
import { hasCode } from '../../agents/model/agent-type.ts';
import type { TypeView } from '../../agents/model/rollout.ts';
import { agents } from '../../agents/module.ts';
import { GroupAnswer } from '../../agents/operations/groups.ts';
import { TypeAnswer } from '../../agents/operations/types.ts';
import { agentPriorityDefault } from '../../kernel/model/settings.ts';
import { clusterUrl } from '../../kernel/operation.ts';
import { Id } from '../../kernel/schema.ts';
import { constraintsJson } from '../json/constraints-json.ts';
import { CodeBody, GroupBody, UpgradeBody } from '../json/schemas.ts';
import { codeIn, declarationIn } from './deployment.ts';
import { defineRoute, routeOf } from './operation-routes.ts';
import { namedBy, perform, type Route } from './route.ts';

const showType = ({ rollout, rolloutEnd: end, ...type }: TypeView): Static<typeof TypeAnswer> => ({
  ...type,
  previousVersion: type.previous,
  rollout: rollout && { ...rollout, failedAgent: rollout.failed },
  rolloutEnd: end && { ...end, failedAgent: end.failed, left: end.left ?? [] },
});

const showGroup = (group: GroupView): Static<typeof GroupAnswer> => ({
  ...group,
  type: group.agentType,
  constraints: constraintsJson(group.constraints ?? {}),
  topics: group.topics ?? [],
  partition: group.partition ?? 'fenced',
  together: group.together ?? false,
  priority: group.priority ?? agentPriorityDefault,
  preempt: group.preempts === true,
  leaving: group.isLeaving,
});

export const typeRoutes: readonly Route[] = [
  routeOf(agents, 'agentTypes', (types) => types.map(showType)),
  routeOf(agents, 'agentType', showType),
  defineRoute(
    { title: 'Types' },
    { agentType: Id, body: UpgradeBody },
    {
      method: 'POST',
      url: `${clusterUrl}/types/:type/upgrade`,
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
      path: ['agentType'],
      wholeBody: 'body',
      passesOn: { upgrade: [] },
      async handle({ agentType, body }, api, request) {
        const { max_failures: maxFailures, settle_ms: settleMs } = body;
        const order = { ...codeIn(body), previous: body.previous || undefined, maxFailures, settleMs };
        return showType((await perform(api, { type: 'upgrade', agentType, ...namedBy(request), ...order })).type);
      },
    },
  ),
  routeOf(agents, 'cancelUpgrade', ({ type }) => showType(type)),
];

const { group, force, ifReplicas } = agents.operations.setGroup.fields;

export const groupRoutes: readonly Route[] = [
  routeOf(agents, 'groups', (groups) => groups.map(showGroup)),
  routeOf(agents, 'group', showGroup),
  defineRoute(
    { title: 'Groups' },
    { group, force, ifReplicas, body: GroupBody },
    {
      method: 'PUT',
      url: `${clusterUrl}/groups/:group`,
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
      query: ['force', 'ifReplicas'],
      wholeBody: 'body',
      names: { agentType: 'type', preempts: 'preempt' },
      passesOn: { setGroup: [], scaleGroup: [] },
      async handle({ body, ...conditions }, api) {
        const size = { ...conditions, replicas: body.replicas };
        const spec = declarationIn(body);
        if (spec === undefined) return showGroup((await perform(api, { type: 'scaleGroup', ...size })).group);
        const source = hasCode(spec) ? undefined : api.builtinTypes.get(spec.agentType);
        const builtin = source !== undefined && { source, builtin: true };
        return showGroup((await perform(api, { type: 'setGroup', ...size, ...spec, ...builtin })).group);
      },
    },
  ),
  routeOf(agents, 'deleteGroup'),
  defineRoute(
    { title: 'Types' },
    { agentType: Id, body: CodeBody },
    {
      method: 'POST',
      url: `${clusterUrl}/types/:type/compare`,
      role: 'read',
      summary: 'Compares code with the code that the agents of a type run',
      description: 'Changes nothing.',
      answer: agents.operations.compareCode.output,
      path: ['agentType'],
      wholeBody: 'body',
      passesOn: { compareCode: [] },
      handle: ({ agentType, body }, api) => perform(api, { type: 'compareCode', agentType, ...codeIn(body) }),
    },
  ),
];
