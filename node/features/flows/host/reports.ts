import { withAdvice } from '../../../host/confinement/confinement.ts';
import { isObject, isWhole } from '../../../lib/json.ts';
import { cutText } from '../../../lib/text.ts';
import type { Failure, FromExecutor, OperationSpec } from '../../flows/model/executor-protocol.ts';
import { whatIsWrongWithLabel } from '../../flows/model/labels.ts';
import { flowLimits } from '../../flows/model/limits.ts';
import { settingsOf, whatIsWrongWithSettings } from '../../flows/model/manifest.ts';

type Mask = (text: string) => string;

const keyPattern = /^[0-9][0-9.]{0,99}$/;
const { nameLengthMax, textLengthMax, pieceLengthMax } = flowLimits;

function need(isRight: boolean, what: string): asserts isRight {
  if (!isRight) throw new TypeError(`its ${what} is invalid`);
}

function text(value: unknown, what: string): string {
  need(typeof value === 'string', what);
  return value;
}

function count(value: unknown, what: string): number {
  need(isWhole(value, 0, Number.MAX_SAFE_INTEGER / 2), what);
  return value as number;
}

function keyOf(value: unknown): string {
  need(typeof value === 'string' && keyPattern.test(value), 'key');
  return value;
}

function keysOf(value: unknown): string[] {
  need(Array.isArray(value) && value.length <= flowLimits.operationsMax, 'list of keys');
  return value.map(keyOf);
}

function failureOf(value: unknown, mask: Mask): Failure {
  need(isObject(value), 'error');
  const { code } = value;
  // The journal keeps the failure, and a slice would keep the whole text in memory.
  return structuredClone({
    name: cutText(mask(text(value.name, 'error')), nameLengthMax),
    message: cutText(withAdvice(mask(text(value.message, 'error'))), textLengthMax),
    ...(typeof code === 'string' && { code: cutText(mask(code), nameLengthMax) }),
    ...(Number.isSafeInteger(code) && { code: code as number }),
  });
}

function operationOf(value: unknown): OperationSpec<string> {
  need(isObject(value), 'operation');
  const { kind, settings, timeoutMs, untilMs, resumes } = value;
  // A replay compares the whole name.
  const name = text(value.name, 'name');
  need(name.length <= textLengthMax, `name, which has more than ${textLengthMax} characters,`);
  const timeout = timeoutMs !== undefined && { timeoutMs: count(timeoutMs, 'timeout') };
  if (kind === 'step' || kind === 'stream') return { kind, name };
  if (kind === 'event') return { kind, name, ...timeout, ...(resumes !== undefined && { resumes: keyOf(resumes) }) };
  if (kind === 'approval') return { kind, name, details: text(value.details, 'details'), ...timeout };
  if (kind === 'sleep') return { kind, name, ...(timeout || { untilMs: count(untilMs, 'time') }) };
  need(kind === 'call', 'kind');
  need(settings === undefined || (isObject(settings) && !whatIsWrongWithSettings(settings)), 'settings');
  return { kind, name, input: text(value.input, 'input'), ...(settings && { settings: settingsOf(settings) }) };
}

/**
 * Reads a line of an executor, which users' code can write to. Undefined: the line is no message, but something that a
 * program of a step has printed. Throws a `TypeError` for an invalid message. `mask` hides secrets in errors.
 */
export function readReport(line: string, mask: Mask = String): FromExecutor<string> | undefined {
  let given: unknown;
  try {
    given = JSON.parse(line);
  } catch {
    return undefined;
  }
  if (!isObject(given)) return undefined;
  const { type, again, cause } = given;
  if (type === 'pong') return { type };
  if (type === 'loaded') return { type, flows: [] };
  if (type === 'unloadable') return { type, reason: withAdvice(text(given.reason, 'reason')) };
  if (type === 'worn' && Array.isArray(given.stuck))
    return { type, stuck: given.stuck.map((execution) => count(execution, 'execution')) };
  if (given.execution === undefined) return undefined;
  const execution = count(given.execution, 'execution');
  if (type === 'idle') return { type, execution, seen: count(given.seen, 'count') };
  if (type === 'end' && given.error === undefined) return { type, execution, value: text(given.value, 'value') };
  if (type === 'end') {
    const why = cause !== undefined && {
      cause: keyOf(cause),
      ...(given.isUnhandled === true && { isUnhandled: true as const }),
      ...(given.handled !== undefined && { handled: keysOf(given.handled) }),
    };
    return { type, execution, error: failureOf(given.error, mask), ...why };
  }
  if (type === 'label') {
    const label = { name: text(given.name, 'label'), value: text(given.value, 'label') };
    need(whatIsWrongWithLabel(label.name, label.value) === undefined, 'label');
    return { type, execution, ...label, ...(given.number !== undefined && { number: count(given.number, 'count') }) };
  }
  const key = keyOf(given.key);
  if (type === 'open') return { type, execution, key, operation: operationOf(given.operation) };
  if (type === 'withdraw') return { type, execution, key };
  if (type === 'done') return { type, execution, key, value: text(given.value, 'value') };
  if (type === 'piece') {
    need(text(given.text, 'piece').length <= pieceLengthMax, 'piece');
    return { type, execution, key, text: given.text as string };
  }
  need(type === 'threw' && (again === undefined || isObject(again)), 'type');
  const next = again && { again: { afterMs: count(again.afterMs, 'pause'), counts: again.counts !== false } };
  return { type, execution, key, error: failureOf(given.error, mask), ...next };
}
