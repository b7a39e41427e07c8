import { generateKeyPairSync } from 'node:crypto';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { claimDataDirectory } from '../../../node/host/data-directory.ts';
import { KeyStore } from '../../../node/host/keys/key-store.ts';
import { networkKeyFile, newNetworkKey, originOf, publicKeysFile } from '../../../node/host/network/key-files.ts';
import { type KeyRing, ringOfFile } from '../../../node/kernel/model/keys.ts';

const publicKey = (): string =>
  generateKeyPairSync('ed25519').publicKey.export({ type: 'spki', format: 'der' }).toString('base64');
const keyOf = (generation: number, key: string) => ({ generation, key, revision: generation, madeMs: 1 });

const [first, second, third] = [keyOf(1, newNetworkKey()), keyOf(2, newNetworkKey()), keyOf(3, newNetworkKey())];
const [oldKey, newKey, rescueKey] = [publicKey(), publicKey(), publicKey()];
const files = { networkKey: networkKeyFile(first.key), tokenPublicKeysPem: publicKeysFile([oldKey]) };
const origin = originOf(files.networkKey);
const ring = (changes: Partial<KeyRing>): KeyRing => ({ ...ringOfFile(), origin, network: [second], ...changes });

let directory = '';
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'conclave-keys-'));
});
afterEach(() => rm(directory, { recursive: true }));

test('a restart keeps retired keys out, and takes a key file that is newer than the ring', async () => {
  await claimDataDirectory(directory, originOf(files.networkKey));
  await (await KeyStore.open(directory, files)).keep(ring({ signing: [keyOf(2, newKey)], retired: [oldKey] }), []);
  const restarted = await KeyStore.open(directory, files);
  expect([restarted.networkGeneration, restarted.tokenKeysPem()]).toEqual([2, publicKeysFile([newKey])]);

  const networkKey = networkKeyFile(third.key, { generation: 3, origin });
  await claimDataDirectory(directory, originOf(networkKey));
  const helped = await KeyStore.open(directory, {
    networkKey,
    tokenPublicKeysPem: publicKeysFile([oldKey, rescueKey]),
  });
  expect(helped.currentKeys()).toEqual({ networkKey, tokenPublicKeysPem: publicKeysFile([rescueKey, newKey]) });
  const foreign = networkKeyFile(third.key, { generation: 3, origin: 'f'.repeat(64) });
  await expect(claimDataDirectory(directory, originOf(foreign))).rejects.toThrow('another cluster');
});

test('a damaged ring is reported without its content', async () => {
  await (await KeyStore.open(directory, files)).keep(ring({}), []);
  const file = join(directory, 'keys');
  await writeFile(file, (await readFile(file, 'utf8')).replace('"generation":2', '"generation":7'));
  const { message } = (await KeyStore.open(directory, files).catch((error: Error) => error)) as Error;
  expect(message).toMatch(/is damaged. Nothing was changed.*conclave keys export/);
  expect(message).not.toContain(second.key);
});

test('tickets for events outlive a routine change of the network key, but not a removal', async () => {
  const store = await KeyStore.open(directory, files);
  const [signing] = store.ticketKeys();
  await store.keep(ring({ network: [first, second] }), []);
  expect(store.ticketKeys()[0]).toEqual(signing);
  await store.keep(ring({}), []);
  expect(store.ticketKeys().slice(1)).toContainEqual(signing);
  await store.keep(ring({ network: [second, third], trustedFrom: 3 }), []);
  expect(store.ticketKeys()).toHaveLength(1);
});
