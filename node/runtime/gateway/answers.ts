import { promisify } from 'node:util';
import { deflateRaw, inflateRaw } from 'node:zlib';
import { type Fields, isObject } from '../../core/primitives/plain-json.ts';
import { countIn, fieldsIn, type ModelRequest } from './model-request.ts';
import { tokensIn } from './token-estimate.ts';

/** What a provider charges for. */
export interface Tokens {
  input: number;
  output: number;
  /** Parts of `input`. */
  cached?: number | undefined;
  cacheWrite?: number | undefined;
  inputAudio?: number | undefined;
  /** Parts of `output`. */
  outputAudio?: number | undefined;
  reasoning?: number | undefined;
  /** Calls of the provider's own tools. */
  webSearches?: number | undefined;
  fileSearches?: number | undefined;
  /** The tier that served the request, which may differ from the one that was asked for. */
  serviceTier?: string | undefined;
}

/** A whole answer, as its client gets it. */
export interface Answer {
  isStream: boolean;
  text: string;
}

/** `written`: the characters that the model wrote, for a provider that tells no usage. */
function tokensOf(usage: unknown, request: ModelRequest, written: () => number): Tokens {
  const told = isObject(usage) ? usage : {};
  const input = countIn(told.prompt_tokens ?? told.input_tokens) ?? request.inputTokens;
  const output = countIn(told.completion_tokens ?? told.output_tokens);
  const total = countIn(told.total_tokens);
  if (output === undefined && total === undefined) return { input, output: tokensIn(written()) };
  // Some providers count the tokens of reasoning only in the total.
  return { input, output: Math.max(output ?? 0, (total ?? 0) - input) };
}

/** The tokens of an answer that is no stream; undefined if the text is no answer, but an error or no JSON. */
export function tokensOfBody(text: string, request: ModelRequest): Tokens | undefined {
  const body = fieldsIn(text);
  if (body === undefined || body.error) return undefined;
  return tokensOf(body.usage, request, () => JSON.stringify(body.choices ?? body.output ?? '').length);
}

const eventEnd = /(?<=\n\r?\n)/;
const dataIn = (event: string): string =>
  event
    .split('\n')
    .filter((line) => line.startsWith('data:'))
    .map((line) => line.slice('data:'.length))
    .join('\n')
    .trim();

/** Reads the events of a stream, and holds back those by which a client takes the answer for finished. */
export class StreamReader {
  /** The provider has sent an error in place of the end. */
  hasFailed = false;
  readonly #request: ModelRequest;
  readonly #hidesUsage: boolean;
  /** The beginning of an event. */
  #partial = '';
  #held = '';
  #isHolding = false;
  #isDone = false;
  #finishedChoices = 0;
  #usage: unknown;
  #written = 0;

  constructor(request: ModelRequest, hidesUsage: boolean) {
    this.#request = request;
    this.#hidesUsage = hidesUsage;
  }

  get isFinished(): boolean {
    return !this.hasFailed && (this.#isDone || this.#finishedChoices >= this.#request.choices);
  }

  get tokens(): Tokens {
    return tokensOf(this.#usage, this.#request, () => this.#written);
  }

  /** Returns the text that the client may get now. */
  add(text: string): string {
    const events = (this.#partial + text).split(eventEnd);
    this.#partial = /\n\r?\n$/.test(events.at(-1)?.slice(-3) ?? '') ? '' : (events.pop() ?? '');
    return events.map((event) => this.#take(event)).join('');
  }

  /** Returns the rest, after the provider's last byte. */
  end(): string {
    const isWhole = fieldsIn(dataIn(this.#partial)) !== undefined || dataIn(this.#partial) === '[DONE]';
    return (isWhole ? this.add('\n\n') : '') + this.#held;
  }

  #take(event: string): string {
    const data = dataIn(event);
    const fields = fieldsIn(data);
    const type = typeof fields?.type === 'string' ? fields.type : '';
    if (data === '[DONE]') this.#isDone = true;
    if (fields?.error || type === 'error' || type === 'response.failed') this.hasFailed = true;
    if (fields !== undefined && type.startsWith('response.')) this.#readResponseEvent(type, fields);
    this.#held += Array.isArray(fields?.choices) ? this.#readChunk(event, fields, fields.choices) : event;
    // The end of an item is the end of the answer, unless more follows.
    const mayBeLast = type.endsWith('.done') || (data === '' && this.#held !== event);
    if (this.#isHolding || this.#isDone || this.hasFailed || mayBeLast) return '';
    const released = this.#held;
    this.#held = '';
    return released;
  }

  /** Returns the event as the client has asked for it. */
  #readChunk(event: string, { usage, ...others }: Fields, choices: unknown[]): string {
    for (const { delta, finish_reason: reason } of choices.filter(isObject)) {
      const { content, tool_calls: calls } = isObject(delta) ? delta : {};
      this.#written += (typeof content === 'string' ? content.length : 0) + (calls ? JSON.stringify(calls).length : 0);
      if (reason) this.#finishedChoices += 1;
    }
    this.#isHolding = this.#finishedChoices > 0;
    this.#usage = usage ?? this.#usage;
    if (!this.#hidesUsage || usage === undefined) return event;
    return choices.length === 0 && usage !== null ? '' : `data: ${JSON.stringify(others)}\n\n`;
  }

  #readResponseEvent(type: string, { delta, response }: Fields): void {
    if (typeof delta === 'string') this.#written += delta.length;
    // Libraries call a tool as soon as its arguments are whole.
    if (type === 'response.function_call_arguments.done') this.#isHolding = true;
    if (type !== 'response.completed' && type !== 'response.incomplete') return;
    this.#isDone = true;
    this.#usage = isObject(response) ? response.usage : undefined;
  }
}

const bodyMark = '{"body":';

/** The JSON under which an answer is kept. The events of a stream repeat most of each other, so they are compressed. */
export async function encodeAnswer({ isStream, text }: Answer): Promise<string> {
  if (!isStream) return `${bodyMark}${text}}`;
  return JSON.stringify({ deflatedStream: (await promisify(deflateRaw)(text)).toString('base64') });
}

export async function decodeAnswer(kept: string): Promise<Answer> {
  if (kept.startsWith(bodyMark)) return { isStream: false, text: kept.slice(bodyMark.length, -1) };
  const { deflatedStream } = JSON.parse(kept) as { deflatedStream: string };
  return { isStream: true, text: (await promisify(inflateRaw)(Buffer.from(deflatedStream, 'base64'))).toString() };
}
