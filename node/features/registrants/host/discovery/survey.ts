import type { DiscoveryView } from '../../discovery.ts';
import { AddressGuard } from '../address-guard.ts';
import { GuardedClient } from '../guarded-client.ts';
import { Discovery } from './discovery.ts';

/** Describes the containers on a network once, without a cluster. The command line loads this as a bundle. */
export async function survey(socketPath: string, network: string): Promise<DiscoveryView> {
  const client = new GuardedClient(new AddressGuard({ networks: [], nodeEndpoints: () => [] }));
  const discovery = new Discovery({ settings: { engine: { socketPath, networks: [network] }, subnets: [] }, client });
  await discovery.scan();
  discovery.stop();
  return discovery.view();
}
