import type { FastifyInstance } from 'fastify';
import { beforeEach } from 'vitest';
import { type ClusterOptions, MemoryCluster } from '../fixtures/memory-cluster.ts';
import type { MemoryNode } from '../fixtures/memory-node.ts';
import { checkDescribed } from './described.ts';

/** The HTTP server of `node-1` in a new cluster for each test of the file or the `describe` that calls this. */
export class Served {
  readonly #base: string;
  cluster!: MemoryCluster;
  node!: MemoryNode;
  server!: FastifyInstance;
  token = '';

  /** `base`: prefix of each path that a test requests, except for those under `/health`. */
  constructor(base: string, options: ClusterOptions = {}) {
    this.#base = base;
    beforeEach(async () => {
      this.cluster = await MemoryCluster.start(options);
      this.node = this.cluster.node();
      this.server = await this.node.api.routes();
      this.token = this.cluster.token;
    });
  }

  /** Sends a request with `token`. Fails if the OpenAPI document does not describe the answer. */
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

  /** The body of the answer. */
  async json(...request: Parameters<Served['send']>) {
    return (await this.send(...request)).json();
  }

  /** The status and the error code of the answer. */
  async refusal(...request: Parameters<Served['send']>): Promise<[number, string | undefined]> {
    const answer = await this.send(...request);
    return [answer.statusCode, answer.json().error?.code];
  }
}
