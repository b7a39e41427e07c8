import { setTimeout as delay } from 'node:timers/promises';
import { FleetError } from '../../../../docker/fleet.ts';
import type { Client } from '../../../cli/client/client.ts';
import { type Home, keyFiles, newSigningKey } from '../../../cli/local-cluster/home.ts';
import { areNewest, keepNetworkKey, publicHalfOf } from '../../../cli/local-cluster/home-keys.ts';
import { signToken } from '../../../cli/local-cluster/token.ts';
import type { KeyFilesAnswer, KeysAnswer } from '../../../features/access/http.ts';
import type { KeyKind, signingKeysMax } from '../../../kernel/model/keys.ts';

const pollMs = 50;
const timedOut = 124;

const keysMax: typeof signingKeysMax = 4;

/** Changes the keys of a cluster, and keeps the files in the operator's home in step. Every step can be repeated. */
export class KeyChanges {
  #client: Client;
  readonly #home: Home;
  readonly #withinMs: number;

  /** `withinMs`: time for the living members to confirm a change. */
  constructor(client: Client, home: Home, withinMs: number) {
    this.#client = client;
    this.#home = home;
    this.#withinMs = withinMs;
  }

  view(): Promise<KeysAnswer> {
    return this.#client.get('/keys');
  }

  /** The key files with the newest network key. */
  async files(): Promise<KeyFilesAnswer> {
    const deadline = performance.now() + this.#withinMs;
    for (;;) {
      const keys = await this.view();
      const files = await this.#client.get<KeyFilesAnswer>('/keys/files');
      if (areNewest(files, keys)) return files;
      if (performance.now() > deadline) throw late(`${await this.#client.address()} does not have the newest key yet`);
      await delay(pollMs);
    }
  }

  /** Throws `FleetError` if the home has the signing key of another cluster. Call it before the first change. */
  async checkHome(): Promise<void> {
    if ((await this.#home.tokenPrivateKey()) === undefined || (await this.#isHomeOfCluster())) return;
    throw new FleetError(
      `The state directory ${this.#home.directory} has a signing key that this cluster does not accept, and would be ` +
        'written over. Nothing was changed. Choose a directory for this cluster with "--name".',
    );
  }

  async #isHomeOfCluster(): Promise<boolean> {
    const known = (await this.view()).signing.map(({ public_key: key }) => key);
    const own = [await this.#home.tokenPrivateKey(), await this.#home.readSecret(keyFiles.nextPrivateKey)];
    return own.some((pem) => pem !== undefined && known.includes(publicHalfOf(pem)));
  }

  async rotate(kind: KeyKind): Promise<void> {
    if (kind === 'signing') return this.#rotateSigningKey();
    await this.#client.post('/keys/rotate', { kind });
    await this.#confirmed();
    if (await this.#isHomeOfCluster()) await keepNetworkKey(this.#home, await this.files());
  }

  /** No node needs the key that ends, so an interrupted change is simply repeated with another key. */
  async replaceJoinKey(): Promise<void> {
    const { privateKey } = newSigningKey();
    await this.#client.post('/keys/rotate', { kind: 'join', public_key: publicHalfOf(privateKey) });
    await this.#home.writeSecret(keyFiles.joinKey, privateKey);
  }

  /** The home's join key, if the cluster accepts it. */
  async joinKey(): Promise<string | undefined> {
    const own = await this.#home.readSecret(keyFiles.joinKey);
    return own !== undefined && publicHalfOf(own) === (await this.view()).join?.public_key ? own : undefined;
  }

  /** The private key is on disk before the cluster hears of it, and signs only when every living member accepts it. */
  async #rotateSigningKey(): Promise<void> {
    const next = (await this.#home.readSecret(keyFiles.nextPrivateKey)) ?? newSigningKey().privateKey;
    await this.#home.writeSecret(keyFiles.nextPrivateKey, next);
    if (!isListed(next, await this.view()))
      await this.#client.post('/keys/rotate', { kind: 'signing', public_key: publicHalfOf(next) });
    await this.#switchTo(next);
  }

  async #switchTo(next: string): Promise<void> {
    await this.#confirmed();
    await this.keepFiles();
    await this.#home.writeSecret(keyFiles.tokenPrivateKey, next);
    await this.#home.removeSecret(keyFiles.nextPrivateKey);
    this.#client = this.#client.withToken(await signToken(this.#home));
  }

  /** Writes the two files of the nodes to the home. */
  async keepFiles(): Promise<void> {
    const files = await this.files();
    if (files.network_key !== null)
      await this.#home.writeSecret(keyFiles.networkKey, Buffer.from(files.network_key, 'base64'));
    await this.#home.writeSecret(keyFiles.tokenPublicKey, files.token_public_keys);
  }

  async retire(kind: KeyKind): Promise<void> {
    if (kind === 'signing') await this.#signWithNewest();
    await this.#client.post('/keys/retire', { kind });
    await this.#confirmed();
    if (kind === 'signing') await this.keepFiles();
  }

  /** Completes an interrupted rotation. Without the newest key, the operator would retire their own access. */
  async #signWithNewest(): Promise<void> {
    const keys = await this.view();
    const next = await this.#home.readSecret(keyFiles.nextPrivateKey);
    if (next !== undefined && isListed(next, keys)) await this.#switchTo(next);
    const own = await this.#home.tokenPrivateKey();
    const listed =
      own === undefined ? undefined : keys.signing.find(({ public_key: key }) => key === publicHalfOf(own));
    // The cluster spares a key that replaces a lost one. While the list is full, no rotation can make that key's successor.
    const makesRoom = listed?.generation === 0 && keys.signing.length >= keysMax;
    if (listed === undefined || (listed !== keys.signing.at(-1) && !makesRoom)) {
      throw new FleetError(
        `The newest signing key is not in ${this.#home.directory}, so no token from here would be valid afterwards. ` +
          'Nothing was changed. Run this where the key was rotated, or "conclave keys rotate signing --retire" here.',
      );
    }
    this.#client = this.#client.withToken(await signToken(this.#home));
  }

  /** Waits until every living member has the last change on its disk. */
  async #confirmed(): Promise<void> {
    const deadline = performance.now() + this.#withinMs;
    for (;;) {
      const { behind, network_key_due: due } = await this.view();
      const names = behind.filter(({ alive }) => alive).map(({ name }) => name);
      if (due === null && names.length === 0) return;
      if (performance.now() > deadline)
        throw late(
          due === null ? `The change is decided, but not confirmed by ${names.join(', ')}` : 'No key was made',
        );
      await delay(pollMs);
    }
  }
}

const isListed = (privatePem: string, { signing }: KeysAnswer): boolean =>
  signing.some(({ public_key: key }) => key === publicHalfOf(privatePem));

const late = (what: string): FleetError =>
  new FleetError(`${what}. The files here are unchanged. See "conclave status", and run this command again.`, timedOut);
