import { setTimeout as delay } from 'node:timers/promises';
import { siteAddressesMax } from '../../../lib/site-invitation-text.ts';
import type { Ask } from './link-node.ts';

/** Shortest time between two entries about addresses in the site's log, whatever home sends. */
const keepPauseMs = 1_000;

/** What a site's log keeps for the transport. The core sees only its text. */
export interface Credentials {
  version: 1;
  cluster: string;
  homeKey: string;
  siteKey: string;
  /** The addresses of the invitation. An operator may have given some that home's nodes do not know. */
  invited: string[];
}

/** Throws for the credentials of a later version. */
export function readCredentials(text: string): Credentials {
  const credentials = JSON.parse(text) as Credentials;
  if (credentials.version === 1) return credentials;
  throw new Error('the credentials of the link are of a later version of Conclave');
}

/** Returns the addresses to keep: the one that has worked, those of the invitation, and those that home tells now. */
export function addressesToKeep(worked: string, { invited }: Credentials, told: readonly string[]): string[] {
  // Half of the room stays for what home tells, so that a site still finds a home whose nodes were all replaced.
  const kept = new Set([worked, ...invited.slice(0, siteAddressesMax / 2), ...told, ...invited]);
  return [...kept].slice(0, siteAddressesMax);
}

/**
 * Returns a function that writes changed addresses into the site's log, so that a later leader knows them. A write may
 * outlast its link, so it names the site's id: the cluster may have joined another home by then.
 */
export function addressKeeper(siteId: string, known: readonly string[], ask: Ask): (addresses: string[]) => void {
  let kept = known.join();
  let wanted: string[] = [];
  let isBusy = false;
  const write = async (): Promise<void> => {
    if (isBusy || wanted.join() === kept) return;
    isBusy = true;
    kept = wanted.join();
    // After a failure, the next link is told the same addresses.
    await ask({ type: 'homeAddresses', siteId, addresses: wanted });
    await delay(keepPauseMs, undefined, { ref: false });
    isBusy = false;
    return write();
  };
  return (addresses) => {
    wanted = addresses;
    void write();
  };
}
