import type { Settings } from '../../kernel/model/settings.ts';
import { StateParts, StateStep } from '../../kernel/wire/messages.ts';
import { prefixed, type Rows, type RowWriter } from '../../lib/rows/rows.ts';
import { tuple } from '../../lib/rows/tuple.ts';
import { spaces } from '../model/row-spaces.ts';
import type { StateChange, StatePart } from '../model/state-change.ts';
import { StateBytes } from './state-bytes.ts';

export type StoredStateSettings = Pick<
  Settings,
  'statePartBytes' | 'stateInlineBytes' | 'stateChangesMax' | 'stateChangesBytesMax'
>;

const partKey = (number: number): string => spaces.statePart + tuple(number);
/** `read` pauses after this many bytes. */
const readAtOnceBytes = 1024 * 1024;

/**
 * Keeps the state of an agent's code in its rows. A small state is one row. A large one is stored as parts, followed by
 * the changes since, so a step writes what it has changed. When there are too many changes, the parts that they touched
 * are written anew.
 */
export class StoredState {
  readonly #settings: StoredStateSettings;
  /** The parts in the rows, with their numbers. */
  #numbers = new Map<StatePart, number>();
  #nextPart = 1;
  #changes = 0;
  #changeBytes = 0;

  constructor(settings: StoredStateSettings) {
    this.#settings = settings;
  }

  /** Reads the state, and yields from time to time so that the node can do other work. Throws if there is none. */
  *read(rows: Rows): Generator<void, StateBytes> {
    const { statePartBytes } = this.#settings;
    const small = rows.get(spaces.state);
    if (small !== undefined) return StateBytes.of(small, statePartBytes);
    const list = rows.get(spaces.stateParts);
    if (list === undefined) throw new Error('the rows have no state');
    let bytes = 0;
    for (const number of StateParts.decode(list).parts) {
      const part = rows.get(partKey(number));
      if (part === undefined) throw new Error(`the rows lack part ${number} of the state`);
      this.#numbers.set(new Uint8Array(part), number);
      this.#nextPart = Math.max(this.#nextPart, number + 1);
      bytes += part.length;
      if (bytes < readAtOnceBytes) continue;
      bytes = 0;
      yield;
    }
    let state = new StateBytes([...this.#numbers.keys()], statePartBytes);
    for (const { value } of rows.scan(prefixed(spaces.stateChange))) {
      const { changes } = StateStep.decode(value);
      for (const change of changes) state = state.splice(change);
      this.#count(changes);
    }
    return state;
  }

  /** Writes a state. `changes` lead to it from the one before; undefined if they are unknown. */
  write(rows: RowWriter, state: StateBytes, changes: StateChange[] | undefined): void {
    const { stateInlineBytes, stateChangesMax, stateChangesBytesMax } = this.#settings;
    if (state.length <= stateInlineBytes) {
      if (this.#numbers.size > 0) this.#writeParts(rows, []);
      return rows.put(spaces.state, state.parts.length === 1 ? (state.parts[0] as StatePart) : state.bytes());
    }
    if (changes !== undefined && this.#numbers.size > 0) {
      const key = spaces.stateChange + tuple(this.#changes);
      this.#count(changes);
      if (this.#changes <= stateChangesMax && this.#changeBytes <= stateChangesBytesMax)
        return rows.put(key, StateStep.encode({ changes }));
    }
    if (this.#numbers.size === 0) rows.delete(spaces.state);
    this.#writeParts(rows, state.parts);
  }

  #count(changes: readonly StateChange[]): void {
    this.#changes += changes.length;
    for (const { inserted } of changes) this.#changeBytes += inserted.length;
  }

  #writeParts(rows: RowWriter, parts: readonly StatePart[]): void {
    const numbers = new Map<StatePart, number>();
    for (const part of parts) {
      const stored = this.#numbers.get(part);
      numbers.set(part, stored ?? this.#nextPart);
      if (stored === undefined) rows.put(partKey(this.#nextPart++), part);
    }
    for (const [part, number] of this.#numbers) if (!numbers.has(part)) rows.delete(partKey(number));
    if (parts.length === 0) rows.delete(spaces.stateParts);
    else rows.put(spaces.stateParts, StateParts.encode({ parts: [...numbers.values()] }));
    rows.deleteRange(prefixed(spaces.stateChange));
    this.#numbers = numbers;
    this.#changes = 0;
    this.#changeBytes = 0;
  }
}

/** The state in an agent's rows, read at once. Throws if there is none. */
export function stateIn(rows: Rows, settings: StoredStateSettings): StateBytes {
  const reading = new StoredState(settings).read(rows);
  for (let step = reading.next(); ; step = reading.next()) if (step.done) return step.value;
}
