import { randomUUID } from 'node:crypto';
import type { FastifyRequest } from 'fastify';
import { Type } from 'typebox';
import type { Envelope } from '../../agents/model/system-types.ts';
import { agents } from '../../agents/module.ts';
import { agentUrl, siteErrors } from '../../agents/operations/fields.ts';
import { TaskAnswer, TaskId } from '../../agents/operations/tasks.ts';
import type { Outcome, TaskOperation } from '../../kernel/interface/operation.ts';
import type { AgentView } from '../../kernel/interface/views.ts';
import type { ErrorCode } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import { clusterUrl } from '../../kernel/operation.ts';
import { flag, Id, list, number, omittable, text } from '../../kernel/schema.ts';
import { timedId } from '../../lib/timed-id.ts';
import { modules } from '../../modules.ts';
import { canonicalNumbers, contentHash } from '../json/content-hash.ts';
import { problemOf } from '../json/problem.ts';
import { RetryBody, TaskBody } from '../json/schemas.ts';
import { taskText, toSafeJson } from '../json/views.ts';
import type { Caller } from './access.ts';
import { defineRoute, routeOf } from './operation-routes.ts';
import {
  type Api,
  endOfToken,
  idempotencyKey,
  perform,
  type Route,
  rawHeaders,
  refuseAbove,
  thrown,
  underNewId,
} from './route.ts';

const tasks = { title: 'Tasks' };
/** A payload, and room for the other fields of its request. */
const bodyBytesMax = limits.payloadBytesMax + 64 * 1024;
const url = `${agentUrl}/tasks`;

function toTask(
  request: FastifyRequest,
  agent: string,
  { id, payload, ttl_ms: ttlMs, priority, key }: TaskBody,
): TaskOperation {
  const named = id ?? idempotencyKey(request);
  const json = JSON.stringify(payload);
  const bytes = new TextEncoder().encode(json);
  refuseAbove(limits.payloadBytesMax, bytes.byteLength, '"payload"');
  const operation = {
    type: 'task' as const,
    agent,
    task: named ?? timedId(Date.now(), randomUUID()),
    payload: bytes,
    ttlMs,
    priority,
  };
  return {
    ...operation,
    ...(key !== undefined && { key }),
    ...(named !== undefined && { contentHash: contentHash(canonicalNumbers(json)) }),
  };
}

/** Asks for a task from `toTask`, which has a `contentHash` if its id is the caller's. */
function askFor(api: Api, operation: TaskOperation, progress?: Parameters<Api['ask']>[1]): Promise<Outcome<'task'>> {
  const send = (task: string) => api.ask({ ...operation, task }, progress) as Promise<Outcome<'task'>>;
  return operation.contentHash === undefined ? underNewId(operation.task, send) : send(operation.task);
}

async function resultOf(api: Api, operation: TaskOperation): Promise<string> {
  const outcome = await askFor(api, operation);
  if (outcome.ok) return taskText(outcome.result);
  throw thrown(outcome.error);
}

/** Media types are case-insensitive, and quality 0 means "not acceptable": RFC 9110, sections 8.3.1 and 12.4.2. */
const streamType = /(?:^|,)\s*text\/event-stream\s*(?:;(?!\s*q=0(?:\.0*)?\s*(?:,|$))[^,]*)?(?:,|$)/i;
const wantsStream = ({ headers }: FastifyRequest): boolean => streamType.test(headers.accept ?? '');

/** Runs a task on one of several agents. Returns its result or error as JSON. */
async function answerOf(api: Api, operation: TaskOperation): Promise<string> {
  try {
    return `{"ok":true,${(await resultOf(api, operation)).slice(1)}`;
  } catch (error) {
    return toSafeJson({ ok: false, agent: operation.agent, task: operation.task, ...problemOf(error).body });
  }
}

/** The task for a subscriber of a topic. A relay gets it in an envelope. */
function toSubscriber(
  request: FastifyRequest,
  topic: string,
  body: TaskBody,
  operation: TaskOperation,
  agent: string,
): TaskOperation {
  if (modules.systemTypeOf(agent)?.relay === undefined) return { ...operation, agent };
  const { payload: task, priority, ttl_ms: ttlMs } = body;
  const from = { token: (request.caller as Caller).name };
  const envelope: Envelope = { from, task, priority, expiresMs: Date.now() + ttlMs, topic };
  return { ...operation, agent, payload: new TextEncoder().encode(JSON.stringify(envelope)) };
}

/** Errors after which this node's own list of agents is used in place of the leader's. */
const fromHere: ReadonlySet<string> = new Set(['leaderUnknown', 'answerTooLarge']);

/**
 * Lists the subscribers of a topic as the leader knows them, because this node may not know the newest yet. If there is no
 * leader or its list is too large, this returns those that this node knows.
 */
async function subscribersOf(api: Api, topic: string): Promise<AgentView[]> {
  try {
    return await perform(api, { type: 'agents', topic, consistency: 'leader' });
  } catch (error) {
    if (!fromHere.has(problemOf(error).body.error.code)) throw error;
    return perform(api, { type: 'agents', topic });
  }
}

const PublishAnswer = Type.Object({
  topic: text(),
  task: text(),
  count: number(),
  agents: list(
    Type.Object({
      ok: flag(),
      agent: text(),
      task: text(),
      result: omittable(Type.Unknown()),
      error: omittable(Type.Unknown({ description: 'as in an answer with an error' })),
    }),
    'each with its `result` or `error`',
  ),
});

/** Errors of a task that was sent to an agent. */
const taskErrors: readonly ErrorCode[] = [
  'agentUnknown',
  'taskCancelled',
  'resultDropped',
  'idExpired',
  'taskFailed',
  'taskSetAside',
  'idReused',
  'backlogFull',
  'diskFull',
  'agentPending',
  'agentPaused',
  'agentNotReady',
  'deadlineExceeded',
  'outcomeUnknown',
  ...siteErrors,
];

/** The routes for the tasks of agents. */
export const taskRoutes: readonly Route[] = [
  defineRoute(
    tasks,
    { agent: Id, body: TaskBody },
    {
      method: 'POST',
      url,
      role: 'task',
      summary: 'Gives an agent a task and returns its result',
      description:
        "Answers once the resulting state is on a majority of the agent's holders. From then on the task is not lost, and the " +
        'same id with the same `payload` returns the same result. After `deadlineExceeded` and `outcomeUnknown`, send the task ' +
        'again with the same id. `backlogFull` also means that the agent has too many undelivered messages.\n\n' +
        'With `Accept: text/event-stream`, the answer is a stream: `progress` for each value that the task reports, with its ' +
        'number as `id`, from 1 again if the task is started again; `dropped` with the `count` of values that did not arrive or ' +
        'had no room (1 MiB waits for a slow reader); then `result` with the answer, or `error` with `status` and `error`. ' +
        'Closing the connection does not cancel the task.',
      answer: TaskAnswer,
      streams: true,
      errors: taskErrors,
      bodyBytesMax,
      keyNamesTask: true,
      wholeBody: 'body',
      passesOn: { task: ['task', 'payload'] },
      async handle({ agent, body }, api, request, reply) {
        const operation = toTask(request, agent, body);
        if (!wantsStream(request)) return resultOf(api, operation);
        api.taskStreams.admit();
        const headers = rawHeaders(api, reply);
        reply.hijack();
        await api.taskStreams.run(
          reply.raw,
          headers,
          (progress) => askFor(api, { ...operation, progress: true }, progress),
          () => endOfToken(api, request) !== undefined,
        );
        return undefined;
      },
    },
  ),
  routeOf(agents, 'tasks', (view) => ({ ...view, silentNodes: view.silent ?? 0 })),
  defineRoute(
    tasks,
    { agent: Id, task: TaskId, body: RetryBody },
    {
      method: 'POST',
      url: `${url}/:task/retry`,
      role: 'task',
      summary: 'Retries a dead-lettered task once',
      description:
        'If the task fails again, it stays dead-lettered. A message of the agent goes back into its outbox, ' +
        'without a deadline, and the result is `null` at once.',
      answer: TaskAnswer,
      errors: ['taskUnknown', ...taskErrors],
      keyNamesTask: true,
      wholeBody: 'body',
      passesOn: { task: ['retry'] },
      async handle({ agent, task, body: { ttl_ms: ttlMs } }, api, request) {
        // A repeated request with the same key counts as the same retry.
        const retry = idempotencyKey(request) ?? randomUUID();
        return taskText(await perform(api, { type: 'task', agent, task, ttlMs, retry, payload: new Uint8Array(0) }));
      },
    },
  ),
  defineRoute(
    tasks,
    { topic: Id, body: TaskBody },
    {
      method: 'POST',
      url: `${clusterUrl}/topics/:topic`,
      role: 'task',
      summary: 'Gives a task to every agent with a topic',
      description:
        'Answers when each agent has answered, or its time was up. The entry node sends the task to each agent by itself. If ' +
        'that node dies, some agents may have got the task and others not: send it again to any node with the same id until all ' +
        '`agents` are `ok`, or let an agent publish it, which continues on its next host. Agents that were deployed in between ' +
        'are among the receivers of the second time.',
      answer: PublishAnswer,
      bodyBytesMax,
      keyNamesTask: true,
      wholeBody: 'body',
      // An envelope makes the payload larger, so the node checks its size.
      passesOn: { task: ['task'] },
      async handle({ topic, body }, api, request) {
        const operation = toTask(request, '', body);
        const subscribers = await subscribersOf(api, topic);
        const answers = await Promise.all(
          subscribers.map(({ id }) => answerOf(api, toSubscriber(request, topic, body, operation, id))),
        );
        const head = `"topic":${JSON.stringify(topic)},"task":${JSON.stringify(operation.task)},"count":${answers.length}`;
        return `{${head},"agents":[${answers.join(',')}]}`;
      },
    },
  ),
  routeOf(agents, 'taskCancel'),
];
