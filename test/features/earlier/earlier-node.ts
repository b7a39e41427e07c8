import type { FastifyInstance } from 'fastify';
import { beforeEach } from 'vitest';
import { keyOfPassword, randomSalt } from '../../../node/features/accounts/http/password-key.ts';
import type { Account } from '../../../node/features/accounts/module.ts';
import { signToken } from '../../../node/features/earlier/http/login.ts';
import type { ServerInit } from '../../../node/http/server.ts';
import type { Role } from '../../../node/kernel/model/requester.ts';
import { registrantNetworks } from '../../fixtures/container.ts';
import { MemoryCluster } from '../../fixtures/memory-cluster.ts';
import type { MemoryNode } from '../../fixtures/memory-node.ts';

export const password = 'correct horse';
const salt = randomSalt();
/** All accounts have this key, since deriving one takes long. */
export const { privateKey, publicKey } = await keyOfPassword(password, salt);

export const accountOf = (role: Role, name: string = role): Account => ({
  name,
  login: name,
  role,
  verifier: { salt, publicKey, stamp: 'the-first-of-its-stamps' },
  changedMs: 0,
});

export const tokenOf = (role: Role): Promise<string> => signToken(accountOf(role), privateKey);

/** A node with the earlier system's API, and an account for each role. */
export class EarlierNode {
  cluster!: MemoryCluster;
  node!: MemoryNode;
  server!: FastifyInstance;

  constructor(server: Partial<ServerInit> = {}) {
    beforeEach(async () => {
      const variables = { CONCLAVE_EARLIER_API: 'on', ...registrantNetworks };
      this.cluster = await MemoryCluster.start({ variables, server });
      this.node = this.cluster.node();
      this.server = await this.node.api.routes();
      for (const role of ['read', 'task', 'operate', 'admin'] as const) await this.addAccount(accountOf(role));
    });
  }

  /** Adds an account without its route, which would derive a key. */
  async addAccount({ name, login, role, verifier }: Account): Promise<void> {
    const outcome = await this.node.host.ask({ type: 'addAccount', account: { name, login, role, verifier } });
    if (!outcome.ok) throw new Error(outcome.error.message);
  }

  /** Sends a request below `/api/v1/cluster`, by default as an admin. An empty token is left out. */
  async send(method: 'GET' | 'POST' | 'DELETE', path: string, payload?: object | string, token?: string) {
    const headers = token === '' ? {} : { authorization: `Bearer ${token ?? (await tokenOf('admin'))}` };
    const answer = await this.server.inject({
      method,
      url: `/api/v1/cluster${path}`,
      headers,
      ...(payload && { payload }),
    });
    return { status: answer.statusCode, body: answer.json() };
  }
}
