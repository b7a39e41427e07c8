import type { Cut } from '../../../node/features/backup/cut/cut.ts';
import type { OperationOf } from '../../../node/kernel/interface/operation.ts';
import { pieceAt } from '../../../node/lib/rows/piece.ts';
import { noRows } from '../../../node/lib/rows/rows.ts';
import { rowsWith } from '../../../sim/workloads/backup/saved-agent.ts';

/** The answers of a cluster whose agents have these states. */
export function cutOf(states: readonly Uint8Array[], missing: Cut['missing'] = []) {
  const step = { epoch: 4, sequence: 5 };
  const pins = states.map((state) => rowsWith(state));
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
    backupPiece: ({ agent, from }: OperationOf<'backupPiece'>) =>
      pieceAt(pins[Number(agent.slice(1))] ?? noRows, from, 65_536),
  };
}
