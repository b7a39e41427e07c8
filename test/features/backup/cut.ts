import { StateBytes } from '../../../node/agents/replication/state-bytes.ts';
import type { Cut } from '../../../node/features/backup/cut/cut.ts';
import { CheckpointBytes } from '../../../node/features/backup/cut/cut.ts';
import type { OperationOf } from '../../../node/kernel/interface/operation.ts';
import type { TaskResult } from '../../../node/kernel/wire/message.ts';

/** The answers of a cluster whose agents have these states, and all these results. */
export function cutOf(states: readonly Uint8Array[], results: TaskResult[] = [], missing: Cut['missing'] = []) {
  const step = { epoch: 4, sequence: 5 };
  const pins = states.map((state) => new CheckpointBytes({ ...step, state: StateBytes.of(state, 16_384), results }));
  const cut: Cut = {
    backup: 'b1',
    cluster: 'c1',
    index: 9,
    logVersion: 1,
    takenMs: 0,
    contents: { types: [], agents: states.length, groups: 0, values: 0, tokens: 0, accounts: 0, branched: [] },
    state: [Uint8Array.of(1)],
    agents: states.map(({ length }, at) => ({
      ...step,
      name: `a${at}`,
      node: 'n1',
      created: 3,
      stateBytes: length,
      checksum: 0,
    })),
    missing,
  };
  return {
    backupBegin: () => cut,
    backupPiece: ({ agent, offset }: OperationOf<'backupPiece'>) =>
      pins[Number(agent.slice(1))]?.piece(offset) as Uint8Array,
  };
}
