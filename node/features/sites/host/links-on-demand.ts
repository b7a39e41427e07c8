import type { IncomingMessage, Server } from 'node:http';
import type { Duplex } from 'node:stream';
import type { SiteInvitation } from '../../../lib/site-invitation-text.ts';
import type { Node } from '../../../node.ts';
import type { LinkEffect } from '../model/link.ts';
import type { JoinFailure, Redeemed, SiteTransport } from '../site-transport.ts';
import { sitesOf } from '../state.ts';
import { homeAddresses } from './home-addresses.ts';
import type { Ask, LinkNode } from './link-node.ts';
import type { Links } from './links.ts';
import { pathPrefix } from './protocol.ts';

export interface LinksInit extends Pick<LinkNode, 'proxyVariables' | 'isInContainer' | 'lookup' | 'log'> {
  /** Loads the bundle with the transport. */
  load(): Promise<{ Links: typeof Links }>;
  /** Asked for only once the node runs. */
  host(): Pick<LinkNode, 'dispatch'> & {
    ask(operation: Parameters<Ask>[0]): Promise<unknown>;
    readonly node: Pick<Node, 'profiles' | 'state'> | undefined;
  };
}

/** Stands in for the transport until a link needs it: WebSockets, TLS and the proxy's client take memory and time. */
export class LinksOnDemand implements SiteTransport {
  readonly #init: LinksInit;
  readonly #ask: Ask;
  #loading: Promise<Links> | undefined;
  #links: Links | undefined;

  constructor(init: LinksInit) {
    this.#init = init;
    this.#ask = ((operation) => init.host().ask(operation)) as Ask;
  }

  #load(): Promise<Links> {
    const { load, host, ...rest } = this.#init;
    this.#loading ??= load().then((bundle) => {
      this.#links = new bundle.Links({
        ...rest,
        ask: this.#ask,
        dispatch: (event) => host().dispatch(event),
        addresses: (relay) => this.addresses(relay),
      });
      return this.#links;
    });
    return this.#loading;
  }

  /** Carries out an effect. Effects keep their order, also while the bundle is loaded. */
  run(effect: LinkEffect): void {
    void this.#load().then((links) => links.run(effect));
  }

  /** Opens the port that takes nothing but links. */
  async listen(at: { host: string | undefined; port: number }): Promise<void> {
    await (await this.#load()).listen(at);
  }

  /** Takes links on the port of the API as well. Other requests for an upgrade stay ordinary requests. */
  shareWith(server: Server): void {
    // Without this hook, which came with Node 24.9, a listener would get all of those requests.
    if (!('shouldUpgradeCallback' in server)) return;
    server.shouldUpgradeCallback = ({ url = '' }: IncomingMessage) => url.startsWith(pathPrefix);
    server.on('upgrade', (request, stream: Duplex, head) => {
      stream.on('error', () => {});
      void this.#load().then((links) => links.take(request, stream, head));
    });
  }

  /** Follows the relays and the members in the log. The node calls it from a timer that it has anyway. */
  async follow(): Promise<void> {
    const { node } = this.#init.host();
    const sites = node === undefined ? [] : [...sitesOf(node.state).values()];
    const relays = sites.flatMap(({ relay, homeCluster }) =>
      relay === undefined ? [] : { relay, cluster: homeCluster },
    );
    if (relays.length === 0) return this.#links?.follow([]);
    (await this.#load()).follow(relays);
  }

  addresses(relay: string | undefined): string[] {
    return homeAddresses(this.#init.host().node?.profiles() ?? [], relay);
  }

  async tryRelay(relay: string, cluster: string): Promise<string | undefined> {
    return (await this.#load()).tryRelay(relay, cluster);
  }

  async redeem(invitation: SiteInvitation, siteKey: string): Promise<Redeemed | JoinFailure> {
    return (await this.#load()).redeem(invitation, siteKey);
  }

  async stop(): Promise<void> {
    await (await this.#loading)?.stop();
  }
}
