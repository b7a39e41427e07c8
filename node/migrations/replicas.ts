import { writeBase, writeBranchResult } from '../agents/hosting/branch-rows.ts';
import { StateBytes } from '../agents/hosting/state-bytes.ts';
import { entriesOf } from '../agents/replication/step-log.ts';
import type { Write } from '../kernel/interface/effect.ts';
import { keys } from '../kernel/log/records.ts';
import { defaultSettings } from '../kernel/model/settings.ts';
import {
  BranchRecord,
  EarlierBranchRecord,
  EarlierReplicaRecord,
  ReplicaHead,
  StateParts,
  StateStep,
  StepEntry,
  TaskResult,
} from '../kernel/wire/messages.ts';
import type { WritableRows } from '../lib/rows/rows.ts';
import { rowsOfCheckpoint, splitState } from './agent-rows.ts';

// The records of a replica in the releases up to eefb72b7, with numbers padded to 16 digits:
//
//   holder/<agent>                       EarlierReplicaRecord
//   result/<agent>/<sequence>[.<table>]  TaskResult
//   state/<agent>                        StateParts, if the state is too large for the first record
//   state-part/<agent>/<part>            bytes
//   state-step/<agent>/<sequence>        StateStep: changes since the parts were written

type Records = ReadonlyMap<string, Uint8Array>;

const earlierKey = /^(?:holder|result|state|state-part|state-step)\/([^/]+)/;

/**
 * The writes that convert the replicas of an earlier release, in one batch for each. A batch deletes the old records and
 * stores the rows as the one step of a new log, which is folded like any other. So a crash leaves each replica in the one
 * form or the other. Throws if a state is not what was written.
 */
export function migrateReplicas(records: Records): Write[][] {
  const earlier = records.keys().filter((key) => earlierKey.test(key));
  const byAgent = Map.groupBy(earlier.toArray().sort(), (key) => earlierKey.exec(key)?.[1] as string);
  return [...byAgent].map(([agent, own]) => [
    ...own.map((key) => ({ key, value: undefined })),
    ...converted(agent, own, records),
  ]);
}

/** `own`: the keys of the agent's records, in order. Without the first record they are left from an unfinished copy. */
function converted(agent: string, own: readonly string[], records: Records): Write[] {
  const stored = records.get(`holder/${agent}`);
  if (stored === undefined) return [];
  const record = EarlierReplicaRecord.decode(stored);
  const { sealedEpoch, epoch, sequence, created } = record;
  const head = ReplicaHead.encode({ sealedEpoch, ...(created !== undefined && { created }) });
  const writes: Write[] = [{ key: keys.replica(agent), value: head }];
  const branch = records.get(keys.branch(agent));
  if (branch !== undefined)
    writes.push({ key: keys.branch(agent), value: BranchRecord.encode(BranchRecord.decode(branch)) });
  if (epoch === 0) return writes;
  const valuesOf = (prefix: string, isValid = (_key: string) => true): Uint8Array[] =>
    own.filter((key) => key.startsWith(prefix) && isValid(key)).map((key) => records.get(key) as Uint8Array);
  const state = stateOf(agent, record, valuesOf('state-step/'), records);
  // Other tables are left from copies. A result beyond the step is left from a deleted agent of the same name.
  const results = valuesOf('result/', (key) => tableOf(key) === (record.table ?? 0))
    .map((value) => TaskResult.decode(value))
    .filter((result) => result.sequence <= sequence);
  const rows = rowsOfCheckpoint({ sequence, state, results });
  if (branch !== undefined) writeBranch(rows, branch, results);
  const entries = entriesOf(undefined, record, rows.batches(defaultSettings.stateChunkBytes));
  return [
    ...writes,
    ...entries.map((entry, at) => ({ key: keys.step(agent, at + 1), value: StepEntry.encode(entry) })),
  ];
}

const tableOf = (key: string): number => Number(/\.(\d+)$/.exec(key)?.[1] ?? 0);

function stateOf(agent: string, record: EarlierReplicaRecord, steps: Uint8Array[], records: Records): Uint8Array {
  const list = records.get(`state/${agent}`);
  let { state } = record;
  if (list !== undefined) {
    const parts = StateParts.decode(list).parts.map((part) => {
      const bytes = records.get(`state-part/${agent}/${String(part).padStart(16, '0')}`);
      if (bytes === undefined) throw new Error(`part ${part} of the state of ${agent} is not on the disk`);
      return bytes;
    });
    const changes = steps.flatMap((step) => StateStep.decode(step).changes);
    const first = new StateBytes(parts, defaultSettings.statePartBytes);
    state = changes.reduce((before, change) => before.splice(change), first).bytes();
  }
  if (checksumOf(state) === record.checksum) return state;
  throw new Error(`the state of ${agent} on the disk is not what was written as step ${record.sequence}`);
}

function checksumOf(state: Uint8Array): number {
  let hash = 0;
  for (let at = 0; at < state.length; at++) hash = (Math.imul(hash, 0x01000193) + (state[at] as number) + 1) | 0;
  return hash >>> 0;
}

/** The record of a branch had the whole state at its base, which is in the branch's rows now. */
function writeBranch(rows: WritableRows, stored: Uint8Array, results: readonly TaskResult[]): void {
  const { baseSequence } = BranchRecord.decode(stored);
  const { own, version, mailbox } = splitState(EarlierBranchRecord.decode(stored).baseState);
  const state = StateBytes.of(own, defaultSettings.statePartBytes);
  writeBase(rows, { state, version, timers: mailbox.timers }, defaultSettings);
  for (const result of results) if (result.sequence > baseSequence) writeBranchResult(rows, result);
}
