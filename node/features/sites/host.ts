import type { IncomingMessage, Server } from 'node:http';
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { Duplex } from 'node:stream';
import { EnvironmentError, quoted } from '../../config/environment-error.ts';
import { defineHost, type HostPart } from '../../host/host-part.ts';
import { namesAt } from '../../host/network/host-names.ts';
import type { Profile } from '../../kernel/wire/message.ts';
import { readRelay, type SiteInvitation, siteAddressesMax, toSiteAddress } from '../../lib/site-invitation-text.ts';
import type { Node } from '../../node.ts';
import type { Links } from './host/links.ts';
import { type Ask, type LinkNode, pathPrefix } from './host/protocol.ts';
import type { JoinFailure, LinkEffect, Redeemed, SiteTransport } from './model.ts';
import { sitesOf } from './state.ts';

type Variables = Readonly<Record<string, string | undefined>>;

/** The settings of the links between home and its remote sites. */
interface SiteLinkSettings {
  /** The port that takes nothing but links; without a host, on all addresses. */
  listen: { host: string | undefined; port: number } | undefined;
  /** Where sites reach this node, as WebSocket origins. */
  announce: string[];
  /** The image says so. A process in a development container shares its loopback with its neighbours. */
  isInContainer: boolean;
}

const announcedMax = 8;

function readListen(text: string): SiteLinkSettings['listen'] {
  if (text === '') return undefined;
  const [, inBrackets, plain, digits] = /^(?:(?:\[(.+)\]|([\d.]+)):)?([1-9]\d{0,4})$/.exec(text) ?? [];
  const host = inBrackets ?? plain;
  if (Number(digits) <= 65_535 && (host === undefined || isIP(host) !== 0)) return { host, port: Number(digits) };
  const problem = `is ${quoted(text)}, neither a port nor an IP address with a port`;
  throw new EnvironmentError('CONCLAVE_SITE_LISTEN', problem, '0.0.0.0:7100');
}

/** The addresses of a listening port: its own, or those of this machine with loopback last. */
function addressesOf({ host, port }: NonNullable<SiteLinkSettings['listen']>): string[] {
  if (host !== undefined && host !== '0.0.0.0' && host !== '::')
    return [isIP(host) === 6 ? `[${host}]:${port}` : `${host}:${port}`];
  const own = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
  const outer = own.filter(({ family, internal }) => family === 'IPv4' && !internal).map(({ address }) => address);
  return [...outer.slice(0, announcedMax - 1), '127.0.0.1'].map((address) => `${address}:${port}`);
}

/** Checks the settings of links. Throws `EnvironmentError`. */
export function readSiteLinks(variables: Variables, list: (name: string) => string[]): SiteLinkSettings {
  const listen = readListen(variables['CONCLAVE_SITE_LISTEN']?.trim() ?? '');
  const given = list('CONCLAVE_SITE_ANNOUNCE').slice(0, announcedMax);
  const announce = (given.length > 0 || listen === undefined ? given : addressesOf(listen)).map((text) => {
    const address = toSiteAddress(text);
    if (address !== undefined) return address;
    const problem = `has ${quoted(text)}, neither host:port nor a wss URL without a path`;
    throw new EnvironmentError('CONCLAVE_SITE_ANNOUNCE', problem, 'host-1.example:7100');
  });
  const isInContainer = variables['CONCLAVE_IN_CONTAINER'] === 'on';
  return { listen, announce, isInContainer };
}

/** The error for a port of sites that cannot be had. */
const sitePortRefused = ({ message }: Error): EnvironmentError =>
  new EnvironmentError('CONCLAVE_SITE_LISTEN', `names a port that cannot be listened on (${message})`, '0.0.0.0:7100');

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
  configure: ({ environment }) => readSiteLinks(environment.variables, environment.read.list),
  start({ environment, host, log, importModule }, siteLinks) {
    const { dnsServers, outgoingVariables } = environment;
    const links = new LinksOnDemand({
      load: () => importModule('./links.mjs'),
      host,
      proxyVariables: outgoingVariables,
      isInContainer: siteLinks.isInContainer,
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
