import type { KeyObject } from 'node:crypto';
import { type JWTPayload, errors as joseErrors, jwtVerify } from 'jose';
import { errors } from '../kernel/model/errors.ts';
import { type Grant, type Right, rights, roles } from '../kernel/model/requester.ts';
import { tokenKeysOf } from './public-keys.ts';
import { type Caller, keyIdOf } from './routes/access.ts';

const tokensRememberedMax = 256;
/** The audience of tokens that allow everything, whatever other claims they have. */
const adminAudience = 'conclave-admin';

/**
 * The claims that a token must have (RFC 8725, sections 3.1, 3.8, 3.9 and 3.11; RFC 9068 for `typ`). Both algorithm
 * names mean signatures with the same Ed25519 key: RFC 9864 replaced `EdDSA` by `Ed25519`.
 */
const expected = {
  algorithms: ['EdDSA', 'Ed25519'],
  typ: 'at+jwt',
  issuer: 'conclave',
  audience: [adminAudience, 'conclave'],
  requiredClaims: ['exp'],
};

interface Keyring {
  pem: string;
  /** By an id that is the same on all nodes. */
  keys: ReadonlyMap<string, KeyObject>;
  /** The callers of tokens with a verified signature. Each signature is verified only once. */
  good: Map<string, Caller>;
}

const idOf = (key: KeyObject): string => keyIdOf(key.export({ type: 'spki', format: 'der' }));

function keyringOf(pem: string): Keyring {
  return { pem, keys: new Map(tokenKeysOf(pem).map((key) => [idOf(key), key])), good: new Map() };
}

/** Checks the bearer tokens of the HTTP API against the public keys of the cluster. */
export class BearerCheck {
  readonly #currentPem: () => string;
  #keyring: Keyring;

  /** `currentPem` returns the public keys (SPKI, Ed25519), and is called for every request. Throws if any is invalid. */
  constructor(currentPem: () => string) {
    this.#currentPem = currentPem;
    this.#keyring = keyringOf(currentPem());
  }

  /** Other keys begin without verified tokens, so a retired key takes its tokens along. */
  get #current(): Keyring {
    const pem = this.#currentPem();
    if (pem !== this.#keyring.pem) this.#keyring = keyringOf(pem);
    return this.#keyring;
  }

  /** Whether the key with this `Caller.keyId` verifies no tokens any more. */
  isRetired(keyId: string): boolean {
    return !this.#current.keys.has(keyId);
  }

  /** The caller of an `Authorization` header whose token was verified before and has not expired since. */
  known(header: string | undefined): Caller | undefined {
    const caller = this.#current.good.get(tokenOf(header) ?? '');
    return caller !== undefined && Date.now() < caller.expiresMs ? caller : undefined;
  }

  /**
   * Checks an `Authorization` header. Throws `tokenMissing` or `tokenInvalid`; neither error contains any part of the
   * token.
   */
  async check(header: string | undefined): Promise<Caller> {
    const token = tokenOf(header);
    if (token === undefined) throw errors.tokenMissing({});
    const { keys, good } = this.#current;
    good.delete(token);
    const { claims, keyId } = await this.#verify(token, keys);
    const caller = { ...callerOf(claims), keyId };
    if (good.size >= tokensRememberedMax) good.clear();
    good.set(token, caller);
    return caller;
  }

  async #verify(token: string, keys: Keyring['keys']): Promise<{ claims: JWTPayload; keyId: string }> {
    let refusal: unknown;
    for (const [keyId, key] of keys) {
      try {
        return { claims: (await jwtVerify(token, key, expected)).payload, keyId };
      } catch (error) {
        refusal = error;
        if (!(error instanceof joseErrors.JWSSignatureVerificationFailed)) break;
      }
    }
    throw errors.tokenInvalid({ reason: reasonOf(refusal) });
  }
}

/** Throws `tokenInvalid` for claims that limit the token in a way that this node does not understand. */
function callerOf(claims: JWTPayload): Caller {
  const { jti, sub, aud, exp, agent, agent_type: type } = claims;
  const caller = {
    ...(typeof jti === 'string' && { id: jti }),
    name: typeof sub === 'string' ? sub : '',
    expiresMs: Number(exp) * 1_000,
  };
  if ([aud].flat().includes(adminAudience)) return { ...caller, role: 'admin' };
  const grant = grantOf(claims);
  if (agent === undefined && type === undefined) return { ...caller, ...grant };
  if (typeof agent === 'string' && type === undefined) return { ...caller, ...grant, agent };
  if (typeof type === 'string' && agent === undefined) return { ...caller, ...grant, type };
  throw errors.tokenInvalid({ reason: 'it may have one name, either as "agent" or as "agent_type"' });
}

const areRights = (claimed: unknown): claimed is Right[] =>
  Array.isArray(claimed) && claimed.every((one) => rights.includes(one));

function grantOf({ role: claimed, rights: given, container }: JWTPayload): Grant {
  if (given !== undefined && !areRights(given))
    throw errors.tokenInvalid({ reason: `its "rights" are no list of ${rights.join(', ')}` });
  const role = roles.find((one) => one === claimed);
  if (role === undefined && (claimed !== undefined || !given?.length))
    throw errors.tokenInvalid({ reason: `its "role" is none of ${roles.join(', ')}` });
  if (given?.includes('register') ? typeof container !== 'string' : container !== undefined)
    throw errors.tokenInvalid({ reason: 'the right "register" and a name as "container" belong together' });
  return { role, rights: given, container: container as string | undefined };
}

const tokenOf = (header: string | undefined): string | undefined => /^Bearer +([^\s]+) *$/i.exec(header ?? '')?.[1];

function reasonOf(error: unknown): string {
  if (error instanceof joseErrors.JWTExpired) return 'it has expired';
  if (error instanceof joseErrors.JWTClaimValidationFailed) return `its "${error.claim}" is not the one expected`;
  if (error instanceof joseErrors.JWSSignatureVerificationFailed)
    return 'it was not signed with the key of this cluster';
  if (error instanceof joseErrors.JOSEAlgNotAllowed) return 'its algorithm is not EdDSA with Ed25519';
  return 'it is not a signed token';
}
