import { isUtf8 } from 'node:buffer';
import { createHash, createHmac, randomBytes, randomUUID, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type Fields, isObject } from '../../../lib/json.ts';
import type { OutgoingHttp } from '../../../outgoing/outgoing-http.ts';
import type { Blobs } from '../../blobs/protocol.ts';
import type { StepHeader } from '../../flows/model/executor-protocol.ts';
import type { BeginModelCall, ModelCall, Usage } from '../../flows/model/model-call.ts';
import type { Value } from '../../flows/model/value.ts';
import type { StartModelSpan } from '../../observability/host/spans.ts';
import type { Provider } from '../schemas.ts';
import { StoredSizes } from './admission.ts';
import { loadAnswer, readAnswerBody, sendContent, textOfContent } from './answer-body.ts';
import type { Tokens } from './answers.ts';
import { Exchange } from './exchange.ts';
import type { Settle } from './limiter.ts';
import { fieldsIn, type ModelRequest, modelPaths, readRequest } from './model-request.ts';
import { ModelQuirks } from './output-cap.ts';
import type { Target } from './provider-errors.ts';
import { forClient, headersForProvider, Refusal, replyTo } from './replies.ts';
import { StreamReader } from './stream-reader.ts';

/** `agent` is empty for the agents of a type that share a thread, and so their variables. */
export interface Caller {
  agent: string;
  type: string;
}

/** A step's own key is its agent's key, which has three parts, a dot, and the value of the `StepHeader`. */
export function splitKey(key: string): { agentKey: string; step: string | undefined } {
  const parts = key.split('.');
  return { agentKey: parts.slice(0, 3).join('.'), step: parts.slice(3).join('.') || undefined };
}

/** A key names its agent and is signed with a secret of this process, so no other node or later start takes it. */
export class AgentKeys {
  readonly #secret = randomBytes(32);

  keyOf({ agent, type }: Caller): string {
    const names = Buffer.from(`${type} ${agent}`).toString('base64url');
    return `conclave.${names}.${createHmac('sha256', this.#secret).update(names).digest('base64url')}`;
  }

  /** Undefined unless this process made the key. */
  callerOf(key: string): Caller | undefined {
    const names = Buffer.from(key.split('.')[1] ?? '', 'base64url').toString();
    const [type = '', agent = ''] = names.split(' ');
    const [given, expected] = [Buffer.from(key), Buffer.from(this.keyOf({ agent, type }))];
    return given.length === expected.length && timingSafeEqual(given, expected) ? { agent, type } : undefined;
  }
}

export interface GatewayServerInit {
  /** Undefined unless the key is that of an agent that runs here. */
  callerOf(key: string): Caller | undefined;
  /** Throws `Refusal`. */
  targetOf(type: string, model: string): Target;
  /** The providers that a type can use now, each with a test of the models that it serves. */
  targetsOf(type: string): (Target & { serves(model: string): boolean })[];
  admit(provider: Provider, tokens: number, waitMs: number): Promise<Settle> | undefined;
  count(caller: Caller, tokens: Tokens, usage: Usage): void;
  beginModelCall: BeginModelCall;
  blobs: Blobs;
  upstream: OutgoingHttp;
  /** Undefined while tracing is off. */
  startModelSpan?: StartModelSpan | undefined;
}

const stepHeader: StepHeader = 'x-conclave-step';
/** Size of a request to the gateway. */
export const bodyBytesMax = 32 * 1024 * 1024;
/** Number of open model calls at a node. */
export const exchangesMax = 10_000;
/** The time for which a call waits for room in a limit. A step waits better outside of the gateway. */
export const stepWaitMs = 2_000;
/** The same time for a call that comes from no step. */
export const otherWaitMs = 10_000;
const listWithinMs = 10_000;
/** Longer than libraries keep an idle connection, so that the client is the side that closes it. */
const keepAliveTimeout = 620_000;

const hashOf = (...texts: string[]): string =>
  texts.reduce((hash, text) => hash.update(`${text}\n`), createHash('sha256')).digest('base64url');

const headersFor = ({ key }: Target, { headers }: IncomingMessage): OutgoingHttpHeaders => ({
  'user-agent': 'conclave',
  ...headersForProvider(headers),
  ...(key && { authorization: `Bearer ${key}` }),
});

const queryOf = ({ url = '' }: IncomingMessage): string => (url.includes('?') ? url.slice(url.indexOf('?')) : '');

/** A step's own key comes before the header, which in a queue that runs share may name another step. */
function senderOf({ headers }: IncomingMessage): ReturnType<typeof splitKey> {
  const { agentKey, step } = splitKey(headers.authorization?.replace(/^Bearer +/i, '') ?? '');
  return { agentKey, step: step ?? (headers[stepHeader] as string | undefined) };
}

function readBody(request: IncomingMessage): Promise<string> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    request.on('data', (chunk: Buffer) => {
      bytes += chunk.byteLength;
      if (bytes <= bodyBytesMax) chunks.push(chunk);
    });
    request.on('error', reject).on('end', () => {
      const body = Buffer.concat(chunks);
      if (bytes > bodyBytesMax)
        reject(new Refusal(413, 'request_too_large', 'The request has more than 32 MiB. No provider was asked.'));
      else if (isUtf8(body)) resolve(body.toString());
      else reject(new Refusal(400, 'invalid_body', 'The body is not UTF-8. No provider was asked.'));
    });
  });
}

/** The HTTP server of the gateway, on loopback. */
export class GatewayServer {
  readonly #init: GatewayServerInit;
  /** The exchanges of steps by the key of their call; each of the others is its own key. */
  readonly #exchanges = new Map<string | Exchange, Exchange>();
  /** New idempotency keys for the latest calls whose answer failed: a provider would repeat it for the old key. */
  readonly #renewedKeys = new Map<string, string>();
  readonly #quirks = new ModelQuirks();
  readonly #storedSizes = new StoredSizes();
  readonly #server = createServer({ noDelay: true, keepAliveTimeout }, (request, response) => {
    this.#serve(request, response).catch((error) => {
      const { status, headers, body } = forClient(replyTo(error), senderOf(request).step !== undefined);
      if (response.headersSent) response.destroy();
      else response.writeHead(status, headers).end(body);
    });
  });

  constructor(init: GatewayServerInit) {
    this.#init = init;
  }

  /** Resolves with the address for `OPENAI_BASE_URL`. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1').unref(), 'listening');
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/v1`;
  }

  /** To be called each second. */
  follow(): void {
    for (const exchange of this.#exchanges.values()) exchange.review();
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }

  async #serve(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method, url = '' } = incoming;
    const { agentKey, step } = senderOf(incoming);
    const caller = this.#init.callerOf(agentKey);
    if (caller === undefined) {
      const message = 'The key is not that of an agent that runs on this node. Use the variable OPENAI_API_KEY.';
      throw new Refusal(401, 'invalid_api_key', message);
    }
    const [asked] = url.split('?');
    if (method === 'GET' && asked === '/v1/models') return this.#listModels(caller, incoming, response);
    const path = modelPaths.find((one) => method === 'POST' && asked === `/v1${one}`);
    if (path === undefined) {
      const served = `POST for /v1${modelPaths.join(', /v1')}, and GET for /v1/models`;
      throw new Refusal(404, 'unknown_url', `The model gateway has only ${served}. No provider was asked.`);
    }
    const request = readRequest(path, await readBody(incoming));
    if (response.closed) return;
    const call = await this.#init.beginModelCall(
      caller.agent,
      step,
      hashOf(path + queryOf(incoming), request.body).slice(0, 22),
    );
    if (call === 'over')
      throw new Refusal(
        400,
        'step_over',
        'The try of the step that sent this request has ended. No provider was asked. Await the call inside the step, and do not send it from a queue or task that an earlier try created.',
      );
    if (call === 'unattributed')
      throw new Refusal(
        400,
        'step_unknown',
        "This request of a flow names no step, so it would count for no run. No provider was asked. Call models inside run.step. From a thread, a child process or a queue that runs share, use the step's own key: apiKey of its context, or api_key in Python.",
      );
    // The client may have given up while its step was not known yet.
    if (response.closed) return call?.abandon();
    try {
      await this.#answer({ caller, request, call, incoming, response });
    } catch (error) {
      call?.abandon();
      throw error;
    }
  }

  async #answer({ caller, request, call, incoming, response }: Asked): Promise<void> {
    const key = call && `${caller.agent} ${call.key}`;
    const running = key === undefined ? undefined : this.#exchanges.get(key);
    running?.review();
    if (running?.isAborted === false) return running.attach(response, call);
    if (call?.kept) return this.#replay(call.kept, call.isBudgeted ? request : undefined, response);
    if (this.#exchanges.size >= exchangesMax)
      throw new Refusal(429, 'gateway_full', `This node has ${exchangesMax} calls of models. Try again.`, 1_000);
    const { targetOf, admit, count, upstream } = this.#init;
    const target = targetOf(caller.type, request.model);
    const own = incoming.headers['idempotency-key'];
    const once = key ?? (own && `${caller.type} ${caller.agent} ${own}`);
    const exchange = new Exchange({
      ...target,
      request,
      query: queryOf(incoming),
      headers: {
        ...headersFor(target, incoming),
        'content-type': 'application/json',
        ...(once && { 'idempotency-key': this.#renewedKeys.get(once) ?? hashOf(once) }),
      },
      upstream,
      quirks: this.#quirks,
      storedSizes: this.#storedSizes,
      admit: () => admit(target.provider, request.inputTokens + request.outputTokens, call ? stepWaitMs : otherWaitMs),
      count: (tokens, usage) => count(caller, tokens, usage),
    });
    this.#exchanges.set(key ?? exchange, exchange);
    exchange.attach(response, call);
    const about = { path: request.path, model: request.model, provider: target.provider, agent: caller.agent };
    const endSpan = this.#init.startModelSpan?.(about, call?.traceparent ?? incoming.headers['traceparent']);
    const outcome = await exchange.run();
    endSpan?.(outcome);
    if (once && exchange.hasFailedAnswer) this.#renewKey(once);
    if (this.#exchanges.get(key ?? exchange) === exchange) this.#exchanges.delete(key ?? exchange);
  }

  #renewKey(call: string): void {
    this.#renewedKeys.set(call, randomUUID());
    const [oldest = ''] = this.#renewedKeys.keys();
    if (this.#renewedKeys.size > exchangesMax) this.#renewedKeys.delete(oldest);
  }

  /** `budgeted`: the request, if a later one that refers to the answer has to reserve its size. */
  async #replay(kept: Value, budgeted: ModelRequest | undefined, response: ServerResponse): Promise<void> {
    const { isStream, content } = await loadAnswer(kept, this.#init.blobs).catch(() => {
      throw new Refusal(503, 'answer_not_readable', 'The kept answer cannot be read now. Try again.', 1_000);
    });
    if (budgeted?.path === '/responses') {
      const text = await textOfContent(content);
      const reader = new StreamReader(budgeted, false);
      if (isStream) reader.add(text);
      this.#storedSizes.learn(budgeted, isStream ? reader.answer : (fieldsIn(text) ?? {}));
    }
    const type = isStream ? 'text/event-stream' : 'application/json';
    sendContent(response.writeHead(200, { 'content-type': type, 'x-conclave-replayed': 'true' }), content);
  }

  /** A provider that does not answer is left out. */
  async #listModels({ type }: Caller, incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const signal = AbortSignal.timeout(listWithinMs);
    const lists = this.#init.targetsOf(type).map(async (target): Promise<Fields[]> => {
      const asked = {
        url: `${target.provider.url}/models${queryOf(incoming)}`,
        headers: headersFor(target, incoming),
        signal,
      };
      const text = await this.#init.upstream
        .send(asked)
        .then(async (answer) => (await readAnswerBody(answer)).json)
        .catch(() => '');
      const models = [fieldsIn(text)?.data].flat().filter(isObject);
      return models.filter(({ id }) => typeof id === 'string' && target.serves(id));
    });
    const data = (await Promise.all(lists)).flat();
    response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify({ object: 'list', data }));
  }
}

interface Asked {
  caller: Caller;
  request: ModelRequest;
  call: ModelCall | undefined;
  incoming: IncomingMessage;
  response: ServerResponse;
}
