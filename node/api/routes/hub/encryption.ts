import { createPublicKey, diffieHellman, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { CompactEncrypt, decodeProtectedHeader } from 'jose';
import { containerOf } from '../../../core/hub/inbox-name.ts';
import type { PublicKey } from '../../../core/hub/inbox-state.ts';
import { type Content, hubLimits } from '../../../core/hub/message.ts';
import { errors } from '../../../core/model/errors.ts';
import { whyNotJson } from '../../../core/primitives/plain-json.ts';
import { toBytes } from '../../../core/primitives/text.ts';
import { type Api, refuseAbove } from '../route.ts';
import { readInbox } from './inbox.ts';

/** Key agreement with an ephemeral X25519 key, and AES-GCM: RFC 7516, RFC 7518 section 4.6, RFC 8037. */
const algorithms = { alg: 'ECDH-ES', enc: 'A256GCM' } as const;

/** What a sender gives as the content of a message or an answer. */
export interface GivenContent {
  payload?: unknown;
  /** The sender has encrypted the payload. */
  jwe?: string | undefined;
  /** The entry node is to encrypt the payload. */
  encrypt?: boolean | undefined;
}

const keyObjectOf = (key: PublicKey): KeyObject => createPublicKey({ key: { ...key }, format: 'jwk' });

/** Throws `bodyMalformed` unless a secret can be agreed with the key, which points of a low order do not allow. */
export function checkPublicKey(key: PublicKey): void {
  try {
    diffieHellman({ privateKey: generateKeyPairSync('x25519').privateKey, publicKey: keyObjectOf(key) });
  } catch {
    throw errors.bodyMalformed({ reason: '"x" is not a public key for X25519' });
  }
}

/** The key that the container of an inbox has published. Throws `publicKeyUnknown`. */
export async function publicKeyOf(api: Api, agent: string): Promise<PublicKey> {
  const container = containerOf(agent);
  const key = container === undefined ? undefined : (await readInbox(api, agent)).state.key;
  if (key === undefined) throw errors.publicKeyUnknown({ receiver: container ?? agent });
  return key;
}

function isJwe(text: string): boolean {
  try {
    return /^[\w-]+(\.[\w-]*){4}$/.test(text) && decodeProtectedHeader(text).enc !== undefined;
  } catch {
    return false;
  }
}

/** An inbox keeps numbers as doubles, and nests a payload in its state: these are the levels that it may add. */
const wrappingLevels = 8;

function whyNotStorable(payload: unknown): string | undefined {
  try {
    return whyNotJson(JSON.parse(JSON.stringify(payload)), Object.prototype, wrappingLevels);
  } catch {
    return ' is nested too deeply';
  }
}

/** Throws `bodyMalformed` unless the content is either a payload or a JWE, so that no plaintext passes for encrypted. */
export function checkContent({ payload, jwe, encrypt }: GivenContent): void {
  if ((payload === undefined) === (jwe === undefined) || (jwe !== undefined && encrypt === true)) {
    throw errors.bodyMalformed({ reason: 'give either "payload", perhaps with "encrypt", or "jwe"' });
  }
  if (jwe !== undefined && !isJwe(jwe)) throw errors.bodyMalformed({ reason: '"jwe" is not a JWE in compact form' });
  const why = whyNotStorable(payload ?? null);
  if (why !== undefined) throw errors.bodyMalformed({ reason: `"payload"${why}` });
}

/** The content as it is stored for one receiver. The plaintext of an encrypted one goes no further than this function. */
export async function contentFor(api: Api, receiver: string, given: GivenContent): Promise<Content> {
  let { jwe } = given;
  const { payload } = given;
  if (given.encrypt === true) {
    const key = keyObjectOf(await publicKeyOf(api, receiver));
    jwe = await new CompactEncrypt(toBytes(JSON.stringify(payload))).setProtectedHeader(algorithms).encrypt(key);
  }
  const content = jwe === undefined ? { payload } : { jwe };
  const what = jwe === undefined ? '"payload"' : 'encrypted payload';
  refuseAbove(hubLimits.payloadBytesMax, Buffer.byteLength(jwe ?? JSON.stringify(payload)), what);
  return content;
}
