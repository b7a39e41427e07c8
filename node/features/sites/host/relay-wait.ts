import type { Duplex } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import type { WebSocket } from 'ws';
import { readRelay } from '../../../lib/site-invitation-text.ts';
import { byteStreamOf } from './byte-stream.ts';
import { firstOf, openSocket } from './dial.ts';
import { type Callee, isId, relayToken, waitPath } from './protocol.ts';
import type { Network } from './ways.ts';

const pauseMs = { first: 250, max: 5_000 };
/** Three of the relay's pings. Without them the relay is gone, although the connection may seem open. */
const silenceMsMax = 45_000;

export interface RelayWait {
  /** `<secret>@<address>`. */
  relay: string;
  cluster: string;
  network: Network;
}

/** Opens a connection on which the relay will pass on one call. Rejects with an error that says what went wrong. */
export async function openWait({ relay, cluster, network }: RelayWait, whole: AbortSignal): Promise<WebSocket> {
  const { secret, address } = readRelay(relay) ?? {};
  if (secret === undefined || address === undefined) throw new Error('its address cannot be read');
  const headers = { authorization: `Bearer ${relayToken(secret, cluster)}` };
  const open = { path: waitPath(cluster), headers, lookup: network.lookup };
  return firstOf(network.waysTo([address]), (way, signal) => openSocket(way, { ...open, signal }), whole);
}

export interface RelayEvents {
  called(socket: WebSocket, stream: Duplex, callee: Callee): void;
  /** The relay cannot be reached; with undefined, it can be reached again. */
  trouble(reason: string | undefined): void;
}

/** Keeps one connection waiting at a relay until `signal` is aborted. */
export async function waitAtRelay(wait: RelayWait, events: RelayEvents, signal: AbortSignal): Promise<void> {
  let trouble: string | undefined;
  const report = (reason: string | undefined): void => {
    if (reason !== trouble && !signal.aborted) events.trouble((trouble = reason));
  };
  for (let waitMs = pauseMs.first; !signal.aborted;) {
    const socket = await openWait(wait, signal).catch((error: Error) => report(error.message));
    if (socket !== undefined) report(undefined);
    if (socket !== undefined && (await takeCall(socket, wait.cluster, events, signal))) waitMs = pauseMs.first;
    else {
      await delay(waitMs, undefined, { signal }).catch(() => {});
      waitMs = Math.min(2 * waitMs, pauseMs.max);
    }
  }
}

/** Resolves with whether a call came before the connection ended. */
async function takeCall(socket: WebSocket, cluster: string, events: RelayEvents, signal: AbortSignal) {
  const end = (): void => socket.terminate();
  const silence = setTimeout(end, silenceMsMax).unref();
  socket.on('ping', () => silence.refresh());
  signal.addEventListener('abort', end);
  if (signal.aborted) end();
  const hasCall = await new Promise<boolean>((resolve) => {
    socket.once('close', () => resolve(false));
    socket.once('message', (message: Buffer) => {
      const id = message.toString();
      // The site's first bytes may follow in the same turn of the event loop.
      if (isId(id)) events.called(socket, byteStreamOf(socket), { cluster, id });
      else end();
      resolve(isId(id));
    });
    socket.resume();
  });
  clearTimeout(silence);
  signal.removeEventListener('abort', end);
  return hasCall;
}
