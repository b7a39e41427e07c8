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
  A2AError,
  PushNotificationNotSupportedError,
  TaskNotCancelableError,
  TaskNotFoundError,
  UnsupportedOperationError,
} from '@a2a-js/sdk/errors';
import type { A2ARequestHandler } from '@a2a-js/sdk/server';
import type { FoundFlow } from '../../../flows/model/directory.ts';
import { contextLabel } from '../../../flows/model/run-tracer.ts';
import type { RunSummary } from '../../../flows/model/views.ts';
import type { A2aExchange } from '../exchange.ts';
import { answerOf, checked, idOf, inputOf, malformed } from './messages.ts';
import { listTasks } from './task-list.ts';
import { TaskReader } from './task-reader.ts';

/** The error of A2A for any error. Those without a counterpart carry the node's code and HTTP status. */
export function a2aErrorOf({ problemOf }: A2aExchange, thrown: unknown): A2AError {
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

/** The methods of A2A, for one request. */
export class TaskHandler implements A2ARequestHandler {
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
