import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { interrupted } from '../../../kernel/interface/span.ts';
import { type Fields, isWhole } from '../../../lib/json.ts';
import type { OutgoingHttp } from '../../../outgoing/outgoing-http.ts';
import type { ModelCall, Usage } from '../../flows/model/model-call.ts';
import type { ModelOutcome } from '../../observability/host/spans.ts';
import { Admission, type AdmissionInit, budgetExceeded } from './admission.ts';
import { type Answer, type AnswerBody, readAnswerBody, readPieces, sendContent, storeAnswer } from './answer-body.ts';
import { errorIn, failureIn, hasUsage, isTruncated, type Tokens, tokensOf } from './answers.ts';
import type { Settle } from './limiter.ts';
import { countIn, fieldsIn, jsonIn, withFields } from './model-request.ts';
import { usageOf } from './prices.ts';
import { errorEvent, failedAnswer, PassedError, replyToError, type Target } from './provider-errors.ts';
import { forClient, headersForClient, Refusal, type Reply, reasonOf } from './replies.ts';
import { StreamReader } from './stream-reader.ts';

export interface ExchangeInit extends Target, AdmissionInit {
  /** Empty, or with its `?`. */
  query: string;
  headers: OutgoingHttpHeaders;
  upstream: OutgoingHttp;
  /** Waits for room in the provider's limits; undefined if it has none. */
  admit(): Promise<Settle> | undefined;
  count(tokens: Tokens, usage: Usage): void;
}

/** An answer that no client waits for is still fetched for this long, for the next try of its step. */
const aloneMsMax = 600_000;
const nextTryPolls = { count: 300, everyMs: 50 };
/** The fields that OpenAI's count of input tokens takes. */
const countedFields =
  'model input instructions previous_response_id conversation tools tool_choice text reasoning truncation'.split(' ');
/** OpenAI's 400 for a model that has used up its limit before its first word, which it charges. */
const limitReached = 'model output limit was reached';

const notKept = (): Refusal =>
  new Refusal(503, 'answer_not_kept', 'The answer cannot be kept beside its run now. Try again.', 1_000);

/** One request to a provider. For a step it goes on without its client, and the step's next try takes it over. */
export class Exchange {
  /** The provider has finished the request with the status 200 and an error. */
  hasFailedAnswer = false;
  readonly #init: ExchangeInit;
  readonly #abort = new AbortController();
  #client: ServerResponse | undefined;
  #call: ModelCall | undefined;
  #aloneSinceMs = 0;
  /** The head of a stream that has begun, and the text that its client has got. */
  #streamHeaders: OutgoingHttpHeaders | undefined;
  #streamed = '';
  #settle: Settle | undefined;
  /** Only the request of a step has one. */
  #admission: Admission | undefined;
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
    const { provider, request } = this.#init;
    try {
      this.#admission = this.#call && new Admission(this.#call, this.#init);
      if (this.#admission !== undefined) await this.#admission.wait(this.#abort.signal, () => this.#countInput());
      const admitted = this.#init.admit();
      if (admitted !== undefined) this.#settle = await admitted;
      await this.#ask(request.bodyWithUsage);
    } catch (error) {
      this.#chargeLost();
      const { name, url } = provider;
      const message = `The provider "${name}" at ${url} gave no whole answer (${reasonOf(error)}). Try again, or check the address with "conclave provider list".`;
      const refusal =
        error instanceof Refusal || error instanceof PassedError
          ? error
          : new Refusal(502, 'provider_unreachable', message);
      this.#fail(refusal.reply);
    }
    this.#settle?.(0);
    this.#admission?.end();
    return this.isAborted ? { ...this.#outcome, error: interrupted } : this.#outcome;
  }

  /** See `CountInput`. A passing error is thrown, since reserving a whole context window instead may fail the run. */
  async #countInput(): Promise<number | undefined> {
    const { upstream, provider, request, query, headers: all, key } = this.#init;
    const fields = fieldsIn(request.body) ?? {};
    if (request.path !== '/responses' || fields.prompt) return undefined;
    const { 'idempotency-key': _ofTheCall, ...headers } = all;
    const body = JSON.stringify(Object.fromEntries(countedFields.map((name) => [name, fields[name]])));
    const url = `${provider.url}/responses/input_tokens${query}`;
    const answer = await upstream.send({ url, headers, body, signal: this.#abort.signal });
    const { statusCode: status = 0 } = answer;
    const { json } = await readAnswerBody(answer);
    if (status === 401 || status === 429 || (status >= 500 && status !== 501))
      throw new PassedError(
        replyToError(this.#init, { status, headers: headersForClient(answer.headers, key), body: json }),
      );
    return status === 200 ? countIn(fieldsIn(json)?.input_tokens) : undefined;
  }

  async #ask(bodyWithUsage: string | undefined): Promise<void> {
    const { upstream, provider, request, query, key } = this.#init;
    const body = withFields(bodyWithUsage ?? request.body, this.#admission?.cap?.fields ?? {});
    const headers = this.#headers();
    const url = provider.url + request.path + query;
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
    const passed = headersForClient(answer.headers, key);
    if (status === 200 && answer.headers['content-type']?.startsWith('text/event-stream'))
      return this.#readStream(answer, passed, new StreamReader(request, bodyWithUsage !== undefined));
    const read = await readAnswerBody(answer);
    const fields = status === 200 ? (fieldsIn(read.json) ?? { error: 'the answer is no JSON object' }) : {};
    const { code } = failureIn(fields) ?? {};
    // OpenRouter sends the status 200 before it asks a model, and then the real status in the body.
    const realStatus = isWhole(code, 400, 599) && !fields.usage && !fields.choices ? Number(code) : status;
    if (realStatus === 200) return this.#takeWhole(read, fields, passed);
    this.#mayCost = false;
    return this.#takeError({ status: realStatus, headers: passed, body: read.json }, bodyWithUsage);
  }

  /** Not every provider takes the fields that the gateway has added. The request is then sent again. */
  async #takeError(reply: Reply, bodyWithUsage: string | undefined): Promise<void> {
    const { status, body } = reply;
    const { request } = this.#init;
    const cap = this.#admission?.cap;
    const isInvalid = status === 400 || status === 422;
    if (isInvalid && bodyWithUsage !== undefined && body.includes('stream_options')) return this.#ask(undefined);
    const { message, metadata } = errorIn(jsonIn(body));
    // OpenRouter has the words of the model's provider in `metadata`.
    const reason = `${message ?? body} ${JSON.stringify(metadata ?? '')}`;
    const output = cap?.tokens;
    if (output !== undefined && reason.includes(limitReached))
      return this.#fail(this.#cut({ input: request.inputTokens, output }, output).reply);
    const passed = replyToError(this.#init, reply);
    if (!passed.isOutOfQuota && cap?.correct(status, reason)) return this.#ask(bodyWithUsage);
    this.#fail(passed);
  }

  /** With another cap it is another request, which must not get the answer that an earlier cap has cut. */
  #headers(): OutgoingHttpHeaders {
    const { headers } = this.#init;
    const cap = this.#admission?.cap?.tokens;
    return cap === undefined ? headers : { ...headers, 'idempotency-key': `${headers['idempotency-key']}-${cap}` };
  }

  /** Returns the error for the client of an answer that stopped for its length, if a budget's cap was the cause. */
  #refuseCut(answer: Fields, tokens: Tokens): Refusal | undefined {
    const cap = this.#admission?.cap;
    return cap?.hasCut(hasUsage(answer) ? tokens.output : undefined) ? this.#cut(tokens, cap.tokens ?? 0) : undefined;
  }

  /** Counts an answer that ends after `outputTokens`, so that its step is tried again with room for more. */
  #cut(tokens: Tokens, outputTokens: number): Refusal {
    const usage = this.#count(tokens);
    const demand = this.#admission?.demand;
    if (demand !== undefined) this.#call?.cut(demand, outputTokens, usage);
    this.#outcome.error = 'budget_exceeded';
    return budgetExceeded(`The call had room for ${outputTokens} tokens of output, and the answer is longer.`);
  }

  /** Counts a stream that the gateway has ended, since it was longer than its `reserved` tokens. */
  #refuseOverrun(tokens: Tokens, reserved: number): Refusal {
    if (reserved !== this.#admission?.demand?.outputMax) return this.#cut(tokens, reserved);
    this.#charge(tokens);
    this.#outcome.error = 'output_limit_ignored';
    const message = `The provider "${this.#init.provider.name}" wrote more than the limit of ${reserved} tokens that the budget had reserved, so its answer was ended. Set a higher max_tokens.`;
    return new Refusal(400, 'output_limit_ignored', message);
  }

  /** Remembers what a finished answer shows about its model, and about what the provider has stored. */
  #learn(answer: Fields): void {
    const { storedSizes, request } = this.#init;
    this.#admission?.cap?.accept();
    if (this.#call?.isBudgeted) storedSizes.learn(request, answer);
  }

  async #takeWhole({ content, bytes }: AnswerBody, fields: Fields, headers: OutgoingHttpHeaders): Promise<void> {
    const failure = failureIn(fields);
    const written = (): number =>
      typeof content === 'string' ? JSON.stringify(fields.choices ?? fields.output ?? '').length : bytes;
    const tokens = tokensOf(fields, this.#init.request, written);
    this.hasFailedAnswer = failure !== undefined;
    if (failure !== undefined) {
      this.#charge(tokens);
      return this.#fail(failedAnswer(this.#init, failure).reply);
    }
    this.#learn(fields);
    const cut = isTruncated(fields) && this.#refuseCut(fields, tokens);
    if (cut) return this.#fail(cut.reply);
    await this.#keep({ isStream: false, content }, tokens);
    const client = this.#detach();
    if (client !== undefined) sendContent(client.writeHead(200, headers), content);
  }

  async #readStream(answer: IncomingMessage, headers: OutgoingHttpHeaders, reader: StreamReader): Promise<void> {
    this.#streamHeaders = headers;
    this.#client?.writeHead(200, this.#streamHeaders).flushHeaders();
    const { path, choices } = this.#init.request;
    const { reserved = Infinity } = this.#admission?.cap ?? {};
    const isOverrun = (): boolean => !reader.isFinished && reader.outputTokensMin > reserved * choices;
    const take = (piece: string): void => {
      const text = reader.add(piece);
      if (this.#call !== undefined) this.#streamed += text;
      if (text !== '') this.#client?.write(text);
      if (isOverrun()) answer.destroy();
    };
    // The reader knows whether a connection broke before the end of the answer or after it.
    await readPieces(answer, take).catch(() => undefined);
    const rest = reader.end();
    const { tokens, failure } = reader;
    const isOfResponses = path === '/responses';
    if (reader.isFinished) {
      this.#learn(reader.answer);
      const cut = reader.isTruncated && this.#refuseCut(reader.answer, tokens);
      if (cut) return void this.#abandon()?.end(errorEvent(cut, isOfResponses));
      await this.#keep({ isStream: true, content: this.#streamed + rest }, tokens);
      return void this.#detach()?.end(rest);
    }
    if (isOverrun()) {
      const refusal = this.#refuseOverrun(tokens, reserved);
      return void this.#abandon()?.end(errorEvent(refusal, isOfResponses));
    }
    // A model may reason for minutes before its stream shows anything.
    if (failure === undefined && tokens.output === 0) this.#chargeLost();
    else this.#charge(tokens);
    this.hasFailedAnswer = failure !== undefined;
    this.#outcome.error = failure === undefined ? 'stream_broken' : 'stream_failed';
    if (failure === undefined) return this.#fail(undefined);
    this.#abandon()?.end(errorEvent(failedAnswer(this.#init, failure), isOfResponses));
  }

  /** A provider charges for a request that it has begun to work on, also if nobody gets the answer. */
  #chargeLost(): void {
    if (!this.#mayCost || this.#outcome.tokens !== undefined) return;
    this.#charge({ input: this.#init.request.inputTokens, output: this.#admission?.lostOutput ?? 0 });
  }

  /** Counts an answer that is not stored. */
  #charge(tokens: Tokens): void {
    const usage = this.#count(tokens);
    this.#call?.charge(usage);
  }

  #count(tokens: Tokens): Usage {
    const { provider, request, count } = this.#init;
    const usage = usageOf(provider, request, tokens);
    count(tokens, usage);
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
    const value = await storeAnswer(answer);
    // The agent may start again on this node, and its new try then takes the exchange over.
    for (let tried: ModelCall | undefined; tried !== this.#call;) {
      const call: ModelCall = this.#call;
      const isKept = new Promise<boolean>((done) => call.keep(value, usage, done));
      // The cost and the release become durable together, so a crash cannot count the call twice.
      this.#admission?.end();
      if (await isKept) return;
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

  /** A stream that has begun is cut, since a library would take a proper end for the end of the answer. */
  #fail(reply: Reply | undefined): void {
    this.#outcome.error ??= String(reply?.status);
    const client = this.#abandon();
    if (reply === undefined || client?.headersSent) return void client?.socket?.destroySoon();
    const { status, headers, body } = forClient(reply, this.#call !== undefined);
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
}
