import type { InboxState } from '../../node/core/hub/inbox-state.ts';
import { emptyInbox, handleInboxTask } from '../../node/features/hub/inbox.ts';
import { fromBytes, reasonBytes, toBytes } from '../../node/lib/text.ts';
import type { Program } from '../engine/program.ts';

const encode = (value: unknown): Uint8Array => toBytes(JSON.stringify(value));

export const readInbox = (state: Uint8Array): InboxState => JSON.parse(fromBytes(state)) as InboxState;

/** The production code of inboxes. It needs no sandbox, since it is handed the time. */
export const inboxWith = (messagesMax: number): Program => ({
  start({ agent, wallMs }, first = encode(emptyInbox())) {
    let state = first;
    return {
      state,
      endures: true,
      handle(payload, _cancelled, task = '') {
        try {
          const before = { agent, state: readInbox(state), nowMs: wallMs(), messagesMax };
          const { state: after, result, ...outputs } = handleInboxTask(before, JSON.parse(fromBytes(payload)), task);
          state = encode(after);
          return { ok: true, value: encode(result), state, outputs: encode(outputs) };
        } catch (error) {
          return { ok: false, value: reasonBytes(String(error)), state };
        }
      },
    };
  },
});
