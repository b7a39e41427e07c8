import { createPublicKey } from 'node:crypto';
import { basename } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { FleetError, type FleetNode } from '../../../docker/fleet.ts';
import type { KeyFilesAnswer, KeysAnswer } from '../../features/access/http.ts';
import { type Home, keyFiles } from './home.ts';
import { openRequest, readText } from './http-request.ts';
import { signToken } from './token.ts';

const requestTimeoutMs = 1_500;
const newKeyWithinMs = 5_000;
const pollMs = 50;
const askedMax = 5;

/** The public half of a signing key, as the cluster lists it. */
export const publicHalfOf = (privatePem: string): string =>
  createPublicKey(privatePem).export({ type: 'spki', format: 'der' }).toString('base64');

/** Writes the cluster's network key to the home, unless the home has that generation or a later one. */
export async function keepNetworkKey(home: Home, files: KeyFilesAnswer): Promise<void> {
  const own = /^generation (\d+) /m.exec((await home.readSecret(keyFiles.networkKey)) ?? '')?.[1] ?? 1;
  if (files.network_key !== null && files.network_generation > Number(own))
    await home.writeSecret(keyFiles.networkKey, Buffer.from(files.network_key, 'base64'));
}

/** Returns a few running nodes and a way to call them; undefined without such nodes or without the signing key. */
async function askerOf(home: Home, nodes: readonly FleetNode[]) {
  const running = nodes.filter(({ state }) => state === 'running').slice(0, askedMax);
  if (running.length === 0 || (await home.tokenPrivateKey()) === undefined) return undefined;
  const headers = { authorization: `Bearer ${await signToken(home)}` };
  const get = async <T>(admin: string, path: string): Promise<T> => {
    const signal = AbortSignal.timeout(requestTimeoutMs);
    const answer = await openRequest(`${admin}/api/v1/cluster${path}`, { headers, signal });
    const text = await readText(answer);
    if (answer.statusCode !== 200) throw new Error(text);
    return JSON.parse(text) as T;
  };
  return { running, get };
}

/** Throws `FleetError` if the running cluster would deny a new node with the home's join key. */
export async function checkJoinKey(home: Home, nodes: readonly FleetNode[]): Promise<void> {
  const asker = await askerOf(home, nodes);
  const asked = asker?.running.map(({ admin }) => asker.get<KeysAnswer>(admin, '/keys')) ?? [];
  const keys = await Promise.any(asked).catch(() => undefined);
  if (keys?.signing === undefined) return;
  const own = await home.readSecret(keyFiles.joinKey);
  if (own !== undefined && keys.join?.public_key === publicHalfOf(own)) return;
  throw new FleetError(
    `The cluster admits no new node with the join key in ${home.directory}. No node was added. Run ` +
      `"conclave keys rotate join --name ${basename(home.directory)}", and then this command again.`,
  );
}

/**
 * Fetches the newest network key from the running nodes, since the cluster replaces it by itself after a removal. Nodes
 * that do not answer leave the home as it is.
 */
export async function refreshNetworkKey(home: Home, nodes: readonly FleetNode[]): Promise<void> {
  const asker = await askerOf(home, nodes);
  if (asker === undefined) return;
  const { running, get } = asker;
  const deadline = performance.now() + newKeyWithinMs;
  do {
    const keys = await Promise.any(running.map(({ admin }) => get<KeysAnswer>(admin, '/keys'))).catch(() => undefined);
    const asked = await Promise.allSettled(running.map(({ admin }) => get<KeyFilesAnswer>(admin, '/keys/files')));
    const answers = asked.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
    for (const files of answers) await keepNetworkKey(home, files);
    if (keys?.network === undefined || answers.some((files) => areNewest(files, keys))) return;
    await delay(pollMs);
  } while (performance.now() < deadline);
}

/** Whether a node's files have the network key that the leader has, and no other one is about to replace it. */
export const areNewest = (files: KeyFilesAnswer, keys: KeysAnswer): boolean =>
  keys.network_key_due === null && files.network_generation >= (keys.network.at(-1)?.generation ?? 0);
