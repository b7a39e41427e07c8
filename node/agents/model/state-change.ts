import { limits } from '../../kernel/model/settings.ts';
import type { TraceContext } from '../../kernel/wire/message.ts';
import { fromBytes, noBytes, toBytes } from '../../lib/text.ts';
import type { Outgoing } from './mailbox.ts';

/** Change of a state's bytes by one step: at `offset`, `removed` bytes were replaced by `inserted`. */
export interface StateChange {
  /** Length of the state before the change. */
  previousLength: number;
  offset: number;
  removed: number;
  inserted: Uint8Array;
}

/**
 * State after a task, as a runner reports it: the whole state, a change of the previous one, or undefined when it is
 * the same.
 */
export type StateUpdate = Uint8Array | StateChange | undefined;

/**
 * Computes the smallest single change from `before` to `after`: it replaces the bytes between their common prefix and
 * their common suffix. Undefined when both are equal.
 */
export function changeBetween(before: Uint8Array, after: Uint8Array): StateChange | undefined {
  const shorter = Math.min(before.length, after.length);
  const offset = commonPrefix(before, after, shorter);
  if (offset === before.length && offset === after.length) return undefined;
  const kept = commonSuffix(before, after, shorter - offset);
  const removed = before.length - offset - kept;
  // A copy, not a view: a view would keep the whole state in memory.
  const inserted = after.length - offset - kept === 0 ? noBytes : after.slice(offset, after.length - kept);
  return { previousLength: before.length, offset, removed, inserted };
}

/** Whether a change applies to a state of the given length and leaves a state of at most `lengthMax` bytes. */
export function fits({ previousLength, offset, removed, inserted }: StateChange, length: number, lengthMax: number) {
  if (previousLength !== length || !isCount(offset) || !isCount(removed)) return false;
  return offset + removed <= length && length - removed + inserted.byteLength <= lengthMax;
}

const isCount = (n: number): boolean => Number.isSafeInteger(n) && n >= 0;

/** Compares four bytes at a time where both arrays are aligned, since most of a large state is unchanged. */
function commonPrefix(a: Uint8Array, b: Uint8Array, lengthMax: number): number {
  let at = 0;
  if (a.byteOffset % 4 === 0 && b.byteOffset % 4 === 0) {
    const words = Math.floor(lengthMax / 4);
    const wordsA = new Uint32Array(a.buffer, a.byteOffset, words);
    const wordsB = new Uint32Array(b.buffer, b.byteOffset, words);
    let word = 0;
    while (word < words && wordsA[word] === wordsB[word]) word += 1;
    at = word * 4;
  }
  while (at < lengthMax && a[at] === b[at]) at += 1;
  return at;
}

function commonSuffix(a: Uint8Array, b: Uint8Array, lengthMax: number): number {
  let kept = 0;
  while (kept < lengthMax && a[a.length - 1 - kept] === b[b.length - 1 - kept]) kept += 1;
  return kept;
}

/** One part of a state. Its bytes never change. */
export type StatePart = Uint8Array;

/** A change of the state that the agent's own code keeps. */
export interface OwnChange extends StateChange {
  /** The bytes that the change inserts before `inserted`, if the runner sent them ahead. */
  chunks?: readonly StatePart[];
}

/** Changes that one step makes to an agent's state. */
export interface StepChanges {
  /** Change of the state that the agent's own code keeps; undefined when it is the same. */
  own: OwnChange | undefined;
  mail?: Outgoing | undefined;
  /** Writes to the agent's own rows, as a batch. */
  rows?: Uint8Array | undefined;
  /** Version of the code that wrote the agent's own state, if it changes with this step. */
  version?: number | undefined;
  /** Context for a message that the node itself adds in this step, if the task is traced. */
  trace?: TraceContext | undefined;
}

/**
 * The largest state, in bytes. `inPieces`: the agent's runner sends large states in chunks; otherwise a state has to
 * fit in one line.
 */
export const stateBytesMaxOf = (inPieces: boolean): number =>
  inPieces ? limits.stateBytesMax : limits.lineStateBytesMax;

/** No JSON begins with "#". */
const markByte = 0x23;
const unkeptMark = '#unkept ';

/** A runner reports this result for a task whose outcome cannot be stored. The code restarts from the state before. */
export const unkept = (reason: string): Uint8Array => toBytes(unkeptMark + reason);

export const resultTooLarge = (bytes: number, bytesMax: number): string =>
  `its result is ${bytes} bytes, at most ${bytesMax} are kept`;

/**
 * Why the outcome of a task cannot be stored; undefined when it can. `inPieces`: the agent's runner sends large states
 * in chunks.
 */
export function whatIsTooLarge(value: Uint8Array, stateBytes: number, inPieces = true): string | undefined {
  const { resultBytesMax } = limits;
  const stateBytesMax = stateBytesMaxOf(inPieces);
  if (stateBytes > stateBytesMax) {
    return `its state would be ${stateBytes} bytes, at most ${stateBytesMax} are kept`;
  }
  if (value.byteLength > resultBytesMax) return resultTooLarge(value.byteLength, resultBytesMax);
  if (value[0] !== markByte) return undefined;
  const text = fromBytes(value.subarray(0, limits.reasonLengthMax));
  if (text.startsWith(unkeptMark)) return text.slice(unkeptMark.length);
  // This would be taken for a result that an earlier release has stored as a blob.
  return text.startsWith('#blob ') ? 'its result is not JSON' : undefined;
}
