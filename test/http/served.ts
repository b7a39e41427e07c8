import type { FastifyInstance } from 'fastify';
import { afterEach, beforeEach } from 'vitest';
import { checkDescribed } from './described.ts';
import { FakeNode, makeToken } from './fake-node.ts';

/** The HTTP server in front of a fake node, a new one for each test of the file that calls this. */
export class Served {
  readonly #base: string;
  node = new FakeNode();
  server!: FastifyInstance;
  token = '';

  /** `base`: prefix of each path that a test requests, except for those under `/health`. */
  constructor(base: string) {
    this.#base = base;
    beforeEach(async () => {
      this.node = new FakeNode();
      this.server = await this.node.serve();
      this.token = await makeToken();
    });
    afterEach(() => this.server.close());
  }

  /** Sends a request with a valid token. Fails if the OpenAPI document does not describe the answer. */
  async send(
    method: 'GET' | 'POST' | 'PUT' | 'DELETE',
    path: string,
    payload?: object | string | Buffer,
    headers: Record<string, string> = {},
  ) {
    const url = path.startsWith('/health') ? path : this.#base + path;
    const answer = await this.server.inject({
      method,
      url,
      headers: { authorization: `Bearer ${this.token}`, ...headers },
      ...(payload !== undefined && { payload }),
    });
    checkDescribed(method, url, answer);
    return answer;
  }
}
