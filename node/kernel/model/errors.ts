import type { ModuleErrorCode } from '../../kernel/declared.ts';

/**
 * Definition of an error that a user, an operator or another node can get. Each module has a table like the one below.
 * `npm run docs` lists them all in the manual.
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
  restoreRefused: define<{ reason: string; advice?: string }>(
    409,
    'a step of a restore does not fit the cluster',
    (d) =>
      `The cluster refused a step of the restore: ${d.reason}. No agent has started from this step. ${d.advice ?? 'Remove the cause and restore again.'}`,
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
  cannotLead: define<{ node: string; reason: string }>(
    409,
    'the chosen node does not vote, is being drained, is far behind or does not answer',
    (d) =>
      `Node "${d.node}" cannot lead now: it ${d.reason}. The leader stays the same. "conclave nodes" shows which nodes vote.`,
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
  diskFull: define<{ node: string }>(
    507,
    'a disk is near its end, so new work is refused until there is room',
    (d) =>
      `The disk of node "${d.node}" is near its end, so new work is refused. This request changed nothing. Delete ` +
      'agents, runs or rows, free or add space there, or drain that node. Service then returns by itself.',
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

/** Makes one factory per code, as in `errors.nodeUnknown({ node })`. */
export const defineErrors = <Table extends Record<string, ErrorDefinition<never>>>(table: Table): Factories<Table> =>
  Object.fromEntries(
    Object.entries(table).map(([code, { status, meaning, text }]) => {
      const make = (details: never) => new ConclaveError(code as ErrorCode, status, text(details), details);
      return [code, Object.assign(make, { status, meaning })];
    }),
  ) as Factories<Table>;

export const errors = defineErrors(definitions);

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
