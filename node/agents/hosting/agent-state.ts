import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { Rows, RowWriter } from '../../lib/rows/rows.ts';
import { fromBytes, joined, toBytes } from '../../lib/text.ts';
import type { StateSize } from '../model/inspection.ts';
import { firstVersion } from '../model/mailbox.ts';
import { spaces } from '../model/row-spaces.ts';
import {
  changeBetween,
  fits,
  type OwnChange,
  type StateChange,
  type StatePart,
  type StateUpdate,
  type StepChanges,
} from '../model/state-change.ts';
import { cut, StateBytes } from './state-bytes.ts';
import { StoredState, type StoredStateSettings } from './stored-state.ts';

/** The version of the code that wrote the state in an agent's rows. */
export function versionIn(rows: Rows): number {
  const value = rows.get(spaces.version);
  return value === undefined ? firstVersion : Number(fromBytes(value));
}

export function writeVersion(rows: RowWriter, version: number): void {
  if (version === firstVersion) rows.delete(spaces.version);
  else rows.put(spaces.version, toBytes(String(version)));
}

/** The state of the code of an agent that runs here. It is in memory, and is written to the rows once for many steps. */
export class AgentState {
  readonly #settings: StoredStateSettings;
  #stored: StoredState;
  #own: StateBytes;
  /** The changes that the rows lack; `all` if the state has to be compared part by part. */
  #unwritten: StateChange[] | 'all' = [];
  #version = firstVersion;
  #writtenVersion = firstVersion;
  /** The agent's own state, converted by another version of the code, until a step records it. */
  #convertedState: { own: Uint8Array; version: number } | undefined;

  constructor(settings: StoredStateSettings) {
    this.#settings = settings;
    this.#stored = new StoredState(settings);
    this.#own = new StateBytes([], settings.statePartBytes);
  }

  /** The agent's own checkpoint as of now, in parts. Later steps do not change what the function returns. */
  own(): () => Uint8Array[] {
    const { parts } = this.#own;
    return () => [...parts];
  }

  get ownLength(): number {
    return this.#own.length;
  }

  /** The version of the code that wrote the agent's own state. */
  get version(): number {
    return this.#version;
  }

  /** The version that converted the state of another one, while no step has recorded the conversion. */
  get convertedTo(): number | undefined {
    return this.#convertedState?.version;
  }

  /**
   * A version of the code starts from this state. `own`, after `chunks`, is the converted state; undefined if the code
   * uses it unchanged.
   */
  startedAs(own: Uint8Array | undefined, version: number, chunks: readonly StatePart[] = []): void {
    const whole = own && withChunks(chunks, own);
    this.#convertedState = whole === undefined || version === this.#version ? undefined : { own: whole, version };
  }

  /** The changes by which the next step records the converted state. */
  conversion(): Pick<StepChanges, 'own' | 'version'> {
    if (this.#convertedState === undefined) return { own: undefined };
    return { own: changeBetween(this.#own.bytes(), this.#convertedState.own), version: this.#convertedState.version };
  }

  /** Begins with the first state of a new agent, `own` after `chunks`, and the version of the code that made it. */
  begin(own: Uint8Array, version = firstVersion, chunks: readonly StatePart[] = []): void {
    const { statePartBytes } = this.#settings;
    this.#version = version;
    this.#own = new StateBytes([...chunks, ...cut(own, statePartBytes)], statePartBytes);
    this.#unwritten = 'all';
  }

  /** Begins with the state in the rows. See `StoredState.read`. */
  *read(rows: Rows): Generator<void, void> {
    this.#version = versionIn(rows);
    this.#writtenVersion = this.#version;
    this.#unwritten = [];
    this.#stored = new StoredState(this.#settings);
    this.#own = yield* this.#stored.read(rows);
  }

  /** Brings the rows up to date. */
  write(rows: RowWriter): void {
    const unwritten = this.#unwritten;
    const { version } = this;
    if (unwritten.length > 0) this.#stored.write(rows, this.#own, unwritten === 'all' ? undefined : unwritten);
    if (version !== this.#writtenVersion) writeVersion(rows, version);
    this.#unwritten = [];
    this.#writtenVersion = version;
  }

  /**
   * Turns a runner's report, and the chunks that came before it, into a change of the agent's own state. `wrong`: the
   * report belongs to another state. A refused task changes nothing.
   */
  changeIn(update: StateUpdate, ok: boolean, chunks: readonly StatePart[] = []): OwnChange | undefined | 'wrong' {
    if (update instanceof Uint8Array) return ok ? changeBetween(this.#own.bytes(), update) : undefined;
    if (this.#convertedState !== undefined)
      return this.#changeOfConverted(this.#convertedState.own, update, ok, chunks);
    if (update === undefined) return undefined;
    if (!ok || !fits(update, this.ownLength, Number.POSITIVE_INFINITY)) return 'wrong';
    return chunks.length === 0 ? update : { ...update, chunks };
  }

  #changeOfConverted(
    turned: Uint8Array,
    update: StateChange | undefined,
    ok: boolean,
    chunks: readonly StatePart[],
  ): StateChange | undefined | 'wrong' {
    if (!ok) return update === undefined ? undefined : 'wrong';
    if (update === undefined) return changeBetween(this.#own.bytes(), turned);
    if (!fits(update, turned.byteLength, Number.POSITIVE_INFINITY)) return 'wrong';
    const { offset, removed, inserted } = update;
    const after = [turned.subarray(0, offset), withChunks(chunks, inserted), turned.subarray(offset + removed)];
    return changeBetween(this.#own.bytes(), joined(after));
  }

  /** The length of the agent's own state after a change, in bytes. */
  lengthAfter(change: OwnChange | undefined): number {
    if (change === undefined) return this.ownLength;
    return this.ownLength + lengthOfChunks(change.chunks) + change.inserted.byteLength - change.removed;
  }

  /** Applies one step, which may change the agent's own state and its version. */
  apply({ own, version = this.#version }: StepChanges): void {
    if (own !== undefined) {
      this.#own = this.#own.splice(own, own.chunks);
      if (own.chunks !== undefined) this.#unwritten = 'all';
      else if (this.#unwritten !== 'all') this.#unwritten.push(own);
    }
    if (version !== this.#version) this.#convertedState = undefined;
    this.#version = version;
  }
}

const withChunks = (chunks: readonly StatePart[], rest: Uint8Array): Uint8Array => joined([...chunks, rest]);

/**
 * Collects the chunks that a runner sends ahead of a state or change that is too large for one message. They are kept
 * outside the agent's state, since other steps may be recorded before the report that they belong to arrives.
 */
export class StateChunks {
  readonly #partBytesMax: number;
  #parts: StatePart[] = [];
  #bytes = 0;

  constructor(partBytesMax: number) {
    this.#partBytesMax = partBytesMax;
  }

  /** Returns the bytes of all chunks so far. */
  add(bytes: Uint8Array): number {
    this.#parts.push(...cut(bytes, this.#partBytesMax));
    this.#bytes += bytes.byteLength;
    return this.#bytes;
  }

  /** Removes the chunks and returns them. */
  take(): readonly StatePart[] {
    const parts = this.#parts;
    this.#parts = [];
    this.#bytes = 0;
    return parts;
  }
}

/** The length of all chunks together, in bytes. */
export const lengthOfChunks = (chunks: readonly StatePart[] = []): number =>
  chunks.reduce((sum, chunk) => sum + chunk.length, 0);

/** Operators are warned once when a state reaches this share of its limit. */
const largeShare = 0.75;
/**
 * The warning can occur again after the state has shrunk below this share, so a size that varies around `largeShare`
 * causes one warning only.
 */
const smallShare = 0.6;

/**
 * Warns of a state that comes near its limit. A task that would exceed the limit is refused only after its code has
 * run, and so after its effects on other systems. The warning leaves time to fix the agent before that.
 */
export class StateSizeWarning {
  readonly #context: Context;
  readonly #agent: string;
  #hasWarned = false;

  constructor(context: Context, agent: string) {
    this.#context = context;
    this.#agent = agent;
  }

  look({ bytes, bytesMax }: StateSize): void {
    const share = bytes / bytesMax;
    if (share < smallShare) this.#hasWarned = false;
    if (this.#hasWarned || share < largeShare || this.#context.modules.systemTypeOf(this.#agent)?.isStorage) return;
    this.#hasWarned = true;
    const agent = this.#agent;
    const text =
      `the state of ${agent} has ${bytes} of at most ${bytesMax} bytes (${Math.floor(share * 100)} %): ` +
      'a task that would exceed the limit is refused, even if it has already changed outside systems';
    reportLocally(this.#context, 'stateNearLimit', text, { agent, bytes, bytesMax });
  }
}
