import type { NodeId, Proof } from '../wire/message.ts';

export const keyKinds = ['network', 'signing'] as const;
export type KeyKind = (typeof keyKinds)[number];

/** A dialling node may have to try each network key. */
export const networkKeysMax = 16;
/** A forged token is checked against every signing key. */
export const signingKeysMax = 4;
export const retiredKeysMax = 256;
export const removedInRingMax = 64;

/** An Ed25519 public key: SPKI in base 64, as in the body of its PEM. */
export const publicKeyPattern = /^MCowBQYDK2VwAyEA[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=$/;

export interface Key {
  /** 1, 2, … for each kind. */
  readonly generation: number;
  /** A network key in base 16, or the public half of a signing key. */
  readonly key: string;
  /** The revision that added the key, and its time, ms since 1970; both 0 for a key from a node's file. */
  readonly revision: number;
  readonly madeMs: number;
}

/** The public half of the key that admits nodes without an invitation. Only one generation is valid. */
export type JoinKey = Omit<Key, 'revision'>;

/** The keys of a cluster, each kind oldest first. */
export interface KeySet {
  /** Counts the rotations and retirements. */
  readonly revision: number;
  /** Fingerprint of the first network key, by which a data directory recognises the later ones. */
  readonly origin: string;
  readonly network: readonly Key[];
  /** Retired network keys that a removed node may have. They only serve to tell it that it is removed. */
  readonly former: readonly string[];
  /** Earlier generations of the network key may be in the hands of a removed node or a thief. */
  readonly trustedFrom: number;
  /** Empty until the first rotation of this kind: the nodes' files decide until then. */
  readonly signing: readonly Key[];
  /** Retired signing keys, which an outdated key file must not bring back. */
  readonly retired: readonly string[];
}

/** The keys in the replicated state. Replaced as a whole, never changed. */
export interface ClusterKeys extends KeySet {
  /** The revision that each node has confirmed to have on its disk. */
  readonly held: Readonly<Record<NodeId, number>>;
  /** The leader has to replace the network key. `index`: log index of the last reason. */
  readonly due?: { readonly index: number; readonly reason: string; readonly isExposed: boolean } | undefined;
}

export const noKeys: ClusterKeys = {
  revision: 0,
  origin: '',
  network: [],
  former: [],
  trustedFrom: 0,
  signing: [],
  retired: [],
  held: {},
};

/** What a node keeps outside its store, because it needs it to reach the others: the keys as of one log index. */
export interface KeyRing extends KeySet {
  readonly cluster: string;
  readonly index: number;
  /** The members that may still lack the newest network key. Only they may connect with an older one. */
  readonly behind: readonly NodeId[];
  /** The nodes that were removed last. They may end a handshake, after which the transport shuts them out. */
  readonly removed: readonly NodeId[];
}

/** The ring of a node that knows only its key file; without `network`, that of a cluster that is open to all. */
export function ringOfFile(network?: { origin: string; generation: number; key: string }): KeyRing {
  const { held: _, ...none } = noKeys;
  const ring = { ...none, cluster: '', index: 0, behind: [], removed: [] };
  if (network === undefined) return ring;
  const { origin, generation, key } = network;
  return { ...ring, origin, network: [{ generation, key, revision: 0, madeMs: 0 }] };
}

/** The newest generation; 0 without keys. */
export const newestOf = (keys: readonly Key[]): number => keys.at(-1)?.generation ?? 0;

/** The ring with which a node starts. Its key file counts if an operator has put a newer generation there. */
export function withKeyFile(stored: KeyRing | undefined, file: KeyRing): KeyRing {
  if (stored === undefined) return file;
  if (newestOf(file.network) <= newestOf(stored.network)) return stored;
  return { ...stored, origin: stored.origin || file.origin, network: [...stored.network, ...file.network] };
}

/** Whether a node with this ring accepts a connection that a peer has made with this network key. */
export function mayConnect({ network, behind, former, removed }: KeyRing, key: string, peer: NodeId): boolean {
  const at = network.findIndex((one) => one.key === key);
  if (removed.includes(peer)) return at !== -1 || former.includes(key);
  return at !== -1 && (at === network.length - 1 || behind.includes(peer));
}

/**
 * The public keys that verify tokens, oldest first. A key in the node's file counts until it is retired, so that an
 * operator who lost the private key can bring in another one.
 */
export function verifyingKeys({ signing, retired }: KeySet, fileKeys: readonly string[]): string[] {
  const known = signing.map(({ key }) => key);
  return [...fileKeys.filter((key) => !known.includes(key) && !retired.includes(key)), ...known];
}

/** Adds the signing keys that only a file has to those of the log, as the oldest. */
export function withFileKeys({ signing, retired }: KeySet, inUse: readonly string[]): Key[] {
  const fromFile = inUse.filter((key) => !retired.includes(key) && !signing.some((one) => one.key === key));
  const generation = signing.length === 0 ? 1 : 0;
  return [...fromFile.map((key) => ({ generation, key, revision: 0, madeMs: 0 })), ...signing];
}

/**
 * The keys that can sign a node id. `joinKey`: the operator's secret for new nodes; the signer is its public half. `host`: the
 * first identity of a data directory; the signer is that node id.
 */
export type ProofKind = 'joinKey' | 'host';

/** The signatures that the host makes and checks. A signature names a node id, so no other node can use it. */
export interface Proofs {
  /** The signatures of this node's id. */
  own(): { [K in ProofKind]?: Proof };
  /** Never throws, whatever the proof contains. */
  verify(kind: ProofKind, node: NodeId, proof: Proof): boolean;
}

export const noProofs: Proofs = { own: () => ({}), verify: () => false };

/** What the host knows of keys when the node starts. */
export interface KeysInit {
  ring: KeyRing;
  /** The public keys in the node's file. */
  fileKeys: readonly string[];
  /** Makes a network key. The node's own generator is not good enough for secrets. */
  newKey(): string;
  /** Omitted for a node that proves nothing, and accepts no proof. */
  proofs?: Proofs;
}

/** The keys of a running node. They come from its files, until a module that rotates keys replaces the rings. */
export interface NodeKeys extends KeysInit {
  /** The newest ring that the host has on disk; `ring` may be ahead of it. Every connection complies with this one. */
  durable: KeyRing;
}

export function nodeKeysOf(init: KeysInit = { ring: ringOfFile(), fileKeys: [], newKey: () => '' }): NodeKeys {
  return { ...init, durable: init.ring };
}

/** The public keys that verify tokens on this node. */
export const verifyingKeysOf = ({ ring, fileKeys }: NodeKeys): string[] => verifyingKeys(ring, fileKeys);
