import { existsSync } from 'node:fs';
import { mkdir, readFile } from 'node:fs/promises';
import type { LookupFunction } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Ed25519PrivateKey } from '@libp2p/interface';
import { keys as recordKeys } from '../../kernel/log/records.ts';
import { addressText, type InvitationContent, invitationAddressesMax, rightsText } from '../../lib/invitation-text.ts';
import { fromBytes, fromJson } from '../../lib/text.ts';
import { names } from '../../store/quarantine.ts';
import { loadIdentity } from '../network/identity.ts';
import { syncDirectory, writeDurably } from '../store/durable-file.ts';
import { openStore } from '../store/store.ts';
import { listenForCallBack } from './call-back.ts';
import type { JoinKeys } from './exchange.ts';
import { askToJoin, clockText, JoinRefused, refusalOf, waitText } from './newcomer.ts';

const retryMs = 1_000;
const reportEveryMs = 10_000;

export interface InvitedStart {
  dataDirectory: string;
  /** Directory for what the exchange yields, and the two key files in it. */
  files: { directory: string; networkKey: string; tokenPublicKey: string };
  /** Reads the invitation; `isNeeded` is false when the node has joined, and the file may be gone. */
  readInvitation(isNeeded: boolean): Promise<InvitationContent | undefined>;
  name: string;
  listen: readonly string[];
  announce: readonly string[];
  lookup: LookupFunction;
  log(level: 'info' | 'warn', text: string): void;
}

/** Content of `cluster.json`, which is written after the keys: with it, the node has joined. */
interface Joined {
  cluster: string;
  addresses: string[];
  /** Id of the invitation that was redeemed last. Older versions noted none. */
  invitation?: string;
  /** The cluster's id before a recovery. The host may still have an invitation with it. */
  former?: string | undefined;
}

/**
 * Redeems the invitation at the first start of a node, and writes the key files. Waits for as long as no member answers.
 * A node whose key was refused redeems a new invitation, if it can. Returns the addresses of members.
 * Throws `JoinRefused`, `ListenFailed`, or like `openStore`.
 */
export async function joinByInvitation(start: InvitedStart): Promise<string[]> {
  const { dataDirectory, files } = start;
  const note = noteOf(start);
  let joined = existsSync(note) ? (JSON.parse(await readFile(note, 'utf8')) as Joined) : undefined;
  const invitation = await start.readInvitation(joined === undefined);
  if (invitation === undefined || invitation.cluster === joined?.former) return joined?.addresses ?? [];
  if (joined !== undefined && joined.cluster !== invitation.cluster)
    joined = await followRecovery(start, joined, invitation);
  if (joined?.cluster === invitation.cluster) {
    // Hosts may share the file, and a member must not spend an invitation that is meant for a new host.
    const isRefused = existsSync(join(dataDirectory, names.keyRefused));
    if (isRefused && joined.invitation !== invitation.id) await renewKeys(start, invitation, joined);
    // A newer invitation may have newer addresses.
    return [...new Set([...invitation.addresses, ...joined.addresses])];
  }
  if (joined !== undefined || existsSync(join(dataDirectory, names.store))) {
    const whose =
      joined === undefined
        ? 'a node that has key files of its own'
        : `a node of cluster ${joined.cluster}, and the invitation is of another cluster, ${invitation.cluster}`;
    throw new JoinRefused(
      `The data directory ${dataDirectory} belongs to ${whose}. Nothing was changed. Start the node as before to keep its data, or join with an empty data directory.`,
    );
  }
  await mkdir(files.directory, { recursive: true, mode: 0o700 });
  // The identity is on disk before it is used: a second try is then the same node, and spends no second use.
  const identity = await loadIdentity(files.directory);
  await syncDirectory(files.directory);
  await keep(start, invitation, await redeem(start, invitation, identity, { waits: true }));
  return invitation.addresses;
}

const noteOf = ({ files }: InvitedStart): string => join(files.directory, 'cluster.json');

/**
 * Returns the note with the cluster id of the node's store, which `conclave recover` may have changed. The note is
 * rewritten when the invitation has that id, so that later starts do not depend on the store.
 */
async function followRecovery(start: InvitedStart, joined: Joined, invitation: InvitationContent): Promise<Joined> {
  const directory = join(start.dataDirectory, names.store);
  if (!existsSync(directory)) return joined;
  const store = await openStore(directory);
  const record = (await store.load().finally(() => store.close())).get(recordKeys.cluster);
  if (record === undefined) return joined;
  const present = { ...joined, cluster: fromJson(fromBytes(record)) as string, former: joined.cluster };
  if (present.cluster === invitation.cluster) await writeDurably(noteOf(start), `${JSON.stringify(present)}\n`);
  return present;
}

/**
 * Fetches the present keys for a node that has missed a rotation. The node tries once and starts in any case, since an
 * operator may have replaced its key file.
 */
async function renewKeys(start: InvitedStart, invitation: InvitationContent, { former }: Joined): Promise<void> {
  const { dataDirectory, files, log } = start;
  try {
    // An identity beside the key files would replace the one that belongs to the store.
    const hasIdentity = existsSync(join(dataDirectory, names.identity));
    const identity = await loadIdentity(hasIdentity ? dataDirectory : files.directory);
    await keep(start, invitation, await redeem(start, invitation, identity, { waits: false }), former);
  } catch (error) {
    const text =
      'The new invitation was not redeemed, so the node starts with the keys that it has, and tries again at its next start';
    log('warn', `${text}: ${(error as Error).message}`);
  }
}

async function keep(
  start: InvitedStart,
  { cluster, addresses, id }: InvitationContent,
  keys: JoinKeys,
  former?: string,
): Promise<void> {
  const { files } = start;
  await writeDurably(files.networkKey, Buffer.from(keys.networkKey, 'base64'));
  await writeDurably(files.tokenPublicKey, keys.tokenPublicKeysPem);
  await writeDurably(
    noteOf(start),
    `${JSON.stringify({ cluster, addresses, invitation: id, former } satisfies Joined)}\n`,
  );
}

/** `waits`: whether an attempt that no member has decided is repeated. */
async function redeem(
  start: InvitedStart,
  invitation: InvitationContent,
  identity: Ed25519PrivateKey,
  { waits }: { waits: boolean },
): Promise<JoinKeys> {
  const { name, listen, announce, lookup, log } = start;
  const listener = await listenForCallBack(listen);
  const addresses = (announce.length > 0 ? [...announce] : listener.addresses).slice(0, invitationAddressesMax);
  log('info', `asking ${invitation.addresses.map(addressText).join(', ')} to admit ${name}`);
  let reportedMs = Number.NEGATIVE_INFINITY;
  try {
    for (;;) {
      const attempt = await askToJoin(
        invitation,
        { identity, lookup },
        { name, addresses, callBackWord: listener.word },
      );
      if (attempt.sponsor !== undefined && attempt.answer.outcome === 'admitted') {
        const clock = clockText(attempt.answer.leaderMs);
        if (clock !== undefined)
          log('warn', `${clock} This node would refuse valid tokens, or take expired ones: set the clock.`);
        log('info', `${attempt.sponsor} proved the fingerprint and sent the keys (${rightsText(invitation)})`);
        return attempt.answer.keys;
      }
      const refusal = refusalOf(attempt, invitation);
      if (refusal !== undefined) throw refusal;
      if (!waits) throw new Error(`it gave up ${waitText(attempt)}`);
      if (performance.now() - reportedMs >= reportEveryMs) {
        reportedMs = performance.now();
        log('info', waitText(attempt));
      }
      await delay(retryMs);
    }
  } finally {
    await listener.close();
  }
}
