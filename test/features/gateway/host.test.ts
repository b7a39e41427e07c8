import { expect, test, vi } from 'vitest';
import { GatewayOnDemand, type GatewayOnDemandInit } from '../../../node/features/gateway/host.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import { modules } from '../../../node/modules.ts';

test('loads the gateway once the cluster has flows, before an executor asks for it', () => {
  const load = vi.fn<() => Promise<never>>(() => new Promise(() => {}));
  const gateway = new GatewayOnDemand({
    load,
    state: () => new ClusterState(modules),
  } as unknown as GatewayOnDemandInit);
  gateway.follow(false);
  expect(load).not.toHaveBeenCalled();
  gateway.follow(true);
  gateway.follow(true);
  expect(load).toHaveBeenCalledOnce();
});
