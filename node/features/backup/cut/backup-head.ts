import type { Home } from '../../../features/sites/model/home.ts';
import type { Site } from '../../../features/sites/model/site.ts';
import { noKeys } from '../../../kernel/model/keys.ts';
import type { HeadEdit } from '../../../kernel/state/state-snapshot.ts';

/**
 * Leaves the keys out of the state in a backup. The network keys and the invitations would let a host join, and no restore
 * reads them. The keys of sites' links stay only for a file that will be encrypted; otherwise the records stay without
 * them, so that a restore can name the links.
 */
export const backupHead =
  (hasLinkKeys: boolean): HeadEdit =>
  (whole) => {
    const { keys, sites, home } = whole;
    const head = { ...whole, admissions: undefined, keys: keys && { ...noKeys, retired: keys.retired } };
    if (hasLinkKeys) return head;
    const keyless = (site: Site): Site => ({ ...site, homeKey: '', secretHash: '', relay: undefined });
    return {
      ...head,
      sites: sites && { sites: sites.sites.map(keyless), removed: [] },
      // The address of a relay may have its secret.
      home: home && { ...home, record: { ...home.record, credentials: '', addresses: [] } },
    };
  };

/** Whether a record from a backup has the keys of its link. */
export const hasKeys = (link: Pick<Site, 'homeKey'> | Home): boolean =>
  ('homeKey' in link ? link.homeKey : link.credentials) !== '';
