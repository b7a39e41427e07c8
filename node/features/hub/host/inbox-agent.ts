import { defineAgent } from '../../../host/agent-api/agent.ts';
import { fromBytes, toBytes } from '../../../lib/text.ts';
import { emptyInbox, handleInboxTask } from '../inbox.ts';
import type { InboxState, InboxStatus } from '../protocol.ts';

export default defineAgent<InboxState, unknown, InboxStatus>({
  init: emptyInbox,
  // The default checkpoint checks every stored message again at each step, which takes longer than to encode them.
  checkpoint: (state) => toBytes(JSON.stringify(state)),
  restore: (bytes) => JSON.parse(fromBytes(bytes)) as InboxState,
  handle: (state, task, { agent, taskId }) => handleInboxTask({ agent, state, nowMs: Date.now() }, task, taskId),
});
