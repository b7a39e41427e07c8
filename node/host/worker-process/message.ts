import type { ReturnCause } from '../../kernel/interface/event.ts';
import type { TraceContext } from '../../kernel/wire/message.ts';
import type { OrderOf } from '../runner/ports.ts';
import { chunkBytes } from '../runner/ports.ts';
import type { WorkerRunnerInit } from '../threads/worker-runner.ts';
import type { ChannelMessage } from './channel.ts';

/** Largest answer to a task: a result of 16 MB, and the rest but its rows. No node accepts a larger one. */
export const answerMbMax = 24;

/**
 * Messages from the node to its worker process. `open` comes first. Each start of an agent has a number, `id`, which
 * all later messages name, so that messages about an earlier start of the same agent have no effect. The chunks of a
 * large state are sent as `state` before the `start`.
 */
export type ToWorkerProcess =
  | ({ type: 'open'; workerUrl: string; unreadBytesMax: number } & Pick<
      WorkerRunnerInit,
      'directory' | 'variables' | 'limits'
    >)
  /** Bytes: chunks of the state. */
  | { type: 'state'; id: number }
  /** Bytes: the last chunks of the state; none if the agent starts without a state. */
  | { type: 'start'; id: number; order: Omit<OrderOf<'startAgent'>, 'state' | 'more'> }
  /** Bytes: the payload. `untilMs`: deadline by the machine's clock. */
  | { type: 'run'; id: number; task: string; merges: boolean; untilMs?: number | undefined; trace?: TraceContext }
  /** Bytes: the answer to a `storeCall`. */
  | { type: 'storeAnswer'; id: number; task: string }
  | { type: 'recall'; id: number }
  | { type: 'cancel'; id: number; task: string }
  | { type: 'stop'; id: number }
  | { type: 'renew'; id: number; epoch: number }
  /** The node has processed one `chunk` chunk. */
  | { type: 'more' }
  | { type: 'prepare'; what: OrderOf<'prepareAgent'> }
  | { type: 'release'; agent: string; migration: number }
  /** Asks all running tasks to give up, because the process has exceeded a limit. */
  | { type: 'warn'; why: string }
  | { type: 'keep'; threads: number }
  | { type: 'ping' };

/** Messages from the worker process to the node. */
export type FromWorkerProcess =
  /** The agent runs in the thread with this number. */
  | { type: 'assigned'; id: number; thread: number }
  /** Bytes: a chunk that precedes the state of the next `started` or the inserted bytes of the next `ran`. */
  | { type: 'chunk'; id: number }
  /** Bytes: the writes to the store that belong to the next `started` or `ran`. */
  | { type: 'rows'; id: number }
  /** Bytes: the call. */
  | { type: 'storeCall'; id: number; task: string }
  /** Bytes: the state; none if it is the state that the agent was started from. */
  | { type: 'started'; id: number }
  /**
   * Bytes: the result; the inserted bytes of `change`, if there is one; the agent's messages and timers, if `leads` is
   * true.
   */
  | { type: 'ran'; id: number; task: string; ok: boolean; change?: Change | undefined; leads: boolean }
  | { type: 'returned'; id: number; tasks: string[]; cause: ReturnCause }
  /** Bytes: the progress value. */
  | { type: 'progress'; id: number; task: string }
  | { type: 'failed'; id: number; reason: string; innocent: boolean; atRest: boolean }
  | { type: 'prepared'; agent: string; migration: number; reason: string }
  | { type: 'printed'; agent: string; line: string }
  /** `cpuMs`: processor time since the process started. */
  | { type: 'pong'; cpuMs: number; residentBytes: number };

/** Position of a state change. The inserted bytes are sent beside it. */
export interface Change {
  previousLength: number;
  offset: number;
  removed: number;
}

const textLengthMax = 8_000;
/** Largest number of tasks in one `returned` message. Fewer tasks wait at one agent. */
const returnedMax = 1_024;

const isNumber = (value: unknown): value is number => Number.isFinite(value);
const isText = (value: unknown): value is string => typeof value === 'string' && value.length <= textLengthMax;

/**
 * Validates a message from the worker process; undefined if it is malformed. The code of agents runs in that process
 * and must not be able to crash the node.
 */
export function checkedFromAgents({ head, bytes }: ChannelMessage): FromWorkerProcess | undefined {
  if (typeof head !== 'object' || head === null) return undefined;
  const fields = head as Record<string, unknown>;
  const { type, id, task, ok, change, leads, agent, migration, reason, line, thread, innocent, atRest } = fields;
  if (type === 'pong') {
    const { cpuMs, residentBytes } = fields;
    return isNumber(cpuMs) && isNumber(residentBytes) ? { type, cpuMs, residentBytes } : undefined;
  }
  if (type === 'printed') return isText(agent) && isText(line) ? { type, agent, line } : undefined;
  if (type === 'prepared') {
    return isText(agent) && isNumber(migration) && isText(reason) ? { type, agent, migration, reason } : undefined;
  }
  if (!isNumber(id)) return undefined;
  if (type === 'assigned') return isNumber(thread) ? { type, id, thread } : undefined;
  if (type === 'rows') return bytes.length === 1 ? { type, id } : undefined;
  if (type === 'started') return bytes.length <= 1 ? { type, id } : undefined;
  if (type === 'failed') {
    const isWhole = isText(reason) && typeof innocent === 'boolean' && typeof atRest === 'boolean';
    return isWhole ? { type, id, reason, innocent, atRest } : undefined;
  }
  if (type === 'returned') {
    const { tasks, cause } = fields;
    const isWhole = Array.isArray(tasks) && tasks.length <= returnedMax && tasks.every(isText);
    return isWhole && (cause === 'recall' || cause === 'deadline') ? { type, id, tasks, cause } : undefined;
  }
  if (type === 'chunk') {
    const [piece] = bytes;
    return piece !== undefined && piece.byteLength <= chunkBytes ? { type, id } : undefined;
  }
  if (!isText(task) || bytes.length === 0) return undefined;
  if (type === 'progress' || type === 'storeCall') return { type, id, task };
  if (type !== 'ran' || typeof ok !== 'boolean' || typeof leads !== 'boolean') return undefined;
  const parts = 1 + (change === undefined ? 0 : 1) + (leads ? 1 : 0);
  if (bytes.length !== parts || !isChange(change)) return undefined;
  return { type, id, task, ok, change, leads };
}

/** Checks the types only. The node checks whether the change fits the state. */
function isChange(received: unknown): received is Change | undefined {
  if (received === undefined) return true;
  if (typeof received !== 'object' || received === null) return false;
  const { previousLength, offset, removed } = received as Record<string, unknown>;
  return [previousLength, offset, removed].every(Number.isSafeInteger);
}
