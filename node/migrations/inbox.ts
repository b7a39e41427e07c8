import type { Entry, InboxRows } from '../features/hub/inbox-rows.ts';
import type { Counts, PublicKey, Sent } from '../features/hub/protocol.ts';
import { fromBytes } from '../lib/text.ts';

/** Up to eefb72b7, an inbox was a bundle of JavaScript in the log with one state of JSON, of 1 MiB at most. */
interface EarlierInbox {
  /** Ids up to this time may have been forgotten. */
  horizonMs: number;
  sent: (Sent & { id: string })[];
  /** Without the arrivals. */
  counts: Counts;
  waiting: Entry[];
  /** `all` is also the latest receipt. `direct`: from agents and clients. */
  arrivals: { all: number; direct: number };
  key?: PublicKey;
}

/** Writes the state of the inbox `agent` as rows. Its timer stays as it is, and is set anew when it fires. */
export function convertInbox(agent: string, state: Uint8Array, rows: InboxRows): void {
  const { horizonMs, sent, counts, waiting, arrivals, key } = JSON.parse(fromBytes(state)) as EarlierInbox;
  for (const { receipt, message, asker } of waiting) rows.add({ receipt, message, asker });
  for (const { id, by, digest, contentHash, expiresMs, receivers } of sent) {
    const name = { id, sender: agent };
    rows.putSent(name, { by, digest, contentHash, expiresMs, receivers: receivers.map(({ to }) => to) });
    for (const { to, answer } of receivers) if (answer !== undefined) rows.putAnswer(name, to, answer);
  }
  Object.assign(rows.head, {
    counts: { ...counts, sent: counts.sent + arrivals.direct, routed: counts.routed + arrivals.all },
    receipt: arrivals.all,
    key,
    forgottenThroughMs: horizonMs,
    ...(waiting.length > 0 && { sweepMs: Math.min(...waiting.map(({ message }) => message.expiresMs)) }),
  });
}
