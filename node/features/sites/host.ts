import { defineHost, type HostPart } from '../../host/host-part.ts';
import { namesAt } from '../../host/network/host-names.ts';
import { LinksOnDemand } from './host/links-on-demand.ts';
import { readSiteLinks, sitePortRefused } from './host/settings.ts';
import type { LinkEffect } from './model/link.ts';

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
