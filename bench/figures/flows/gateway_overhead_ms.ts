import { startMockProvider } from '../../../examples/mock-provider/provider.ts';
import type { Figure } from '../../figure.ts';
import { roundTripMs } from '../../floor.ts';
import { median, rounded } from '../../sample.ts';
import { sized } from '../../size.ts';
import { FlowCluster } from './flow-cluster.ts';

const warmUp = sized(100, 1);
const pairs = sized(300, 2);

/** Time to the first token of a step's streamed call through the gateway, above that of a direct call just before. */
export const gatewayOverhead: Figure = {
  name: 'gateway_overhead_ms',
  unit: 'ms',
  async measure(bench) {
    const floor = await roundTripMs();
    const provider = await startMockProvider();
    const close = bench.scratch.defer(() => provider.close());
    const all = await FlowCluster.with(bench, sized(3, 1), async (flows) => {
      await flows.ask(0, 'PUT', '/providers/mock', { url: provider.url, models: ['*'] });
      return flows.run<[number, number][]>(0, 'gateway', 'calls', { direct: provider.url, count: warmUp + pairs });
    });
    await close();
    const times = all.slice(warmUp);
    const extra = { direct_ms: rounded(median(times.map(([direct]) => direct))) };
    return { values: times.map(([direct, through]) => through - direct), floor, extra };
  },
};
