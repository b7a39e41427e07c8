import { fromBytes, toBytes } from '../../node/lib/text.ts';
import type { Program } from '../engine/program.ts';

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
