import type { Profile } from '../../../kernel/wire/message.ts';
import { readRelay, siteAddressesMax, toSiteAddress } from '../../../lib/site-invitation-text.ts';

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
