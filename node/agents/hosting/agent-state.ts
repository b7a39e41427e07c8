import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import { mailboxEndBytesMax, type Settings } from '../../kernel/model/settings.ts';
import { joined } from '../../lib/text.ts';
import type { StateSize } from '../model/inspection.ts';
import { decodeMailbox, emptyMailbox, encodeMailbox, firstVersion, type Mailbox } from '../model/mailbox.ts';
import {
  changeBetween,
  fits,
  type OwnChange,
  type StateChange,
  type StateUpdate,
  type StepChanges,
} from '../model/state-change.ts';
import { cut, StateBytes, type StatePart } from '../replication/state-bytes.ts';

type AgentStateSettings = Pick<
  Settings,
  'statePartBytes' | 'stateChangesMax' | 'stateChangesBytesMax' | 'stateChunkBytes'
>;

/**
 * The replicated state of an agent that runs here, with its latest changes. The agent's own checkpoint comes first, its
 * mailbox follows. Replicas keep both as one byte string, so that neither is ever stored without the other.
 */
export class AgentState {
  readonly #settings: AgentStateSettings;
  #all: StateBytes;
  /** The length of the agent's own checkpoint, in bytes. */
  #ownLength = 0;
  #mailbox = emptyMailbox;
  #mailboxBytes = encodeMailbox(emptyMailbox);
  #version = firstVersion;
  /** The agent's own state, converted by another version of the code, until a step records it. */
  #convertedState: { own: Uint8Array; version: number } | undefined;
  #log: ChangeLog;

  constructor(settings: AgentStateSettings) {
    this.#settings = settings;
    this.#all = StateBytes.of(this.#mailboxBytes, settings.statePartBytes);
    this.#log = this.#logSince(0);
  }

  /** The bytes that replicas keep. */
  get all(): StateBytes {
    return this.#all;
  }

  /**
   * The agent's own checkpoint as of now, as views of its parts. Later steps do not change what the function returns.
   */
  own(): () => Uint8Array[] {
    const all = this.#all;
    const length = this.#ownLength;
    return () => [...all.views(0, length)];
  }

  get ownLength(): number {
    return this.#ownLength;
  }

  get mailbox(): Mailbox {
    return this.#mailbox;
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
    return { own: changeBetween(this.#ownBytes(), this.#convertedState.own), version: this.#convertedState.version };
  }

  /** Begins with the first state of a new agent, `own` after `chunks`, and the version of the code that made it. */
  begin(own: Uint8Array, version = firstVersion, chunks: readonly StatePart[] = []): void {
    this.#version = version;
    this.#mailboxBytes = encodeMailbox(this.#mailbox, version);
    const rest = StateBytes.of(joined([own, this.#mailboxBytes]), this.#settings.statePartBytes);
    this.#ownLength = lengthOfChunks(chunks) + own.byteLength;
    this.#all = rest.insert(0, chunks);
    this.#log = this.#logSince(0);
  }

  /** Begins with a state from the replicas, as that of step `sequence`. Throws when the bytes are no such state. */
  takeOver(all: Uint8Array | StateBytes, sequence: number): void {
    const state = all instanceof StateBytes ? all : StateBytes.of(all, this.#settings.statePartBytes);
    // Only the end of the state, where the mailbox is, is copied: the state itself may be large.
    const end = state.slice(Math.max(0, state.length - mailboxEndBytesMax), state.length);
    const { length, mailbox, version } = decodeMailbox(end);
    this.#version = version;
    this.#ownLength = state.length - end.byteLength + length;
    this.#mailbox = mailbox;
    this.#mailboxBytes = end.slice(length);
    this.#all = state;
    this.#log = this.#logSince(sequence);
  }

  #logSince(sequence: number): ChangeLog {
    const { stateChangesMax, stateChangesBytesMax } = this.#settings;
    return new ChangeLog(sequence, { changesMax: stateChangesMax, bytesMax: stateChangesBytesMax });
  }

  /**
   * Turns a runner's report, and the chunks that came before it, into a change of the agent's own state. `wrong`: the
   * report belongs to another state. A refused task changes nothing.
   */
  changeIn(update: StateUpdate, ok: boolean, chunks: readonly StatePart[] = []): OwnChange | undefined | 'wrong' {
    if (update instanceof Uint8Array) return ok ? changeBetween(this.#ownBytes(), update) : undefined;
    if (this.#convertedState !== undefined)
      return this.#changeOfConverted(this.#convertedState.own, update, ok, chunks);
    if (update === undefined) return undefined;
    if (!ok || !fits(update, this.#ownLength, Number.POSITIVE_INFINITY)) return 'wrong';
    return chunks.length === 0 ? update : { ...update, chunks };
  }

  #changeOfConverted(
    turned: Uint8Array,
    update: StateChange | undefined,
    ok: boolean,
    chunks: readonly StatePart[],
  ): StateChange | undefined | 'wrong' {
    if (!ok) return update === undefined ? undefined : 'wrong';
    if (update === undefined) return changeBetween(this.#ownBytes(), turned);
    if (!fits(update, turned.byteLength, Number.POSITIVE_INFINITY)) return 'wrong';
    const { offset, removed, inserted } = update;
    const after = [turned.subarray(0, offset), withChunks(chunks, inserted), turned.subarray(offset + removed)];
    return changeBetween(this.#ownBytes(), joined(after));
  }

  #ownBytes(): Uint8Array {
    return this.#all.slice(0, this.#ownLength);
  }

  /** The length of the agent's own state after a change, in bytes. */
  lengthAfter(change: OwnChange | undefined): number {
    if (change === undefined) return this.#ownLength;
    return this.#ownLength + lengthOfChunks(change.chunks) + change.inserted.byteLength - change.removed;
  }

  /** Applies one step: a change of the agent's own state, of its mailbox, of both, or of neither. */
  apply(sequence: number, { own, mailbox, version = this.#version }: StepChanges): void {
    if (own !== undefined) {
      this.#ownLength = this.lengthAfter(own);
      this.#splice(sequence, own);
      this.#insertChunks(sequence, own);
    }
    if (mailbox === this.#mailbox && version === this.#version) return;
    if (version !== this.#version) this.#convertedState = undefined;
    this.#version = version;
    const bytes = encodeMailbox(mailbox, version);
    const moved = changeBetween(this.#mailboxBytes, bytes);
    this.#mailbox = mailbox;
    this.#mailboxBytes = bytes;
    if (moved !== undefined) this.#splice(sequence, { ...moved, offset: this.#ownLength + moved.offset });
  }

  #splice(sequence: number, { offset, removed, inserted }: StateChange): void {
    const change = { previousLength: this.#all.length, offset, removed, inserted };
    this.#all = this.#all.splice(change);
    this.#log.add(sequence, change);
  }

  /** Inserts the chunks of a change. A change this large is not logged: replicas fetch the parts that they lack. */
  #insertChunks(sequence: number, { offset, chunks }: OwnChange): void {
    if (chunks === undefined) return;
    this.#all = this.#all.insert(offset, chunks);
    this.#log = this.#logSince(sequence);
  }

  /** The changes after a sequence; undefined when some of them are no longer kept. */
  changesAfter(sequence: number): StateChange[] | undefined {
    return this.#log.after(sequence);
  }
}

const withChunks = (chunks: readonly StatePart[], rest: Uint8Array): Uint8Array =>
  joined([...chunks.map(({ bytes }) => bytes), rest]);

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
  chunks.reduce((sum, { bytes }) => sum + bytes.byteLength, 0);

interface ChangeLogLimits {
  changesMax: number;
  bytesMax: number;
}

/**
 * The latest changes of an agent's state, each with the sequence of its step. The oldest are dropped when a limit is
 * reached.
 */
export class ChangeLog {
  readonly #limits: ChangeLogLimits;
  readonly #changes: { sequence: number; change: StateChange }[] = [];
  #bytes = 0;
  /** All changes after this sequence are kept. */
  #since: number;

  constructor(since: number, limits: ChangeLogLimits) {
    this.#since = since;
    this.#limits = limits;
  }

  add(sequence: number, change: StateChange): void {
    this.#changes.push({ sequence, change });
    this.#bytes += change.inserted.byteLength;
    const { changesMax, bytesMax } = this.#limits;
    while (this.#changes.length > changesMax || this.#bytes > bytesMax) {
      const oldest = this.#changes.shift();
      if (oldest === undefined) break;
      this.#bytes -= oldest.change.inserted.byteLength;
      this.#since = oldest.sequence;
    }
  }

  /** The changes after a sequence, oldest first; undefined when some of them were dropped. */
  after(sequence: number): StateChange[] | undefined {
    if (sequence < this.#since) return undefined;
    const from = this.#changes.findLastIndex((entry) => entry.sequence <= sequence) + 1;
    return this.#changes.slice(from).map(({ change }) => change);
  }
}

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
