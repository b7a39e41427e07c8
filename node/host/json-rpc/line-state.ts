import { resultTooLarge, type StateUpdate, whatIsTooLarge } from '../../agents/model/state-change.ts';
import { limits } from '../../kernel/model/settings.ts';
import { joined, noBytes } from '../../lib/text.ts';
import { chunkBytes } from '../runner/ports.ts';
import { type Part, readChange, readResult, readState, type StateForm, type Success } from './process-protocol.ts';

/** Enough for a state and a result far above their limits, so that these are refused with their size. */
const partsOfAnswerMax = 4_096;

/** The outcome of a task as the core takes it, or why the core cannot keep it. */
export type TaskOutcome = { value: Uint8Array; update: StateUpdate } | { tooLarge: string };

const lengthOf = (views: readonly Uint8Array[]): number => views.reduce((sum, { byteLength }) => sum + byteLength, 0);

/** The parts that an agent has sent for its next answer. */
class Incoming {
  count = 0;
  readonly bytes = { state: 0, result: 0 };
  readonly kept = { state: [] as Uint8Array[], result: [] as Uint8Array[] };
}

/**
 * The state of one instance between the core and the agent's program. A small state travels whole, in a line. A large
 * one travels in parts, and then only its changes do: the program keeps its bytes, and the runner keeps none.
 */
export class LineState {
  form: StateForm = 'json';
  /** The program has announced `parts`. */
  hasParts = false;
  /** The last checkpoint; undefined before the first one, and while the program keeps it. */
  #views: readonly Uint8Array[] | undefined;
  /** The last checkpoint went in parts, so an answer may be a change of it. */
  #isHeld = false;
  /** Length of the state that the core has. A program may echo a restored state with other bytes. */
  #coreLength: number;
  #incoming = new Incoming();
  readonly #chunk: (bytes: Uint8Array) => void;

  /** `chunk` passes a part of the next state or change on to the core. */
  constructor(views: readonly Uint8Array[] | undefined, chunk: (bytes: Uint8Array) => void) {
    this.#views = views;
    this.#coreLength = lengthOf(views ?? []);
    this.#chunk = chunk;
  }

  get length(): number {
    return this.#coreLength;
  }

  /** Whether the agent has a state yet. */
  get exists(): boolean {
    return this.#views !== undefined || this.#isHeld;
  }

  /** The checkpoint if it travels in a line. */
  get whole(): Uint8Array | undefined {
    const views = this.#views;
    if (views === undefined || (this.hasParts && lengthOf(views) > chunkBytes)) return undefined;
    return views.length === 1 ? views[0] : joined(views);
  }

  /** The parts to send before a request that has no `whole` state; none if the program has it. */
  *parts(): Generator<Uint8Array> {
    const part: Uint8Array[] = [];
    for (const view of this.#views ?? []) {
      for (let at = 0; at < view.byteLength; at += chunkBytes) {
        const next = view.subarray(at, at + chunkBytes);
        if (lengthOf(part) + next.byteLength > chunkBytes) yield joined(part.splice(0));
        part.push(next);
      }
    }
    if (part.length > 0) yield joined(part);
  }

  /** Forgets the parts of an earlier answer. */
  expectAnswer(): void {
    if (this.#incoming.count > 0) this.#incoming = new Incoming();
  }

  /** False if the part breaks the protocol. `isForCore`: the state is not for another version of the program. */
  take({ of, bytes }: Part, isForCore: boolean): boolean {
    const incoming = this.#incoming;
    incoming.count += 1;
    if (!this.hasParts || bytes.byteLength > chunkBytes || incoming.count > partsOfAnswerMax) return false;
    incoming.bytes[of] += bytes.byteLength;
    if (incoming.bytes[of] > (of === 'state' ? limits.stateBytesMax : limits.resultBytesMax)) return true;
    // The last part stays for the answer: the core replicates a change without chunks at less cost.
    if (of === 'state' && isForCore) for (const earlier of incoming.kept.state.splice(0)) this.#chunk(earlier);
    incoming.kept[of].push(bytes);
    return true;
  }

  /** Notes that the program has restored the checkpoint. True if it got that in parts, and so keeps it from now on. */
  restoredInParts(): boolean {
    const length = lengthOf(this.#views ?? []);
    const isInParts = this.hasParts && length > chunkBytes;
    if (isInParts) this.#hold(length);
    return isInParts;
  }

  /** Takes the answer to `rollback`. False if it has no state. Throws if the state is too large. */
  convertedBack(answer: Success): boolean {
    const whole = readState(this.form, answer);
    this.#views = whole === undefined ? this.#newParts(answer) : [whole];
    return this.#views !== undefined;
  }

  /**
   * Takes the answer that ends a start, and returns the state for the core; undefined if the answer has none. Throws if
   * the state is too large. `isNews`: the core keeps that state, as the first one or that of another version.
   */
  started(answer: Success, { isRestored, isNews }: { isRestored: boolean; isNews: boolean }): Uint8Array | undefined {
    const given = this.#views ?? [];
    if (isRestored && this.restoredInParts()) return isNews ? joined(given) : noBytes;
    const whole = readState(this.form, answer);
    if (whole === undefined) {
      const rest = isNews ? this.#newParts(answer) : undefined;
      if (rest !== undefined) this.#hold(this.#incoming.bytes.state);
      return rest && joined(rest);
    }
    const tooLarge = isNews ? this.#whyNotInLine(whole) : undefined;
    if (tooLarge !== undefined) throw new RangeError(tooLarge);
    this.#views = [whole];
    if (isNews) this.#coreLength = whole.byteLength;
    return whole;
  }

  /** Takes the answer to a task; undefined if it has no state. Throws if its change does not fit. */
  ran(answer: Success): TaskOutcome | undefined {
    const { bytes, kept } = this.#incoming;
    const whole = readState(this.form, answer);
    const change = whole === undefined && this.hasParts ? readChange(answer) : undefined;
    if (whole === undefined && change === undefined) return undefined;
    if (bytes.result > limits.resultBytesMax) {
      return { tooLarge: resultTooLarge(bytes.result, limits.resultBytesMax) };
    }
    const value = bytes.result > 0 ? joined(kept.result) : readResult(answer);
    if (whole !== undefined) {
      this.#views = [whole];
      this.#isHeld = false;
      this.#coreLength = whole.byteLength;
      const tooLarge = this.#whyNotInLine(whole);
      return tooLarge === undefined ? { value, update: whole } : { tooLarge };
    }
    const { head = 0, tail = 0 } = change ?? {};
    const previousLength = this.#coreLength;
    if (head + tail > (this.#isHeld ? previousLength : 0)) throw new RangeError('its change does not fit its state');
    this.#hold(head + bytes.state + tail);
    const tooLarge = whatIsTooLarge(noBytes, this.#coreLength);
    if (tooLarge !== undefined) return { tooLarge };
    const update = {
      previousLength,
      offset: head,
      removed: previousLength - head - tail,
      inserted: joined(kept.state),
    };
    return { value, update: update.removed + bytes.state === 0 ? undefined : update };
  }

  /** The parts of a whole state that are still here; undefined if the answer is not one in parts. */
  #newParts(answer: Success): Uint8Array[] | undefined {
    const change = this.hasParts ? readChange(answer) : undefined;
    if (change === undefined || change.head + change.tail > 0) return undefined;
    const tooLarge = whatIsTooLarge(noBytes, this.#incoming.bytes.state);
    if (tooLarge !== undefined) throw new RangeError(tooLarge);
    return this.#incoming.kept.state;
  }

  /** An agent that cannot receive its state in parts could not restore a larger one. */
  #whyNotInLine(whole: Uint8Array): string | undefined {
    return this.hasParts ? undefined : whatIsTooLarge(noBytes, whole.byteLength, false);
  }

  #hold(length: number): void {
    this.#views = undefined;
    this.#isHeld = true;
    this.#coreLength = length;
  }
}
