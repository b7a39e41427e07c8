import { mkdir, readdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Ed25519PrivateKey } from '@libp2p/interface';
import { names, type Step, stepsAside, whyMissing } from '../../store/quarantine.ts';
import { loadIdentity, parseIdentity } from '../network/identity.ts';
import type { Store } from '../runner/ports.ts';
import { syncDirectory, writeDurably } from './durable-file.ts';
import { isUnmade } from './level-files.ts';
import { openStore } from './store.ts';
import { StoreBusy, StoreDamaged, StoreUnavailable } from './store-errors.ts';
import { withStoreLocked } from './store-lock.ts';

const asidePrefix = `${names.store}.damaged-`;
const asideMax = 3;
const olderCopy = 'it is an older copy';

export interface DiskInit {
  dataDirectory: string;
  /** Whether a damaged store is moved away, so that the node can rejoin as a new member. */
  rejoins: boolean;
  /** Whether any join addresses are configured. */
  canJoin: boolean;
  /** Directory with the identity for which an invitation was redeemed. It is moved, so that it has only one store. */
  invitedIn?: string | undefined;
}

/** Describes a node that lost its store and is not a member again yet. Such a node must not found a cluster. */
export interface Rejoin {
  /** The damage that was found. */
  reason: string;
  /** Path that the damaged store was moved to. */
  aside: string;
  /** A message for operators with all of this. */
  text: string;
  /** Call this when the cluster has admitted the node. From the next start on it is treated like any other node. */
  done(): Promise<void>;
}

export interface Disk {
  store: Store;
  identity: Ed25519PrivateKey;
  /** Proves to the cluster that a new identity has the host, and so the rights, of a former one. */
  hostKey: Ed25519PrivateKey;
  rejoin: Rejoin | undefined;
}

/**
 * Opens the store of a data directory and loads the identity that belongs to it.
 *
 * A damaged store also costs the node its identity: a node without its log must not act as the member that wrote it,
 * because it could break promises such as its votes. Both are moved away, and the node starts again under a new id. The
 * same applies to an identity whose store is missing, to a written store whose identity is missing, and to an older
 * copy of a store when an operator has asked for it.
 *
 * Throws `StoreDamaged` if rejoining is off or there are no join addresses, and the errors of `openStore` and
 * `loadIdentity`. In these cases nothing is changed.
 */
export async function openDisk(init: DiskInit): Promise<Disk> {
  const { dataDirectory } = init;
  const directory = join(dataDirectory, names.store);
  const seen = await inodeOf(directory);
  const isRequested = await has(dataDirectory, names.rejoinRequest);
  let store: Store;
  try {
    if (isRequested && (await has(dataDirectory, names.refused))) throw new StoreDamaged(directory, olderCopy);
    store = await openWithIdentity(dataDirectory, directory);
  } catch (error) {
    if (!(error instanceof StoreDamaged) || !(init.rejoins || isRequested)) throw error;
    if (!init.canJoin) throw new StoreDamaged(directory, error.what, nobodyToJoin);
    await setAside(dataDirectory, error.what, seen);
    store = await openStore(directory);
  }
  try {
    // Before the node promises anything: a request that outlived a crash would discard the new store, too.
    if (isRequested) await removeDurably(dataDirectory, [names.rejoinRequest, names.refused]);
    // Only after the store, because an identity without a store means that the store was lost.
    if (init.invitedIn !== undefined) await moveIdentity(init.invitedIn, dataDirectory);
    const identity = await loadIdentity(dataDirectory);
    // Before the first batch, because a written store without an identity means that the identity was lost.
    if (store.batch === 0) await syncDirectory(dataDirectory);
    const hostKey = (await keepHostKey(dataDirectory)) ?? identity;
    return { store, identity, hostKey, rejoin: await readNote(dataDirectory) };
  } catch (error) {
    await store.close();
    throw error;
  }
}

/** Returns the host key. One that is missing or damaged is replaced by the present identity, if there is one. */
async function keepHostKey(dataDirectory: string): Promise<Ed25519PrivateKey | undefined> {
  const read = async (name: string): Promise<Uint8Array> =>
    (await has(dataDirectory, name)) ? readFile(join(dataDirectory, name)) : new Uint8Array();
  const kept = parseIdentity(await read(names.hostKey));
  if (kept !== undefined) return kept;
  const bytes = await read(names.identity);
  const identity = parseIdentity(bytes);
  if (identity !== undefined) await writeDurably(join(dataDirectory, names.hostKey), bytes);
  return identity;
}

/** Notes that the cluster has refused this disk, which `conclave rejoin` demands before it gives up a disk. */
export const noteRefusal = (dataDirectory: string, reason: string): Promise<void> =>
  writeDurably(join(dataDirectory, names.refused), `${reason}\n`);

/** Notes that other nodes refuse the network key or deny this node, so that the next start redeems a new invitation. */
export const noteRefusedKey = (dataDirectory: string): Promise<void> =>
  writeDurably(join(dataDirectory, names.keyRefused), '');

/** Removes both notes, when the node was admitted after all. */
export async function removeRefusals(dataDirectory: string): Promise<void> {
  for (const name of [names.refused, names.keyRefused]) await rm(join(dataDirectory, name), { force: true });
}

const has = async (directory: string, name: string): Promise<boolean> =>
  (await inodeOf(join(directory, name))) !== undefined;

async function removeDurably(directory: string, files: readonly string[]): Promise<void> {
  for (const name of files) await rm(join(directory, name), { force: true });
  await syncDirectory(directory);
}

async function moveIdentity(from: string, to: string): Promise<void> {
  if (!(await has(from, names.identity))) return;
  await rename(join(from, names.identity), join(to, names.identity));
  for (const directory of [to, from]) await syncDirectory(directory);
}

const nobodyToJoin =
  'CONCLAVE_JOIN names no node through which it could come back as a new member. Set it and start the node again. Only if it ' +
  "was the only node, remove this node's data directory: it begins a new cluster then.";

async function openWithIdentity(dataDirectory: string, directory: string): Promise<Store> {
  const files = (await inodeOf(directory)) === undefined ? [] : await readdir(directory);
  const identity = await has(dataDirectory, names.identity);
  const missing = whyMissing({ store: !isUnmade(files), identity });
  if (missing !== undefined) throw new StoreDamaged(directory, missing);
  const store = await openStore(directory);
  // A node writes its first batch only when its identity is durable.
  if (identity || store.batch === 0) return store;
  await store.close();
  throw new StoreDamaged(directory, `its ${names.identity} is gone`);
}

/** Moves a damaged store and its identity away. */
async function setAside(dataDirectory: string, what: string, seen: number | undefined): Promise<void> {
  const directory = join(dataDirectory, names.store);
  const aside = asidePrefix + new Date().toISOString().replaceAll(':', '');
  const note: Note = { reason: what, aside: join(dataDirectory, aside) };
  const moved = await withStoreLocked(directory, async () => {
    // Another process may have moved the store already and created a new one in its place.
    if ((await inodeOf(directory)) !== seen) return false;
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await keepHostKey(dataDirectory);
    for (const step of stepsAside(`${JSON.stringify(note)}\n`, aside)) await carryOut(dataDirectory, step);
    return true;
  }).catch((error: Error) => {
    throw new StoreUnavailable(directory, `it is damaged (${what}) and cannot be set aside: ${error.message}`);
  });
  if (moved !== true) throw new StoreBusy(directory);
  const kept = (await readdir(dataDirectory)).filter((name) => name.startsWith(asidePrefix)).sort();
  for (const name of kept.slice(0, -asideMax)) await rm(join(dataDirectory, name), { recursive: true, force: true });
}

interface Note {
  reason: string;
  aside: string;
}

async function carryOut(dataDirectory: string, step: Step): Promise<void> {
  if (step.type !== 'move') return writeDurably(join(dataDirectory, step.name), step.text);
  await renameIfThere(join(dataDirectory, step.from), join(dataDirectory, step.to));
  await syncDirectory(dataDirectory);
}

/** Reads the note of a rejoin. Only its existence matters to the node; the text is for operators. */
async function readNote(dataDirectory: string): Promise<Rejoin | undefined> {
  const file = join(dataDirectory, names.note);
  let note: Partial<Note> = {};
  try {
    note = JSON.parse(await readFile(file, 'utf8')) as Partial<Note>;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
  }
  const { reason = 'unknown', aside = dataDirectory } = note ?? {};
  const text =
    `The store of this node ${reason === olderCopy ? 'could not be used' : 'was damaged'}: ${reason}. It was set aside as ${aside}, its identity with it. ` +
    'The node joins as a new member under a new id, and neither votes nor leads until the cluster has brought it up to date';
  return { reason, aside, text, done: () => rm(file, { force: true }) };
}

async function inodeOf(path: string): Promise<number | undefined> {
  try {
    return (await stat(path)).ino;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}

async function renameIfThere(from: string, to: string): Promise<void> {
  await rename(from, to).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
  });
}
