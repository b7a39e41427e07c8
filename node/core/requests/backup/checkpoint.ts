import { numberedDifferently, restoredVersion } from '../../model/backup/restore.ts';
import { decodeMailbox, encodeMailbox } from '../../model/mailbox.ts';
import { replicatedBytesMax, type Settings } from '../../model/settings.ts';
import { joined } from '../../primitives/bytes.ts';
import type { Source } from '../../replication/replication.ts';
import { StateBytes } from '../../replication/state-bytes.ts';
import type { AgentRecord } from '../../state-machine/cluster-state.ts';
import { Checkpoint } from '../../wire/messages.ts';

/** Reads the checkpoint that an agent waits for. A string says what is wrong with it. */
export function readCheckpoint(
  bytes: Uint8Array,
  { arrival }: Pick<AgentRecord, 'arrival'>,
  { statePartBytes }: Pick<Settings, 'statePartBytes'>,
): Source | string {
  const { step, renumbered } = arrival ?? {};
  try {
    const { epoch, sequence, state: whole, results } = Checkpoint.decode(bytes);
    if (epoch !== step?.epoch || sequence !== step.sequence) return `is of another step, ${epoch}:${sequence}`;
    if (whole.byteLength > replicatedBytesMax) return 'is too large';
    const { length, mailbox, version } = decodeMailbox(whole);
    const restored = restoredVersion(version, renumbered);
    if (restored === undefined) return numberedDifferently;
    const own = restored === version ? whole : joined([whole.subarray(0, length), encodeMailbox(mailbox, restored)]);
    const state = StateBytes.of(own, statePartBytes);
    // Decoded bytes are views, which would keep the whole checkpoint in the memory of this node's holder.
    const kept = results.map(({ value, aside, ...result }) => ({
      ...result,
      value: value.slice(),
      ...(aside && { aside: { ...aside, payload: aside.payload.slice() } }),
    }));
    return { newest: () => ({ sequence, state }), all: () => kept, resultsFrom: () => 0, after: () => undefined };
  } catch (error) {
    return `cannot be read: ${(error as Error).message}`;
  }
}
