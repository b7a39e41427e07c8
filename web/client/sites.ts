import { signal } from '@preact/signals';
import { ConclaveError } from '../../sdk/client/errors.ts';
import type { ClusterEvent, Home, RemoteSite } from './answers.ts';
import { notReady } from './nodes.ts';
import { request } from './request.ts';

/** The remote sites of this cluster; undefined until the first answer. */
export const sites = signal<readonly RemoteSite[] | undefined>(undefined);
/** The home of this cluster; undefined if it is no site. */
export const home = signal<Home | undefined>(undefined);

export const isAboutSites = ({ kind }: ClusterEvent): boolean => /^(site|intent|home)/.test(kind);

/** Only the leader knows the load of sites, and why a link failed. Without one, the page's node says what it has. */
export const consistencyQuery = (): string => (notReady.peek() === undefined ? '?consistency=leader' : '');

export async function refreshSites(stop: AbortSignal): Promise<void> {
  const query = consistencyQuery();
  const unlessNoSite = (error: unknown): undefined => {
    if (error instanceof ConclaveError && error.code === 'homeUnknown') return undefined;
    throw error;
  };
  const [list, own] = await Promise.all([
    request<{ sites: RemoteSite[] }>(`/sites${query}`, { signal: stop }),
    request<Home>(`/home${query}`, { signal: stop }).catch(unlessNoSite),
  ]);
  sites.value = list.sites;
  home.value = own;
}
