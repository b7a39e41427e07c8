import { setTimeout as delay } from 'node:timers/promises';
import {
  type Artifact,
  type ListTasksRequest,
  type ListTasksResponse,
  type StreamResponse,
  type Task,
  TaskState,
  type TaskStatus,
} from '@a2a-js/sdk';
import { A2AError } from '@a2a-js/sdk/errors';
import { parseExactly } from '../../../lib/json.ts';
import type { FlowType, FoundFlow } from '../../flows/model/directory.ts';
import { flowLimits } from '../../flows/model/limits.ts';
import { readApprovalId } from '../../flows/model/requests.ts';
import { bytesOf } from '../../flows/model/value.ts';
import { contextLabel, type EndStatus, type RunAddress, type RunSummary } from '../../flows/model/views.ts';
import {
  artifactOf,
  artifactUpdate,
  EventSum,
  type Ids,
  idsOf,
  malformed,
  partOf,
  type Question,
  type Standing,
  stateOf,
  statusOf,
  type Wording,
} from './a2a-state.ts';
import type { A2aExchange } from './exchange.ts';

/** The query of a client that has gone stays at the agent for at most this long. The token is checked as often. */
const waitMs = 10_000;
/** Pause after the agent did not answer. */
const retryMs = 250;
/** Longer than an election. A node that is not ready for so long may be cut off, and others may reach the agent. */
const unreadyMsMax = 30_000;
const readyCheckMs = 1_000;

function cutOffError(taskId: string, reason: string): A2AError {
  const advice = `The task "${taskId}" is not cancelled. Use SubscribeToTask or GetTask at another node.`;
  const message = `This node has not been ready for ${unreadyMsMax / 1_000} s: ${reason}. ${advice}`;
  return new A2AError({ message, metadata: { code: 'leaderUnknown', status: '503', taskId } });
}

/** Reads a question at the agent that asks it. Undefined if that agent is of a type that the token may not read. */
async function wordingOf(
  { flows }: A2aExchange,
  { approval, run }: Question,
  withDetails: boolean,
): Promise<Wording | undefined> {
  const { agent } = readApprovalId(approval);
  const isReadable = await flows.typeOfApproval(approval).then(
    () => true,
    (error) => (error.code === 'approvalUnknown' ? false : Promise.reject(error)),
  );
  if (!isReadable) return undefined;
  const open = await flows.query(agent, { kind: 'approvals', limit: flowLimits.listedMax, filter: { run } });
  const asked = open.find(({ id }) => id === approval);
  // The approval may have been answered since the event that the reader is at.
  const question =
    asked?.question ??
    (await flows.detail({ agent, run })).steps.find((step) => step.approval === approval)?.name ??
    '';
  return {
    question,
    ...(asked && withDetails && { details: parseExactly(await flows.text({ agent, run }, asked.details)) }),
  };
}

/** Reads one task from the journal of its run, wherever the run's agent is. */
export class TaskReader {
  readonly sum: EventSum;
  readonly ids: Ids;
  readonly address: RunAddress;
  readonly #exchange: A2aExchange;

  constructor(exchange: A2aExchange, run: RunSummary) {
    this.sum = new EventSum(run);
    this.ids = idsOf(run);
    this.address = { agent: run.agent, run: run.id };
    this.#exchange = exchange;
  }

  get hasEnded(): boolean {
    return this.sum.standing.end !== undefined;
  }

  /** Whether the task has ended, or waits for an answer. */
  get isAtRest(): boolean {
    return this.hasEnded || this.sum.standing.asked !== undefined;
  }

  /** Reads the events that the run has now. It does not chase those that follow. */
  async catchUp(): Promise<this> {
    const { flows } = this.#exchange;
    const { position } = await flows.detail(this.address);
    while (this.sum.position < position) {
      const { events } = await flows.events(this.address, this.sum.position, 0);
      if (events.length === 0) break;
      for (const event of events) this.sum.add(event);
    }
    return this;
  }

  /** The task as far as it is read. To be called once. */
  async task(): Promise<Task> {
    const [status, result] = await Promise.all([this.#status(), this.#result()]);
    const artifacts = [...this.sum.takeStreams(), ...(result ? [result] : [])];
    return { ...this.ids, status, artifacts, history: [], metadata: undefined };
  }

  /** The updates from here on, until `isDone` holds for all events that the run has, or the client has gone. */
  async *updates(isDone: () => boolean): AsyncGenerator<StreamResponse> {
    const { sum, ids } = this;
    const { flows, response } = this.#exchange;
    while (!isDone() && !response.destroyed) {
      const page = await this.#insist(() => flows.events(this.address, sum.position, waitMs));
      for (const event of page.events) {
        const before = sum.standing;
        const update = sum.add(event);
        if (update !== undefined) yield update;
        if (sum.standing === before) continue;
        const [status, result] = await this.#insist(() => Promise.all([this.#status(), this.#result()]));
        if (result !== undefined) yield artifactUpdate(ids, result, false, true);
        const value = { taskId: ids.id, contextId: ids.contextId, status, metadata: undefined };
        yield { payload: { $case: 'statusUpdate', value } };
        if (this.hasEnded) return;
      }
    }
  }

  /** Waits for an answer, unless this node is not ready for long. One query may take longer, so a timer checks that. */
  #insist<T>(ask: () => Promise<T>): Promise<T> {
    const cutOff = Promise.withResolvers<never>();
    let unreadyMs = 0;
    const check = setInterval(() => {
      const { ready, reason } = this.#exchange.ready();
      unreadyMs = ready ? 0 : unreadyMs + readyCheckMs;
      if (unreadyMs >= unreadyMsMax) cutOff.reject(cutOffError(this.ids.id, reason));
    }, readyCheckMs).unref();
    return Promise.race([this.#retry(ask), cutOff.promise]).finally(() => clearInterval(check));
  }

  /** Asks again while the agent is recovered or moved, as long as the response is open and the token is valid. */
  async #retry<T>(ask: () => Promise<T>): Promise<T> {
    const { response, problemOf, endOfToken } = this.#exchange;
    for (;;) {
      const [answer] = await Promise.allSettled([ask()]);
      const refusal = endOfToken();
      if (refusal !== undefined) throw refusal;
      if (answer.status === 'fulfilled') return answer.value;
      if (response.destroyed || ![429, 503, 504].includes(problemOf(answer.reason).status)) throw answer.reason;
      await delay(retryMs, undefined, { ref: false });
    }
  }

  async #status(): Promise<TaskStatus> {
    const { standing } = this.sum;
    if (this.hasEnded || standing.asked === undefined) return statusOf(this.ids, standing);
    return statusOf(this.ids, standing, await wordingOf(this.#exchange, standing.asked, true));
  }

  async #result(): Promise<Artifact | undefined> {
    if (this.sum.standing.end?.status !== 'succeeded') return undefined;
    const { flows } = this.#exchange;
    const part = partOf(await flows.text(this.address, (await flows.detail(this.address)).result ?? ''));
    return part && artifactOf('result', 'result', part);
  }
}

const pageSizeDefault = 50;
const pageSizeMax = 100;

interface Listed {
  run: RunSummary;
  standing: Standing;
}

type Place = [sinceMs: number, id: string];

const placeOf = ({ run, standing }: Listed): Place => [standing.sinceMs, run.id];
const newestFirst = ([aMs, a]: Place, [bMs, b]: Place): number => bMs - aMs || (a === b ? 0 : a < b ? 1 : -1);

function readPageToken(token: string): Place {
  const [, sinceMs, id] = /^(\d{1,15})_(.+)$/.exec(token) ?? [];
  if (id === undefined) throw malformed('The "pageToken" must be the "nextPageToken" of an earlier answer.');
  return [Number(sinceMs), id];
}

/** A list has no events, so a task that works has the time of its start. */
function standingOf({ status, error, endedMs, startedMs, operations, asked }: RunSummary): Standing {
  const end = endedMs === undefined ? undefined : { status: status as EndStatus, message: error?.message };
  return { end, asked, isBegun: operations > 0, sinceMs: endedMs ?? asked?.atMs ?? startedMs };
}

/** The newest runs of the flow, as many as one list has. */
async function newestRuns(exchange: A2aExchange, found: FoundFlow, contextId: string): Promise<Listed[]> {
  const { flows } = exchange;
  const flow = found.flow.name;
  const passes = ({ type }: FlowType): boolean => type === found.type;
  const label = contextId === '' ? {} : { labels: { [contextLabel]: contextId } };
  const runs = await flows.runs({ flow, isRoot: true, ...label }, flowLimits.listedMax, passes);
  // A2A cannot mark a list as incomplete.
  const [silent] = runs.silent;
  if (silent !== undefined) {
    const message = `The agent ${silent} did not answer, so tasks would be missing. Ask again in a moment.`;
    throw new A2AError({ message, metadata: { code: 'agentNotReady', status: '503' } });
  }
  return runs.items.map((run) => ({ run, standing: standingOf(run) }));
}

/** Lists the tasks of a flow by the time of their status, from the newest (A2A 1.0, section 3.1.4). */
export async function listTasks(
  exchange: A2aExchange,
  found: FoundFlow,
  request: ListTasksRequest,
): Promise<ListTasksResponse> {
  const { contextId, status, pageSize = pageSizeDefault, pageToken, statusTimestampAfter, includeArtifacts } = request;
  if (!Number.isInteger(pageSize) || pageSize < 1 || pageSize > pageSizeMax)
    throw malformed(`"pageSize" must be 1 to ${pageSizeMax}.`);
  if (status === TaskState.UNRECOGNIZED) throw malformed('"status" must be a state, such as TASK_STATE_WORKING.');
  const fromMs = statusTimestampAfter === undefined ? 0 : Date.parse(statusTimestampAfter);
  if (Number.isNaN(fromMs)) throw malformed('"statusTimestampAfter" must be a time of ISO 8601.');
  const after = pageToken === '' ? undefined : readPageToken(pageToken);
  const all = (await newestRuns(exchange, found, contextId))
    .filter(({ standing }) => standing.sinceMs >= fromMs && (!status || stateOf(standing) === status))
    .sort((a, b) => newestFirst(placeOf(a), placeOf(b)));
  const rest = all.filter((one) => after === undefined || newestFirst(after, placeOf(one)) < 0);
  const tasks: Task[] = [];
  let bytes = 0;
  // The artifacts of each task may be as large as any value, so the page ends when it has that size.
  for (const { run, standing } of rest.slice(0, pageSize)) {
    if (bytes > flowLimits.valueBytesMax) break;
    const ids = idsOf(run);
    const artifacts = includeArtifacts ? (await (await new TaskReader(exchange, run).catchUp()).task()).artifacts : [];
    const wording = standing.asked && (await wordingOf(exchange, standing.asked, false));
    tasks.push({ ...ids, status: statusOf(ids, standing, wording), artifacts, history: [], metadata: undefined });
    bytes += bytesOf(artifacts);
  }
  const last = tasks.length < rest.length ? rest[tasks.length - 1] : undefined;
  return { tasks, nextPageToken: last ? placeOf(last).join('_') : '', pageSize, totalSize: all.length };
}
