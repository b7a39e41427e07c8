import { Type } from 'typebox';
import { isId, isText } from '../../kernel/interface/checks.ts';
import { ConclaveError, errors } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import { type Handlers, type Kernel, outcomeOf } from '../../kernel/module.ts';
import { clusterUrl, defineOperation, fromLeader, leaderOnly } from '../../kernel/operation.ts';
import { conclude } from '../../kernel/rpc/conclusion.ts';
import { checkedBy, described, Id, number, omittable, optional, text, typed, whole } from '../../kernel/schema.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Draft } from '../../kernel/state/command.ts';
import { isListOf, isObject } from '../../lib/json.ts';
import { findDuplicateRequest } from '../model/duplicate-requests.ts';
import { type RebalanceView, rebalanceWishes } from '../model/migration.ts';
import { type Plan, type PlanAsked, type PlanToApply, plannedMax } from '../model/plan.ts';
import { whyOutdated } from '../registry/plan-apply.ts';
import { agentOperations } from './agents.ts';
import { namedRequest } from './fields.ts';

const isSite = (site: unknown): boolean => isText(site, 256);

function whatIsWrongWithChange(asked: unknown): string | undefined {
  if (!isObject(asked)) return 'kind';
  const { kind, deploy, node, nodes, sites, remoteSite = '' } = asked;
  if (kind === 'deploy') return isObject(deploy) ? agentOperations.deploy.check(deploy) : 'deployment';
  if (kind === 'drain') return isId(node) ? undefined : 'node';
  if (kind === 'rebalance') return undefined;
  if (kind !== 'lose') return 'kind: deploy, drain, lose or rebalance';
  if (!isSite(remoteSite)) return 'loss: remote site';
  const isRight = isListOf(nodes, limits.membersMax, isId) && isListOf(sites, limits.membersMax, isSite);
  return isRight ? undefined : 'loss: nodes and sites';
}

const moves = Type.Array(Type.Object({ agent: Id, to: Id }), {
  maxItems: plannedMax,
  description: 'the moves of the plan',
});

const evenness = { least: number(), mean: number(), most: number() };

const RebalanceAnswer = Type.Object(
  {
    phase: Type.Enum(['idle', 'due', 'waiting', 'moving', 'suspended']),
    text: text('why'),
    fullness: Type.Object(evenness, { description: 'how full the nodes are, in percent' }),
    containers: omittable(
      Type.Object(evenness, { description: 'the same for registered containers, if there are any' }),
    ),
    moves: optional(described(Type.Object({ done: number(), failed: number(), all: number() }), 'of the current plan')),
  },
  { title: 'Rebalance' },
);

export const rebalanceRoute = {
  tag: 'Cluster and nodes',
  url: `${clusterUrl}/rebalance`,
  answer: RebalanceAnswer,
} as const;

export const planOperations = {
  /** A dry run. Only the leader knows the loads and the sizes of states. */
  plan: defineOperation({
    kind: 'query',
    input: { ...leaderOnly, asked: checkedBy<PlanAsked>(whatIsWrongWithChange) },
    output: typed<Plan>(),
  }),
  /** Refused if a decision after the log index `version` has changed what the plan was made from. */
  applyPlan: defineOperation({
    kind: 'command',
    input: { ...namedRequest, version: whole(), drain: optional(Id), moves },
    output: Type.Object({ index: number(), moves: number() }),
  }),
  rebalance: defineOperation({
    kind: 'query',
    input: leaderOnly,
    output: typed<RebalanceView>(),
    route: {
      ...rebalanceRoute,
      ...fromLeader,
      method: 'GET',
      summary: 'Returns how evenly the agents are distributed',
    },
  }),
  orderRebalance: defineOperation({
    kind: 'command',
    input: { wish: Type.Enum([...rebalanceWishes]) },
    output: typed<RebalanceView>(),
    route: {
      ...rebalanceRoute,
      method: 'POST',
      summary: 'Starts rebalancing now',
      description: 'Begins as soon as the cluster is calm. `commandInvalid`: rebalancing is suspended.',
      errors: ['commandInvalid'],
      defaults: { wish: 'now' },
    },
  }),
};

export function planHandlers({ state, log, agents: { manager } }: Kernel): Handlers<typeof planOperations> {
  const rebalance = () => manager.term.rebalancer.view();
  /** Whether the log has a request with this id, or a drain plan with it is on its way there. */
  const isRepeated = (request: string): boolean => {
    const isEarlier = (draft: Draft): boolean => draft.kind === 'drainBegin' && draft.plan?.request === request;
    return state.requests.has(request) || log.proposedDrafts().some(isEarlier);
  };
  return {
    plan({ asked }) {
      try {
        return manager.term.plans.make(asked);
      } catch (error) {
        return error instanceof ConclaveError ? error : errors.internal({ reason: String(error) });
      }
    },
    applyPlan({ request, contentHash, version, drain: node, moves }, { by, done, propose }) {
      const plan = { request, contentHash, version, moves };
      const answer = (index: number) => whyNotTaken(state, plan) ?? { index, moves: moves.length };
      // The log would take the moves of a repeated plan once, but begin its drain again, even after an undrain.
      if (request !== undefined && isRepeated(request))
        conclude(log, undefined, by, (result) => done(result.ok ? outcomeOf(answer(result.index)) : result));
      else if (node === undefined) propose({ kind: 'planApply', ...plan }, answer);
      else propose({ kind: 'drainBegin', node, boot: undefined, deadlineMs: undefined, plan }, answer);
    },
    rebalance,
    orderRebalance: ({ wish }, { propose }) => propose({ kind: 'rebalanceOrder', wish }, rebalance),
  };
}

/** Why a plan with a request id has not taken effect, once this request and all earlier ones are applied. */
function whyNotTaken(state: ClusterState, plan: PlanToApply): ConclaveError | undefined {
  if (plan.request === undefined) return undefined;
  const before = findDuplicateRequest(state.requests, plan);
  if (before !== undefined) return before.error;
  // The log does not remember a request that it refused.
  return whyOutdated(state, plan.version) ?? errors.outcomeUnknown({ what: 'command' });
}
