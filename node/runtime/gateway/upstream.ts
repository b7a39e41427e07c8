import { Agent, type IncomingMessage, type OutgoingHttpHeaders, request as requestPlain } from 'node:http';
import { request as requestSecure, Agent as SecureAgent } from 'node:https';
import type { TLSSocket } from 'node:tls';
import { HttpsProxyAgent } from 'https-proxy-agent';
import { proxyFor, readProxy } from '../sites/proxy.ts';
import { Refusal } from './refusal.ts';

/** An idle connection is closed before most servers would close it. */
const pooling = { keepAlive: true, timeout: 30_000 };
/** A model may think for a long time before its first word. */
const silentMsMax = 30 * 60_000;

export interface UpstreamRequest {
  url: string;
  headers: OutgoingHttpHeaders;
  /** Without one, the request is a GET. */
  body?: string;
  signal: AbortSignal;
  /** Called when the whole request has gone out on a connection. */
  onSent?: () => void;
}

/** The connections to providers. Redirections are not followed: a key goes only to the address that it is for. */
export class Upstream {
  readonly #plain = new Agent(pooling);
  readonly #secure = new SecureAgent(pooling);
  readonly #proxyVariables: Record<string, string | undefined>;
  #proxied: HttpsProxyAgent<string> | undefined;

  constructor(variables: Readonly<Record<string, string | undefined>>) {
    const general = Object.entries(variables).filter(([name]) => !name.startsWith('CONCLAVE_SITE_'));
    this.#proxyVariables = Object.fromEntries(general);
  }

  /** Resolves when the head of the answer has come. */
  send({ url, headers, body, signal, onSent }: UpstreamRequest): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      const address = new URL(url);
      const isSecure = address.protocol === 'https:';
      const agent = isSecure ? this.#secureAgent(address) : this.#plain;
      const options = { method: body === undefined ? 'GET' : 'POST', headers, agent, signal, timeout: silentMsMax };
      const request = (isSecure ? requestSecure : requestPlain)(address, options, resolve);
      request.on('timeout', () => request.destroy(Object.assign(new Error('silent'), { code: 'ETIMEDOUT' })));
      // A request also finishes when the handshake of TLS fails.
      request.on('finish', () => (request.socket as TLSSocket | null)?.authorized === false || onSent?.());
      request.on('error', reject).end(body);
    });
  }

  close(): void {
    for (const agent of [this.#plain, this.#secure, this.#proxied]) agent?.destroy();
  }

  #secureAgent(address: URL): Agent {
    const proxy = proxyFor(address, readProxy(this.#proxyVariables));
    if (proxy === undefined) return this.#secure;
    this.#proxied ??= new HttpsProxyAgent(proxy, { keepAlive: true });
    return this.#proxied;
  }
}

const answerLengthMax = 64 * 1024 * 1024;

/** Passes on the text of an answer as it comes. Rejects if the connection breaks. */
export async function readPieces(answer: IncomingMessage, take: (text: string) => void): Promise<void> {
  let length = 0;
  for await (const text of answer.setEncoding('utf8') as AsyncIterable<string>) {
    length += text.length;
    if (length > answerLengthMax)
      throw new Refusal(413, 'answer_too_large', "The provider's answer has more than 64 MiB. Ask for less at once.");
    take(text);
  }
}

export async function readText(answer: IncomingMessage): Promise<string> {
  const pieces: string[] = [];
  await readPieces(answer, (text) => pieces.push(text));
  return pieces.join('');
}
