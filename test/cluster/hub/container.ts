import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { signToken } from '../../../node/cli/local-cluster/token.ts';
import type { Testbed } from '../harness/testbed.ts';

export interface Reply {
  status: number;
  headers: Headers;
  // biome-ignore lint/suspicious/noExplicitAny: the tests compare parts of many kinds of answers
  body: any;
}

/** One request below /api/v1/cluster. */
export async function request(
  admin: string,
  token: string,
  method: string,
  path: string,
  body?: unknown,
): Promise<Reply> {
  const answer = await fetch(`${admin}/api/v1/cluster${path}`, {
    method,
    headers: { authorization: `Bearer ${token}`, ...(body !== undefined && { 'content-type': 'application/json' }) },
    ...(body !== undefined && { body: JSON.stringify(body) }),
  });
  const { status, headers } = answer;
  return {
    status,
    headers,
    body: await (headers.get('content-type')?.includes('json') ? answer.json() : answer.text()),
  };
}

/** A registered program with a token of its own, which talks to one node. Its server repeats what it is asked. */
export class Container {
  id = '';
  token = '';
  url = '';
  admin: string;
  /** Whether it answers with 503, except about its health. */
  isBusy = false;
  requests = 0;
  readonly #server: Server;
  #held = Promise.resolve();

  constructor(admin: string) {
    this.admin = admin;
    this.#server = createServer(async (incoming, outgoing) => {
      const { method, url, headers } = incoming;
      const body = await text(incoming);
      if (url !== '/health') this.requests += 1;
      if (url === '/held') await this.#held;
      if (url === '/page') outgoing.writeHead(200, { 'content-type': 'text/html', 'set-cookie': 'a=b' });
      else if (url?.startsWith('/to?')) outgoing.writeHead(307, { location: url.slice('/to?'.length) });
      else outgoing.writeHead(this.isBusy && url !== '/health' ? 503 : 200, { 'content-type': 'application/json' });
      outgoing.end(
        url === '/large' ? Buffer.alloc(3 * 1024 * 1024) : JSON.stringify({ id: this.id, method, url, headers, body }),
      );
    });
  }

  async register(testbed: Testbed, name: string): Promise<this> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    this.token = await signToken(testbed.home, { name, role: 'task', rights: ['register'], container: name });
    const url = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
    this.url = url;
    await testbed.until(`${name} is registered`, async () => {
      this.id = (await this.call('POST', '/registrants', { name, url, lease_ms: 600_000 })).body.id ?? '';
      return this.id !== '';
    });
    await testbed.until(`${name} is active`, async () => {
      return (await this.call('GET', `/registrants/${this.id}`)).body.state === 'active';
    });
    return this;
  }

  /** Leaves requests for `/held` without an answer until the returned function is called. */
  hold(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#held = promise;
    return resolve;
  }

  call(method: string, path: string, body?: unknown): Promise<Reply> {
    return request(this.admin, this.token, method, path, body);
  }

  send(message: object): Promise<Reply> {
    return this.call('POST', '/hub/messages', { from: this.id, ...message });
  }

  /** A request below its own inbox. */
  inbox(method: string, path = '', body?: unknown): Promise<Reply> {
    return this.call(method, `/hub/inboxes/${this.id}${path}`, body);
  }

  /** Waits for the next message. */
  async next(): Promise<Reply['body']> {
    return (await this.inbox('GET', '?limit=1&wait_ms=60000')).body.messages[0];
  }

  /** Waits for the next message, and acknowledges it. */
  async take(): Promise<Reply['body']> {
    const message = await this.next();
    await this.inbox('DELETE', `/messages/${message.receipt}`);
    return message;
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }
}
