import type { HostKernel, HostPart } from '../../host/host-part.ts';
import { earlierDialect } from './host/dialect.ts';

export function earlierHost({ environment, host, importModule }: HostKernel) {
  const load = <Bundle>(): Promise<Bundle> => importModule('./earlier.mjs');
  const isNeededAt = (agent: string, url: string): boolean => host().node?.isPlacedAt(agent, url) === true;
  return {
    services: { loadExtension: environment.read.isOn('CONCLAVE_EARLIER_API') ? load : undefined },
    // Discovery finds such containers without the API, and a node may host an agent that another node deployed.
    dialects: (client) => ({ earlier: earlierDialect(client, isNeededAt) }),
  } satisfies HostPart;
}
