import type { Sending } from '../../node/agents/tasks/agent-outputs.ts';
import { fromBytes, toBytes } from '../../node/lib/text.ts';
import type { Program } from '../engine/program.ts';

export type Reply = { ok: true; result: unknown } | { ok: false; error: { code: string; message: string } };

/** The replies to each message that the agent has sent, by the message's id. */
export type Correspondence = Record<string, Reply[]>;

/** Name and type of the agent that sends messages to containers. */
export const correspondentName = 'correspondent';

const encode = (value: unknown): Uint8Array => toBytes(JSON.stringify(value));

export const readCorrespondence = (state: Uint8Array): Correspondence => JSON.parse(fromBytes(state)) as Correspondence;

/** Sends the message that a task describes, and keeps the replies. The message's `task` and `reply` are its id. */
export const correspondent: Program = {
  start(_context, first = encode({})) {
    let state = first;
    return {
      state,
      endures: true,
      handle(payload) {
        const replies = readCorrespondence(state);
        const task = JSON.parse(fromBytes(payload)) as Sending | (Reply & { reply: string });
        const send: Sending[] = [];
        if ('ok' in task) replies[task.reply]?.push(task);
        // A client's task may run again once its result is forgotten.
        else if (replies[String(task.task)] === undefined) {
          replies[String(task.task)] = [];
          send.push(task);
        }
        state = encode(replies);
        return { ok: true, value: encode(null), state, outputs: encode({ send, timers: [] }) };
      },
    };
  },
};
