import { generateKeyPairSync } from 'node:crypto';
import { generateKeyPair } from '@libp2p/crypto/keys';
import { peerIdFromPrivateKey } from '@libp2p/peer-id';
import { expect, test } from 'vitest';
import { proofsOf, readJoinKey } from '../../../node/host/keys/proofs.ts';
import { Random } from '../../../sim/engine/random.ts';

const hostKey = await generateKeyPair('Ed25519');
const host = peerIdFromPrivateKey(hostKey).toString();
const proofs = await proofsOf('n1', hostKey, generateKeyPairSync('ed25519').privateKey);

test.each(['joinKey', 'host'] as const)(
  'a proof by the %s counts only for its node, its kind, and unaltered',
  (kind) => {
    const { signer = '', signature = '' } = proofs.own()[kind] ?? {};
    const proof = { signer, signature };
    const other = kind === 'host' ? 'joinKey' : 'host';
    const verdicts = [
      proofs.verify(kind, 'n1', proof),
      proofs.verify(kind, 'n2', proof),
      proofs.verify(other, 'n1', proof),
    ];
    expect(verdicts).toEqual([true, false, false]);
    const random = new Random(kind);
    for (let round = 0; round < 200; round++) {
      const field = random.pick(['signer', 'signature'] as const);
      // The last characters of base 64 have bits that mean nothing.
      const at = random.below(proof[field].length - 2);
      const altered = proof[field].slice(0, at) + random.pick(['', '\0', 'é', 'AAAAA']) + proof[field].slice(at + 3);
      expect(proofs.verify(kind, 'n1', { ...proof, [field]: altered }), altered).toBe(false);
    }
  },
);

test('the first id of a host without a join key proves nothing', async () => {
  expect([proofs.own().host?.signer, (await proofsOf(host, hostKey)).own()]).toEqual([host, {}]);
});

test('a join key of another algorithm is refused', () => {
  const pem = generateKeyPairSync('x25519').privateKey.export({ type: 'pkcs8', format: 'pem' });
  expect(() => readJoinKey(Buffer.from(pem))).toThrow('Ed25519');
});
