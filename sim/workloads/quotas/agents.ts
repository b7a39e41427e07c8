import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import type { Program } from '../../engine/program.ts';

export const alarmName = 'alarm';

export interface AlarmTask {
  /** Added to `done`; a task without an id leaves no trace. */
  id?: number;
}

export const readAlarm = (state: Uint8Array): { done: number[] } => JSON.parse(fromBytes(state)) as { done: number[] };

/** An agent that lists its tasks in its state. */
export const alarm: Program = {
  start(_context, stored) {
    const state = stored === undefined ? { done: [] } : readAlarm(stored);
    const encode = (): Uint8Array => toBytes(JSON.stringify(state));
    return {
      state: encode(),
      endures: true,
      handle(payload) {
        const { id } = JSON.parse(fromBytes(payload)) as AlarmTask;
        if (id !== undefined) state.done.push(id);
        return { ok: true, value: toBytes('null'), state: encode() };
      },
    };
  },
};

export const mailerName = 'mailer';

export interface MailerMessage {
  id: number;
  /** The size of its padding. */
  bytes: number;
  /** The number of timers that it sets, and their delay. */
  timers: number;
  afterMs: number;
}

/** A client's task, a message, a timer, or the answer to a message. */
interface MailerTask {
  send?: MailerMessage;
  message?: MailerMessage;
  fired?: number;
  reply?: number;
  error?: { code: string };
}

export interface MailerState {
  /** The ids of the messages that were sent, and of those that took effect, in that order. */
  sent: number[];
  done: number[];
  /** By message, the number of its timers that have not fired yet. */
  timers: Record<string, number>;
  /** In the order of their arrival. `code` is that of the error. */
  answers: { id: number; code?: string }[];
}

export const readMailer = (state: Uint8Array): MailerState => JSON.parse(fromBytes(state)) as MailerState;

/** An agent that sends messages to itself, so that one state has both ends of each. `sends` hears of each run that sends one. */
export const mailer = (sends: (id: number) => void): Program => ({
  start(_context, stored) {
    const state = stored === undefined ? { sent: [], done: [], timers: {}, answers: [] } : readMailer(stored);
    const encode = (): Uint8Array => toBytes(JSON.stringify(state));
    return {
      state: encode(),
      endures: true,
      handle(payload) {
        const task = JSON.parse(fromBytes(payload)) as MailerTask;
        const outputs = toBytes(JSON.stringify({ send: [], timers: [], ...step(state, task) }));
        if (task.send) sends(task.send.id);
        return { ok: true, value: toBytes('null'), state: encode(), outputs };
      },
    };
  },
});

/** Changes the state, and returns the task's messages and timers. */
function step(state: MailerState, { send, message, fired, reply, error }: MailerTask): object {
  if (fired !== undefined) state.timers[fired] = (state.timers[fired] ?? 0) - 1;
  if (reply !== undefined) state.answers.push({ id: reply, ...(error && { code: error.code }) });
  if (send !== undefined) {
    state.sent.push(send.id);
    return { send: [{ to: mailerName, task: { message: send, padding: ' '.repeat(send.bytes) }, reply: send.id }] };
  }
  if (message === undefined) return {};
  const { id, timers: length, afterMs } = message;
  state.done.push(id);
  if (length > 0) state.timers[id] = length;
  return { timers: Array.from({ length }, (_, i) => ({ name: `t${id}.${i}`, afterMs, task: { fired: id } })) };
}
