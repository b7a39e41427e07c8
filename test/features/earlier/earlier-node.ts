import type { FastifyInstance } from 'fastify';
import { afterEach, beforeEach } from 'vitest';
import { keyOfPassword, randomSalt } from '../../../node/features/accounts/http/password-key.ts';
import type { Account } from '../../../node/features/accounts/module.ts';
import { signToken } from '../../../node/features/earlier/http/login.ts';
import { extension } from '../../../node/features/earlier/http.ts';
import type { ServerInit } from '../../../node/http/server.ts';
import type { Role } from '../../../node/kernel/model/requester.ts';
import { FakeNode } from '../../http/fake-node.ts';

export const password = 'correct horse';
const salt = randomSalt();
/** All accounts have this key, since deriving one takes long. */
export const { privateKey, publicKey } = await keyOfPassword(password, salt);

export const accountOf = (role: Role, name: string = role): Account => ({
  name,
  login: name,
  role,
  verifier: { salt, publicKey, stamp: 'first' },
  changedMs: 0,
});

export const tokenOf = (role: Role): Promise<string> => signToken(accountOf(role), privateKey);

/** The HTTP server with the earlier system's API, in front of a fake node that has an account for each role. */
export class EarlierNode {
  node = new FakeNode();
  server!: FastifyInstance;
  accounts: Account[] = [];

  constructor(changes: Partial<ServerInit> = {}) {
    beforeEach(async () => {
      this.node = new FakeNode();
      this.accounts = (['read', 'task', 'operate', 'admin'] as const).map((role) => accountOf(role));
      this.node.answers.accounts = ({ name }) => this.accounts.filter((one) => name === undefined || one.name === name);
      this.server = await this.node.serve({ loadExtension: async () => ({ extension }), ...changes });
    });
    afterEach(() => this.server.close());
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

  /** The operations of this type that the node was asked. */
  asked<T extends string>(type: T) {
    return this.node.asked.filter((one): one is Extract<typeof one, { type: T }> => one.type === type);
  }
}
