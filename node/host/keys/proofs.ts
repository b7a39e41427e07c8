import { createPrivateKey, createPublicKey, type KeyObject, sign, verify } from 'node:crypto';
import type { Ed25519PrivateKey } from '@libp2p/interface';
import { peerIdFromPrivateKey, peerIdFromString } from '@libp2p/peer-id';
import type { ProofKind, Proofs } from '../../kernel/model/keys.ts';
import type { NodeId, Proof } from '../../kernel/wire/message.ts';

/** A host key was an identity, which also signs handshakes and gossip. The prefix keeps those signatures apart. */
const signedText = (kind: ProofKind, node: NodeId): Buffer => Buffer.from(`conclave admission by ${kind}: ${node}`);

const base64url = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64url');

/** Reads the file of a join key. Throws if that is no private Ed25519 key in PEM. */
export function readJoinKey(pem: Buffer): KeyObject {
  const key = createPrivateKey(pem);
  if (key.asymmetricKeyType !== 'ed25519') throw new TypeError('The join key must be an Ed25519 key.');
  return key;
}

function publicKeyOf(kind: ProofKind, signer: string): KeyObject {
  if (kind === 'joinKey') return createPublicKey({ key: Buffer.from(signer, 'base64'), format: 'der', type: 'spki' });
  const x = base64url(peerIdFromString(signer).publicKey?.raw ?? new Uint8Array());
  return createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' });
}

function isValid(kind: ProofKind, node: NodeId, { signer, signature }: Proof): boolean {
  try {
    const key = publicKeyOf(kind, signer);
    return (
      key.asymmetricKeyType === 'ed25519' &&
      verify(null, signedText(kind, node), key, Buffer.from(signature, 'base64url'))
    );
  } catch {
    return false;
  }
}

/** Signs a node's id with the keys that it has. The private keys are not kept. */
export async function proofsOf(node: NodeId, hostKey: Ed25519PrivateKey, joinKey?: KeyObject): Promise<Proofs> {
  const own: ReturnType<Proofs['own']> = {};
  const host = peerIdFromPrivateKey(hostKey).toString();
  if (host !== node) own.host = { signer: host, signature: base64url(await hostKey.sign(signedText('host', node))) };
  if (joinKey !== undefined) {
    own.joinKey = {
      signer: createPublicKey(joinKey).export({ type: 'spki', format: 'der' }).toString('base64'),
      signature: base64url(sign(null, signedText('joinKey', node), joinKey)),
    };
  }
  return { own: () => own, verify: isValid };
}
