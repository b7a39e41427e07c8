import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import type { Program } from '../../engine/program.ts';

export const alarmName = 'alarm';

export interface AlarmTask {
  /** Added to `done`; a task without an id leaves no trace. */
  id?: number;
  /** The timers to set, each with a padding of `bytes`. */
  timers?: { count: number; bytes: number; afterMs: number };
  /** The name of the timer that is this task. */
  fired?: string;
}

export interface AlarmState {
  done: number[];
  /** The size of the padding of each timer that has not fired yet, by its name. */
  timers: Record<string, number>;
  /** A timer that fired twice, or that the state never had. */
  stray?: string;
}

export const readAlarm = (state: Uint8Array): AlarmState => JSON.parse(fromBytes(state)) as AlarmState;

/**
 * An agent that sets timers and lists them in its own state, which therefore tells what its mailbox must hold. `ran`
 * gets the state after each run of a task, also if the host then refuses the task.
 */
export const alarm = (ran: (task: AlarmTask, after: AlarmState) => void): Program => ({
  start(_context, stored) {
    const state: AlarmState = stored === undefined ? { done: [], timers: {} } : readAlarm(stored);
    const encode = (): Uint8Array => toBytes(JSON.stringify(state));
    return {
      state: encode(),
      endures: true,
      handle(payload) {
        const task = JSON.parse(fromBytes(payload)) as AlarmTask;
        const { id, fired, timers: { count = 0, bytes = 0, afterMs = 0 } = {} } = task;
        if (id !== undefined) state.done.push(id);
        if (fired !== undefined && !(fired in state.timers)) state.stray = fired;
        if (fired !== undefined) delete state.timers[fired];
        const timers = Array.from({ length: count }, (_, i) => {
          const name = `${id}.${i}`;
          state.timers[name] = bytes;
          return { name, afterMs, task: { fired: name, padding: ' '.repeat(bytes) } };
        });
        ran(task, state);
        const outputs = count === 0 ? undefined : toBytes(JSON.stringify({ send: [], timers }));
        return { ok: true, value: toBytes(JSON.stringify(Object.values(state.timers))), state: encode(), outputs };
      },
    };
  },
});

export const mailerName = 'mailer';

export interface MailerMessage {
  id: number;
  /** The timer that the message sets, with a padding of `bytes`. */
  timer?: { bytes: number; afterMs: number };
}

/** A client's task, a message, a timer, or the answer to a message. */
interface MailerTask {
  send?: MailerMessage;
  message?: MailerMessage;
  fired?: number;
  reply?: number;
  error?: { code: string; message: string };
}

export interface MailerState {
  /** The ids of the messages that were sent, and of those that took effect. */
  sent: number[];
  done: number[];
  /** The size of the padding of each timer that has not fired yet, by its message. */
  timers: Record<string, number>;
  /** In the order of their arrival. `code` is that of the error, and `limit` the number of bytes that its text names. */
  answers: { id: number; code?: string; limit?: number }[];
}

export const readMailer = (state: Uint8Array): MailerState => JSON.parse(fromBytes(state)) as MailerState;

/**
 * An agent that sends messages to itself, so that one state has both ends of each. `ran` gets the state after each run
 * of a message, also if the host then refuses the message. The agent crashes if `ran` throws.
 */
export const mailer = (ran: (message: MailerMessage, after: MailerState, task: string) => void): Program => ({
  start(_context, stored) {
    const state = stored === undefined ? { sent: [], done: [], timers: {}, answers: [] } : readMailer(stored);
    const encode = (): Uint8Array => toBytes(JSON.stringify(state));
    return {
      state: encode(),
      endures: true,
      handle(payload, _cancelled, taskId = '') {
        const task = JSON.parse(fromBytes(payload)) as MailerTask;
        const outputs = toBytes(JSON.stringify({ send: [], timers: [], ...step(state, task) }));
        if (task.message) ran(task.message, state, taskId);
        return { ok: true, value: toBytes('null'), state: encode(), outputs };
      },
    };
  },
});

/** Changes the state, and returns the task's messages and timers. */
function step(state: MailerState, { send, message, fired, reply, error }: MailerTask): object {
  if (fired !== undefined) delete state.timers[fired];
  if (reply !== undefined) {
    const [, limit] = /messages and timers would be \d+ bytes, at most (\d+)/.exec(error?.message ?? '') ?? [];
    state.answers.push({ id: reply, ...(error && { code: error.code }), ...(limit && { limit: Number(limit) }) });
  }
  if (send !== undefined) {
    state.sent.push(send.id);
    return { send: [{ to: mailerName, task: { message: send }, reply: send.id }] };
  }
  if (message === undefined) return {};
  const { id, timer } = message;
  state.done.push(id);
  if (timer === undefined) return {};
  state.timers[id] = timer.bytes;
  return {
    timers: [{ name: `t${id}`, afterMs: timer.afterMs, task: { fired: id, padding: ' '.repeat(timer.bytes) } }],
  };
}
