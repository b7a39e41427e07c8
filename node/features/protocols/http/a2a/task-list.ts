import { type ListTasksRequest, type ListTasksResponse, type Task, TaskState } from '@a2a-js/sdk';
import { A2AError } from '@a2a-js/sdk/errors';
import type { FlowType, FoundFlow } from '../../../flows/model/directory.ts';
import { flowLimits } from '../../../flows/model/limits.ts';
import { contextLabel } from '../../../flows/model/run-tracer.ts';
import { bytesOf } from '../../../flows/model/value.ts';
import type { EndStatus, RunSummary } from '../../../flows/model/views.ts';
import type { A2aExchange } from '../exchange.ts';
import { malformed } from './messages.ts';
import { TaskReader, wordingOf } from './task-reader.ts';
import { idsOf, type Standing, stateOf, statusOf } from './task-state.ts';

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
  const label = contextId === '' ? {} : { label: [contextLabel, contextId] as [string, string] };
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
