import type { IncomingMessage, Server } from 'node:http';
import type { Duplex } from 'node:stream';
import { defineHost, type HostPart } from '../../host/host-part.ts';
import { namesAt } from '../../host/network/host-names.ts';
import type { Profile } from '../../kernel/wire/message.ts';
import { readRelay, type SiteInvitation, siteAddressesMax, toSiteAddress } from '../../lib/site-invitation-text.ts';
import type { Node } from '../../node.ts';
import type { Links } from './host/links.ts';
import { type Ask, type LinkNode, pathPrefix } from './host/protocol.ts';
import { siteLinksOf, siteSettings } from './host/settings.ts';
import type { JoinFailure, LinkEffect, Redeemed, SiteTransport } from './model.ts';
import { sitesOf } from './state.ts';

/** The error for a port of sites that cannot be had. */
const sitePortRefused = ({ message }: Error): Error =>
  siteSettings.listen.invalid(`names a port that cannot be listened on (${message})`);

interface LinksInit extends Pick<LinkNode, 'proxyVariables' | 'isInContainer' | 'lookup' | 'log'> {
  /** Loads the bundle with the transport. */
  load(): Promise<{ Links: typeof Links }>;
  /** Asked for only once the node runs. */
  host(): Pick<LinkNode, 'dispatch'> & {
    ask(operation: Parameters<Ask>[0]): Promise<unknown>;
    readonly node: Pick<Node, 'profiles' | 'state'> | undefined;
  };
}

/** Stands in for the transport until a link needs it: WebSockets, TLS and the proxy's client take memory and time. */
class LinksOnDemand implements SiteTransport {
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

export const sitesHost = defineHost({
  settings: siteSettings,
  configure: (_setup, values) => siteLinksOf(values),
  start({ environment, host, log, importModule }, siteLinks) {
    const { dnsServers, outgoingVariables, isInContainer } = environment;
    const links = new LinksOnDemand({
      load: () => importModule('./links.mjs'),
      host,
      proxyVariables: outgoingVariables,
      isInContainer,
      lookup: dnsServers.length > 0 ? namesAt(dnsServers).lookup : undefined,
      log: (level, text) => log[level](text),
    });
    const run = (effect: LinkEffect): void => links.run(effect);
    return {
      profile: siteLinks.announce.length > 0 ? { sitePort: { addresses: siteLinks.announce } } : {},
      effects: { dialHome: run, sendFrame: run, closeLink: run },
      services: { siteTransport: links },
      attach: (server) => links.shareWith(server),
      async listen() {
        if (siteLinks.listen === undefined) return;
        await links.listen(siteLinks.listen).catch((error: Error) => Promise.reject(sitePortRefused(error)));
      },
      everySecond: () => void links.follow(),
      stop: () => links.stop(),
    } satisfies HostPart;
  },
});

/**
 * Returns where a site may reach the cluster with these members: the ports for sites, and the site's relay. The ports of
 * the API serve only where there is neither.
 */
export function homeAddresses(members: readonly Pick<Profile, 'admin' | 'sitePort'>[], relay: string | undefined) {
  const ranked = members.flatMap(({ sitePort }) => sitePort?.addresses.map((text, rank) => ({ text, rank })) ?? []);
  // The best address of each node comes before the second best of any, in case the list is cut.
  const ports = ranked.sort((a, b) => a.rank - b.rank).map(({ text }) => text);
  const direct = ports.length > 0 || relay !== undefined ? ports : members.map(({ admin }) => admin);
  const usable = new Set(direct.flatMap((text) => toSiteAddress(text) ?? []));
  return [...[...usable].slice(0, siteAddressesMax - 1), ...[readRelay(relay ?? '')?.address ?? []].flat()];
}
