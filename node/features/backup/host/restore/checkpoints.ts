import { Checkpoint } from '../../../../kernel/wire/messages.ts';
import type { BackupRecord } from '../file/records.ts';

export interface AgentCheckpoint {
  name: string;
  checkpoint: Checkpoint;
  /** The checkpoint as the cluster takes it. */
  encoded(): Uint8Array;
}

/** Joins the parts of each agent's checkpoint. `onRecord` sees every record. */
export async function* checkpointsIn(
  records: AsyncIterable<BackupRecord>,
  onRecord?: (record: BackupRecord) => void,
): AsyncGenerator<AgentCheckpoint> {
  let open: { name: string; checkpoint: Checkpoint; length: number } | undefined;
  for await (const record of records) {
    onRecord?.(record);
    if (record.kind === 'agent') {
      const { name, epoch, sequence, stateBytes } = record.agent;
      const { results } = Checkpoint.decode(record.results);
      open = { name, checkpoint: { epoch, sequence, state: new Uint8Array(stateBytes), results }, length: 0 };
    } else if (record.kind === 'state' && open !== undefined) {
      open.checkpoint.state.set(record.bytes, open.length);
      open.length += record.bytes.byteLength;
    }
    if (open === undefined || open.length < open.checkpoint.state.byteLength) continue;
    const { name, checkpoint } = open;
    open = undefined;
    yield { name, checkpoint, encoded: () => Checkpoint.encode(checkpoint) };
  }
}
