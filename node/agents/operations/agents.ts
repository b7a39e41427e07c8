import { Type } from 'typebox';
import type { AgentView, ExplanationView } from '../../kernel/interface/views.ts';
import { type ConclaveError, errors, refusal } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import { type Handlers, type Kernel, outcomeOf } from '../../kernel/module.ts';
import { anyConsistency, defineOperation, fromLeader, leaderOnly, pageFields } from '../../kernel/operation.ts';
import { conclude } from '../../kernel/rpc/conclusion.ts';
import { between, described, flag, Id, optional, text, textUpTo, typed, where, whole } from '../../kernel/schema.ts';
import type { Result } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { MoveOrder } from '../controllers/migration-controller.ts';
import { type AgentLoss, lostText } from '../model/agent-loss.ts';
import { type Deployment, isolations } from '../model/agent-spec.ts';
import { isThread } from '../model/agent-type.ts';
import { findDuplicateRequest } from '../model/duplicate-requests.ts';
import { agentErrors } from '../model/errors.ts';
import type { FenceView } from '../model/inspection.ts';
import { configBytesMax } from '../model/placement-target.ts';
import { idsKeptMsRange } from '../model/task.ts';
import { agentToPlace, whyNoDeployment } from '../placement/deployment.ts';
import { mayHaveCapacity } from '../placement/placement.ts';
import { mayFitByPreemption } from '../registry/preemption.ts';
import { withKeptSource } from '../requests/code-proposals.ts';
import { AgentAnswer, ExplanationAnswer } from './answers.ts';
import { agentUrl, consent, namedRequest, notManagedRule, specFields, specRule, topics } from './fields.ts';
import type { Waiters } from './waiters.ts';

/** Maximum number of nodes for which a refusal says why they cannot take an agent: the refusal is kept in the log. */
const refusalsMax = 64;
/** Maximum number of agents for which an answer explains the placement: with many nodes, more would not fit a frame. */
const explainedMax = 32;
const placedWithinMs = 2_000;
const movedWithinMs = 10_000;

function isJson(config: string): boolean {
  try {
    JSON.parse(config);
    return true;
  } catch {
    return false;
  }
}

const deployFields = {
  ...specFields,
  ...namedRequest,
  name: optional(
    described(Id, 'name of one agent; several are called `name-1`, `name-2`, …; the type and a number when omitted'),
  ),
  count: between(1, limits.deployCountMax),
  isolation: optional(
    Type.Enum([...isolations], {
      description: 'of a `worker`: a thread for each `agent`, or threads that the agents of the `type` share',
    }),
  ),
  idsKeptMs: optional(
    between(
      idsKeptMsRange.min,
      idsKeptMsRange.max,
      'how long all agents of the type know a task id that a caller chose, with its result; 24 hours for a new type',
    ),
  ),
  preferredContainer: optional(textUpTo(256)),
  protocol: optional(
    Type.Enum(['conclave', 'earlier'], {
      description: 'of `remote` agents: only containers of this protocol get them',
    }),
  ),
  config: optional(
    where(text(), (json) => json.length <= configBytesMax && isJson(json), `JSON of at most ${configBytesMax} bytes`),
  ),
  /** Log index of the plan that the deployment follows. It is refused if a later decision affects plans. */
  plan: optional(whole()),
};

const deployRule = (deployment: Deployment): string | undefined =>
  deployment.isolation !== undefined && !isThread(deployment)
    ? `isolation: ${isolations.join(' or ')}, of a module for worker threads`
    : specRule(deployment, deployment.name);

const Changed = typed<{ agent: AgentView }>();
export const OneAgent = Type.Object({ agent: AgentAnswer });

export const agentOperations = {
  agents: defineOperation({
    kind: 'query',
    runsOn: 'self',
    /** `topic`: lists only its subscribers. */
    input: { ...pageFields, topic: optional(text()) },
    output: typed<AgentView[]>(),
  }),
  /** Without a consistency, the entry node answers if it knows the agent. */
  agent: defineOperation({
    kind: 'query',
    runsOn: 'host',
    input: { agent: Id },
    output: typed<AgentView>(),
    route: {
      method: 'GET',
      url: agentUrl,
      summary: 'Returns one agent',
      answer: AgentAnswer,
      errors: ['agentUnknown'],
      ...anyConsistency,
    },
  }),
  explain: defineOperation({
    kind: 'query',
    input: { agent: Id, ...leaderOnly },
    output: typed<ExplanationView>(),
    route: {
      method: 'GET',
      url: `${agentUrl}/explain`,
      summary: 'Explains why an agent is on its node, or on none',
      description: 'The leader answers. `now` is the decision if the agent were placed now, with every node.',
      answer: ExplanationAnswer,
      errors: ['agentUnknown'],
      ...fromLeader,
    },
  }),
  deploy: defineOperation({
    isNewWork: true,
    kind: 'command',
    input: deployFields,
    rule: deployRule,
    output: typed<{ agents: AgentView[] }>(),
  }),
  delete: defineOperation({
    kind: 'command',
    input: { agent: Id, ...consent },
    output: Type.Object({ agent: text() }),
    route: {
      method: 'DELETE',
      url: agentUrl,
      summary: 'Deletes an agent and its state',
      description:
        'Answers once at least half of the holders refuse a host that has not heard of the deletion. Then the name is free.',
      query: ['force'],
      errors: ['agentUnknown', 'workUnfinished', 'agentSealed', 'siteUnreachable', 'siteRefuses'],
    },
  }),
  /** Without `target` and `container`, a remote agent moves to any other registrant. */
  migrate: defineOperation({
    kind: 'command',
    input: {
      agent: Id,
      target: optional(Id),
      container: optional(textUpTo(256)),
      reason: optional(textUpTo(256)),
      wait: optional(flag('`false`: answers at once, and not when the agent has moved')),
    },
    rule: ({ target, container }) => (target !== undefined && container !== undefined ? 'container' : undefined),
    output: Changed,
  }),
  cancelMigration: defineOperation({
    kind: 'command',
    input: {
      agent: Id,
      unseal: optional(
        flag('`false`: only cancels a move. A copy that is `sealed` stays so, and the answer is `agentSealed`'),
      ),
    },
    output: Changed,
    route: {
      method: 'DELETE',
      url: `${agentUrl}/migration`,
      summary: 'Cancels a move, unless the agent already switches',
      description:
        'Also runs a copy that is `sealed` for a move to or from a site that can no longer end, unless `unseal` is `false`.',
      query: ['unseal'],
      answer: OneAgent,
      errors: ['agentUnknown', 'migrationUnknown', 'migrationSwitched', 'agentSealed'],
    },
  }),
  setTopics: defineOperation({
    kind: 'command',
    input: { agent: Id, topics: topics('the topics from now on; `[]` for none') },
    rule: ({ agent }) => notManagedRule('agent', agent),
    output: Changed,
    route: {
      method: 'PUT',
      url: `${agentUrl}/topics`,
      summary: "Replaces an agent's topics",
      description:
        'Answers once the log has the topics. A host that has not applied the change yet still sends by the old ones.',
      body: ['topics'],
      isBodyOpen: true,
      answer: OneAgent,
      errors: ['agentUnknown', 'agentAtSite', 'agentSealed'],
    },
  }),
  /** Accepts the loss of state, if the surviving replica is still at the step that the operator saw. */
  recoverAgent: defineOperation({
    kind: 'command',
    input: { agent: Id, from: optional(Id), epoch: whole(), sequence: whole() },
    output: typed<Omit<AgentLoss, 'index'> & { agent: string; waits?: FenceView | undefined; text: string }>(),
  }),
};

type Handle = Handlers<typeof agentOperations>;
type Parts = Kernel & { waiters: Waiters };

export function agentHandlers(parts: Parts): Handle {
  const { state, log, agents } = parts;
  const { views } = agents;
  return {
    agents: (asked) => views.agents(asked),
    agent: ({ agent }) => views.ofModules.agent(agent) ?? views.agent(agent) ?? agentErrors.agentUnknown({ agent }),
    explain: ({ agent }) =>
      views.ofModules.explain(agent) ?? views.explain(agent) ?? agentErrors.agentUnknown({ agent }),
    deploy: deploy(parts),
    delete: deleteAgent(parts),
    migrate: migrate(parts),
    cancelMigration: ({ agent }, { propose }) =>
      propose({ kind: 'migrationCancel', agent }, () => changed(parts, agent)),
    setTopics({ agent, topics }, { by, done, propose }) {
      // The other side of the move may have the agent's record already, and would run it without these topics.
      if (state.agents.get(agent)?.sealedFor === undefined || topics.length === 0)
        return propose({ kind: 'agentTopics', agent, topics: [...topics] }, () => changed(parts, agent));
      conclude(log, agentErrors.agentSealed({ agent }), by, (result) =>
        done(result.ok ? outcomeOf(changed(parts, agent)) : result),
      );
    },
    recoverAgent: recover(parts),
  };
}

/** The agent after a command that took effect. Another command may have deleted it since. */
function changed({ agents }: Kernel, id: string): { agent: AgentView } | ConclaveError {
  const agent = agents.views.agent(id);
  return agent === undefined ? errors.outcomeUnknown({ what: 'migration' }) : { agent };
}

const deploy =
  (parts: Parts): Handle['deploy'] =>
  (input, { by, done }) => {
    const { state, log, agents, waiters } = parts;
    const onResult = (result: Result): void => {
      if (!result.ok) return done(result);
      waiters.whenSettled(result.agents, 0, placedWithinMs, () => {
        const views = result.agents.flatMap((agent) => agents.views.agent(agent) ?? []);
        const shown = views.length <= explainedMax ? views : views.map((view) => ({ ...view, decision: undefined }));
        done({ ok: true, result: { agents: shown } });
      });
    };
    // A repeated request is not checked again: the log knows which agents it created.
    const before = findDuplicateRequest(state.requests, input);
    const refused = before === undefined ? whyNotDeployed(parts, input) : before.error;
    if (refused !== undefined) return conclude(log, refused, by, onResult);
    const { builtin, name, ...deployment } = withKeptSource(state, input, log.proposedDrafts());
    const draft = {
      ...deployment,
      kind: 'agentsCreate' as const,
      by,
      name: input.count === 1 ? name : undefined,
      base: name ?? input.agentType,
    };
    agents.codeProposals.propose(draft, builtin === true, onResult);
  };

function whyNotDeployed({ state, agents }: Kernel, deployment: Deployment): ConclaveError | undefined {
  const why = whyNoDeployment(state, deployment);
  if (why !== undefined) return why;
  const wanted = agentToPlace(state, deployment);
  const decision = agents.preview(wanted);
  const mayPreempt = deployment.preempts === true && mayFitByPreemption(state, wanted);
  const mayWait = deployment.together === true && mayHaveCapacity(state, wanted);
  if (decision.node !== undefined || mayPreempt || mayWait) return undefined;
  const refusals = (decision.containers ?? decision).rejected.slice(0, refusalsMax);
  return agentErrors.agentUnplaceable({ agent: wanted.id, refusals, ...(wanted.remote && { remote: true }) });
}

const deleteAgent =
  ({ state, log, agents, waiters }: Parts): Handle['delete'] =>
  ({ agent, force, along }, { by, done }) => {
    const onResult = (result: Result): void => {
      const answer = () => done(result.ok ? { ok: true, result: { agent } } : result);
      const endIndex = state.deletedAgents.get(agent)?.index;
      if (endIndex === undefined) return answer();
      // An earlier deletion may have removed the record. The name stays taken until the deleted agent is fenced.
      if (result.ok ? endIndex <= result.index : result.error.code === 'agentUnknown')
        waiters.whenGone(agent, endIndex, answer);
      else answer();
    };
    // Another request has deleted the agent, which is not gone yet.
    if (state.deletedAgents.has(agent) && !state.agents.has(agent)) return conclude(log, undefined, by, onResult);
    agents.guard.propose({ kind: 'agentDelete', agent, by }, { force, along }, onResult);
  };

const migrate =
  (parts: Parts): Handle['migrate'] =>
  (input, { by, done }) => {
    const { state, log, agents, waiters } = parts;
    const { agent, wait, reason = 'moved by an operator' } = input;
    const move = moveAsked(state, input);
    const { isThere = false, underWay = undefined } = 'to' in move ? move : {};
    const onResult = (result: Result): void => {
      if (!result.ok) return done(result);
      const since = underWay ?? result.index;
      const answer = (): void => {
        const now = changed(parts, agent);
        const end = 'agent' in now ? now.agent.migrationEnd : undefined;
        done(outcomeOf(end?.since === since ? agentErrors.migrationFailed({ agent, reason: end.reason }) : now));
      };
      if (isThere || wait === false) answer();
      else waiters.whenSettled([agent], since - 1, movedWithinMs, answer);
    };
    const end = (error?: ConclaveError): void => conclude(log, error, by, onResult);
    if (!('to' in move)) return end(move);
    if (isThere || underWay !== undefined) return end();
    const refused = agents.manager.term.scheduler.migrate(move.agent, { to: move.to, reason }, by, onResult);
    if (refused !== undefined) end(refused);
  };

interface MoveAsked {
  agent: AgentRecord;
  to: MoveOrder['to'];
  /** The agent is where the operator wants it. */
  isThere: boolean;
  /** Log index at which a move to that place began, if one is under way. */
  underWay: number | undefined;
}

/** Reads where an operator wants an agent: on a node, in a placement target, or in any such target but its present one. */
function moveAsked(
  state: ClusterState,
  { agent: id, target, container }: Parameters<Handle['migrate']>[0],
): MoveAsked | ConclaveError {
  const agent = state.agents.get(id);
  if (agent === undefined) return agentErrors.agentUnknown({ agent: id });
  const { migration, remote } = agent;
  const placement = agent.gaveWay === undefined && agent.placement?.lost === undefined ? agent.placement : undefined;
  const move = (to: MoveOrder['to'], isThere: boolean, isUnderWay: boolean): MoveAsked => ({
    agent,
    to,
    isThere,
    underWay: isUnderWay ? migration?.since : undefined,
  });
  if (target !== undefined) {
    if (!state.members.has(target)) return errors.nodeUnknown({ node: target });
    return move(target, placement?.host === target, migration?.target === target);
  }
  if (remote === undefined)
    return agentErrors.containerNotEligible({ agent: id, reason: 'it is not remote, so name a node' });
  if (container === undefined) {
    const leaves = migration !== undefined && migration.registrant !== agent.active?.registrant;
    return move({ not: placement?.registrant ?? '' }, false, leaves);
  }
  const found = state.placementTargets.find(container);
  if (found instanceof Error) return found;
  const only = found.id;
  return move({ only }, placement?.registrant === only, migration?.registrant === only);
}
const recover =
  ({ state, log, agents }: Kernel): Handle['recoverAgent'] =>
  ({ agent: id, from, epoch, sequence }, { by, done, propose }) => {
    const { holders, lossDelay } = agents.manager.term;
    const agent = state.agents.get(id);
    const refuse = (error: ConclaveError): void =>
      conclude(log, error, by, (result) => {
        // An earlier attempt of the same command took effect, but its answer was lost.
        const loss = result.ok ? state.agents.get(id)?.loss : undefined;
        if (loss !== undefined) done({ ok: true, result: { agent: id, ...loss, text: lostText(loss) } });
        else done(result.ok ? refusal(errors.outcomeUnknown({ what: 'recovery' })) : result);
      });
    if (agent === undefined) return refuse(agentErrors.agentUnknown({ agent: id }));
    const stuck = holders.stuck(agent);
    if (stuck === undefined || agent.active === undefined) return refuse(agentErrors.agentNotStuck({ agent: id }));
    const chosen = from === undefined ? stuck.survivors[0] : stuck.survivors.find(({ node }) => node === from);
    if (chosen?.epoch !== epoch || chosen.sequence !== sequence) {
      const now = chosen === undefined ? 'none that answers' : `${chosen.epoch}:${chosen.sequence} at ${chosen.name}`;
      return refuse(agentErrors.checkpointChanged({ agent: id, now }));
    }
    const { missing, last } = stuck;
    const loss = {
      from: chosen.node,
      epoch,
      sequence,
      missing: missing.map(({ node }) => node),
      lost: last?.epoch === epoch ? Math.max(0, last.sequence - sequence) : undefined,
      ...(last?.epoch === epoch && { knownAgeMs: last.ageMs, idleMs: last.idleMs }),
    };
    propose({ kind: 'agentRecover', agent: id, active: agent.active.epoch, ...loss, after: agent.loss?.index }, () => {
      const now = state.agents.get(id);
      const waits = now && lossDelay.of(now);
      return { agent: id, ...loss, waits, text: lostText(loss) + (waits === undefined ? '' : `; ${waits.text}`) };
    });
  };
