import type { HostKernel, HostPart } from '../../host/host-part.ts';
import { namesAt } from '../../host/network/dns-servers.ts';
import type { LinkEffect } from './host/link-node.ts';
import { LinksOnDemand } from './host/links-on-demand.ts';
import { sitePortRefused } from './host/settings.ts';

export function sitesHost({ environment, host, log, importModule }: HostKernel) {
  const { siteLinks, dnsServers, outgoingVariables } = environment;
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
}
