// The entry of dist/a2a.mjs. The SDK reads and writes JSON-RPC; a task is a run, and all that is known of it comes from the journal.
import type { ServerResponse } from 'node:http';
import type {
  CancelTaskRequest,
  GetTaskRequest,
  ListTasksRequest,
  ListTasksResponse,
  Message,
  SendMessageRequest,
  StreamResponse,
  SubscribeToTaskRequest,
  Task,
} from '@a2a-js/sdk';
import {
  A2A_ERROR_CODE,
  A2AError,
  PushNotificationNotSupportedError,
  TaskNotCancelableError,
  TaskNotFoundError,
  toJsonRpcError,
  UnsupportedOperationError,
  VersionNotSupportedError,
} from '@a2a-js/sdk/errors';
import { type A2ARequestHandler, JsonRpcTransportHandler, ServerCallContext } from '@a2a-js/sdk/server';
import { eventText, SseWriter } from '../../../http/streams/sse.ts';
import { isObject, parseExactly } from '../../../lib/json.ts';
import type { FoundFlow } from '../../flows/model/directory.ts';
import { contextLabel, type RunSummary } from '../../flows/model/views.ts';
import { answerOf, checked, idOf, inputOf, malformed } from './a2a-state.ts';
import { listTasks, TaskReader } from './a2a-tasks.ts';
import type { A2aExchange } from './exchange.ts';

/** The error of A2A for any error. Those without a counterpart carry the node's code and HTTP status. */
function a2aErrorOf({ problemOf }: A2aExchange, thrown: unknown): A2AError {
  if (thrown instanceof A2AError) return thrown;
  const { status, body } = problemOf(thrown);
  const { code, message } = body.error;
  if (code === 'runUnknown') return new TaskNotFoundError(message);
  if (code === 'runRefuses') return new TaskNotCancelableError(message);
  if (code === 'approvalAnswered') return new UnsupportedOperationError(message);
  if (code === 'runExists') return malformed('An earlier message had the same "messageId" and other parts.');
  return new A2AError({ message, metadata: { code, status: String(status) } });
}

async function refusePush(): Promise<never> {
  throw new PushNotificationNotSupportedError(
    'Flows send no push notifications. Nothing was changed. Use SubscribeToTask or GetTask.',
  );
}

async function refuseCard(): Promise<never> {
  throw new UnsupportedOperationError('There is no extended card. Use the card at /.well-known/agent-card.json.');
}

const nameOf = ({ type, flow }: FoundFlow): string => `${type}:${flow.name}`;
const first = (value: Task): StreamResponse => ({ payload: { $case: 'task', value } });

/**
 * The methods of A2A, for one request.
 *
 * The SDK's own handler passes events over a bus in memory, so subscriptions and cancellations would stay on one node.
 * This one computes each task from the events of its run.
 */
class TaskHandler implements A2ARequestHandler {
  readonly #exchange: A2aExchange;
  readonly #hold: () => void;
  readonly getAgentCard = refuseCard;
  readonly getAuthenticatedExtendedAgentCard = refuseCard;
  readonly createTaskPushNotificationConfig = refusePush;
  readonly getTaskPushNotificationConfig = refusePush;
  readonly listTaskPushNotificationConfigs = refusePush;
  readonly deleteTaskPushNotificationConfig = refusePush;

  /** `hold`: counts the request among those that wait, and throws at their limit. */
  constructor(exchange: A2aExchange, hold: () => void) {
    this.#exchange = exchange;
    this.#hold = hold;
  }

  sendMessage(request: SendMessageRequest): Promise<Task> {
    return this.#translating(async () => {
      if (request.configuration?.returnImmediately)
        return this.#exchange.afterChange((await this.#take(request)).task());
      this.#hold();
      const reader = await this.#take(request);
      await drain(reader.updates(() => reader.isAtRest));
      return this.#exchange.afterChange(reader.task());
    });
  }

  async *sendMessageStream(request: SendMessageRequest): AsyncGenerator<StreamResponse> {
    this.#hold();
    const reader = await this.#take(request);
    yield first(await this.#exchange.afterChange(reader.task()));
    yield* reader.updates(() => reader.isAtRest);
  }

  async *resubscribe({ tenant, id }: SubscribeToTaskRequest): AsyncGenerator<StreamResponse> {
    this.#hold();
    const reader = await this.#read(await this.#locate(await this.#flow(tenant), id));
    if (reader.hasEnded) throw new UnsupportedOperationError(`The task "${id}" has ended. Use GetTask.`);
    yield first(await reader.task());
    yield* reader.updates(() => reader.hasEnded);
  }

  getTask({ tenant, id }: GetTaskRequest): Promise<Task> {
    return this.#translating(async () => (await this.#read(await this.#locate(await this.#flow(tenant), id))).task());
  }

  listTasks(request: ListTasksRequest): Promise<ListTasksResponse> {
    return this.#translating(async () => listTasks(this.#exchange, await this.#flow(request.tenant), request));
  }

  cancelTask({ tenant, id }: CancelTaskRequest): Promise<Task> {
    return this.#translating(async () => {
      const { check, flows, by } = this.#exchange;
      check('cancel');
      const { agent } = await this.#locate(await this.#flow(tenant), id);
      const { run } = await flows.cancel({ agent, run: id }, by);
      return this.#exchange.afterChange(this.#read(run).then((reader) => reader.task()));
    });
  }

  /** The SDK turns what these methods throw into a response at once. Errors of streams reach the server as they are. */
  #translating<T>(work: () => Promise<T>): Promise<T> {
    return work().catch((error) => Promise.reject(a2aErrorOf(this.#exchange, error)));
  }

  async #flow(tenant: string): Promise<FoundFlow> {
    const { named, find } = this.#exchange;
    const found = await find(named ?? (tenant || undefined));
    if (named !== undefined && tenant !== '' && nameOf(await find(tenant)) !== nameOf(found)) {
      throw malformed('The "tenant" names another flow than the address.');
    }
    return found;
  }

  async #locate(found: FoundFlow, id: string): Promise<RunSummary> {
    if (id === '') throw malformed('The request has no "id" of a task.');
    const run = await this.#exchange.flows.locate(nameOf(found), id);
    if (run.flow !== found.flow.name) throw new TaskNotFoundError(`The flow "${found.flow.name}" has no task "${id}".`);
    return run;
  }

  #read(run: RunSummary): Promise<TaskReader> {
    return new TaskReader(this.#exchange, run).catchUp();
  }

  /** Starts a run, or answers an approval. The reader of a new run has read nothing, so its client gets every update. */
  async #take({ tenant, message: given, configuration }: SendMessageRequest): Promise<TaskReader> {
    const { check, flows, by, keySpace, traceparent } = this.#exchange;
    check(given?.taskId ? 'answer' : 'start');
    if (configuration?.taskPushNotificationConfig !== undefined) await refusePush();
    const message = checked(given);
    const found = await this.#flow(tenant);
    const id = idOf(message, found.flow.name, keySpace);
    if (message.taskId !== '')
      return this.#answer(await this.#read(await this.#locate(found, message.taskId)), message, id);
    const options = {
      id,
      by,
      labels: { [contextLabel]: message.contextId || id },
      ...(traceparent && { traceparent }),
    };
    const { run, isNew } = await flows.start(nameOf(found), inputOf(message), options);
    return isNew ? new TaskReader(this.#exchange, run) : this.#read(run);
  }

  /** A repeated message goes to the approval that it has answered, and never to the next one. */
  async #answer(reader: TaskReader, message: Message, request: string): Promise<TaskReader> {
    const { flows, by } = this.#exchange;
    const { sum, ids } = reader;
    if (message.contextId !== '' && message.contextId !== ids.contextId)
      throw malformed('The task has another "contextId".');
    const earlier = sum.answered.get(request);
    if (earlier === undefined && (reader.hasEnded || sum.questions.length === 0)) {
      const why = reader.hasEnded ? 'has ended' : 'waits for no approval';
      throw new UnsupportedOperationError(
        `The task "${ids.id}" ${why}. Nothing was changed. A message without "taskId" starts a new one.`,
      );
    }
    const { approval: meant, ...answer } = answerOf(message);
    const approval = earlier ?? sum.questions.find((open) => open.approval === (meant ?? open.approval))?.approval;
    if (approval === undefined) throw malformed(`The task does not wait for the approval "${meant}".`);
    await flows.answer(approval, { ...answer, by, request });
    // The answer to a called run reaches the task's run a moment later. Until then the task would ask the same again.
    const isSettled = (): boolean => reader.hasEnded || sum.questions.every((open) => open.approval !== approval);
    return this.#exchange.afterChange(
      reader
        .catchUp()
        .then(() => drain(reader.updates(isSettled)))
        .then(() => reader),
    );
  }
}

async function drain(updates: AsyncIterator<unknown>): Promise<void> {
  while (!(await updates.next()).done);
}

/** Number of streams and waiting messages at one node. */
export const waitingMax = 1_024;
const streamTimes = { heartbeatMs: 5_000, stalledMsMax: 60_000 };

/** The streams, and the messages that wait for their task. */
const waiting = new Set<ServerResponse>();

type RpcId = string | number | null;
interface RpcAnswer {
  jsonrpc: string;
  id: RpcId;
  error?: unknown;
}

const failure = (id: RpcId, error: unknown): RpcAnswer => ({ jsonrpc: '2.0', id, error });

/** Answers one request of JSON-RPC. Never rejects. */
export async function serveA2a(exchange: A2aExchange): Promise<void> {
  const { response, headers } = exchange;
  const request = readRequest(exchange.body);
  if (!('body' in request)) return send(exchange, request);
  const { id, body } = request;
  const failed = (error: unknown): RpcAnswer => failure(id, toJsonRpcError(a2aErrorOf(exchange, error)));
  const hold = (): void => {
    if (waiting.size >= waitingMax) throw exchange.tooMany(waitingMax);
    waiting.add(response);
  };
  try {
    const requestedVersion = checkVersion(headers['a2a-version']?.toString());
    const transport = new JsonRpcTransportHandler(new TaskHandler(exchange, hold));
    const answer = await transport.handle(body, new ServerCallContext({ requestedVersion }));
    if (Symbol.asyncIterator in answer) await stream(exchange, answer, failed);
    else send(exchange, answer);
  } catch (error) {
    if (response.headersSent) response.destroy();
    else send(exchange, failed(error));
  } finally {
    waiting.delete(response);
  }
}

/** The SDK would round long numbers in users' data, and has one code for all requests that it cannot read. */
function readRequest(text: string): { id: RpcId; body: Record<string, unknown> } | RpcAnswer {
  let body: unknown;
  try {
    body = parseExactly(text);
  } catch {
    return failure(null, { code: A2A_ERROR_CODE.PARSE_ERROR, message: 'The body is not JSON. Nothing was changed.' });
  }
  const given = isObject(body) ? body.id : null;
  const id = typeof given === 'string' || typeof given === 'number' ? given : null;
  if (isObject(body) && body.jsonrpc === '2.0' && typeof body.method === 'string')
    return { id, body: { params: {}, ...body } };
  const message = 'The body is not one request of JSON-RPC 2.0. Nothing was changed.';
  return failure(id, { code: A2A_ERROR_CODE.INVALID_REQUEST, message });
}

/** No header means 0.3, and a patch number does not count (A2A 1.0, section 3.6). */
function checkVersion(header: string | undefined): string {
  if (/^1\.0(\.\d+)?$/.test(header ?? '')) return '1.0';
  const version = header?.slice(0, 20) || '0.3';
  throw new VersionNotSupportedError(
    `This node speaks A2A 1.0, and not ${version}. Nothing was changed. Send the header "A2A-Version: 1.0".`,
  );
}

/** An error of the node keeps the status that it has on the HTTP API. */
function send({ response, responseHeaders }: A2aExchange, answer: RpcAnswer): void {
  const { data } = (answer.error ?? {}) as { data?: { metadata?: { status?: string } }[] };
  const status = Number(data?.[0]?.metadata?.status ?? 200);
  const text = JSON.stringify(answer);
  const again = (status === 429 || status === 503) && { 'retry-after': '1' };
  response
    .writeHead(status, { ...responseHeaders, ...again, 'content-type': 'application/json; charset=utf-8' })
    .end(text);
}

/** The next update is asked for when the reader has taken the last one, so the journal is the only queue. */
async function stream(
  { response, responseHeaders }: A2aExchange,
  answers: AsyncGenerator<RpcAnswer, void, undefined>,
  failed: (error: unknown) => RpcAnswer,
): Promise<void> {
  // An error before the first event is an ordinary response.
  const { value: first } = await answers.next();
  const writer = new SseWriter(response, responseHeaders, streamTimes);
  try {
    await writer.send(eventText(JSON.stringify(first)));
    for await (const answer of answers) {
      await writer.send(eventText(JSON.stringify(answer)));
      if (!writer.isOpen) return;
    }
    writer.end();
  } catch (error) {
    writer.end(eventText(JSON.stringify(failed(error)), 'error'));
  }
}
