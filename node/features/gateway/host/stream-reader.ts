import { type Fields, isObject, objectsIn } from '../../../lib/json.ts';
import { errorIn, failureIn, isTruncated, type Tokens, tokensOf } from './answers.ts';
import { fieldsIn, type ModelRequest } from './model-request.ts';

const eventEnd = /\n\r?\n/g;
/** A run of spaces or dashes may be one token. Whole texts have far less than 16 characters for each. */
const tokenLengthMax = 128;
const responseEnds = ['response.completed', 'response.incomplete', 'response.failed'];

const dataIn = (event: string): string =>
  event
    .split('\n')
    .filter((line) => line.startsWith('data:'))
    .map((line) => line.slice('data:'.length))
    .join('\n')
    .trim();

/** The characters in a text, in Mistral's list of parts, or in the arguments of calls of tools. */
function lengthOf(value: unknown): number {
  if (typeof value === 'string') return value.length;
  const textOf = (part: Fields): unknown =>
    part.text ?? part.thinking ?? (isObject(part.function) && part.function.arguments);
  return objectsIn(value).reduce((sum, part) => sum + lengthOf(textOf(part)), 0);
}

/** Reads the events of a stream, and holds back those by which a client takes the answer for finished. */
export class StreamReader {
  /** The error that the provider has sent in place of the end. */
  failure: Fields | undefined;
  isTruncated = false;
  readonly #request: ModelRequest;
  readonly #hidesUsage: boolean;
  /** The beginning of an event, which is not searched again, and its last two characters. */
  #partial = '';
  #partialEnd = '';
  #held = '';
  #isHolding = false;
  #isDone = false;
  #finishedChoices = 0;
  /** The last chunk or response with a `usage`. */
  #counted: Fields = {};
  /** The characters that the model has written, and the events that have carried them. */
  #written = 0;
  #pieces = 0;

  /** `hidesUsage`: the gateway has asked for the chunk with the usage, and the client has not. */
  constructor(request: ModelRequest, hidesUsage: boolean) {
    this.#request = request;
    this.#hidesUsage = hidesUsage;
  }

  get isFinished(): boolean {
    return this.failure === undefined && (this.#isDone || this.#finishedChoices >= this.#request.choices);
  }

  get answer(): Fields {
    return this.#counted;
  }

  /** The model has written at least so many tokens. A piece has a token or more, unless a proxy has split it. */
  get outputTokensMin(): number {
    return Math.floor(Math.max(Math.min(this.#pieces, this.#written / 4), (this.#written - tokenLengthMax) / 16));
  }

  get tokens(): Tokens {
    return tokensOf(this.#counted, this.#request, () => this.#written);
  }

  /** Returns the text that the client may get now. */
  add(text: string): string {
    const searched = this.#partialEnd + text;
    let from = this.#partialEnd.length;
    let eventStart = 0;
    let released = '';
    for (const { index, 0: separator } of searched.matchAll(eventEnd)) {
      eventStart = index + separator.length;
      released += this.#take(this.#partial + searched.slice(from, eventStart));
      this.#partial = '';
      from = eventStart;
    }
    this.#partial += searched.slice(from);
    this.#partialEnd = searched.slice(eventStart).slice(-2);
    return released;
  }

  /** Returns the rest, after the provider's last byte. */
  end(): string {
    const data = dataIn(this.#partial);
    return (data === '[DONE]' || fieldsIn(data) !== undefined ? this.add('\n\n') : '') + this.#held;
  }

  #take(event: string): string {
    const data = dataIn(event);
    const fields = fieldsIn(data) ?? {};
    const type = typeof fields.type === 'string' ? fields.type : '';
    if (data === '[DONE]') this.#isDone = true;
    if (type === 'error' || /(?:^|\n)event: ?error\r?\n/.test(event)) this.failure ??= errorIn(fields);
    else if (type.startsWith('response.')) this.#readResponseEvent(type, fields);
    else this.#readChunk(fields);
    // A client that has not asked for this chunk may read `choices[0]` of every chunk.
    const isHidden = this.#hidesUsage && isObject(fields.usage) && objectsIn(fields.choices).length === 0;
    // The end of an item is the end of the answer, unless more follows.
    const mayBeLast = type.endsWith('.done') || (data === '' && this.#held !== '');
    if (!isHidden) this.#held += event;
    if (this.#isHolding || this.#isDone || this.failure !== undefined || mayBeLast) return '';
    const released = this.#held;
    this.#held = '';
    return released;
  }

  #addPiece(characters: number): void {
    this.#written += characters;
    if (characters > 0) this.#pieces += 1;
  }

  #readChunk(chunk: Fields): void {
    for (const { delta, finish_reason: reason } of objectsIn(chunk.choices)) {
      const { content, reasoning, reasoning_content: thoughts, tool_calls: calls } = isObject(delta) ? delta : {};
      this.#addPiece(lengthOf(content) + lengthOf(reasoning ?? thoughts) + lengthOf(calls));
      if (reason) this.#finishedChoices += 1;
    }
    if (this.#finishedChoices > 0) this.#isHolding = true;
    if (isObject(chunk.usage)) this.#counted = chunk;
    this.isTruncated ||= isTruncated(chunk);
    this.failure ??= failureIn({ error: chunk.error, choices: chunk.choices });
  }

  #readResponseEvent(type: string, { delta, response }: Fields): void {
    if (typeof delta === 'string' && type !== 'response.audio.delta') this.#addPiece(delta.length);
    // Libraries call a tool as soon as its arguments are whole.
    if (type === 'response.function_call_arguments.done') this.#isHolding = true;
    if (!responseEnds.includes(type)) return;
    this.#isDone = true;
    this.#counted = isObject(response) ? response : {};
    this.isTruncated ||= isTruncated(this.#counted);
    this.failure ??= failureIn({ ...this.#counted, status: type === 'response.failed' ? 'failed' : undefined });
  }
}
