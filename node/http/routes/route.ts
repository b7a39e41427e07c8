import { randomUUID } from 'node:crypto';
import type { FastifyReply, FastifyRequest, HTTPMethods } from 'fastify';
import { idPattern } from '../../kernel/interface/checks.ts';
import type { Metric } from '../../kernel/interface/metric.ts';
import type {
  Operation,
  OperationOf,
  OperationType,
  Outcome,
  Results,
  TaskOperation,
} from '../../kernel/interface/operation.ts';
import { ConclaveError, type ErrorBody, type ErrorCode, errors } from '../../kernel/model/errors.ts';
import { type RequesterLine, tokenNameLengthMax } from '../../kernel/model/requester.ts';
import type { NodeId, TraceContext } from '../../kernel/wire/message.ts';
import { refusesNewId, timedId, withoutTime } from '../../lib/timed-id.ts';
import type { EventTickets, TokenIds } from '../streams/event-tickets.ts';
import type { TaskStreams } from '../streams/task-stream.ts';
import type { AccessRules, Caller } from './access.ts';
import type { Settling } from './settling.ts';
import type { SharedReads } from './shared-reads.ts';

/** The keys of a node, which change while it runs. */
export interface ApiKeys {
  /** Public keys (SPKI, PEM) that bearer tokens are checked against. */
  tokenKeysPem(): string;
  /** Keys of at least 32 bytes that verify tickets for events. The first one signs them. */
  ticketKeys(): readonly Uint8Array[];
  /** The files with which a new node can join. */
  currentKeys(): { networkKey: Uint8Array | undefined; tokenPublicKeysPem: string };
  readonly networkGeneration: number;
  /** Fingerprint of the first network key. */
  readonly origin: string;
}

/** What the `services` of the features' host parts give to routes. Each feature merges its own into this interface. */
// biome-ignore lint/suspicious/noEmptyInterface: a type alias cannot be merged into.
export interface HostServices {}

/** What a feature gets to create the services that live as long as a server. */
export interface ServerBasis extends HostServices, Pick<Api, 'ask'> {
  self: NodeId;
}

/** The services that the routes use. Features merge those into this interface that `featureServices` creates. */
export interface Api {
  /**
   * Performs an operation. `progress` receives the values that a task reports before its result. `checked`: the fields that
   * the node need not check.
   */
  ask(
    operation: Operation,
    progress?: (number: number, value: Uint8Array) => void,
    trace?: TraceContext,
    requester?: RequesterLine,
    checked?: readonly string[],
  ): Promise<Outcome>;
  host: HostServices;
  /** Name of this node. */
  nodeName: string;
  taskStreams: TaskStreams;
  tickets: EventTickets;
  /** By agent. A copy of a large state for each client would overflow the connection to the agent's host. */
  stateReads: SharedReads<Outcome<'state'>>;
  /** What the API shows in place of a state that is no JSON; undefined for any other state. */
  summarizeState(
    api: Api,
    request: FastifyRequest,
    asked: OperationOf<'state'>,
    outcome: Outcome<'state'>,
  ): Promise<Results['state'] | undefined>;
  /** Those of this server. */
  routes: readonly Route[];
  settling: Settling;
  keys: ApiKeys;
  /** Why a token that was accepted is revoked or its key retired, as far as this node knows; undefined if neither. */
  whyWithdrawn(token: TokenIds): Error | undefined;
  ready(): { ready: boolean; reason: string };
  /** The metrics of this process. */
  metrics(): readonly Metric[];
  builtinTypes: ReadonlyMap<string, string>;
  /** Headers of every response. */
  headers(): Record<string, string>;
}

declare module 'fastify' {
  interface FastifyRequest {
    /** Null for a route that is `open`, and for a request with a ticket. */
    caller: Caller | null;
    /** The ids of the request's token, or of the token that asked for its ticket. */
    tokenIds: TokenIds | undefined;
  }
}

export interface Route extends AccessRules {
  method: HTTPMethods & ('GET' | 'POST' | 'PUT' | 'DELETE');
  url: string;
  /** What the route does, in one sentence without a full stop: for docs/reference/routes.md, `conclave api` and the OpenAPI document. */
  summary: string;
  /** Special cases, in whole sentences: for the OpenAPI document. */
  description?: string;
  /** The heading in OpenAPI and docs/reference/routes.md; chosen by the path when omitted. */
  tag?: string;
  /** Needs no token. */
  open?: boolean;
  /** Accepts a ticket in the query in place of a token. */
  takesTicket?: boolean;
  /** A request with an `Idempotency-Key` takes effect once in the cluster, however often it is sent. */
  takesKey?: boolean;
  /** The `Idempotency-Key` is the id of the task or of its retry. */
  keyNamesTask?: boolean;
  params?: object;
  body?: object;
  querystring?: object;
  /** The body is stored as it comes, whatever its content type. */
  takesBytes?: boolean;
  /** The route accepts any content type, and reads no body. */
  ignoresBody?: boolean;
  /** Media type of such a body, if the handler expects one. */
  bodyType?: string;
  /** The size of the largest body, if it is not that of other requests. */
  bodyBytesMax?: number;
  /** The handler reads users' values from `request.bodyText`, as they were written. */
  keepsText?: boolean;
  /** Schema of the answer; without one, the answer is bytes. */
  answer?: object;
  /** Media type of an answer without a schema. */
  answerType?: string;
  /** Status of the answer to a request that succeeds; 200 when omitted. */
  status?: number;
  /** Status of the answer if an earlier request has created the same. */
  statusIfExists?: number;
  /** Schema of the `data` of server-sent events, for an answer of that type. */
  eventData?: object;
  /** The answer may also be a stream of server-sent events. */
  streams?: boolean;
  /** The errors that make sense for this route only. Each route also has those about tokens, bodies and leaders. */
  errors?: readonly ErrorCode[];
  /** The fields of an operation that a request to this route has passed the checks of. The same list each time. */
  checkedFields?(type: string): readonly string[] | undefined;
  /** The value to send as JSON; text is JSON already. May throw a `ConclaveError`. */
  handle(api: Api, request: FastifyRequest, reply: FastifyReply): unknown;
}

export const base = '/api/v1/cluster';

/** Performs an operation on this node. Throws the node's error if it is refused. */
export async function perform<T extends OperationType>(api: Api, operation: Extract<Operation, { type: T }>) {
  const outcome = (await api.ask(operation)) as Outcome<T>;
  if (outcome.ok) return outcome.result as Results[T];
  throw thrown(outcome.error);
}

/** Sends a task under a timed id that this node made just now. */
export async function underNewId(id: string, send: (id: string) => Promise<Outcome<'task'>>): Promise<Outcome<'task'>> {
  const outcome = await send(id);
  return refusesNewId(outcome) ? send(withoutTime(id)) : outcome;
}

/** Performs a task whose id `idOf` makes of a new timed id. */
export async function performNew(api: Api, task: Omit<TaskOperation, 'task'>, idOf = (id: string) => id) {
  const send = (id: string) => api.ask({ ...task, task: idOf(id) }) as Promise<Outcome<'task'>>;
  const outcome = await underNewId(timedId(Date.now(), randomUUID()), send);
  if (outcome.ok) return outcome.result;
  throw thrown(outcome.error);
}

/** A refusal of the node as an error that a route can throw. */
export function thrown({ code, message, details }: ErrorBody): ConclaveError {
  return new ConclaveError(code, 0, message, details);
}

/** Performs a read like `perform`. The response headers state the log index of the result and its maximum age. */
export async function read<T extends OperationType>(
  api: Api,
  operation: Extract<Operation, { type: T }>,
  reply: FastifyReply,
) {
  const outcome = (await api.ask(operation)) as Outcome<T>;
  if (!outcome.ok) throw thrown(outcome.error);
  const { index, ageMs } = outcome.asOf ?? {};
  if (index !== undefined) reply.header('conclave-log-index', index);
  if (ageMs !== undefined) reply.header('conclave-age-ms', ageMs);
  return outcome.result as Results[T];
}

/** Headers for a response that a handler writes itself. */
export const rawHeaders = (api: Api, reply: FastifyReply): Record<string, string> => ({
  ...(reply.getHeaders() as Record<string, string>),
  ...api.headers(),
});

/** Why the token of an answer that goes on is no longer valid; undefined while it is. */
export function endOfToken(api: Api, { tokenIds }: FastifyRequest): Error | undefined {
  if (tokenIds === undefined) return undefined;
  const isOver = Date.now() >= tokenIds.expiresMs;
  return api.whyWithdrawn(tokenIds) ?? (isOver ? errors.tokenInvalid({ reason: 'it has expired' }) : undefined);
}

/** The name of the request's token, as the log records it. */
export const nameOfCaller = ({ caller }: FastifyRequest): string => (caller?.name ?? '').slice(0, tokenNameLengthMax);

/** A string as in RFC 9651, section 3.3.3. Parameters are ignored. Keys contain no characters that would be escaped. */
const quotedKey = /^"([^"\\]*)" *(?:;.*)?$/;

/**
 * The header `Idempotency-Key`, by which a request that is sent twice takes effect once. The key may be quoted, as in
 * draft-ietf-httpapi-idempotency-key-header, or not.
 */
export function idempotencyKey(request: FastifyRequest): string | undefined {
  const header = request.headers['idempotency-key'];
  if (header === undefined) return undefined;
  const key = quotedKey.exec(String(header))?.[1] ?? String(header);
  if (idPattern.test(key)) return key;
  throw errors.bodyMalformed({
    reason: 'the header "idempotency-key" is not 1 to 128 letters, digits and "._:-", beginning with a letter or digit',
  });
}

/** The `Idempotency-Key` of a request to a route that `takesKey`, and the hash of its content. */
export function namedBy(request: FastifyRequest): { request?: string; contentHash?: number } {
  const key = idempotencyKey(request);
  return key === undefined ? {} : { request: key, contentHash: request.contentHash };
}

/** Throws `bodyTooLarge` if a part of the request exceeds its limit. */
export function refuseAbove(bytesMax: number, bytes: number, what: string): void {
  if (bytes > bytesMax) throw errors.bodyTooLarge({ what, bytesMax });
}
