import type { Figure } from '../../figure.ts';
import { familyMb } from '../../resident.ts';
import { rounded } from '../../sample.ts';
import { sized } from '../../size.ts';
import { FlowCluster } from './flow-cluster.ts';

const runs = sized(1_000_000, 60);
const found = 20;
const customers = runs / found;
const searches = sized(200, 3);
const clients = 64;

/** Time for the 20 runs with one label among a million finished ones, on three nodes. Each search is for another label. */
export const runSearch: Figure = {
  name: 'run_search_ms',
  unit: 'ms',
  measure: (bench) =>
    FlowCluster.with(bench, 3, async (flows) => {
      const nodeMb = async () =>
        process.platform === 'linux' ? rounded(await familyMb(Number(flows.nodes[0]?.handle))) : 0;
      let started = 0;
      // A client waits for the end of every hundredth run, so that the queues stay short.
      const client = async (node: number, until: number): Promise<void> => {
        while (started < until) {
          const at = started++;
          const labels = { customer: String(at % customers) };
          const { id } = await flows.ask<{ id: string }>(node, 'POST', '/flows/bench/runs', { input: at, labels });
          if (at % 100 === 0 || until - at <= clients) await flows.result(node, 'bench', id);
          if (at % 50_000 === 0) bench.say(`${at} of ${runs} runs`);
        }
      };
      const fill = (until: number) => Promise.all(Array.from({ length: clients }, (_, node) => client(node, until)));
      await fill(runs / 10);
      const tenthMb = await nodeMb();
      await fill(runs);
      const extra = { runs, node_mb_at_a_tenth: tenthMb, node_mb: await nodeMb() };
      const values: number[] = [];
      for (let at = 0; at < searches; at++) {
        const path = `/runs?flow=bench&limit=${found}&label=customer=${Math.floor((at * customers) / searches)}`;
        const startMs = performance.now();
        const answer = await flows.ask<{ runs: unknown[] }>(at, 'GET', path);
        values.push(performance.now() - startMs);
        if (answer.runs.length !== found) throw new Error(`${path} has ${answer.runs.length} runs`);
      }
      return { values, extra };
    }),
};
