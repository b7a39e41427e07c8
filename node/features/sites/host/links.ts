// The entry of a bundle of its own: most nodes never have a link.
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { WebSocketServer } from 'ws';
import { readRelay, type SiteInvitation } from '../../../lib/site-invitation-text.ts';
import { findMachineHosts, readProxy } from '../../../outgoing/proxy.ts';
import type { LinkEffect } from '../model/link.ts';
import type { JoinFailure, Redeemed } from '../site-transport.ts';
import { Answerer } from './answerer.ts';
import { byteStreamOf } from './byte-stream.ts';
import { addressesIn, callHome } from './caller.ts';
import type { Channel } from './channel.ts';
import { addressesToKeep, addressKeeper, readCredentials } from './home-record.ts';
import type { LinkNode } from './link-node.ts';
import { type LinkPort, openLinkPort, refuseUpgrade } from './link-port.ts';
import { readPath, socketOptions } from './protocol.ts';
import { redeem } from './redemption.ts';
import { openWait, waitAtRelay } from './relay-wait.ts';
import { type Network, waysTo, wayText } from './ways.ts';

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
