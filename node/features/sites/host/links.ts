// The entry of a bundle of its own: most nodes never have a link.

import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { type WebSocket, WebSocketServer } from 'ws';
import { readRelay, type SiteInvitation } from '../../../lib/site-invitation-text.ts';
import { findMachineHosts, readProxy } from '../../../outgoing/proxy.ts';
import type { JoinFailure, LinkEffect, Redeemed } from '../model.ts';
import { byteStreamOf, type Channel, secure } from './channel.ts';
import {
  addressesIn,
  addressesToKeep,
  addressKeeper,
  callHome,
  firstOf,
  type Network,
  openSocket,
  readCredentials,
  redeem,
  waysTo,
  wayText,
} from './dial.ts';
import { type LinkPort, openLinkPort, refuseUpgrade } from './link-port.ts';
import {
  type Ask,
  type Callee,
  closeCodes,
  isId,
  type LinkNode,
  limits,
  readPath,
  relayToken,
  socketOptions,
  waitPath,
} from './protocol.ts';

/** Callers that have proved nothing yet. A new one replaces the oldest, so that silent ones keep nobody out. */
export const strangersMax = 128;
/** Each call costs a read at the leader, which must not crowd out the requests of users. */
const readsMax = 32;

interface AnswererInit {
  ask: Ask;
  /** Where the site may reach this cluster. */
  addresses(relay: string | undefined): string[];
  /** The site has proved its key, and was welcomed. */
  accepted(channel: Channel, siteId: string, relay: string | undefined): void;
}

/** Home's side of a call: proves home's key, and then redeems an invitation or accepts a link. */
class Answerer {
  readonly #init: AnswererInit;
  readonly #strangers = new Set<Duplex>();
  #reads = 0;

  constructor(init: AnswererInit) {
    this.#init = init;
  }

  /** `stream`: the bytes of `socket`. Never rejects. */
  async answer(socket: WebSocket, stream: Duplex, callee: Callee): Promise<void> {
    const [oldest] = this.#strangers;
    if (oldest !== undefined && this.#strangers.size >= strangersMax) this.#drop(oldest);
    this.#strangers.add(stream);
    const late = setTimeout(() => this.#drop(stream), limits.handshakeMs).unref();
    try {
      const code = await this.#converse(stream, callee);
      if (code !== undefined) socket.close(code);
    } catch {
      // The caller learns why, and anybody can cause this: it is not worth a line in the log.
      stream.destroy();
    } finally {
      clearTimeout(late);
      this.#strangers.delete(stream);
    }
  }

  stop(): void {
    for (const stream of this.#strangers) this.#drop(stream);
  }

  #drop(stream: Duplex): void {
    this.#strangers.delete(stream);
    stream.destroy();
  }

  /** Returns the code with which the WebSocket is to be closed, if the call ends before the handshake. */
  async #converse(stream: Duplex, { cluster, id }: Callee): Promise<number | undefined> {
    if (this.#reads >= readsMax) return closeCodes.later;
    this.#reads += 1;
    // A node that is cut off from its leader must not keep the site from calling another node.
    const found = await this.#init.ask({ type: 'siteKey', id, consistency: 'leader' });
    this.#reads -= 1;
    if (!found.ok || stream.destroyed) return closeCodes.later;
    const { homeKey, publicKey, relay } = found.result;
    if (found.result.cluster !== cluster) return closeCodes.otherCluster;
    if (homeKey === undefined) return closeCodes.unknown;
    const channel = await secure(stream, 'home', homeKey);
    const { type, secret } = await channel.receive();
    const isSite = type === 'link' && channel.peerKey === publicKey;
    const isJoin = type === 'join' && typeof secret === 'string';
    const code = isJoin ? await this.#redeem(id, secret, channel.peerKey) : isSite ? undefined : 'keyUnknown';
    if (code !== undefined) channel.sendControl({ type: 'refused', code });
    else channel.sendControl({ type: 'welcome', addresses: this.#init.addresses(relay) });
    if (isSite) this.#init.accepted(channel, id, relay);
    else channel.close('the call is over');
    return undefined;
  }

  /** Returns the code of the error, if the leader refuses. */
  async #redeem(id: string, secret: string, publicKey: string): Promise<string | undefined> {
    const secretHash = createHash('sha256').update(secret).digest('hex');
    const outcome = await this.#init.ask({ type: 'siteRedeem', id, secretHash, publicKey });
    return outcome.ok ? undefined : outcome.error.code;
  }
}

const pauseMs = { first: 250, max: 5_000 };
/** Three of the relay's pings. Without them the relay is gone, although the connection may seem open. */
const silenceMsMax = 45_000;

interface RelayWait {
  /** `<secret>@<address>`. */
  relay: string;
  cluster: string;
  network: Network;
}

/** Opens a connection on which the relay will pass on one call. Rejects with an error that says what went wrong. */
async function openWait({ relay, cluster, network }: RelayWait, whole: AbortSignal): Promise<WebSocket> {
  const { secret, address } = readRelay(relay) ?? {};
  if (secret === undefined || address === undefined) throw new Error('its address cannot be read');
  const headers = { authorization: `Bearer ${relayToken(secret, cluster)}` };
  const open = { path: waitPath(cluster), headers, lookup: network.lookup };
  return firstOf(network.waysTo([address]), (way, signal) => openSocket(way, { ...open, signal }), whole);
}

interface RelayEvents {
  called(socket: WebSocket, stream: Duplex, callee: Callee): void;
  /** The relay cannot be reached; with undefined, it can be reached again. */
  trouble(reason: string | undefined): void;
}

/** Keeps one connection waiting at a relay until `signal` is aborted. */
async function waitAtRelay(wait: RelayWait, events: RelayEvents, signal: AbortSignal): Promise<void> {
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

const connectionsMax = 2_048;
/** A site needs one link. A few more belong to its former leaders, until the core notices their silence. */
const linksPerSiteMax = 4;

interface Link {
  /** Undefined while the link is being dialled. */
  channel: Channel | undefined;
  dial?: AbortController;
  /** At home: the site, and the addresses that it was told last. */
  site?: { id: string; relay: string | undefined; told: string };
}

/** The links of one node, as home or as a site: carries out the core's effects, and reports what happens as events. */
export class Links {
  readonly #node: LinkNode;
  readonly #network: Network;
  readonly #answerer: Answerer;
  readonly #sockets = new WebSocketServer({ ...socketOptions, noServer: true, clientTracking: false });
  readonly #links = new Map<string, Link>();
  readonly #relays = new Map<string, AbortController>();
  readonly #stopped = new AbortController();
  #port: LinkPort | undefined;
  #accepted = 0;
  /** Links in a row on which home has sent no frame. A way that carries only handshakes must not win each race. */
  #unheard = 0;

  constructor(node: LinkNode) {
    this.#node = node;
    const machineHosts = node.isInContainer ? findMachineHosts() : [];
    this.#network = {
      lookup: node.lookup,
      waysTo: (addresses) => waysTo(addresses, { proxy: readProxy(node.proxyVariables), machineHosts }),
    };
    this.#answerer = new Answerer({ ...node, accepted: (...link) => this.#onAccepted(...link) });
  }

  /** Opens the port that takes nothing but links, and resolves with its number. */
  async listen(at: { host: string | undefined; port: number }): Promise<number> {
    this.#port = await openLinkPort(at, connectionsMax, (...upgrade) => this.take(...upgrade));
    return this.#port.port;
  }

  /** Takes a request for a WebSocket. */
  take(request: IncomingMessage, stream: Duplex, head: Buffer): void {
    const path = readPath(request.url);
    if (path?.kind !== 'link') return refuseUpgrade(stream, 404);
    this.#sockets.handleUpgrade(request, stream, head, (socket) => {
      void this.#answerer.answer(socket, byteStreamOf(socket), path);
    });
  }

  run(effect: LinkEffect): void {
    if (effect.type === 'dialHome') void this.#dial(effect);
    else if (effect.type === 'sendFrame') this.#links.get(effect.link)?.channel?.sendFrame(effect.bytes);
    else this.#forget(effect.link);
  }

  /** Follows the log: waits at exactly these relays, and tells the sites when the addresses of home have changed. */
  follow(relays: readonly { relay: string; cluster: string }[]): void {
    // A restored home waits under its former id, too, for the sites that were invited with that one.
    const wanted = new Map(relays.map((wait) => [`${wait.cluster} ${wait.relay}`, wait]));
    for (const [key, waiting] of this.#relays) if (!wanted.has(key) && this.#relays.delete(key)) waiting.abort();
    for (const [key, { relay, cluster }] of wanted)
      if (!this.#relays.has(key)) this.#relays.set(key, this.#waitAt(relay, cluster));
    for (const { channel, site } of this.#links.values()) {
      if (site === undefined) continue;
      const addresses = this.#node.addresses(site.relay);
      if (addresses.join() !== site.told) channel?.sendControl({ type: 'welcome', addresses });
      site.told = addresses.join();
    }
  }

  /** See `SiteTransport`. */
  tryRelay(relay: string, cluster: string): Promise<string | undefined> {
    return openWait({ relay, cluster, network: this.#network }, this.#stopped.signal).then(
      (socket) => void socket.terminate(),
      (error: Error) => error.message,
    );
  }

  /** See `SiteTransport`. */
  redeem(invitation: SiteInvitation, siteKey: string): Promise<Redeemed | JoinFailure> {
    return redeem(invitation, siteKey, this.#network, this.#stopped.signal);
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    this.#answerer.stop();
    for (const link of this.#links.keys()) this.#forget(link);
    this.follow([]);
    await this.#port?.close();
  }

  /** Closes a link without an event. */
  #forget(name: string): void {
    const link = this.#links.get(name);
    this.#links.delete(name);
    link?.dial?.abort();
    link?.channel?.close('closed by this side');
  }

  #onClosed(link: string, reason: string): void {
    if (this.#links.delete(link)) this.#node.dispatch({ type: 'linkClosed', link, reason });
  }

  #carry(link: string, channel: Channel, control: (message: Record<string, unknown>) => void): void {
    channel.listen({
      control,
      frame: (bytes) => {
        if (bytes.byteLength > 0 && this.#links.get(link)?.dial !== undefined) this.#unheard = 0;
        this.#node.dispatch({ type: 'linkFrame', link, bytes });
      },
      closed: (reason) => this.#onClosed(link, reason),
    });
  }

  #onAccepted(channel: Channel, siteId: string, relay: string | undefined): void {
    const earlier = [...this.#links.values()].filter(({ site }) => site?.id === siteId);
    if (earlier.length >= linksPerSiteMax) earlier[0]?.channel?.close('the site has opened newer links');
    const link = `accepted-${++this.#accepted}`;
    this.#links.set(link, { channel, site: { id: siteId, relay, told: this.#node.addresses(relay).join() } });
    this.#node.dispatch({ type: 'linkAccepted', link, siteId });
    this.#carry(link, channel, () => channel.close('the site has greeted twice'));
  }

  async #dial({
    link,
    siteId: id,
    credentials: text,
    addresses,
  }: Extract<LinkEffect, { type: 'dialHome' }>): Promise<void> {
    const entry = { channel: undefined as Channel | undefined, dial: new AbortController() };
    this.#links.set(link, entry);
    try {
      const credentials = readCredentials(text);
      const first = this.#unheard % addresses.length;
      const call = { ...credentials, id, addresses: [...addresses.slice(first), ...addresses.slice(0, first)] };
      const { way, channel, told } = await callHome(call, { type: 'link' }, this.#network, entry.dial.signal);
      if (entry.dial.signal.aborted) return channel.close('the dial was cancelled');
      entry.channel = channel;
      this.#unheard += 1;
      this.#node.log('info', `the link to home is open: ${wayText(way)}`);
      this.#node.dispatch({ type: 'linkOpened', link });
      const keep = addressKeeper(id, addresses, this.#node.ask);
      keep(addressesToKeep(way.address, credentials, told));
      this.#carry(link, channel, (welcome) => keep(addressesToKeep(way.address, credentials, addressesIn(welcome))));
    } catch (error) {
      this.#onClosed(link, (error as Error).message);
    }
  }

  #waitAt(relay: string, cluster: string): AbortController {
    const waiting = new AbortController();
    const name = `the relay ${readRelay(relay)?.address}`;
    void waitAtRelay(
      { relay, cluster, network: this.#network },
      {
        called: (...call) => void this.#answerer.answer(...call),
        trouble: (reason) =>
          reason === undefined
            ? this.#node.log('info', `${name} answers again`)
            : this.#node.log('warn', `sites cannot call this node at ${name}: ${reason}`),
      },
      waiting.signal,
    );
    return waiting;
  }
}
