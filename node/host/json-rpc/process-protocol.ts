import { decodeMerge } from '../../agents/hosting/merge-payload.ts';
import type { Versions } from '../../agents/model/rollout.ts';
import type { TraceContext } from '../../kernel/wire/message.ts';
import { type Fields, isObject, isWhole, parseExactly, plainNumber } from '../../lib/json.ts';
import { cutText, fromBytes, jsonBytes, toBytes } from '../../lib/text.ts';
import type { AgentContext } from '../agent-api/agent.ts';

// These functions take text that `JSON.parse` has accepted, and read it once from left to right.

const quote = 0x22;
const backslash = 0x5c;
const comma = 0x2c;
const colon = 0x3a;
/** Outside strings, JSON has only white space up to this code. */
const space = 0x20;
/** `JSON.stringify` runs out of stack a little deeper, so the API could not show such a value. */
const nestingMax = 4_000;

const opens = (code: number): boolean => code === 0x7b || code === 0x5b;
const closes = (code: number): boolean => code === 0x7d || code === 0x5d;

/** The position of the quote that ends the string at `start`. */
function closingQuote(text: string, start: number): number {
  for (let at = text.indexOf('"', start + 1); at !== -1; at = text.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (text.charCodeAt(at - 1 - backslashes) === backslash) backslashes += 1;
    if (backslashes % 2 === 0) return at;
  }
  return text.length;
}

/**
 * Returns the text of each field's value in a JSON object, and no fields for any other value. Of two fields with the same
 * name the last one counts, as in `JSON.parse`.
 */
export function fieldTexts(text: string): Map<string, string> {
  const fields = new Map<string, string>();
  let depth = 0;
  let name: string | undefined;
  let from = 0;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === quote) at = closingQuote(text, at);
    else if (opens(code)) {
      if (depth++ === 0) from = at + 1;
    } else if (code === colon && depth === 1) {
      name = JSON.parse(text.slice(from, at)) as string;
      from = at + 1;
    } else if (closes(code) ? --depth === 0 : code === comma && depth === 1) {
      if (name !== undefined) fields.set(name, text.slice(from, at));
      from = at + 1;
    }
  }
  return fields;
}

/**
 * Removes white space and needless escapes, which would count against the limits of size: Python writes six bytes for
 * "é". Numbers and the order of keys stay as they are written. Throws `RangeError` if the text is nested too deeply.
 */
export function compacted(text: string): string {
  let done = '';
  let from = 0;
  let depth = 0;
  let escapeAt = text.indexOf('\\');
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === quote) {
      const start = at;
      at = closingQuote(text, start);
      if (escapeAt === -1 || escapeAt > at) continue;
      done += text.slice(from, start) + JSON.stringify(JSON.parse(text.slice(start, at + 1)));
      from = at + 1;
      escapeAt = text.indexOf('\\', from);
    } else if (code <= space) {
      done += text.slice(from, at);
      from = at + 1;
    } else if (closes(code)) depth -= 1;
    else if (opens(code) && ++depth > nestingMax) throw new RangeError(`it is nested more than ${nestingMax} deep`);
  }
  return done + text.slice(from);
}

/** Returns JSON text without line breaks, to embed it in a line. Throws `SyntaxError` if it is not valid JSON. */
export function asLinePart(bytes: Uint8Array): string {
  const text = fromBytes(bytes);
  JSON.parse(text);
  // Valid JSON has \n and \r only between tokens, and the separators of Unicode only in strings. Node's `readline` and
  // Python's `splitlines` end a line at those, too.
  return text.replaceAll(/[\n\r\u0085\u2028\u2029]/g, (end) =>
    end === '\n' || end === '\r' ? ' ' : `\\u${end.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/**
 * The protocol is JSON-RPC 2.0 with one message per line. The node sends requests, and the agent responds; only for
 * its store does the agent send requests.
 * docs/extend/languages.md describes it for authors of agents.
 */
export const protocolVersion = 1;

/** How an agent encodes its state: as a JSON value, or as the base64 of bytes. */
export type StateForm = 'json' | 'base64';

/** What a response without an error has. */
export interface Success {
  result: unknown;
  /**
   * A field of `result` as the agent wrote it. JavaScript would sort keys such as "7", and turn 100.0 into 100. The first
   * call scans the line.
   */
  textOf(field: string): string | undefined;
}

export type Answer = { kind: 'answer'; id: number } & (({ ok: true } & Success) | { ok: false; message: string });

/** A progress notification. `value` is undefined if it cannot be encoded. */
export interface Progress {
  kind: 'progress';
  task: string;
  value: Uint8Array | undefined;
}

/** A part of the state or the result of the next answer, as it is stored. */
export interface Part {
  kind: 'part';
  of: 'state' | 'result';
  bytes: Uint8Array;
}

/** A request or a notification for the agent's store. `method` is without its `store.`. */
export interface StoreRequest {
  kind: 'store';
  id: string | number | undefined;
  method: string;
  params: Fields;
  line: string;
}

const messageLengthMax = 2_000;

const request = (id: number, method: string, params: string): string =>
  `{"jsonrpc":"2.0","id":${id},"method":"${method}","params":${params}}`;

export const describeLine = (id: number, offersParts = false): string =>
  request(id, 'describe', `{"protocol":${protocolVersion}${offersParts ? ',"parts":true' : ''},"store":true}`);
export const pingLine = (id: number): string => request(id, 'ping', '{}');

export const initLine = (id: number, context: AgentContext): string =>
  request(id, 'init', `{"context":${JSON.stringify(context)}}`);

/** Without a state, the request means the last one in parts. Throws `SyntaxError` if the state does not have this form. */
export function restoreLine(id: number, context: AgentContext, form: StateForm, state: Uint8Array | undefined): string {
  return request(id, 'restore', `{"context":${JSON.stringify(context)}${stateField(form, state)}}`);
}

/** Sends a part of the state for the next request. */
export const partLine = (bytes: Uint8Array): string =>
  `{"jsonrpc":"2.0","method":"part","params":{"of":"state","bytes":${stateIn('base64', bytes)}}}`;

/**
 * Requests the conversion of a state: `migrate` from an older version of the program, `rollback` to an older one.
 * Throws like `restoreLine`.
 */
export function changeLine(
  id: number,
  method: 'migrate' | 'rollback',
  context: AgentContext,
  form: StateForm,
  state: Uint8Array | undefined,
  { from, to }: Versions,
): string {
  const about = JSON.stringify(context);
  return request(id, method, `{"context":${about}${stateField(form, state)},"from":${from},"to":${to}}`);
}

/** Requests the execution of a task. Throws `SyntaxError` if the payload is not JSON. */
export function handleLine(id: number, task: string, epoch: number, payload: Uint8Array, trace?: TraceContext): string {
  const traced = trace === undefined ? '' : `,${JSON.stringify(trace).slice(1, -1)}`;
  return request(
    id,
    'handle',
    `{"id":${JSON.stringify(task)},"epoch":${epoch}${traced},"task":${asLinePart(payload)}}`,
  );
}

/** Requests the merge of a branch. Throws `SyntaxError` if one of its states does not have this form. */
export function mergeLine(id: number, task: string, epoch: number, form: StateForm, payload: Uint8Array): string {
  const { branch, both, base, theirs } = decodeMerge(payload);
  const states = `"base":${stateIn(form, base)},"theirs":${stateIn(form, theirs)}`;
  const named = `"id":${JSON.stringify(task)},"epoch":${epoch},"branch":${JSON.stringify(branch)},"both":${JSON.stringify(both)}`;
  return request(id, 'merge', `{${named},${states}}`);
}

/**
 * Notifies the agent that a task is cancelled. The only response is the result of the task itself. `reason` is set if
 * the node cancels the task on its own.
 */
export const cancelLine = (task: string, reason?: string): string =>
  JSON.stringify({ jsonrpc: '2.0', method: 'cancel', params: { task, reason } });

/** Whether a line of the node is a notification, to which the agent gives no answer. */
export const isNotification = (line: string): boolean => line.startsWith('{"jsonrpc":"2.0","method"');

/** A line of the node that is neither a request nor a notification is a response of the store. */
export const isRequest = (line: string): boolean => line.startsWith('{"jsonrpc":"2.0","id"');

const stateField = (form: StateForm, state: Uint8Array | undefined): string =>
  state === undefined ? '' : `,"state":${stateIn(form, state)}`;

function stateIn(form: StateForm, state: Uint8Array): string {
  return form === 'json' ? asLinePart(state) : `"${Buffer.from(state).toString('base64')}"`;
}

/** Parses a line from an agent. Returns undefined if it is neither a response nor a notification of this protocol. */
export function readMessage(line: string): Answer | Progress | Part | StoreRequest | undefined {
  let parsed: unknown;
  try {
    parsed = parseExactly(line);
  } catch {
    return undefined;
  }
  if (!isObject(parsed) || parsed['jsonrpc'] !== '2.0') return undefined;
  const { method } = parsed;
  if (typeof method === 'string' && method.startsWith('store.')) return readStoreRequest(parsed, line);
  if ('method' in parsed) return parsed['method'] === 'part' ? readPart(parsed) : readProgress(parsed);
  const { result, error } = parsed;
  const id = plainNumber(parsed['id']);
  if (typeof id !== 'number' || 'result' in parsed === 'error' in parsed) return undefined;
  if (!('error' in parsed)) return { kind: 'answer', id, ok: true, result, textOf: lazyTexts(line) };
  if (!isObject(error) || typeof error['message'] !== 'string') return undefined;
  return { kind: 'answer', id, ok: false, message: cutText(error['message'], messageLengthMax) };
}

function lazyTexts(line: string): Success['textOf'] {
  let texts: Map<string, string> | undefined;
  return (field) => {
    texts ??= fieldTexts(fieldTexts(line).get('result') ?? '');
    return texts.get(field);
  };
}

function readStoreRequest(message: Fields, line: string): StoreRequest | undefined {
  const { method, params } = message;
  const id = plainNumber(message['id']);
  if (!isObject(params) || !(id === undefined || typeof id === 'string' || typeof id === 'number')) return undefined;
  return { kind: 'store', id, method: cutText(String(method).slice('store.'.length), 100), params, line };
}

function readPart({ id, params }: Record<string, unknown>): Part | undefined {
  if (id !== undefined || !isObject(params)) return undefined;
  const { of } = params;
  const bytes = fromBase64(params['bytes']);
  return (of === 'state' || of === 'result') && bytes?.byteLength ? { kind: 'part', of, bytes } : undefined;
}

export function fromBase64(text: unknown): Uint8Array | undefined {
  if (typeof text !== 'string') return undefined;
  const bytes = Buffer.from(text, 'base64');
  return bytes.toString('base64') === text ? new Uint8Array(bytes) : undefined;
}

function readProgress(message: Record<string, unknown>): Progress | undefined {
  const { method, params } = message;
  if (method !== 'progress' || 'id' in message || 'result' in message || 'error' in message) return undefined;
  if (!isObject(params) || typeof params['task'] !== 'string' || !('value' in params)) return undefined;
  const { task, value } = params as { task: string; value: unknown };
  try {
    return { kind: 'progress', task, value: jsonBytes(value) };
  } catch {
    return { kind: 'progress', task, value: undefined };
  }
}

/** The capabilities of an agent's program, from its response to `describe`. */
export interface Description {
  form: StateForm;
  /** The program can merge branches. */
  merge: boolean;
  /** The program can convert a state that an older version wrote. */
  migrate: boolean;
  /** The program can convert its state back for an older version. */
  rollback: boolean;
  /** The program adopts the epoch that comes with each task. */
  epochs: boolean;
  /** The program takes a large state in parts, and sends large states and results so. */
  parts: boolean;
  /** The program calls the store. */
  store: boolean;
}

/** Reads the response to `describe`. Returns undefined if this node does not support it. */
export function readDescription(result: unknown): Description | undefined {
  if (!isObject(result) || result['protocol'] !== protocolVersion) return undefined;
  const { state, merge, migrate, rollback, epochs, parts, store } = result;
  if (state !== 'json' && state !== 'base64') return undefined;
  const takesOver = { migrate: migrate === true, rollback: rollback === true };
  return {
    form: state,
    merge: merge === true,
    ...takesOver,
    epochs: epochs === true,
    parts: parts === true,
    store: store === true,
  };
}

/** Reads a field of a response as the agent wrote it: `JSON.stringify` would turn 100.0 into 100, and reorder keys. */
function readJson({ textOf }: Success, field: string): Uint8Array | undefined {
  const text = textOf(field);
  return text === undefined ? undefined : toBytes(compacted(text));
}

/** Reads the state in a response, as bytes to store. Returns undefined if it is missing or has another form. */
export function readState(form: StateForm, answer: Success): Uint8Array | undefined {
  if (form === 'json') return readJson(answer, 'state');
  return isObject(answer.result) ? fromBase64(answer.result['state']) : undefined;
}

/**
 * Reads what a response has in place of a large state: how many bytes at each end of the last state in parts stay. The
 * parts before the response lie between them.
 */
export function readChange({ result }: Success): { head: number; tail: number } | undefined {
  const { head, tail } = isObject(result) && isObject(result['change']) ? result['change'] : ({} as Fields);
  const isLength = (value: unknown) => isWhole(value, 0, Number.MAX_SAFE_INTEGER);
  return isLength(head) && isLength(tail) ? { head: Number(head), tail: Number(tail) } : undefined;
}

/** Reads the result in a response to `handle`; null if the agent gave none. */
export function readResult(answer: Success): Uint8Array {
  return readJson(answer, 'result') ?? jsonBytes(null);
}

/** Reads the messages and timers in a response to `handle`, unchecked. Returns undefined if there are neither. */
export function readOutputs(result: unknown): Uint8Array | undefined {
  if (!isObject(result) || (result['send'] === undefined && result['timers'] === undefined)) return undefined;
  const { send, timers } = result;
  return jsonBytes({ ...(send !== undefined && { send }), ...(timers !== undefined && { timers }) });
}
