import { originOf } from '../../../agents/model/federation.ts';
import { decodeMailbox, encodeMailbox } from '../../../agents/model/mailbox.ts';
import { foreignVersion } from '../../../agents/model/rollout.ts';
import { versionOf } from '../../../agents/registry/type-version.ts';
import type { Source } from '../../../agents/replication/replication.ts';
import { StateBytes } from '../../../agents/replication/state-bytes.ts';
import { replicatedBytesMax, type Settings } from '../../../kernel/model/settings.ts';
import type { AgentRecord } from '../../../kernel/state/cluster-state.ts';
import { Checkpoint } from '../../../kernel/wire/messages.ts';
import { joined } from '../../../lib/text.ts';

/**
 * Reads the checkpoint that an agent waits for. A string says what is wrong with it. The version in the state is a number of
 * the other cluster, and is translated here: into this cluster's number for the same code, if that code came with the agent.
 */
export function readCheckpoint(
  bytes: Uint8Array,
  agent: Pick<AgentRecord, 'arrival' | 'version' | 'origin' | 'sealedFor'>,
  { statePartBytes }: Pick<Settings, 'statePartBytes'>,
): Source | string {
  const { step, renumbered } = agent.arrival ?? {};
  const isMove = agent.sealedFor !== undefined && agent.origin?.id === originOf(agent.sealedFor);
  try {
    const { epoch, sequence, state: whole, results } = Checkpoint.decode(bytes);
    if (epoch !== step?.epoch || sequence !== step.sequence) return `is of another step, ${epoch}:${sequence}`;
    if (whole.byteLength > replicatedBytesMax) return 'is too large';
    const { length, mailbox, version } = decodeMailbox(whole);
    const isOfItsCode = version === (renumbered?.from ?? versionOf(agent));
    // The agent stays where the writer of its state is known. A backup has no such alternative.
    if (!isOfItsCode && isMove) return 'is not converted to its code yet; move the agent once it answers again';
    const restored = isOfItsCode ? versionOf(agent) : foreignVersion(version);
    const own = restored === version ? whole : joined([whole.subarray(0, length), encodeMailbox(mailbox, restored)]);
    const state = StateBytes.of(own, statePartBytes);
    // Decoded bytes are views, which would keep the whole checkpoint in the memory of this node's replica.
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
