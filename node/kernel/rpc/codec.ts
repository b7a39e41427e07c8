import { noModules, type Registry } from '../../kernel/registry.ts';
import { fromBytes, fromJson, joined, toBytes, toJson } from '../../lib/text.ts';
import type { Operation, Outcome } from '../interface/operation.ts';
import { errors, refusal } from '../model/errors.ts';
import { limits } from '../model/settings.ts';
import type { OperationKind } from '../registry.ts';

/** Marks a result that is only bytes, which travel as they are. No JSON begins with it. */
const bytesMark = 0;
/** Marks an operation whose large field of bytes follows as it is, behind a line of JSON with the other fields. */
const attachmentMark = '+';
/** Base64 would take several times the memory of the bytes, on both nodes. */
const attachedBytesMin = 64 * 1024;
const lineFeed = 0x0a;

/** Encodes an outcome for the way back to the entry node. */
export function encodeOutcome(outcome: Outcome): Uint8Array {
  if (outcome.ok && outcome.result instanceof Uint8Array) return joined([Uint8Array.of(bytesMark), outcome.result]);
  return toBytes(toJson(outcome));
}

/** Decodes an outcome; undefined for bytes that are none. */
export function decodeOutcome(bytes: Uint8Array): Outcome | undefined {
  if (bytes[0] === bytesMark) return { ok: true, result: new Uint8Array(bytes.subarray(1)) };
  let parsed: unknown;
  try {
    parsed = fromJson(fromBytes(bytes));
  } catch {
    return undefined;
  }
  if (typeof parsed !== 'object' || parsed === null) return undefined;
  const { ok, result, error } = parsed as { ok?: unknown; result?: unknown; error?: Record<string, unknown> };
  if (ok === true) return typeof result === 'object' && result !== null ? (parsed as Outcome) : undefined;
  const isError = typeof error?.['code'] === 'string' && typeof error['message'] === 'string';
  return ok === false && isError ? (parsed as Outcome) : undefined;
}

/**
 * The answer in place of an outcome that is too large for any message. A command may have taken effect, so it is not reported
 * as failed.
 */
export function tooLargeToTell(operation: Operation, { kind }: OperationKind): Outcome {
  const error =
    kind === 'query'
      ? errors.answerTooLarge({ bytesMax: limits.answerBytesMax })
      : errors.outcomeUnknown({ what: `${operation.type} command` });
  return refusal(error);
}

/** Encodes an operation for another node: as JSON, or in the binary form that a module has for its log command. */
export function encodeOperation(operation: Operation, modules = noModules): Uint8Array {
  const codec = modules.commands.get(operation.type)?.codec;
  if (codec === undefined) return withAttachment(operation) ?? toBytes(toJson(operation));
  const { type: kind, ...fields } = operation;
  return codec.encode({ ...fields, kind, atMs: 0 });
}

function withAttachment(operation: Operation): Uint8Array | undefined {
  const isLarge = ([, value]: [string, unknown]) => value instanceof Uint8Array && value.length >= attachedBytesMin;
  const [field, bytes] = Object.entries(operation).find(isLarge) ?? [];
  if (field === undefined) return undefined;
  const head = toJson({ field, rest: { ...operation, [field]: undefined } });
  return joined([toBytes(`${attachmentMark}${head}\n`), bytes as Uint8Array]);
}

function readAttached(bytes: Uint8Array): Operation {
  const end = bytes.indexOf(lineFeed);
  if (end === -1) throw new SyntaxError('an operation lacks its attachment');
  const { field, rest } = fromJson(fromBytes(bytes.subarray(1, end))) as { field: string; rest: Operation };
  return { ...rest, [field]: new Uint8Array(bytes.subarray(end + 1)) };
}

/** Decodes an operation without validating it. Throws when the bytes have neither form. */
export function decodeOperation(bytes: Uint8Array, modules: Registry): Operation {
  if (bytes[0] === attachmentMark.charCodeAt(0)) return readAttached(bytes);
  const codec = modules.codecOf(bytes);
  if (codec === undefined) return fromJson(fromBytes(bytes)) as Operation;
  const { kind, atMs: _, ...fields } = codec.decode(bytes);
  return { ...fields, type: kind } as Operation;
}

/** Decodes and validates an operation of another node. Returns what is wrong with it otherwise. */
export function readOperation(bytes: Uint8Array, modules: Registry): Operation | string {
  let operation: Operation;
  try {
    operation = decodeOperation(bytes, modules);
  } catch (error) {
    return String(error);
  }
  if (typeof operation !== 'object' || operation === null) return 'it is not an operation';
  return modules.validate(operation) ?? operation;
}
