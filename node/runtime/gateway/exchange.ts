import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { interrupted } from '../../core/interface/span.ts';
import type { Provider } from '../../core/model/gateway/provider.ts';
import { flowLimits } from '../../flows/model/limits.ts';
import type { ModelCall } from '../../flows/model/model-call.ts';
import type { Usage } from '../../flows/model/usage.ts';
import { type Blobs, type Value, valueOf } from '../../flows/model/value.ts';
import type { ModelOutcome } from '../tracing/model-span.ts';
import { type Answer, encodeAnswer, StreamReader, type Tokens, tokensOfBody } from './answers.ts';
import type { Settle } from './limiter.ts';
import type { ModelRequest } from './model-request.ts';
import { tariffOf, usageOf } from './prices.ts';
import { forStep, Refusal, type Reply, reasonOf, replyTo } from './refusal.ts';
import { readPieces, readText, type Upstream } from './upstream.ts';

/** A provider with its key for one type. */
export interface Target {
  provider: Provider;
  key: string | undefined;
  /** The command that replaces the key. */
  keyCommand: string;
}

export interface ExchangeInit extends Target {
  request: ModelRequest;
  headers: OutgoingHttpHeaders;
  upstream: Upstream;
  blobs: Blobs;
  /** Waits for room in the provider's limits; undefined if it has none. */
  admit(): Promise<Settle> | undefined;
  count(tokens: Tokens, usd: number): void;
}

/** An answer that no client waits for is still fetched for this long, for the next try of its step. */
const aloneMsMax = 600_000;
const storeTriesMax = 30;
const storePauseMs = 1_000;
const nextTryPolls = { count: 300, everyMs: 50 };
const passedHeaders = ['content-type', 'x-request-id', 'retry-after', 'retry-after-ms', 'x-should-retry'];

const notKept = (): Refusal =>
  new Refusal(503, 'answer_not_kept', 'The answer cannot be kept beside its run now. Try again.', 1_000);

const headersOf = ({ headers }: IncomingMessage): OutgoingHttpHeaders =>
  Object.fromEntries(passedHeaders.flatMap((name) => (headers[name] === undefined ? [] : [[name, headers[name]]])));

/** One request to a provider. For a step it goes on without its client, and the step's next try takes it over. */
export class Exchange {
  readonly #init: ExchangeInit;
  readonly #abort = new AbortController();
  #client: ServerResponse | undefined;
  #call: ModelCall | undefined;
  #aloneSinceMs = 0;
  /** The head of a stream that has begun, and the text that its client has got. */
  #streamHeaders: OutgoingHttpHeaders | undefined;
  #streamed = '';
  #settle: Settle | undefined;
  #isPaid = false;
  /** Whether the provider may charge for the request: undefined until it is sent, and false after an error or a reset. */
  #mayCost: boolean | undefined;
  readonly #outcome: ModelOutcome = { tokens: undefined, error: undefined };

  constructor(init: ExchangeInit) {
    this.#init = init;
  }

  get isAborted(): boolean {
    return this.#abort.signal.aborted;
  }

  /** Makes this the client that gets the answer, from its beginning. */
  attach(client: ServerResponse, call: ModelCall | undefined): void {
    const before = this.#client;
    this.#client = client;
    this.#call = call;
    before?.destroy();
    if (this.#streamHeaders !== undefined) client.writeHead(200, this.#streamHeaders).write(this.#streamed);
    client.once('close', () => {
      if (this.#client !== client) return;
      this.#client = undefined;
      this.#aloneSinceMs = performance.now();
      call?.abandon();
      this.review();
    });
  }

  /** Ends the request if it costs money for nothing. */
  review(): void {
    if (this.#client !== undefined || this.#isPaid) return;
    if (this.#call?.isWanted() !== true || performance.now() - this.#aloneSinceMs > aloneMsMax) this.#abort.abort();
  }

  /** Resolves when the client has its answer or its error. */
  async run(): Promise<ModelOutcome> {
    try {
      const admitted = this.#init.admit();
      if (admitted !== undefined) this.#settle = await admitted;
      await this.#ask(this.#init.request.bodyWithUsage);
    } catch (error) {
      this.#chargeInput();
      const { name, url } = this.#init.provider;
      const message = `The provider "${name}" at ${url} gave no whole answer (${reasonOf(error)}). Try again, or check the address with "conclave provider list".`;
      this.#fail(replyTo(error instanceof Refusal ? error : new Refusal(502, 'provider_unreachable', message)));
    }
    this.#settle?.(0);
    return this.isAborted ? { ...this.#outcome, error: interrupted } : this.#outcome;
  }

  async #ask(bodyWithUsage: string | undefined): Promise<void> {
    const { upstream, provider, request, headers } = this.#init;
    const body = bodyWithUsage ?? request.body;
    const url = provider.url + request.path;
    const { signal } = this.#abort;
    const onSent = (): void => void (this.#mayCost ??= true);
    this.#mayCost = undefined;
    const answer = await upstream.send({ url, headers, body, signal, onSent }).catch((error: NodeJS.ErrnoException) => {
      // A closed idle connection, or a port forwarder without its server, takes a request that no provider sees.
      if (error.code === 'ECONNRESET' || error.code === 'EPIPE') this.#mayCost = false;
      throw error;
    });
    const { statusCode: status = 0 } = answer;
    this.#mayCost = status === 200;
    if (status === 200 && answer.headers['content-type']?.startsWith('text/event-stream'))
      return this.#readStream(answer, new StreamReader(request, bodyWithUsage !== undefined));
    const text = await readText(answer);
    const tokens = status === 200 ? tokensOfBody(text, request) : undefined;
    if (tokens !== undefined) {
      await this.#keep({ isStream: false, text }, tokens);
      return void this.#detach()?.writeHead(200, headersOf(answer)).end(text);
    }
    // Not every provider knows the field that the gateway has added.
    if (bodyWithUsage !== undefined && (status === 400 || status === 422) && text.includes('stream_options'))
      return this.#ask(undefined);
    // The provider's own message quotes a part of the key.
    if (status === 401) throw this.#keyRefused();
    this.#chargeInput();
    this.#fail({ status, headers: headersOf(answer), body: this.#withoutKey(text) });
  }

  async #readStream(answer: IncomingMessage, reader: StreamReader): Promise<void> {
    this.#streamHeaders = headersOf(answer);
    this.#client?.writeHead(200, this.#streamHeaders).flushHeaders();
    const pass = (text: string): void => {
      if (this.#call !== undefined) this.#streamed += text;
      if (text !== '') this.#client?.write(text);
    };
    // The reader knows whether a connection broke before the end of the answer or after it.
    await readPieces(answer, (text) => pass(reader.add(text))).catch(() => undefined);
    const rest = reader.end();
    if (reader.isFinished) {
      await this.#keep({ isStream: true, text: this.#streamed + rest }, reader.tokens);
      return void this.#detach()?.end(rest);
    }
    const usage = this.#count(reader.tokens);
    this.#call?.charge(usage);
    this.#outcome.error = reader.hasFailed ? 'stream_failed' : 'stream_broken';
    if (!reader.hasFailed) return this.#fail(undefined);
    this.#abandon()?.end(this.#withoutKey(rest));
  }

  /** A provider charges for a request that it has begun to work on, also if nobody gets the answer. */
  #chargeInput(): void {
    if (!this.#mayCost || this.#outcome.tokens !== undefined) return;
    const usage = this.#count({ input: this.#init.request.inputTokens, output: 0 });
    this.#call?.charge(usage);
  }

  #count(tokens: Tokens): Usage {
    const { provider, request, count } = this.#init;
    const usage = usageOf(tariffOf(provider, request), tokens);
    count(tokens, usage.usd);
    this.#outcome.tokens = tokens;
    this.#settle?.(tokens.input + tokens.output);
    this.#settle = undefined;
    return usage;
  }

  /** Counts a finished answer, and resolves when its step has it durably. Throws `Refusal`. */
  async #keep(answer: Answer, tokens: Tokens): Promise<void> {
    this.#isPaid = true;
    const usage = this.#count(tokens);
    if (this.#call === undefined) return;
    const value = await this.#store(await encodeAnswer(answer));
    // The agent may start again on this node, and its new try then takes the exchange over.
    for (let tried: ModelCall | undefined; value !== undefined && tried !== this.#call;) {
      const call: ModelCall = this.#call;
      if (await new Promise<boolean>((done) => call.keep(value, usage, done))) return;
      tried = call;
      if (this.#call === call) await this.#waitForNextTry(call);
    }
    throw notKept();
  }

  async #waitForNextTry(call: ModelCall): Promise<void> {
    this.#fail(notKept().reply);
    for (let polls = 0; polls < nextTryPolls.count && this.#call === call && call.isWanted(); polls++)
      await delay(nextTryPolls.everyMs, undefined, { ref: false });
  }

  /** An answer that is too large to keep becomes the empty value, so that its cost still counts for the run. */
  async #store(text: string): Promise<Value | undefined> {
    if (Buffer.byteLength(text) > flowLimits.valueBytesMax) return '';
    for (let tries = 1; ; tries++) {
      const value = await valueOf(text, this.#init.blobs).catch(() => undefined);
      if (value !== undefined || tries >= storeTriesMax || !this.#call?.isWanted()) return value;
      await delay(storePauseMs, undefined, { ref: false });
    }
  }

  /** A stream that has begun is cut, since a library would take a proper end for the end of the answer. */
  #fail(reply: Reply | undefined): void {
    this.#outcome.error ??= String(reply?.status);
    const client = this.#abandon();
    if (reply === undefined || client?.headersSent) return void client?.socket?.destroySoon();
    const { status, headers, body } = this.#call === undefined ? reply : forStep(reply);
    client?.writeHead(status, headers).end(body);
  }

  /** A client that has left has abandoned its call already. */
  #abandon(): ServerResponse | undefined {
    if (this.#client !== undefined) this.#call?.abandon();
    return this.#detach();
  }

  #detach(): ServerResponse | undefined {
    const client = this.#client;
    this.#client = undefined;
    return client;
  }

  #withoutKey(text: string): string {
    const { key } = this.#init;
    return key === undefined ? text : text.replaceAll(key, '[key]');
  }

  #keyRefused(): Refusal {
    const { provider, key, keyCommand } = this.#init;
    const problem = key === undefined ? 'wants a key' : 'does not accept its key';
    return new Refusal(401, 'provider_key_refused', `The provider "${provider.name}" ${problem}. Run "${keyCommand}".`);
  }
}
