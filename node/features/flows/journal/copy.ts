import { joined, noBytes } from '../../../lib/text.ts';
import { Journal, type JournalInit } from './journal.ts';
import { onReply, type Reply, takeMessages } from './links.ts';

/**
 * The journal for a copy of an agent under another name. The notes that wait in it belong to the original, so each gets
 * the answer that a copy gets from any run: `gone`. No other answer would come for a message under way, since a copy has
 * no pending messages. And a `start` that the copy sent would begin the original's call again.
 *
 * Throws if the bytes are no journal.
 */
export function journalOfCopy(stored: Uint8Array, init: JournalInit): Uint8Array {
  const journal = new Journal(init);
  journal.restore(stored);
  journal.endRestore();
  const refuse = (reply: Reply['reply']): void =>
    void onReply(journal, { reply, ok: true, result: { receipt: 'gone', busy: 0 } });
  for (const run of journal.runs.values()) for (const link of run.links.keys()) refuse({ run: run.id, link });
  // A run that ends at such an answer writes further notes.
  for (let messages = takeMessages(journal); messages.length > 0; messages = takeMessages(journal)) {
    for (const { reply } of messages) refuse(reply as Reply['reply']);
  }
  return joined([stored, journal.log.take()?.inserted ?? noBytes]);
}
