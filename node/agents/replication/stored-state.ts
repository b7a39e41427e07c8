import type { Write } from '../../kernel/interface/effect.ts';
import { keys } from '../../kernel/log/records.ts';
import type { Settings } from '../../kernel/model/settings.ts';
import { StateParts, StateStep } from '../../kernel/wire/messages.ts';
import { noBytes } from '../../lib/bytes.ts';
import type { StateChange } from '../model/state-change.ts';
import { partOf, StateBytes, type StatePart } from './state-bytes.ts';

/** Records to write, and stale keys that nothing names after that. These are deleted with the same write or later. */
export interface Replaced {
  writes: Write[];
  stale: Iterable<string>;
}

/** A large state as it is on disk. */
export interface StoredParts {
  /** Number and bytes of each part, in order. */
  parts: { part: number; bytes: Uint8Array }[];
  /** The changes since the parts were written, oldest first. */
  steps: { sequence: number; changes: StateChange[] }[];
}

type StoredStateSettings = Pick<
  Settings,
  'statePartBytes' | 'stateInlineBytes' | 'stateChangesMax' | 'stateChangesBytesMax'
>;

/**
 * An agent's state in memory and on disk. A small state is written whole with every step, in its holder's record. A
 * large state is stored as parts, followed by one record of changes for each step. When there are too many changes, the
 * parts that they touched are written anew, and the change records are deleted.
 */
export class StoredState {
  readonly #agent: string;
  readonly #settings: StoredStateSettings;
  #state: StateBytes;
  /** The parts on disk, with their numbers there. */
  #numbers = new Map<StatePart, number>();
  #next = 1;
  /** Parts on disk that belong to a step which is still on its way here. */
  readonly #stagedParts = new Map<StatePart, number>();
  #steps: number[] = [];
  #changes = 0;
  #changeBytes = 0;

  constructor(agent: string, settings: StoredStateSettings, state: Uint8Array = noBytes) {
    this.#agent = agent;
    this.#settings = settings;
    this.#state = StateBytes.of(state, settings.statePartBytes);
  }

  /** Restores the state as of its last written step. */
  static restored(agent: string, settings: StoredStateSettings, { parts, steps }: StoredParts): StoredState {
    const stored = new StoredState(agent, settings);
    // A part that occurs at several places is one record, which stays as long as any place needs it.
    const byNumber = new Map<number, StatePart>();
    const all = parts.map(({ part, bytes }) => {
      const known = byNumber.get(part) ?? partOf(bytes);
      byNumber.set(part, known);
      return known;
    });
    stored.#state = StateBytes.ofParts(all, settings.statePartBytes);
    for (const [number, part] of byNumber) stored.#numbers.set(part, number);
    stored.#next = parts.reduce((highest, { part }) => Math.max(highest, part), 0) + 1;
    for (const { sequence, changes } of steps) {
      for (const change of changes) stored.#state = stored.#state.splice(change);
      stored.#count(sequence, changes);
    }
    return stored;
  }

  get state(): StateBytes {
    return this.#state;
  }

  /**
   * The state as the holder's record has it: whole, or empty when the parts are stored separately. Not a copy: only to
   * be encoded.
   */
  inline(): Uint8Array {
    if (this.#numbers.size > 0) return noBytes;
    const { parts } = this.#state;
    return parts.length === 1 ? (parts[0] as StatePart).bytes : this.#state.bytes();
  }

  get #isInline(): boolean {
    return this.#state.length <= this.#settings.stateInlineBytes;
  }

  /** Replaces the state with another one. */
  replace(state: StateBytes): Replaced {
    this.#state = state;
    if (this.#isInline) return this.remove();
    const { writes, stale } = this.#fold();
    return { writes, stale: both(stale, this.unstage()) };
  }

  /** Takes the state after a step, and the changes that led to it. */
  extend(state: StateBytes, sequence: number, changes: StateChange[]): Write[] {
    const { stateChangesMax, stateChangesBytesMax } = this.#settings;
    this.#state = state;
    if (this.#isInline) return atOnce(this.#removeParts());
    if (changes.length === 0) return [];
    const bytes = bytesOf(changes);
    const isFull = this.#changes + changes.length > stateChangesMax || this.#changeBytes + bytes > stateChangesBytesMax;
    if (this.#numbers.size === 0 || isFull) return atOnce(this.#fold());
    this.#count(sequence, changes);
    return [{ key: keys.stateStep(this.#agent, sequence), value: StateStep.encode({ changes }) }];
  }

  // ---- parts that arrive before their step ----

  /** Writes parts of a step that is still on its way here. */
  stage(parts: readonly StatePart[]): Write[] {
    return parts.map((part) => {
      const number = this.#next;
      this.#next += 1;
      this.#stagedParts.set(part, number);
      return { key: keys.statePart(this.#agent, number), value: part.bytes };
    });
  }

  stagedParts(): StatePart[] {
    return [...this.#stagedParts.keys()];
  }

  isOnDisk(part: StatePart): boolean {
    return this.#numbers.has(part) || this.#stagedParts.has(part);
  }

  /** Forgets the staged parts that are not to be kept. Returns their keys, to be deleted. */
  unstage(isKept: (part: StatePart) => boolean = () => false): Iterable<string> {
    const gone: number[] = [];
    for (const [part, number] of this.#stagedParts) {
      if (isKept(part)) continue;
      this.#stagedParts.delete(part);
      gone.push(number);
    }
    return this.#partKeys(gone);
  }

  *#partKeys(numbers: readonly number[]): Iterable<string> {
    for (const number of numbers) yield keys.statePart(this.#agent, number);
  }

  #count(sequence: number, changes: readonly StateChange[]): void {
    this.#steps.push(sequence);
    this.#changes += changes.length;
    this.#changeBytes += bytesOf(changes);
  }

  /** Writes the parts of the current state that are not on disk, and deletes the change records. */
  #fold(): Replaced {
    const agent = this.#agent;
    const writes = this.#forgetSteps();
    const numbers = new Map<StatePart, number>();
    const list: number[] = [];
    for (const part of this.#state.parts) {
      let number = numbers.get(part) ?? this.#numbers.get(part) ?? this.#stagedParts.get(part);
      if (number === undefined) {
        number = this.#next;
        this.#next += 1;
        writes.push({ key: keys.statePart(agent, number), value: part.bytes });
      }
      numbers.set(part, number);
      // A part may occur at several places.
      list.push(number);
    }
    const gone: number[] = [];
    for (const [part, number] of this.#numbers) if (!numbers.has(part)) gone.push(number);
    this.#numbers = numbers;
    for (const part of numbers.keys()) this.#stagedParts.delete(part);
    writes.push({ key: keys.state(agent), value: StateParts.encode({ parts: list }) });
    return { writes, stale: this.#partKeys(gone) };
  }

  #forgetSteps(): Write[] {
    const writes = this.#steps.map((sequence) => ({ key: keys.stateStep(this.#agent, sequence), value: undefined }));
    this.#steps = [];
    this.#changes = 0;
    this.#changeBytes = 0;
    return writes;
  }

  /** Removes the state's parts and changes from disk. */
  remove(): Replaced {
    const { writes, stale } = this.#removeParts();
    return { writes, stale: both(this.unstage(), stale) };
  }

  #removeParts(): Replaced {
    if (this.#numbers.size === 0) return { writes: [], stale: [] };
    const writes: Write[] = this.#forgetSteps();
    const gone = [...this.#numbers.values()];
    this.#numbers.clear();
    writes.push({ key: keys.state(this.#agent), value: undefined });
    return { writes, stale: this.#partKeys(gone) };
  }
}

function* both(some: Iterable<string>, others: Iterable<string>): Iterable<string> {
  yield* some;
  yield* others;
}

function atOnce({ writes, stale }: Replaced): Write[] {
  for (const key of stale) writes.push({ key, value: undefined });
  return writes;
}

const bytesOf = (changes: readonly StateChange[]): number =>
  changes.reduce((sum, { inserted }) => sum + inserted.byteLength, 0);
