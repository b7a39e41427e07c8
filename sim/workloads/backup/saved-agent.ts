import { writeVersion } from '../../../node/agents/hosting/agent-state.ts';
import { StateBytes } from '../../../node/agents/hosting/state-bytes.ts';
import { StoredState, stateIn } from '../../../node/agents/hosting/stored-state.ts';
import type { StepName } from '../../../node/agents/model/branch.ts';
import { firstVersion } from '../../../node/agents/model/mailbox.ts';
import { ResultTable } from '../../../node/agents/tasks/result-table.ts';
import { withoutMessages } from '../../../node/features/backup/restore/restore-plan.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { TaskResult } from '../../../node/kernel/wire/message.ts';
import { applyBatch } from '../../../node/lib/rows/batch.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { piecesOf } from '../../../node/lib/rows/piece.ts';
import type { Rows } from '../../../node/lib/rows/rows.ts';

/** What a backup has of an agent. */
export interface SavedAgent extends StepName {
  rows: Rows;
}

/** The state of the agent's code. */
export const ownStateOf = ({ rows }: Pick<SavedAgent, 'rows'>): Uint8Array => stateIn(rows, defaultSettings).bytes();

/** The rows of an agent that has nothing but a state and these results. */
export function rowsWith(
  state: Uint8Array,
  { version = firstVersion, results = [] }: { version?: number; results?: readonly TaskResult[] } = {},
): Overlay {
  const rows = new Overlay();
  new StoredState(defaultSettings).write(rows, StateBytes.of(state, defaultSettings.statePartBytes), undefined);
  writeVersion(rows, version);
  const table = new ResultTable({ nowMs: 0, wallMs: 0, settings: defaultSettings }, rows);
  for (const result of results) table.add(result);
  return rows;
}

/** The rows that `conclave restore --as` sends. */
export function rowsOfCopy({ rows }: SavedAgent): Rows {
  const copy = new Overlay();
  for (const piece of piecesOf(rows, defaultSettings.copyPieceBytes)) applyBatch(withoutMessages(piece), copy);
  return copy;
}
