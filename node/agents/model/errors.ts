import { rejectedText } from '../../../strategies/rejections.ts';
import {
  ConclaveError,
  defineError,
  defineErrors,
  type ErrorBody,
  type ErrorDescription,
  errors,
} from '../../kernel/model/errors.ts';

export interface Refusal {
  node: string;
  name: string;
  reason: string;
  /** Change that would make the node eligible. */
  hint?: string;
}

export const agentErrors = defineErrors({
  stateTooLargeToTell: defineError<{ agent: string; bytes: number; bytesMax: number }>(
    422,
    "the agent's state is too large for an answer",
    (d) =>
      `The state of agent "${d.agent}" has ${d.bytes} bytes, and an answer can have at most ${d.bytesMax}. Nothing was changed. ` +
      'Send the agent a task that returns the part you need.',
  ),
  agentUnknown: defineError<{ agent: string }>(
    404,
    'there is no agent of that name',
    (d) => `There is no agent "${d.agent}". Nothing was changed. "conclave status" lists the agents.`,
  ),
  workUnfinished: defineError<{ lost: string; losses?: object }>(
    409,
    'the deletion would lose unfinished runs or tasks, undelivered messages or forks',
    (d) =>
      `The deletion would lose ${d.lost}. Nothing was changed. ` +
      'Let the work end or cancel it, or confirm the loss with --yes ("force=true" in the API).',
  ),
  agentExists: defineError<{ agent: string }>(
    409,
    'the name of the new agent is taken',
    (d) => `There is already an agent "${d.agent}". Nothing was changed. Choose another name or delete that one.`,
  ),
  clusterPaused: defineError<{ reason: string }>(
    409,
    'a restored cluster gets no new agents until it is resumed',
    (d) => `The request is refused, because ${d.reason}. Nothing was changed.`,
  ),
  agentPaused: defineError<{ agent: string; reason: string }>(
    409,
    'a restored agent waits for its resumption, or for a secret',
    (d) => `Agent "${d.agent}" takes no tasks or new code, because ${d.reason}. Nothing was changed.`,
  ),
  agentsTooMany: defineError<{ agentsMax: number }>(
    409,
    'the cluster has its maximum number of agents',
    (d) => `The cluster has reached its limit of ${d.agentsMax} agents. Nothing was changed. Delete some first.`,
  ),
  groupUnknown: defineError<{ group: string }>(
    404,
    'there is no group of that name',
    (d) => `There is no group "${d.group}". Nothing was changed. "conclave groups" lists them.`,
  ),
  groupChanged: defineError<{ group: string; ifReplicas: number; replicas: number }>(
    412,
    'the group has another number of agents than the request says, and would lose some',
    (d) =>
      `Group "${d.group}" should have ${d.replicas} agents by now, not ${d.ifReplicas} as the request expects. Nothing was ` +
      'changed, because more agents could be deleted than you agreed to. See "conclave groups" and decide again.',
  ),
  typeUnknown: defineError<{ type: string }>(
    404,
    'no code was deployed for that agent type',
    (d) =>
      `There is no agent type "${d.type}". Nothing was changed. Deploy it from its folder: "conclave deploy <folder>".`,
  ),
  typeUpgrading: defineError<{ type: string }>(
    409,
    "another version of the type's code is being rolled out",
    (d) =>
      `Another version of type "${d.type}" is being rolled out. Nothing was changed. ` +
      `"conclave type ${d.type}" shows its progress; wait until it ends, or cancel it with "conclave upgrade ${d.type} --cancel".`,
  ),
  typeUnchanged: defineError<{ type: string; version: number }>(
    409,
    'all agents of the type run that code already',
    (d) =>
      `All agents of type "${d.type}" run this code already (version ${d.version}). Nothing was changed. Change the code first.`,
  ),
  rolloutUnknown: defineError<{ type: string }>(
    409,
    'there is no rollout that could be rolled back',
    (d) =>
      `Type "${d.type}" has no rollout that could be cancelled. Nothing was changed. ` +
      `"conclave type ${d.type}" shows how the last rollout ended.`,
  ),
  versionUnknown: defineError<{ type: string }>(
    409,
    'no earlier version is kept',
    (d) =>
      `No earlier version of type "${d.type}" is kept. Nothing was changed. ` +
      'Upgrade from a folder with the code that you want.',
  ),
  versionsTooMany: defineError<{ type: string; max: number }>(
    409,
    'the agents of the type run as many versions of its code as are kept',
    (d) =>
      `The agents of type "${d.type}" run, or may return to, ${d.max} versions of its code, which is the limit. ` +
      'Nothing was changed. Upgrade all agents to one version, or delete those that have the oldest one or keep failing.',
  ),
  strategyUnknown: defineError<{ strategy: string; known: readonly string[] }>(
    422,
    'there is no placement strategy of that name',
    (d) =>
      `There is no strategy "${d.strategy}". Nothing was changed. Choose one of ${d.known.join(', ')}, or combine several with weights, such as least_loaded=0.7,affinity_based=0.3.`,
  ),
  agentUnplaceable: defineError<{ agent: string; refusals: readonly Refusal[]; remote?: true }>(
    422,
    'no node, or no container for a remote agent, can take the agent; the details have the reason of each',
    ({ agent, refusals, remote }) => {
      const place = remote ? 'container' : 'node';
      const why = refusals.map((r) => `${r.name}: ${rejectedText(r)}`).join('; ') || `there is no ${place}`;
      return `No ${place} can take agent "${agent}": ${why}. Nothing was changed. Change the requirements or add a ${place}.`;
    },
  ),
  agentPending: defineError<{ agent: string; reason: string }>(
    409,
    'the agent has not had a node yet, and none can take it now',
    ({ agent, reason }) =>
      `Agent "${agent}" has no node: ${reason}. Nothing was changed. Add a node or free capacity, then send the task ` +
      `again; "conclave explain ${agent}" says what each node lacks.`,
  ),
  siteUnknown: defineError<{ site: string }>(
    404,
    'no living node is on a site of that name',
    (d) => `No running node belongs to site "${d.site}". Nothing was changed. "conclave nodes --json" shows the sites.`,
  ),
  nodeNotEligible: defineError<{ node: string; reason: string }>(
    409,
    'the chosen node cannot take the agent',
    (d) => `Node "${d.node}" cannot take the agent: ${d.reason}. Nothing was changed. Choose another node.`,
  ),
  containerNotEligible: defineError<{ agent: string; reason: string }>(
    409,
    'the chosen container, or every other one, cannot take the remote agent',
    (d) =>
      `Agent "${d.agent}" cannot move: ${d.reason}. Nothing was changed. "conclave containers" lists the containers.`,
  ),
  agentBusyMoving: defineError<{ agent: string }>(
    409,
    'the agent is being placed at this moment',
    (d) => `Agent "${d.agent}" is being placed right now. Nothing was changed. Try again in a moment.`,
  ),
  forkUnknown: defineError<{ agent: string; fork: string }>(
    404,
    'the agent has no such fork',
    (d) => `Agent "${d.agent}" has no fork "${d.fork}". Nothing was changed. "conclave forks ${d.agent}" lists them.`,
  ),
  forkOutOfReach: defineError<{ agent: string; fork: string; keepers: readonly string[] }>(
    503,
    'no reachable node has the fork',
    (d) =>
      `No reachable node has fork "${d.fork}" of agent "${d.agent}". Nothing was changed. ` +
      `Start a node that keeps it (${d.keepers.join(', ')}) and ask again.`,
  ),
  migrationUnknown: defineError<{ agent: string }>(
    409,
    'the agent is not being moved: there is nothing to cancel',
    (d) =>
      `Agent "${d.agent}" is not being moved to another node. Nothing was changed. ` +
      `"conclave agent ${d.agent}" shows where it is, and how its last move ended.`,
  ),
  agentNotStuck: defineError<{ agent: string }>(
    409,
    'the agent answers, or can be recovered automatically',
    (d) =>
      `Agent "${d.agent}" answers, or enough of its holders may still return. Nothing was changed. ` +
      `Wait: the cluster recovers the agent by itself. "conclave agent ${d.agent}" says if it cannot.`,
  ),
  checkpointChanged: defineError<{ agent: string; now: string }>(
    409,
    'the named checkpoint no longer exists',
    (d) =>
      `Agent "${d.agent}" does not have the checkpoint that the request names; there is ${d.now}. Nothing was changed. ` +
      `See "conclave agent ${d.agent}" again, and name the checkpoint that it shows.`,
  ),
  migrationSwitched: defineError<{ agent: string; target: string }>(
    409,
    'the agent has moved already: it is too late to cancel',
    (d) =>
      `Agent "${d.agent}" has already moved to "${d.target}". Nothing was changed. ` +
      'Wait until it answers there, then move it back.',
  ),
  migrationFailed: defineError<{ agent: string; reason: string }>(
    409,
    'a move was cancelled or could not be prepared',
    (d) =>
      `The move of agent "${d.agent}" ended before the agent answered on the target: ${d.reason}. Its state is ` +
      `unchanged. "conclave agent ${d.agent}" shows where it is; move it again, or to another node.`,
  ),
  planOutdated: defineError<{ version: number; index: number }>(
    409,
    'agents, nodes or drains have changed since the plan was made',
    (d) =>
      `The plan was made at log index ${d.version}, and the cluster has changed since then, at index ${d.index}. ` +
      'Nothing was changed. Make a new plan with "conclave plan", review it, and apply that one.',
  ),
  taskFailed: defineError<{ agent: string; task: string; reason: string }>(
    422,
    'the agent refused the task, or its state or result would be too large; its state is unchanged',
    (d) =>
      `Agent "${d.agent}" refused task "${d.task}": ${d.reason}. Its state is unchanged. ` +
      'Correct the task and send it under a new id.',
  ),
  taskUnknown: defineError<{ agent: string; task: string }>(
    404,
    'the agent has no such task that waits, runs or is dead-lettered',
    (d) =>
      `Agent "${d.agent}" has no task "${d.task}" that waits, runs or is dead-lettered. Nothing was changed. ` +
      `"conclave tasks ${d.agent}" lists them.`,
  ),
  taskOver: defineError<{ agent: string; task: string }>(
    409,
    'the task is done and cannot be cancelled',
    (d) =>
      `Task "${d.task}" of agent "${d.agent}" has ended and cannot be cancelled. Its result is kept. ` +
      'Send the task again under the same id to read it.',
  ),
  taskCancelled: defineError<{ agent: string; task: string }>(
    409,
    'the task was cancelled without an effect, and will not be done under this id',
    (d) =>
      `Task "${d.task}" of agent "${d.agent}" was cancelled. It had no effect, and its id cannot be used again. ` +
      'To do the task after all, send it under a new id.',
  ),
  idReused: defineError<{ id: string; what: string }>(
    422,
    'the `Idempotency-Key` or task id was sent before with other content',
    (d) =>
      `The id "${d.id}" belongs to ${d.what} with other content. Nothing was changed. ` +
      'Give this request another id; a request that is sent again must have the same content.',
  ),
  taskSetAside: defineError<{ agent: string; task: string; tries: number; reason: string }>(
    422,
    'the task kept crashing the agent and is dead-lettered; it waits for an operator',
    (d) =>
      `Task "${d.task}" crashed agent "${d.agent}" ${d.tries === 1 ? 'again' : `${d.tries} times`} and was dead-lettered: ${d.reason}. ` +
      `The agent's state is unchanged, and the agent keeps running. Correct its code, then run "conclave tasks ${d.agent} --retry ${d.task}", or drop the task with --cancel.`,
  ),
  idExpired: defineError<{ agent: string; task: string }>(
    410,
    'an id that carries its time is too old: the agent no longer knows whether the task was done',
    (d) =>
      `The id "${d.task}" was made so long ago that agent "${d.agent}" no longer knows whether that task was done. ` +
      'The task was not run now. Check its effect, and send it under a new id if it is missing. If the id is new, a clock ' +
      'is wrong or was: an id of your own choice does not depend on clocks.',
  ),
  resultDropped: defineError<{ agent: string; task: string }>(
    410,
    'the agent did the task before; its result is no longer kept, and it was not done again',
    (d) =>
      `Agent "${d.agent}" did task "${d.task}" before, and the result is no longer kept. ` +
      "The task was not done again. Read the agent's state instead, and repeat requests sooner.",
  ),
  agentSealed: defineError<{ agent: string }>(
    409,
    'a move of the agent between home and a site has not ended',
    (d) =>
      `A move of agent "${d.agent}" between home and a site has not ended. Nothing was changed. ` +
      `"conclave agent ${d.agent}" shows what it waits for.`,
  ),
});

const known: Readonly<Record<string, ErrorDescription>> = { ...errors, ...agentErrors };

/** Makes an error of its serialized form. One of a feature gets the status 0, which `Registry.statusOf` knows better. */
export const errorFromBody = ({ code, message, details }: ErrorBody): ConclaveError =>
  new ConclaveError(code, known[code]?.status ?? 0, message, details);
