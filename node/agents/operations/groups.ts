import { Type } from 'typebox';
import { mixOf } from '../../../strategies/mix.ts';
import { strategies } from '../../../strategies/registry.ts';
import { errors } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import { type Call, type Handlers, type Kernel, outcomeOf } from '../../kernel/module.ts';
import { anyConsistency, clusterUrl, defineOperation } from '../../kernel/operation.ts';
import { conclude } from '../../kernel/rpc/conclusion.ts';
import { asIs, between, flag, Id, list, number, optional, text, typed, where } from '../../kernel/schema.ts';
import type { Result } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { GroupRecord, GroupView } from '../model/agent-spec.ts';
import { agentErrors } from '../model/errors.ts';
import { whyClusterPaused } from '../registry/availability.ts';
import { retires } from '../registry/group-apply.ts';
import { withKeptSource } from '../requests/code-proposals.ts';
import { AgentAnswer, ConstraintsBody } from './answers.ts';
import { consent, specFields, specRule } from './fields.ts';

/** Maximum length of a name to which a number is added to name an agent. */
export const numberedLengthMax = 120;

const group = where(
  Id,
  ({ length }) => length <= numberedLengthMax,
  `the name of an agent, of at most ${numberedLengthMax} characters`,
);
const replicas = between(
  0,
  limits.deployCountMax,
  'number of agents; alone, it scales the group and changes nothing else',
);
const conditions = {
  ...consent,
  ifReplicas: optional(
    between(
      0,
      limits.deployCountMax,
      'number of replicas that the client believes the group to have; 0: no group. If that has changed, a request for fewer agents is refused, and the details of `groupChanged` have the present `replicas`',
    ),
  ),
};

export const GroupAnswer = Type.Object(
  {
    group: text(),
    type: text(),
    replicas: number(),
    strategy: text(),
    capabilities: list(text()),
    constraints: asIs(ConstraintsBody),
    holders: number(),
    topics: list(text()),
    partition: AgentAnswer.properties.partition,
    together: flag(),
    priority: number(),
    preempt: flag(),
    agents: list(text(), 'names; the last ones are deleted first'),
    active: number('agents that answer'),
    outdated: number('agents that are not yet where the present requirements are met'),
    reason: optional(text('why an agent has no node, or why the group is not changed as declared')),
    leaving: flag('the group is being deleted'),
    retires: flag(
      'with fewer `replicas`, agents leave the group and stay until their runs have expired, as those of flows do',
    ),
  },
  { title: 'Group' },
);

const groupRoute = { tag: 'Groups', url: `${clusterUrl}/groups/:group` } as const;

const Changed = typed<{ group: GroupView }>();

/** The commands are answered once they are committed. `GroupController` then creates and deletes agents to match. */
export const groupOperations = {
  groups: defineOperation({
    kind: 'query',
    input: {},
    output: typed<GroupView[]>(),
    route: {
      tag: 'Groups',
      method: 'GET',
      url: `${clusterUrl}/groups`,
      summary: 'Lists the groups',
      answer: list(GroupAnswer),
      listedAs: 'groups',
      ...anyConsistency,
    },
  }),
  group: defineOperation({
    kind: 'query',
    input: { group },
    output: typed<GroupView>(),
    route: {
      ...groupRoute,
      method: 'GET',
      summary: 'Returns one group',
      answer: GroupAnswer,
      errors: ['groupUnknown'],
      ...anyConsistency,
    },
  }),
  setGroup: defineOperation({
    kind: 'command',
    input: { group, replicas, ...conditions, ...specFields },
    rule: (spec) => specRule(spec, spec.group),
    output: Changed,
  }),
  scaleGroup: defineOperation({ kind: 'command', input: { group, replicas, ...conditions }, output: Changed }),
  deleteGroup: defineOperation({
    kind: 'command',
    input: { group, ...conditions },
    output: Type.Object({ group: text() }),
    route: {
      ...groupRoute,
      method: 'DELETE',
      summary: 'Deletes a group and its agents',
      description: 'Answers once the deletion is decided; the agents then end one after the other.',
      query: ['force', 'ifReplicas'],
      errors: ['groupUnknown', 'groupChanged', 'workUnfinished'],
    },
  }),
};

export function groupHandlers({ state, log, agents }: Kernel): Handlers<typeof groupOperations> {
  const { views, guard, codeProposals } = agents;
  const answerWith = (name: string, done: Call<{ group: GroupView }>['done']) => (result: Result) => {
    if (!result.ok) return done(result);
    const record = state.groups.get(name);
    // Another command may have deleted the group since.
    done(outcomeOf(record ? { group: groupView(state, record) } : errors.outcomeUnknown({ what: 'command' })));
  };
  return {
    groups() {
      const reasonOf = views.reasonOf();
      const all = [...state.groups.values()].map((record) => groupView(state, record, reasonOf));
      return all.sort((a, b) => (a.group < b.group ? -1 : 1));
    },
    group({ group }) {
      const record = state.groups.get(group);
      return record ? groupView(state, record, views.reasonOf()) : agentErrors.groupUnknown({ group });
    },
    setGroup(input, { by, done }) {
      const { source, builtin, force, along, ...spec } = withKeptSource(state, input, log.proposedDrafts());
      const { group, strategy } = spec;
      const answer = answerWith(group, done);
      if (mixOf(strategy, strategies) === undefined)
        return conclude(log, agentErrors.strategyUnknown({ strategy, known: [...strategies.keys()] }), by, answer);
      const draft = { kind: 'groupSet', ...spec, source, by } as const;
      guard.propose(draft, { force, along }, answer, (cleared, then) =>
        codeProposals.propose({ ...draft, cleared }, builtin === true, then),
      );
    },
    scaleGroup: ({ group, replicas, ifReplicas, ...consent }, { by, done }) =>
      guard.propose({ kind: 'groupScale', group, replicas, ifReplicas, by }, consent, answerWith(group, done)),
    deleteGroup: ({ group, ifReplicas, ...consent }, { by, done }) =>
      guard.propose({ kind: 'groupDelete', group, ifReplicas, by }, consent, (result) =>
        done(result.ok ? { ok: true, result: { group } } : result),
      ),
  };
}

type ReasonOf = (agent: AgentRecord) => string;

/**
 * The reason in the log. It may be out of date for an agent that waits for a node; `Views.reasonOf` has the present
 * one.
 */
const loggedReason: ReasonOf = ({ reason }) => reason;

export function groupView(state: ClusterState, group: GroupRecord, reasonOf = loggedReason): GroupView {
  const view = { ...viewOf(group, state.agents.ofGroup(group.group), reasonOf), retires: retires(state, group.group) };
  const needsChange = view.agents.length !== view.replicas || view.outdated > 0;
  // The leader changes no group during a restore, and adds no agents while that is paused.
  const restoring = needsChange ? (state.pause.whyIncomplete() ?? whyClusterPaused(state)) : undefined;
  return restoring === undefined ? view : { ...view, reason: restoring };
}

function viewOf(
  { since, isLeaving = false, ...spec }: GroupRecord,
  agents: readonly AgentRecord[],
  reasonOf: ReasonOf,
): Omit<GroupView, 'retires'> {
  const waiting = agents.find(({ placement }) => placement === undefined);
  return {
    ...spec,
    agents: agents.map(({ id }) => id),
    active: agents.filter(({ placement, active }) => active !== undefined && active.epoch === placement?.epoch).length,
    outdated: agents.filter(({ group }) => group?.since !== since).length,
    reason: waiting && `${waiting.id}: ${reasonOf(waiting)}`,
    isLeaving,
  };
}
