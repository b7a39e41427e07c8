import { rejectedText } from '../../../strategies/rejections.ts';
import type { ModuleErrorCode } from '../../kernel/declared.ts';

/**
 * Definition of an error that a user, an operator or another node can get. Each module has a table like the one below.
 * `docs/errors.md` lists the same codes; a test compares the two.
 */
export interface ErrorDescription {
  /** HTTP status of the answer; 0 for errors that never reach HTTP. */
  status: number;
  /** When the error occurs, in a few words: for the OpenAPI document and `conclave api`. */
  meaning: string;
}

interface ErrorDefinition<D> extends ErrorDescription {
  /** Message that says what was wrong, what remains unchanged, and what to do next. */
  text: (details: D) => string;
}

export interface Refusal {
  node: string;
  name: string;
  reason: string;
  /** Change that would make the node eligible. */
  hint?: string;
}

const define = <D>(status: number, meaning: string, text: (details: D) => string): ErrorDefinition<D> => ({
  status,
  meaning,
  text,
});

export { define as defineError };

const definitions = {
  // Authentication.
  tokenMissing: define<Record<string, never>>(
    401,
    'the request has no bearer token',
    () => 'The request has no bearer token. Nothing was changed. Send "Authorization: Bearer $(conclave token)".',
  ),
  tokenInvalid: define<{ reason: string }>(
    401,
    'the token is expired, forged or meant for something else',
    (d) => `The bearer token is not valid: ${d.reason}. Nothing was changed. Get a new one with "conclave token".`,
  ),
  roleForbids: define<{ name: string; role: string | null; needed: string; right?: string }>(
    403,
    "the token's role and rights do not allow the request",
    (d) =>
      `The token "${d.name}" has ${d.role === null ? 'no role' : `the role ${d.role}`}, and this request needs ${d.needed}` +
      `${d.right ? ` or the right ${d.right}` : ''}. Nothing was changed. Use a token from "conclave token ` +
      `${d.right === 'register' ? '--register <name>' : d.right ? `--right ${d.right}` : `--role ${d.needed}`}".`,
  ),
  originForbidden: define<{ origin: string }>(
    403,
    'pages of that origin may not use MCP',
    (d) =>
      `Pages of "${d.origin}" may not use this node. Nothing was changed. Add the origin to CONCLAVE_CORS_ORIGINS.`,
  ),
  scopeForbids: define<{ name: string; scope: string }>(
    403,
    'the token is for another agent or type',
    (d) =>
      `The token "${d.name}" is valid only for ${d.scope}. Nothing was changed. Name that in the request, or use another token.`,
  ),
  // Requests.
  routeUnknown: define<{ method: string; path: string }>(
    404,
    'there is no such method and path',
    (d) => `There is no route ${d.method} ${d.path}. Nothing was changed. "conclave api" lists the routes.`,
  ),
  methodNotAllowed: define<{ method: string; path: string; allowed: readonly string[] }>(
    405,
    'the path has only the methods in the header `Allow`',
    (d) =>
      `${d.path} does not support ${d.method}, only ${d.allowed.join(', ')}. Nothing was changed. "conclave api" lists the routes.`,
  ),
  bodyMalformed: define<{ reason: string }>(
    400,
    'the request does not have the expected form',
    (d) => `The request cannot be read: ${d.reason}. Nothing was changed. Correct it and send it again.`,
  ),
  requestIncomplete: define<{ withinMs: number }>(
    408,
    'the request did not arrive completely in time; it may be sent again',
    (d) => `The request did not arrive completely within ${d.withinMs} ms. Nothing was changed. Send it again.`,
  ),
  bodyTooLarge: define<{ what: string; bytesMax: number }>(
    413,
    'the request, its payload or its source is too large',
    (d) => `The ${d.what} is larger than ${d.bytesMax} bytes. Nothing was changed. Send less at a time.`,
  ),
  answerTooLarge: define<{ bytesMax: number }>(
    422,
    'the answer is too large to travel between nodes',
    (d) =>
      `The answer has more than ${d.bytesMax} bytes, which nodes do not forward to each other. Nothing was changed. ` +
      'Send the request to the leader (header x-conclave-leader), or read with "consistency=stale".',
  ),
  stateTooLargeToTell: define<{ agent: string; bytes: number; bytesMax: number }>(
    422,
    "the agent's state is too large for an answer",
    (d) =>
      `The state of agent "${d.agent}" has ${d.bytes} bytes, and an answer can have at most ${d.bytesMax}. Nothing was changed. ` +
      'Send the agent a task that returns the part you need.',
  ),
  agentUnknown: define<{ agent: string }>(
    404,
    'there is no agent of that name',
    (d) => `There is no agent "${d.agent}". Nothing was changed. "conclave status" lists the agents.`,
  ),
  workUnfinished: define<{ lost: string; losses?: object }>(
    409,
    'the deletion would lose unfinished runs or tasks, undelivered messages or forks',
    (d) =>
      `The deletion would lose ${d.lost}. Nothing was changed. ` +
      'Let the work end or cancel it, or confirm the loss with --yes ("force=true" in the API).',
  ),
  agentExists: define<{ agent: string }>(
    409,
    'the name of the new agent is taken',
    (d) => `There is already an agent "${d.agent}". Nothing was changed. Choose another name or delete that one.`,
  ),
  clusterPaused: define<{ reason: string }>(
    409,
    'a restored cluster gets no new agents until it is resumed',
    (d) => `The request is refused, because ${d.reason}. Nothing was changed.`,
  ),
  agentPaused: define<{ agent: string; reason: string }>(
    409,
    'a restored agent waits for its resumption, or for a secret',
    (d) => `Agent "${d.agent}" takes no tasks or new code, because ${d.reason}. Nothing was changed.`,
  ),
  restoreRefused: define<{ reason: string; advice?: string }>(
    409,
    'a step of a restore does not fit the cluster',
    (d) =>
      `The cluster refused a step of the restore: ${d.reason}. No agent has started from this step. ${d.advice ?? 'Remove the cause and restore again.'}`,
  ),
  agentsTooMany: define<{ agentsMax: number }>(
    409,
    'the cluster has its maximum number of agents',
    (d) => `The cluster has reached its limit of ${d.agentsMax} agents. Nothing was changed. Delete some first.`,
  ),
  groupUnknown: define<{ group: string }>(
    404,
    'there is no group of that name',
    (d) => `There is no group "${d.group}". Nothing was changed. "conclave groups" lists them.`,
  ),
  groupChanged: define<{ group: string; ifReplicas: number; replicas: number }>(
    412,
    'the group has another number of agents than the request says, and would lose some',
    (d) =>
      `Group "${d.group}" should have ${d.replicas} agents by now, not ${d.ifReplicas} as the request expects. Nothing was ` +
      'changed, because more agents could be deleted than you agreed to. See "conclave groups" and decide again.',
  ),
  typeUnknown: define<{ type: string }>(
    404,
    'no code was deployed for that agent type',
    (d) =>
      `There is no agent type "${d.type}". Nothing was changed. Deploy it from its folder: "conclave deploy <folder>".`,
  ),
  typeUpgrading: define<{ type: string }>(
    409,
    "another version of the type's code is being rolled out",
    (d) =>
      `Another version of type "${d.type}" is being rolled out. Nothing was changed. ` +
      `"conclave type ${d.type}" shows its progress; wait until it ends, or cancel it with "conclave upgrade ${d.type} --cancel".`,
  ),
  typeUnchanged: define<{ type: string; version: number }>(
    409,
    'all agents of the type run that code already',
    (d) =>
      `All agents of type "${d.type}" run this code already (version ${d.version}). Nothing was changed. Change the code first.`,
  ),
  rolloutUnknown: define<{ type: string }>(
    409,
    'there is no rollout that could be rolled back',
    (d) =>
      `Type "${d.type}" has no rollout that could be cancelled. Nothing was changed. ` +
      `"conclave type ${d.type}" shows how the last rollout ended.`,
  ),
  versionUnknown: define<{ type: string }>(
    409,
    'no earlier version is kept',
    (d) =>
      `No earlier version of type "${d.type}" is kept. Nothing was changed. ` +
      'Upgrade from a folder with the code that you want.',
  ),
  versionsTooMany: define<{ type: string; max: number }>(
    409,
    'the agents of the type run as many versions of its code as are kept',
    (d) =>
      `The agents of type "${d.type}" run, or may return to, ${d.max} versions of its code, which is the limit. ` +
      'Nothing was changed. Upgrade all agents to one version, or delete those that have the oldest one or keep failing.',
  ),
  strategyUnknown: define<{ strategy: string; known: readonly string[] }>(
    422,
    'there is no placement strategy of that name',
    (d) =>
      `There is no strategy "${d.strategy}". Nothing was changed. Choose one of ${d.known.join(', ')}, or combine several with weights, such as least_loaded=0.7,affinity_based=0.3.`,
  ),
  agentUnplaceable: define<{ agent: string; refusals: readonly Refusal[]; remote?: true }>(
    422,
    'no node, or no container for a remote agent, can take the agent; the details have the reason of each',
    ({ agent, refusals, remote }) => {
      const place = remote ? 'container' : 'node';
      const why = refusals.map((r) => `${r.name}: ${rejectedText(r)}`).join('; ') || `there is no ${place}`;
      return `No ${place} can take agent "${agent}": ${why}. Nothing was changed. Change the requirements or add a ${place}.`;
    },
  ),
  agentPending: define<{ agent: string; reason: string }>(
    409,
    'the agent has not had a node yet, and none can take it now',
    ({ agent, reason }) =>
      `Agent "${agent}" has no node: ${reason}. Nothing was changed. Add a node or free capacity, then send the task ` +
      `again; "conclave explain ${agent}" says what each node lacks.`,
  ),
  nodeUnknown: define<{ node: string; left?: true }>(
    404,
    'there is no node of that name, or it has left the cluster',
    (d) =>
      d.left
        ? `Node "${d.node}" has left the cluster. Nothing was changed. It joins again when it is started.`
        : `There is no node "${d.node}". Nothing was changed. "conclave status" lists the nodes.`,
  ),
  nodeRemoved: define<{ node: string }>(
    410,
    'the node was removed from the cluster for good',
    (d) =>
      `Node "${d.node}" was removed from the cluster for good. Nothing was changed. Its host can join as a new node, with an ` +
      'empty data directory and a new invitation.',
  ),
  tunnelRefused: define<{ reason: string }>(
    424,
    'the proxy opens no tunnel to home',
    (d) =>
      `The proxy opens no tunnel to home (${d.reason}). Nothing was changed. Check the address, the user and the password ` +
      'in CONCLAVE_SITE_PROXY or HTTPS_PROXY, and that the proxy allows CONNECT to this port; NO_PROXY lists exceptions.',
  ),
  relayUnreachable: define<{ reason: string }>(
    424,
    'this node cannot wait at the relay',
    (d) =>
      `The relay cannot be used (${d.reason}). No invitation was made. Start it with "conclave site relay", and give its ` +
      'secret and an address at which the nodes of both clusters reach it.',
  ),
  siteUnknown: define<{ site: string }>(
    404,
    'no living node is on a site of that name',
    (d) => `No running node belongs to site "${d.site}". Nothing was changed. "conclave nodes --json" shows the sites.`,
  ),
  nodeNotEligible: define<{ node: string; reason: string }>(
    409,
    'the chosen node cannot take the agent',
    (d) => `Node "${d.node}" cannot take the agent: ${d.reason}. Nothing was changed. Choose another node.`,
  ),
  containerNotEligible: define<{ agent: string; reason: string }>(
    409,
    'the chosen container, or every other one, cannot take the remote agent',
    (d) =>
      `Agent "${d.agent}" cannot move: ${d.reason}. Nothing was changed. "conclave containers" lists the containers.`,
  ),
  cannotLead: define<{ node: string; reason: string }>(
    409,
    'the chosen node does not vote, is being drained, is far behind or does not answer',
    (d) =>
      `Node "${d.node}" cannot lead now: it ${d.reason}. The leader stays the same. "conclave nodes" shows which nodes vote.`,
  ),
  agentBusyMoving: define<{ agent: string }>(
    409,
    'the agent is being placed at this moment',
    (d) => `Agent "${d.agent}" is being placed right now. Nothing was changed. Try again in a moment.`,
  ),
  forkUnknown: define<{ agent: string; fork: string }>(
    404,
    'the agent has no such fork',
    (d) => `Agent "${d.agent}" has no fork "${d.fork}". Nothing was changed. "conclave forks ${d.agent}" lists them.`,
  ),
  forkOutOfReach: define<{ agent: string; fork: string; keepers: readonly string[] }>(
    503,
    'no reachable node has the fork',
    (d) =>
      `No reachable node has fork "${d.fork}" of agent "${d.agent}". Nothing was changed. ` +
      `Start a node that keeps it (${d.keepers.join(', ')}) and ask again.`,
  ),
  migrationUnknown: define<{ agent: string }>(
    409,
    'the agent is not being moved: there is nothing to cancel',
    (d) =>
      `Agent "${d.agent}" is not being moved to another node. Nothing was changed. ` +
      `"conclave agent ${d.agent}" shows where it is, and how its last move ended.`,
  ),
  agentNotStuck: define<{ agent: string }>(
    409,
    'the agent answers, or can be recovered automatically',
    (d) =>
      `Agent "${d.agent}" answers, or enough of its holders may still return. Nothing was changed. ` +
      `Wait: the cluster recovers the agent by itself. "conclave agent ${d.agent}" says if it cannot.`,
  ),
  checkpointChanged: define<{ agent: string; now: string }>(
    409,
    'the named checkpoint no longer exists',
    (d) =>
      `Agent "${d.agent}" does not have the checkpoint that the request names; there is ${d.now}. Nothing was changed. ` +
      `See "conclave agent ${d.agent}" again, and name the checkpoint that it shows.`,
  ),
  migrationSwitched: define<{ agent: string; target: string }>(
    409,
    'the agent has moved already: it is too late to cancel',
    (d) =>
      `Agent "${d.agent}" has already moved to "${d.target}". Nothing was changed. ` +
      'Wait until it answers there, then move it back.',
  ),
  migrationFailed: define<{ agent: string; reason: string }>(
    409,
    'a move was cancelled or could not be prepared',
    (d) =>
      `The move of agent "${d.agent}" ended before the agent answered on the target: ${d.reason}. Its state is ` +
      `unchanged. "conclave agent ${d.agent}" shows where it is; move it again, or to another node.`,
  ),
  planOutdated: define<{ version: number; index: number }>(
    409,
    'agents, nodes or drains have changed since the plan was made',
    (d) =>
      `The plan was made at log index ${d.version}, and the cluster has changed since then, at index ${d.index}. ` +
      'Nothing was changed. Make a new plan with "conclave plan", review it, and apply that one.',
  ),
  // Availability of the cluster.
  leaderUnknown: define<Record<string, never>>(
    503,
    'no leader can be reached',
    () =>
      'This node cannot reach a leader of the cluster. Nothing was changed. Send the request again in a moment, or read ' +
      'with "consistency=stale"; "conclave status" shows which nodes are missing.',
  ),
  notLeader: define<{ leader: string }>(
    503,
    'only the leader does this, and this node does not lead',
    (d) => `This node does not lead (leader: ${d.leader || 'unknown'}). Nothing was changed. Send the request again.`,
  ),
  notMember: define<Record<string, never>>(
    503,
    'the node is not a member of a cluster yet',
    () =>
      'This node is not a member of a cluster yet. Nothing was changed. Wait for /health/ready or ask another node.',
  ),
  nodeEnding: define<Record<string, never>>(
    503,
    'the node is stopping',
    () => 'This node is shutting down. Nothing was changed. Ask another node.',
  ),
  /** `retryAfterMs`: time until there may be room, where that can be estimated. */
  backlogFull: define<{ what: string; max: number; retryAfterMs?: number }>(
    429,
    'a queue is at its limit',
    (d) => `A limit is reached: at most ${d.max} ${d.what}. Nothing was changed. Send the request again in a moment.`,
  ),
  /** `why`: what keeps the agent or node from answering, where that is known. */
  deadlineExceeded: define<{ what: string; ttlMs: number; why?: string }>(
    504,
    'no answer in time; the same id may be sent again, and takes effect once',
    (d) =>
      `${d.what} was not answered within ${d.ttlMs} ms${d.why === undefined ? '' : `: ${d.why}`}. Whether it took effect is unknown. ` +
      'Send it again with the same id: it takes effect once. Tasks can get more time with --ttl-ms, or ttl_ms in the API.',
  ),
  outcomeUnknown: define<{ what: string }>(
    504,
    'a command took effect once or not at all, and this cannot be determined any more',
    (d) =>
      `It is no longer known whether the ${d.what} took effect. If so, it did only once. ` +
      'Check the present state, then decide whether to send it again.',
  ),
  /** `why`: what keeps the agent from answering, where that is known. */
  agentNotReady: define<{ agent: string; why?: string }>(
    503,
    'the agent is starting or being recovered',
    (d) =>
      `Agent "${d.agent}" ${d.why === undefined ? 'is not running yet or is being recovered' : `does not answer: ${d.why}`}. ` +
      'Nothing was changed. Send it again in a moment.',
  ),
  taskFailed: define<{ agent: string; task: string; reason: string; cause?: { code: string } }>(
    422,
    'the agent refused the task, or its state or result would be too large; its state is unchanged',
    (d) =>
      `Agent "${d.agent}" refused task "${d.task}": ${d.reason}. Its state is unchanged. ` +
      'Correct the task and send it under a new id.',
  ),
  taskUnknown: define<{ agent: string; task: string }>(
    404,
    'the agent has no such task that waits, runs or is dead-lettered',
    (d) =>
      `Agent "${d.agent}" has no task "${d.task}" that waits, runs or is dead-lettered. Nothing was changed. ` +
      `"conclave tasks ${d.agent}" lists them.`,
  ),
  taskOver: define<{ agent: string; task: string }>(
    409,
    'the task is done and cannot be cancelled',
    (d) =>
      `Task "${d.task}" of agent "${d.agent}" has ended and cannot be cancelled. Its result is kept. ` +
      'Send the task again under the same id to read it.',
  ),
  taskCancelled: define<{ agent: string; task: string }>(
    409,
    'the task was cancelled without an effect, and will not be done under this id',
    (d) =>
      `Task "${d.task}" of agent "${d.agent}" was cancelled. It had no effect, and its id cannot be used again. ` +
      'To do the task after all, send it under a new id.',
  ),
  idReused: define<{ id: string; what: string }>(
    422,
    'the `Idempotency-Key` or task id was sent before with other content',
    (d) =>
      `The id "${d.id}" belongs to ${d.what} with other content. Nothing was changed. ` +
      'Give this request another id; a request that is sent again must have the same content.',
  ),
  taskSetAside: define<{ agent: string; task: string; tries: number; reason: string }>(
    422,
    'the task kept crashing the agent and is dead-lettered; it waits for an operator',
    (d) =>
      `Task "${d.task}" crashed agent "${d.agent}" ${d.tries === 1 ? 'again' : `${d.tries} times`} and was dead-lettered: ${d.reason}. ` +
      `The agent's state is unchanged, and the agent keeps running. Correct its code, then run "conclave tasks ${d.agent} --retry ${d.task}", or drop the task with --cancel.`,
  ),
  resultDropped: define<{ agent: string; task: string }>(
    410,
    'the agent did the task before; its result is no longer kept, and it was not done again',
    (d) =>
      `Agent "${d.agent}" did task "${d.task}" before, and the result is no longer kept. ` +
      "The task was not done again. Read the agent's state instead, and repeat requests sooner.",
  ),
  agentSealed: define<{ agent: string }>(
    409,
    'a move of the agent between home and a site has not ended',
    (d) =>
      `A move of agent "${d.agent}" between home and a site has not ended. Nothing was changed. ` +
      `"conclave agent ${d.agent}" shows what it waits for.`,
  ),
  // Messages between nodes, and internal errors.
  messageInvalid: define<{ reason: string }>(
    0,
    'a message of another node was dropped',
    (d) => `A message was dropped: ${d.reason}. State unchanged.`,
  ),
  messageTooLarge: define<{ type: string; bytes: number; bytesMax: number }>(
    0,
    'a message to another node was not sent',
    (d) => `A ${d.type} message of ${d.bytes} bytes was not sent, at most ${d.bytesMax} are allowed. State unchanged.`,
  ),
  commandInvalid: define<{ reason: string }>(
    409,
    'the log refused a decision because the state had changed',
    (d) => `The cluster rejected the change: ${d.reason}. Nothing was changed. See "conclave status" and try again.`,
  ),
  internal: define<{ reason: string }>(
    500,
    'an error of the node itself; see its log',
    (d) => `Internal error of the node: ${d.reason}. Whether the request took effect is unknown. See the node's log.`,
  ),
};

export type ErrorCode = keyof typeof definitions | ModuleErrorCode;

/** Statuses whose errors have no stack: Too Many Requests, Service Unavailable and Gateway Timeout. */
const temporaryStatuses: ReadonlySet<number> = new Set([429, 503, 504]);

/** An error from the table: `code` is stable, `message` is for people, `details` for programs. */
export class ConclaveError extends Error {
  readonly code: ErrorCode;
  readonly status: number;
  readonly details: Record<string, unknown>;

  constructor(code: ErrorCode, status: number, message: string, details: Record<string, unknown>) {
    // Timeouts and overload come in masses when a node is short of time, and their stack would be most of their cost.
    const { stackTraceLimit } = Error;
    if (temporaryStatuses.has(status)) Error.stackTraceLimit = 0;
    super(message);
    Error.stackTraceLimit = stackTraceLimit;
    this.name = 'ConclaveError';
    this.code = code;
    this.status = status;
    this.details = details;
  }
}

type Factories<Table> = {
  [Code in keyof Table]: ErrorDescription &
    ((details: Table[Code] extends ErrorDefinition<infer D> ? D : never) => ConclaveError);
};

/** Makes one factory per code, as in `errors.agentUnknown({ agent })`. */
export const defineErrors = <Table extends Record<string, ErrorDefinition<never>>>(table: Table): Factories<Table> =>
  Object.fromEntries(
    Object.entries(table).map(([code, { status, meaning, text }]) => {
      const make = (details: never) => new ConclaveError(code as ErrorCode, status, text(details), details);
      return [code, Object.assign(make, { status, meaning })];
    }),
  ) as Factories<Table>;

export const errors = defineErrors(definitions);

/** The HTTP status of one of the errors above; 0 for others. `Registry.statusOf` knows those of modules, too. */
export const statusOf = (code: ErrorCode): number => errors[code as keyof typeof errors]?.status ?? 0;

/** Serialized form of an error, for streams and HTTP. */
export interface ErrorBody {
  code: ErrorCode;
  message: string;
  details: Record<string, unknown>;
}

export function toErrorBody(error: unknown): ErrorBody {
  const known = error instanceof ConclaveError ? error : errors.internal({ reason: String(error) });
  return { code: known.code, message: known.message, details: known.details };
}

/** The outcome of an operation that failed with this error. */
export const refusal = (error: unknown): { ok: false; error: ErrorBody } => ({
  ok: false,
  error: toErrorBody(error),
});
