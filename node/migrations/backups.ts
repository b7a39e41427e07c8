import { defaultSettings, limits } from '../kernel/model/settings.ts';
import { Checkpoint } from '../kernel/wire/messages.ts';
import { piecesOf } from '../lib/rows/piece.ts';
import { joined } from '../lib/text.ts';
import { rowsOfCheckpoint, splitState } from './agent-rows.ts';
import { journalOfCopy } from './journal.ts';

/** The records of an agent in a backup of format 1. `results` is a `Checkpoint` without its state, which follows in parts. */
type CheckpointRecord =
  | { kind: 'checkpoint'; agent: { name: string; sequence: number; stateBytes: number }; results: Uint8Array }
  | { kind: 'state'; bytes: Uint8Array };

/** The code's own state, and room for the mailbox. So one checkpoint fits into memory. */
const stateBytesMax = limits.stateBytesMax + 1024 * 1024;

function asCopy(state: Uint8Array): Uint8Array {
  const { own } = splitState(state);
  return joined([journalOfCopy(own), state.subarray(own.length)]);
}

/** Turns the checkpoints in a backup of format 1, which releases up to eefb72b7 wrote, into pieces of rows. */
export class CheckpointReader {
  #head: Extract<CheckpointRecord, { kind: 'checkpoint' }> | undefined;
  #parts: Uint8Array[] = [];
  #bytes = 0;
  readonly #copiedFlows: string | undefined;

  /** `copiedFlows`: an agent of flows that gets another name, which its earlier journal cannot tell by itself. */
  constructor(copiedFlows?: string) {
    this.#copiedFlows = copiedFlows;
  }

  /** Returns all pieces of an agent at its last record, and none before. Throws if the checkpoint is malformed. */
  add(record: CheckpointRecord): Iterable<Uint8Array> {
    if (record.kind === 'checkpoint') this.#head = record;
    else {
      this.#parts.push(record.bytes);
      this.#bytes += record.bytes.length;
    }
    if (this.#head === undefined) return [];
    const { agent, results } = this.#head;
    if (agent.stateBytes > stateBytesMax) throw new RangeError('it is too large');
    if (this.#bytes < agent.stateBytes) return [];
    const saved = joined(this.#parts.splice(0));
    const state = agent.name === this.#copiedFlows ? asCopy(saved) : saved;
    this.#head = undefined;
    this.#bytes = 0;
    const rows = rowsOfCheckpoint({ sequence: agent.sequence, state, results: Checkpoint.decode(results).results });
    return piecesOf(rows, defaultSettings.copyPieceBytes);
  }
}
