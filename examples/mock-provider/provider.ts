/**
 * A provider of models for tests and trials: it speaks OpenAI's interface, answers without a model and without the
 * internet, and fails on request. As a program: `node provider.ts [--port 8900] [--delay-ms 0] [--piece-delay-ms 0]`.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';

type Json = Record<string, unknown>;

interface Tool {
  name: string;
  parameters?: { properties?: Record<string, { type?: string }> };
}

/** A request for a model, in the same form for chat completions and the Responses API. */
export interface Call {
  /** From 1, in the order of arrival. */
  number: number;
  path: string;
  headers: IncomingHttpHeaders;
  body: Json;
  /** The text of the user's last message. */
  prompt: string;
  tools: Tool[];
  toolResults: string[];
  /** The status that was sent; undefined before that. */
  status: number | undefined;
  /** The answer was made and sent to its end, so a real provider would charge for it. */
  paid: boolean;
  /** The client went away before the end. */
  aborted: boolean;
  tokens: number;
}

/** A text, or the call of a tool. */
export type Answer = string | { tool: string; arguments: Json };

/** What happens to a call in place of a prompt answer. */
export interface Fault {
  delayMs?: number;
  status?: number;
  retryAfterS?: number;
  /** Cuts the connection after so many pieces of text; with 0, or without a stream, before any answer. */
  breakAfterPieces?: number;
}

export interface MockOptions {
  port?: number;
  host?: string;
  /** Undefined leaves the call to the default answers. */
  answer?(call: Call): Answer | undefined | Promise<Answer | undefined>;
  fault?(call: Call): Fault | undefined;
  /** Before an answer, and between the pieces of a stream. */
  delayMs?: number;
  pieceDelayMs?: number;
  /** Calls with another key get 401. */
  key?: string;
  /** A request that repeats the `Idempotency-Key` of a paid answer gets that answer, and is not paid. */
  honoursIdempotencyKey?: boolean;
  withoutUsage?: boolean;
}

export interface Gate {
  /** Resolves with the first call that waits at the gate. */
  reached: Promise<Call>;
  open(): void;
}

export interface GateOptions {
  when?(call: Call): boolean;
  /** Holds a stream after so many pieces of text. Without it, a call is held before any answer. */
  afterPieces?: number;
}

interface ClosedGate extends GateOptions {
  arrive(call: Call): void;
  opened: Promise<void>;
}

const recordsMax = 100_000;

function textOf(content: unknown): string {
  if (!Array.isArray(content)) return typeof content === 'string' ? content : '';
  return content.map((part: Json) => textOf(part['text'])).join('');
}

function readCall(body: Json): Pick<Call, 'prompt' | 'tools' | 'toolResults'> {
  const given = body['messages'] ?? body['input'];
  const items = (Array.isArray(given) ? given : [{ role: 'user', content: given }]) as Json[];
  const results = items.filter((item) => item['role'] === 'tool' || item['type'] === 'function_call_output');
  return {
    prompt: textOf(items.findLast((item) => item['role'] === 'user')?.['content']),
    tools: ((body['tools'] ?? []) as Json[]).map((tool) => (tool['function'] ?? tool) as Tool),
    toolResults: results.map((item) => textOf(item['content'] ?? item['output'])),
  };
}

/** The same request always gets the same answer. */
export function defaultAnswer({ prompt, tools: [tool], toolResults }: Call): Answer {
  if (tool !== undefined && toolResults.length === 0) {
    const samples: Json = { number: 1, integer: 1, boolean: true, array: [], object: {} };
    const fields = Object.entries(tool.parameters?.properties ?? {});
    const values = fields.map(([name, { type = '' }]) => [name, samples[type] ?? prompt]);
    return { tool: tool.name, arguments: Object.fromEntries(values) };
  }
  if (/JSON list/i.test(prompt)) {
    const subject = prompt.slice(prompt.indexOf(':') + 1).trim();
    return JSON.stringify(['history', 'technology', 'costs'].map((side) => `${side} of ${subject}`));
  }
  return [`Answer to: ${prompt.slice(0, 400)}`, ...toolResults.map((result) => result.slice(0, 200))].join(' ');
}

const tokensOf = (value: unknown): number => Math.ceil(JSON.stringify(value ?? '').length / 4);
const piecesOf = (text: string): string[] => text.match(/\s*\S+|\s+/g) ?? [];

interface Made {
  id: number;
  answer: Answer;
  /** The request's limit to its output has ended the text. */
  isCut: boolean;
  /** Tokens of the request and of the answer; undefined if they are not told. */
  used: { input: number; output: number } | undefined;
}

/** An answer as one body, and as the events of a stream. */
interface Wire {
  whole: Json;
  before: Json[];
  pieces: Json[];
  after: (Json | '[DONE]')[];
}

function chatWire({ body }: Call, { id, answer, isCut, used }: Made): Wire {
  const head = { id: `chatcmpl-${id}`, created: 1_700_000_000, model: body['model'] };
  const chunk = (delta: Json, finish: string | null = null): Json => ({
    ...head,
    object: 'chat.completion.chunk',
    choices: [{ index: 0, delta, finish_reason: finish }],
  });
  const usage = used && {
    prompt_tokens: used.input,
    completion_tokens: used.output,
    total_tokens: used.input + used.output,
  };
  const isText = typeof answer === 'string';
  const wanted = isText ? undefined : { name: answer.tool, arguments: JSON.stringify(answer.arguments) };
  const toolCall = { id: `call_${id}`, type: 'function', function: wanted };
  const message = { role: 'assistant', ...(isText ? { content: answer } : { content: null, tool_calls: [toolCall] }) };
  const finish = isCut ? 'length' : isText ? 'stop' : 'tool_calls';
  const tellsUsage = usage && (body['stream_options'] as Json | undefined)?.['include_usage'] === true;
  const counted = tellsUsage ? [{ ...chunk({}), choices: [], usage }] : [];
  return {
    whole: { ...head, object: 'chat.completion', choices: [{ index: 0, message, finish_reason: finish }], usage },
    before: [chunk({ role: 'assistant', content: '' })],
    pieces: isText
      ? piecesOf(answer).map((content) => chunk({ content }))
      : [chunk({ tool_calls: [{ index: 0, ...toolCall }] })],
    after: [chunk({}, finish), ...counted, '[DONE]'],
  };
}

function responsesWire({ body }: Call, { id, answer, isCut, used }: Made): Wire {
  const isText = typeof answer === 'string';
  const text = isText ? answer : JSON.stringify(answer.arguments);
  const part = { type: 'output_text', text, annotations: [] };
  const item = isText
    ? { id: `msg_${id}`, type: 'message', role: 'assistant', status: 'completed', content: [part] }
    : { id: `fc_${id}`, type: 'function_call', call_id: `call_${id}`, name: answer.tool, status: 'completed' };
  const begun = { ...item, status: 'in_progress', ...(isText ? { content: [] } : { arguments: '' }) };
  const done = isText ? item : { ...item, arguments: text };
  const usage = used && {
    input_tokens: used.input,
    input_tokens_details: { cached_tokens: 0 },
    output_tokens: used.output,
    output_tokens_details: { reasoning_tokens: 0 },
    total_tokens: used.input + used.output,
  };
  const head = { id: `resp_${id}`, object: 'response', created_at: 1_700_000_000, model: body['model'] };
  const status = isCut ? 'incomplete' : 'completed';
  const whole = {
    ...head,
    status,
    ...(isCut && { incomplete_details: { reason: 'max_output_tokens' } }),
    output: [done],
    usage,
  };
  const at = { item_id: item.id, output_index: 0, ...(isText && { content_index: 0 }) };
  const kind = isText ? 'response.output_text' : 'response.function_call_arguments';
  let sequence = 0;
  const event = (type: string, fields: Json): Json => ({ type, sequence_number: sequence++, ...fields });
  return {
    whole,
    before: [
      event('response.created', { response: { ...head, status: 'in_progress', output: [] } }),
      event('response.output_item.added', { output_index: 0, item: begun }),
      ...(isText ? [event('response.content_part.added', { ...at, part: { ...part, text: '' } })] : []),
    ],
    pieces: piecesOf(text).map((delta) => event(`${kind}.delta`, { ...at, delta })),
    after: [
      event(`${kind}.done`, { ...at, [isText ? 'text' : 'arguments']: text }),
      ...(isText ? [event('response.content_part.done', { ...at, part })] : []),
      event('response.output_item.done', { output_index: 0, item: done }),
      event(`response.${status}`, { response: whole }),
    ],
  };
}

function embeddingsWire({ body }: Call, { used }: Made): Wire {
  const data = [body['input']].flat().map((input, index) => {
    const hash = createHash('sha256').update(JSON.stringify(input ?? ''));
    const vector = Float32Array.from(hash.digest().subarray(0, 8), (byte) => byte / 256);
    const isBase64 = body['encoding_format'] === 'base64';
    const embedding = isBase64 ? Buffer.from(vector.buffer).toString('base64') : [...vector];
    return { object: 'embedding', index, embedding };
  });
  const usage = used && { prompt_tokens: used.input, total_tokens: used.input };
  return { whole: { object: 'list', model: body['model'], data, usage }, before: [], pieces: [], after: [] };
}

const wires = new Map([
  ['/v1/chat/completions', chatWire],
  ['/v1/responses', responsesWire],
  ['/v1/embeddings', embeddingsWire],
]);

function eventText(event: Json | '[DONE]'): string {
  if (event === '[DONE]') return 'data: [DONE]\n\n';
  return `${event['type'] === undefined ? '' : `event: ${event['type']}\n`}data: ${JSON.stringify(event)}\n\n`;
}

function sendJson(response: ServerResponse, status: number, body: unknown): void {
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
}

function sendError(response: ServerResponse, status: number, message: string): void {
  sendJson(response, status, { error: { message, type: 'mock_error', param: null, code: String(status) } });
}

function record<T>(list: T[], entry: T): void {
  if (list.length < recordsMax) list.push(entry);
}

export class MockProvider {
  /** For `conclave provider set`: it ends with `/v1`. */
  url = '';
  searchUrl = '';
  publishUrl = '';
  /** May be changed while the provider runs. */
  readonly options: MockOptions;
  readonly calls: Call[] = [];
  readonly searches: string[] = [];
  /** Every request to `/publish`, also one that repeats a key. */
  readonly published: { key: string | undefined; text: string }[] = [];
  readonly #faults: Fault[] = [];
  readonly #gates = new Set<ClosedGate>();
  readonly #paidByKey = new Map<string, Made>();
  #callCount = 0;
  readonly #server = createServer({ noDelay: true, keepAliveTimeout: 60_000 }, (request, response) => {
    this.#serve(request, response).catch((error: Error) => {
      if (response.headersSent) response.destroy();
      else sendError(response, 400, error.message);
    });
  });

  constructor(options: MockOptions) {
    this.options = options;
  }

  async listen(): Promise<this> {
    const { port = 0, host = '127.0.0.1' } = this.options;
    await once(this.#server.listen(port, host), 'listening');
    const origin = `http://${host}:${(this.#server.address() as AddressInfo).port}`;
    this.url = `${origin}/v1`;
    this.searchUrl = `${origin}/search`;
    this.publishUrl = `${origin}/publish`;
    return this;
  }

  /** The calls that a real provider would charge for. */
  get paid(): Call[] {
    return this.calls.filter((call) => call.paid);
  }

  /** The next calls meet these faults, one each. */
  failNext(...faults: Fault[]): void {
    this.#faults.push(...faults);
  }

  /** Holds every call that matches until the gate is opened. */
  hold(options: GateOptions = {}): Gate {
    const reached = Promise.withResolvers<Call>();
    const opened = Promise.withResolvers<void>();
    const gate = { ...options, arrive: reached.resolve, opened: opened.promise };
    this.#gates.add(gate);
    const open = (): void => {
      this.#gates.delete(gate);
      opened.resolve();
    };
    return { reached: reached.promise, open };
  }

  async close(): Promise<void> {
    const closed = once(this.#server.close(), 'close');
    this.#server.closeAllConnections();
    await closed;
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pathname: path, searchParams } = new URL(request.url ?? '/', 'http://mock');
    const { headers } = request;
    const text = Buffer.concat(await request.toArray()).toString();
    if (path === '/search') {
      const query = searchParams.get('q') ?? '';
      record(this.searches, query);
      return void response.writeHead(200, { 'content-type': 'text/plain; charset=utf-8' }).end(`Facts about ${query}.`);
    }
    if (path === '/publish' && request.method === 'POST') {
      record(this.published, { key: headers['idempotency-key'] as string | undefined, text });
      return sendJson(response, 200, { published: true });
    }
    if (path === '/v1/models')
      return sendJson(response, 200, { object: 'list', data: [{ id: 'gpt-5', object: 'model', owned_by: 'mock' }] });
    if (path === '/calls') {
      const { paid, searches, published } = this;
      return sendJson(response, 200, { calls: this.calls.length, paid: paid.length, searches, published });
    }
    const wireOf = wires.get(path);
    if (wireOf === undefined) return sendError(response, 404, `The mock provider has no ${path}.`);
    const body = JSON.parse(text) as Json;
    const outcome = { status: undefined, paid: false, aborted: false, tokens: 0 };
    const call: Call = { number: ++this.#callCount, path, headers, body, ...readCall(body), ...outcome };
    record(this.calls, call);
    response.once('close', () => {
      call.aborted = !response.writableEnded;
    });
    await this.#answer(call, response, wireOf);
  }

  async #answer(call: Call, response: ServerResponse, wireOf: typeof chatWire): Promise<void> {
    const { options } = this;
    const isRefused = options.key !== undefined && call.headers.authorization !== `Bearer ${options.key}`;
    const fault = isRefused ? { status: 401 } : (this.#faults.shift() ?? options.fault?.(call) ?? {});
    await this.#pass(call, undefined, fault.delayMs ?? options.delayMs);
    if (fault.status !== undefined) {
      call.status = fault.status;
      if (fault.retryAfterS !== undefined) response.setHeader('retry-after', String(fault.retryAfterS));
      return sendError(response, fault.status, `The mock provider answers ${fault.status}.`);
    }
    const isStream = call.body['stream'] === true;
    const { breakAfterPieces: breaksAt } = fault;
    if (breaksAt === 0 || (breaksAt !== undefined && !isStream)) return void response.destroy();
    const key = options.honoursIdempotencyKey ? (call.headers['idempotency-key'] as string | undefined) : undefined;
    const earlier = key === undefined ? undefined : this.#paidByKey.get(key);
    const made = earlier ?? (await this.#make(call));
    const wire = wireOf(call, made);
    call.status = 200;
    if (isStream) {
      response.writeHead(200, { 'content-type': 'text/event-stream' }).write(wire.before.map(eventText).join(''));
      for (const [at, piece] of wire.pieces.entries()) {
        if (call.aborted) return;
        await new Promise((sent) => response.write(eventText(piece), sent));
        await this.#pass(call, at + 1, options.pieceDelayMs);
        if (breaksAt === at + 1) return void response.destroy();
      }
    }
    if (call.aborted) return;
    call.paid = earlier === undefined;
    if (key !== undefined && this.#paidByKey.size < recordsMax) this.#paidByKey.set(key, made);
    if (isStream) response.end(wire.after.map(eventText).join(''));
    else sendJson(response, 200, wire.whole);
  }

  async #make(call: Call): Promise<Made> {
    const whole = (await this.options.answer?.(call)) ?? defaultAnswer(call);
    const { max_tokens: tokens, max_completion_tokens: completion, max_output_tokens: response } = call.body;
    const outputMax = Number(completion ?? response ?? tokens ?? Infinity);
    const isCut = typeof whole === 'string' && !call.path.endsWith('/embeddings') && tokensOf(whole) > outputMax;
    const answer = isCut ? whole.slice(0, 4 * outputMax) : whole;
    const input = tokensOf(call.body['messages'] ?? call.body['input']);
    const output = call.path.endsWith('/embeddings') ? 0 : Math.min(tokensOf(answer), outputMax);
    call.tokens = input + output;
    return { id: call.number, answer, isCut, used: this.options.withoutUsage ? undefined : { input, output } };
  }

  async #pass(call: Call, pieces: number | undefined, delayMs = 0): Promise<void> {
    if (delayMs > 0) await delay(delayMs);
    for (const gate of this.#gates) {
      if (gate.afterPieces !== pieces || gate.when?.(call) === false) continue;
      gate.arrive(call);
      await gate.opened;
    }
  }
}

export const startMockProvider = (options: MockOptions = {}): Promise<MockProvider> =>
  new MockProvider({ ...options }).listen();

if (import.meta.main) {
  const text = { type: 'string' } as const;
  const { values } = parseArgs({ options: { port: text, host: text, 'delay-ms': text, 'piece-delay-ms': text } });
  const { url, searchUrl, publishUrl } = await startMockProvider({
    port: Number(values.port ?? 8900),
    host: values.host ?? '127.0.0.1',
    delayMs: Number(values['delay-ms'] ?? 0),
    pieceDelayMs: Number(values['piece-delay-ms'] ?? 0),
  });
  console.log(`models at ${url}\nsearch at ${searchUrl}\npublishing at ${publishUrl}`);
}
