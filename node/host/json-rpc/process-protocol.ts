import { decodeMerge } from '../../agents/hosting/merge-payload.ts';
import type { Versions } from '../../agents/model/rollout.ts';
import type { TraceContext } from '../../kernel/wire/message.ts';
import { type Fields, isObject, isWhole, parseExactly, plainNumber } from '../../lib/json.ts';
import { cutText, toBytes } from '../../lib/text.ts';
import type { AgentContext } from '../agent-api/agent.ts';
import { asLinePart, jsonBytes } from './json-line.ts';
import { compacted, fieldTexts } from './json-text.ts';

/**
 * The protocol is JSON-RPC 2.0 with one message per line. The node sends requests, and the agent responds.
 * docs/agent-reference.md describes it for authors of agents.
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

const messageLengthMax = 2_000;

const request = (id: number, method: string, params: string): string =>
  `{"jsonrpc":"2.0","id":${id},"method":"${method}","params":${params}}`;

export const describeLine = (id: number, offersParts = false): string =>
  request(id, 'describe', `{"protocol":${protocolVersion}${offersParts ? ',"parts":true' : ''}}`);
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

const stateField = (form: StateForm, state: Uint8Array | undefined): string =>
  state === undefined ? '' : `,"state":${stateIn(form, state)}`;

function stateIn(form: StateForm, state: Uint8Array): string {
  return form === 'json' ? asLinePart(state) : `"${Buffer.from(state).toString('base64')}"`;
}

/** Parses a line from an agent. Returns undefined if it is neither a response nor a notification of this protocol. */
export function readMessage(line: string): Answer | Progress | Part | undefined {
  let parsed: unknown;
  try {
    parsed = parseExactly(line);
  } catch {
    return undefined;
  }
  if (!isObject(parsed) || parsed['jsonrpc'] !== '2.0') return undefined;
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

function readPart({ id, params }: Record<string, unknown>): Part | undefined {
  if (id !== undefined || !isObject(params)) return undefined;
  const { of } = params;
  const bytes = fromBase64(params['bytes']);
  return (of === 'state' || of === 'result') && bytes?.byteLength ? { kind: 'part', of, bytes } : undefined;
}

function fromBase64(text: unknown): Uint8Array | undefined {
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
}

/** Reads the response to `describe`. Returns undefined if this node does not support it. */
export function readDescription(result: unknown): Description | undefined {
  if (!isObject(result) || result['protocol'] !== protocolVersion) return undefined;
  const { state, merge, migrate, rollback, epochs, parts } = result;
  if (state !== 'json' && state !== 'base64') return undefined;
  const takesOver = { migrate: migrate === true, rollback: rollback === true };
  return { form: state, merge: merge === true, ...takesOver, epochs: epochs === true, parts: parts === true };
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
