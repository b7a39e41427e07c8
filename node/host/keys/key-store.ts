import { hkdfSync } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import type { Logger } from 'pino';
import {
  type KeyRing,
  type KeysInit,
  newestOf,
  ringOfFile,
  signingKeysMax,
  verifyingKeys,
  withKeyFile,
} from '../../kernel/model/keys.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import {
  type KeyFiles,
  networkKeyFile,
  newNetworkKey,
  originOf,
  publicKeysFile,
  readNetworkKey,
  readPublicKeys,
} from '../network/key-files.ts';
import { KeyGuard } from '../network/key-guard.ts';
import { writeDurably } from '../store/durable-file.ts';
import { noteRefusedKey } from '../store/quarantine.ts';
import { isDiskFull, StoreFull, StoreWriteFailed } from '../store/store-errors.ts';

/** The key ring of a data directory is damaged. It was not changed. */
export class KeyRingDamaged extends Error {
  override readonly name = 'KeyRingDamaged';
}

const ringFileName = 'keys';

const seal = (json: string): string => `conclave keys 1 ${crc32(json).toString(16).padStart(8, '0')}\n${json}\n`;

/** Undefined while the cluster has never changed a key. Throws `KeyRingDamaged`. */
export async function readRing(directory: string): Promise<KeyRing | undefined> {
  const file = join(directory, ringFileName);
  const text = await readFile(file, 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
  });
  if (text === undefined) return undefined;
  const json = text.split('\n')[1] ?? '';
  if (text === seal(json)) return JSON.parse(json) as KeyRing;
  // Going on with the key files alone would bring retired signing keys back.
  throw new KeyRingDamaged(
    `The key ring of this node, ${file}, is damaged. Nothing was changed. Remove it, and start the node with the key ` +
      'files that "conclave keys export" writes.',
  );
}

/** Rejects with `StoreFull` or `StoreWriteFailed`. */
export const writeRing = (directory: string, ring: KeyRing): Promise<void> =>
  writeDurably(join(directory, ringFileName), seal(JSON.stringify(ring))).catch((error: Error) => {
    throw isDiskFull(error) ? new StoreFull(directory) : new StoreWriteFailed(directory, error.message);
  });

/** A ticket for events is valid for this time, so its key is accepted that long after a routine change, ms. */
const ticketMs = 60_000;

const ticketKeyOf = (secret: Uint8Array): Uint8Array =>
  new Uint8Array(hkdfSync('sha256', secret, '', 'tickets for events', 32));

/** The keys of this node: its ring on disk, and what the network and the HTTP API derive from it. */
export class KeyStore {
  readonly guard: KeyGuard;
  readonly #directory: string;
  readonly #files: KeyFiles;
  readonly #fileKeys: readonly string[];
  /** Stands in for a missing network key. Other nodes do not accept this node's tickets then. */
  readonly #ownSecret = networkKeyFile(newNetworkKey());
  #ring: KeyRing;
  #tokenKeysPem: string | undefined;
  /** The ring before the last change of the network keys. */
  #former: { ring: KeyRing; untilMs: number } | undefined;
  #written: Promise<unknown> = Promise.resolve();

  private constructor(directory: string, files: KeyFiles, stored: KeyRing | undefined) {
    this.#directory = directory;
    this.#files = files;
    this.#fileKeys = readPublicKeys(files.tokenPublicKeysPem);
    this.#ring = withKeyFile(stored, ringOfFile(files.networkKey && readNetworkKey(files.networkKey)));
    this.guard = new KeyGuard(this.#ring);
  }

  /** Throws `KeyRingDamaged`, and if a file has no valid key. */
  static async open(directory: string, files: KeyFiles): Promise<KeyStore> {
    return new KeyStore(directory, files, await readRing(directory));
  }

  /** 0 without a network key. */
  get networkGeneration(): number {
    return newestOf(this.#ring.network);
  }

  get origin(): string {
    return this.#ring.origin || originOf(undefined);
  }

  get forNode(): KeysInit {
    return { ring: this.#ring, fileKeys: this.#fileKeys, newKey: newNetworkKey };
  }

  /** Uses a ring at once, and resolves with the newest ring once that is on disk. A rejection is final. */
  keep(ring: KeyRing, members: readonly NodeId[]): Promise<KeyRing> {
    if (ring.network[0]?.key !== this.#ring.network[0]?.key)
      this.#former = { ring: this.#ring, untilMs: performance.now() + ticketMs };
    this.#ring = ring;
    this.#tokenKeysPem = undefined;
    this.guard.use(ring, members);
    const write = async (): Promise<KeyRing> => {
      const newest = this.#ring;
      await writeRing(this.#directory, newest);
      return newest;
    };
    const written = this.#written.then(write);
    this.#written = written;
    return written;
  }

  /** The files with which a new node can join now. */
  currentKeys(): KeyFiles {
    const { network, origin } = this.#ring;
    const newest = network.at(-1);
    const isLater = newest !== undefined && newest.generation > 1;
    return {
      networkKey: isLater
        ? networkKeyFile(newest.key, { generation: newest.generation, origin })
        : this.#files.networkKey,
      tokenPublicKeysPem: publicKeysFile(verifyingKeys(this.#ring, this.#fileKeys).slice(-signingKeysMax)),
    };
  }

  /** The public keys that verify tokens now. */
  tokenKeysPem(): string {
    this.#tokenKeysPem ??= publicKeysFile(verifyingKeys(this.#ring, this.#fileKeys));
    return this.#tokenKeysPem;
  }

  /** The keys that verify tickets for events. The first one signs: it is the oldest, which every member has. */
  ticketKeys(): Uint8Array[] {
    const { network, trustedFrom } = this.#ring;
    if (network.length === 0) return [ticketKeyOf(this.#ownSecret)];
    const former = performance.now() < (this.#former?.untilMs ?? 0) ? (this.#former?.ring.network ?? []) : [];
    return [...network, ...former]
      .filter(({ generation }) => generation >= trustedFrom)
      .map(({ key }) => ticketKeyOf(networkKeyFile(key)));
  }
}

const refusalLogMs = 10_000;
/** Connections are reset for other reasons, too, but not again and again. */
const refusalsMin = 5;

/** Tells the operator what to do while other nodes refuse this one and it cannot serve. */
export function warnOfRefusedKey(
  keys: KeyStore,
  { dataDirectory, networkKeyFile }: { dataDirectory: string; networkKeyFile?: string | undefined },
  isReady: () => boolean,
  log: Pick<Logger, 'warn'>,
): void {
  let warnedMs = Number.NEGATIVE_INFINITY;
  let refusals = 0;
  keys.guard.onRefused = (address) => {
    refusals = isReady() ? 0 : refusals + 1;
    if (refusals < refusalsMin || performance.now() - warnedMs < refusalLogMs) return;
    warnedMs = performance.now();
    noteRefusedKey(dataDirectory).catch((error) => log.warn({ err: error }, 'the refusal of the key cannot be noted'));
    log.warn(
      { address, generation: keys.networkGeneration },
      `the node at ${address} refuses this node's network key; it is tried again. If the key was changed while this ` +
        `node was away, replace ${networkKeyFile} by the file that "conclave keys export" writes, or give an ` +
        'invited node a new invitation, and start the node again. A node that was removed cannot come back',
    );
  };
}
