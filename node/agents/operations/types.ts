import { Type } from 'typebox';
import { limits } from '../../kernel/model/settings.ts';
import type { Handlers, Kernel } from '../../kernel/module.ts';
import { anyConsistency, clusterUrl, defineOperation } from '../../kernel/operation.ts';
import { between, described, flag, Id, list, mapOf, number, optional, text, typed } from '../../kernel/schema.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { CodeSpec } from '../model/agent-spec.ts';
import { hasCode, isSameCode, runtimeOf } from '../model/agent-type.ts';
import { agentErrors } from '../model/errors.ts';
import { nodeCodeOf } from '../model/node-code.ts';
import { rolloutDefaults, type TypeView } from '../model/rollout.ts';
import { versionOf, versionWith } from '../registry/type-version.ts';
import { withKeptSource } from '../requests/code-proposals.ts';
import { typeView } from '../requests/type-views.ts';
import { codeFields, codeRule, namedRequest, notManagedRule } from './fields.ts';

const progress = ['pending', 'upgrading', 'settling', 'upgraded', 'going_back', 'back', 'stays', 'left'] as const;

export const TypeAnswer = Type.Object(
  {
    type: text(),
    runtime: text(),
    version: number('of new agents'),
    previousVersion: optional(number()),
    idsKeptMs: number('how long its agents know a task id that a caller chose'),
    versions: list(Type.Object({ version: number(), agents: number() })),
    rollout: optional(
      Type.Object({
        since: number('log index'),
        sinceMs: number(),
        from: number(),
        to: number(),
        phase: Type.Enum(['forward', 'back']),
        maxFailures: number(),
        settleMs: number(),
        reason: optional(text('why it is rolled back')),
        failedAgent: optional(text()),
        counts: mapOf(number(), 'agents by their progress'),
        agents: list(
          Type.Object({
            agent: text(),
            version: number(),
            progress: Type.Enum([...progress]),
            reason: optional(text()),
          }),
          'the first 1,000 that are not there yet',
        ),
      }),
    ),
    rolloutEnd: optional(
      described(
        Type.Object({
          since: number(),
          from: number(),
          to: number(),
          outcome: Type.Enum(['complete', 'rolledBack']),
          reason: text(),
          failedAgent: optional(text()),
          stays: list(Type.Object({ agent: text(), reason: text() }), 'the first 64 agents that could not go back'),
          left: list(
            Type.Object({ agent: text(), reason: text() }),
            'the first 64 agents that did not answer and keep their version',
          ),
        }),
        'how the last rollout ended',
      ),
    ),
  },
  { title: 'Type' },
);

const typeRoute = { tag: 'Types', path: ['agentType'], answer: TypeAnswer } as const;

const Changed = typed<{ type: TypeView }>();

const rolloutFields = {
  maxFailures: optional(
    between(0, limits.rolloutFailuresMax, 'failures that each agent may have while it is watched; 2 when omitted'),
  ),
  settleMs: optional(
    between(
      1,
      limits.settleMsMax,
      'how long each agent has to run before the next one is upgraded; 10000 when omitted',
    ),
  ),
};

export const typeOperations = {
  agentTypes: defineOperation({
    kind: 'query',
    runsOn: 'self',
    input: {},
    output: typed<TypeView[]>(),
    route: {
      tag: 'Types',
      method: 'GET',
      url: `${clusterUrl}/types`,
      summary: 'Lists the agent types',
      answer: list(TypeAnswer),
      listedAs: 'types',
      ...anyConsistency,
    },
  }),
  agentType: defineOperation({
    kind: 'query',
    runsOn: 'self',
    input: { agentType: Id },
    output: typed<TypeView>(),
    route: {
      ...typeRoute,
      method: 'GET',
      url: `${clusterUrl}/types/:type`,
      summary: 'Returns one type with its versions and its rollout',
      errors: ['typeUnknown'],
      ...anyConsistency,
    },
  }),
  /** Begins a rollout, to new code or to the `previous` version. */
  upgrade: defineOperation({
    kind: 'command',
    input: { agentType: Id, ...namedRequest, ...codeFields, previous: optional(Type.Literal(true)), ...rolloutFields },
    rule(order) {
      const isCode = order.source !== undefined || order.container !== undefined;
      if (isCode === (order.previous === true)) return 'code: give either new code or the previous version';
      return notManagedRule('agent type', order.agentType) ?? codeRule(order);
    },
    output: Changed,
  }),
  cancelUpgrade: defineOperation({
    kind: 'command',
    input: { agentType: Id },
    output: Changed,
    route: {
      ...typeRoute,
      method: 'DELETE',
      url: `${clusterUrl}/types/:type/upgrade`,
      summary: 'Rolls a rollout back',
      errors: ['typeUnknown', 'rolloutUnknown'],
    },
  }),
  compareCode: defineOperation({
    kind: 'query',
    input: { agentType: Id, ...codeFields },
    rule: (code) => (hasCode(code) ? codeRule(code) : 'code: it is missing'),
    output: Type.Object({
      type: text(),
      known: flag(),
      same: flag('all agents of the type run that code, or are being upgraded to it'),
    }),
  }),
};

export function typeHandlers({ state, log, agents: { views } }: Kernel): Handlers<typeof typeOperations> {
  const changed = (type: string) => {
    const record = state.types.get(type);
    return record ? { type: typeView(state, record) } : agentErrors.typeUnknown({ type });
  };
  return {
    agentTypes: () => views.types(),
    agentType({ agentType: type }) {
      const record = state.types.get(type);
      return record ? views.type(record) : agentErrors.typeUnknown({ type });
    },
    upgrade(input, { propose }) {
      const { agentType: type, ...order } = withKeptSource(state, input, log.proposedDrafts());
      // Users' functions run apart from the agents of flows, so watching those agents would show nothing.
      const isWatched = nodeCodeOf(state.types.get(type)?.source ?? '') === undefined;
      const { maxFailures = rolloutDefaults.maxFailures, settleMs = isWatched ? rolloutDefaults.settleMs : 1 } = order;
      propose({ ...order, kind: 'rolloutBegin', type, maxFailures, settleMs }, () => changed(type));
    },
    cancelUpgrade: ({ agentType: type }, { propose }) =>
      propose({ kind: 'rolloutTurn', type, reason: 'an operator cancelled it' }, () => changed(type)),
    compareCode: (given) => ({
      type: given.agentType,
      known: state.types.has(given.agentType),
      same: runsCode(state, withKeptSource(state, given)),
    }),
  };
}

/** Whether all agents of a type run this code, or are being upgraded to it. */
function runsCode(state: ClusterState, { agentType, source = '', ...runtime }: CodeSpec & { agentType: string }) {
  const type = state.types.get(agentType);
  const version = type && versionWith(type, (code) => isSameCode(code, { source, ...runtimeOf(runtime) }));
  if (type === undefined || version === undefined) return false;
  if (type.rollout !== undefined) return type.rollout.phase === 'forward' && type.rollout.to === version;
  return version === versionOf(type) && state.agents.ofType(agentType).every((agent) => versionOf(agent) === version);
}
