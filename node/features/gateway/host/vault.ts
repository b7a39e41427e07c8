import { randomBytes } from 'node:crypto';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import type { SealedSecret, SecretKey, SecretName } from '../schemas.ts';
import { copiesOfCommandMax } from '../settings.ts';
import { gatewayOf, keepsSecrets, type Secret } from '../state.ts';
import { keyBytes, seal, sealFor, unseal, unsealAs } from './sealing.ts';

/** Shorter values, such as "true", would garble ordinary text, and are guessed anyway. */
export const maskedLengthMin = 8;
/** Running agents keep the former values of secrets. Beyond this many forms, the oldest are forgotten. */
const formsMax = 8_192;

/** Replaces the values of secrets in a text by their names. */
class SecretMask {
  /** The name of the secret, by each form of its value, oldest first. */
  readonly #names = new Map<string, string>();
  /** Longest first, since one value may contain another. */
  #forms: [form: string, name: string][] | undefined;

  /** Output is passed on line by line, so each line of a value counts as well. */
  add(name: string, value: string): void {
    const parts = [value, ...value.split('\n')].map((part) => part.trim().toWellFormed());
    for (const part of parts.filter(({ length }) => length >= maskedLengthMin)) {
      for (const form of [part, JSON.stringify(part).slice(1, -1), encodeURIComponent(part)]) {
        this.#names.delete(form);
        this.#names.set(form, name);
      }
    }
    for (const form of this.#names.keys().take(Math.max(0, this.#names.size - formsMax))) this.#names.delete(form);
    this.#forms = undefined;
  }

  apply(text: string): string {
    this.#forms ??= [...this.#names].sort(([a], [b]) => b.length - a.length);
    return this.#forms.reduce((masked, [form, name]) => masked.replaceAll(form, `[secret ${name}]`), text);
  }
}

export interface VaultInit {
  self: NodeId;
  /** The bytes of this node's private Ed25519 key. */
  identity: Uint8Array;
  state(): ClusterState;
}

const purposeOf = ({ name, agentType = '' }: SecretName): string => `${name} ${agentType}`;

/** The secrets of the cluster, as this node can read them. Values and keys are in the clear only in its memory. */
export class Vault {
  readonly #init: VaultInit;
  // The state replaces a record when it changes, and the entries of these maps go with it.
  /** The version of the members at which all of them had a copy of a key. */
  readonly #sharedAt = new WeakMap<SecretKey, number>();
  readonly #keys = new WeakMap<SecretKey, Buffer>();
  readonly #values = new WeakMap<Secret, string>();
  readonly #mask = new SecretMask();

  constructor(init: VaultInit) {
    this.#init = init;
  }

  /** The secrets that hold for a type, by name. */
  secretsOf(type: string): Map<string, Secret> {
    const { secrets } = gatewayOf(this.#init.state());
    const fitting = [undefined, type].flatMap((wanted) => secrets.filter(({ agentType }) => agentType === wanted));
    return new Map(fitting.map((secret) => [secret.name, secret]));
  }

  /** Undefined while this node lacks the key. */
  valueOf(secret: Secret): string | undefined {
    const known = this.#values.get(secret);
    if (known !== undefined) return known;
    const key = this.#open(gatewayOf(this.#init.state()).keys.find(({ id }) => id === secret.key));
    const value = key && attempt(() => unseal(key, Buffer.from(secret.sealed, 'base64'), purposeOf(secret)).toString());
    if (value === undefined) return undefined;
    this.#values.set(secret, value);
    this.#mask.add(secret.name, value);
    return value;
  }

  /** Replaces the present values of secrets in a text, and the former ones that this node has read. */
  mask(text: string): string {
    for (const secret of gatewayOf(this.#init.state()).secrets) this.valueOf(secret);
    return this.#mask.apply(text);
  }

  /** The result has copies of its key even if the log has them, since the key's last secret may be deleted meanwhile. */
  seal(name: SecretName, value: string): SealedSecret {
    const state = this.#init.state();
    const isSound = ({ isRetired, copies }: SecretKey): boolean =>
      !isRetired && copies.every(([node]) => keepsSecrets(state, node));
    const newest = gatewayOf(state).keys.findLast(isSound);
    const opened = this.#open(newest);
    const [id, key] = newest && opened ? [newest.id, opened] : [randomBytes(12).toString('hex'), randomBytes(keyBytes)];
    const sealed = seal(key, Buffer.from(value), purposeOf(name)).toString('base64');
    return { ...name, sealed, key: copiesOf(id, key, [...new Set([this.#init.self, ...this.#members()])]) };
  }

  /** Copies of a key for members that lack it. Of the living members that have the key, only the first one makes them. */
  nextShare(): SecretKey | undefined {
    const state = this.#init.state();
    for (const stored of gatewayOf(state).keys) {
      if (this.#sharedAt.get(stored) === state.members.version) continue;
      if (stored.copies.find(([node]) => state.isAlive(node))?.[0] !== this.#init.self) continue;
      const have = new Set(stored.copies.map(([node]) => node));
      const lacking = this.#members().filter((node) => !have.has(node));
      if (lacking.length === 0) this.#sharedAt.set(stored, state.members.version);
      const key = lacking.length > 0 ? this.#open(stored) : undefined;
      if (key !== undefined) return copiesOf(stored.id, key, lacking);
    }
    return undefined;
  }

  #members(): NodeId[] {
    const state = this.#init.state();
    return [...state.members.keys()].filter((node) => keepsSecrets(state, node));
  }

  #open(stored: SecretKey | undefined): Buffer | undefined {
    const { self, identity } = this.#init;
    const [, copy] = stored?.copies.find(([node]) => node === self) ?? [];
    if (stored === undefined || copy === undefined) return undefined;
    const key =
      this.#keys.get(stored) ?? attempt(() => unsealAs(self, identity, Buffer.from(copy, 'base64'), stored.id));
    if (key !== undefined) this.#keys.set(stored, key);
    return key;
  }
}

const copiesOf = (id: string, key: Uint8Array, nodes: readonly NodeId[]): SecretKey => ({
  id,
  copies: nodes.slice(0, copiesOfCommandMax).map((node) => [node, sealFor(node, key, id).toString('base64')]),
});

/** Bytes that do not open are treated like a key that is missing: the secret has to be put again. */
function attempt<T>(open: () => T): T | undefined {
  try {
    return open();
  } catch {
    return undefined;
  }
}
