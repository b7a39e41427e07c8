import type { Mailbox } from '../../../node/agents/model/mailbox.ts';
import { MailReader } from '../../../node/agents/tasks/mail-table.ts';
import type { Rows } from '../../../node/lib/rows/rows.ts';

/** All queued messages, timers and awaited answers in an agent's rows. */
export function mailboxIn(rows: Rows): Required<Mailbox> {
  const reader = new MailReader(rows);
  const queued = reader.messages().toArray();
  const timers = reader.timers().toArray();
  return {
    letters: queued.sort((a, b) => a.position - b.position).map((message) => reader.whole(message)),
    timers: timers.map((timer) => reader.wholeTimer(timer)),
    awaited: reader.awaited().toArray(),
  };
}
