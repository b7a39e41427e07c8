import { expect, test } from 'vitest';
import { timeFlows } from '../../../../sim/workloads/flows/timed-flows.ts';
import { Stopwatch } from '../../../../sim/workloads/latency/workload.ts';
import { Cluster } from '../../cluster.ts';
import { flowsCode } from './flows-code.ts';

const code = await flowsCode();

function time(seed: string, gatherMsMax: number, bundle = code): void {
  const { world, simulation } = new Cluster(seed, { nodes: 5, gatherMsMax }, { agents: 1, clients: 0 }).begin();
  const { ledger, leaders } = simulation;
  const timing = {
    ledger,
    leader: () => leaders.leader?.node,
    crashes: true,
    crashesLeader: false,
    keepsNoEntries: false,
    withinMs: 10_000,
  };
  const left = timeFlows(new Stopwatch(world, timing), bundle, true);
  expect([...ledger.agents.keys()]).toEqual(expect.arrayContaining(left));
}

test.each([
  ['s0', 0],
  ['s5', 2],
  ['s7', 2],
  ['s14', 0],
])('no run and no blob of a healthy cluster waits in seed %s, with batches of %i ms', (seed, gatherMsMax) => {
  time(seed, gatherMsMax);
});

test('a step that needs a second attempt is a violation', () => {
  const from = 'if (signal.aborted && !action.isSteady) throw';
  expect(code).toContain(from);
  const planted = code.replace(from, 'if (header.endsWith("/1")) throw');
  expect(() => time('s0', 0, planted)).toThrow(/a step and a stream took \d{3} ms/);
});
