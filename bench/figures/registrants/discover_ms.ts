import { setTimeout as delay } from 'node:timers/promises';
import { ensureOwnBase } from '../../../docker/base-image.ts';
import { connectEngine, EngineUnreachable } from '../../../docker/engine.ts';
import type { DiscoveryView } from '../../../node/features/registrants/discovery.ts';
import { Cluster } from '../../cluster.ts';
import type { Figure } from '../../figure.ts';
import { median } from '../../sample.ts';
import { sized } from '../../size.ts';

const repetitions = sized(10, 1);
const pollMs = 10;
const usableWithinMs = 30_000;
/** Answers `/health`, with the time at which it began to listen. */
const program = `
let listenedMs;
require('node:http')
  .createServer((_, response) => response.end(JSON.stringify({ capabilities: [], resources: { listenedMs } })))
  .listen(8001, () => { listenedMs = Date.now(); });
`;

/**
 * Time from the engine's answer that a labelled container has started until a cluster of three lists it as usable. The
 * floor is the time until the program in the container listens.
 */
export const discover: Figure = {
  name: 'discover_ms',
  unit: 'ms',
  async measure(bench) {
    const engine = await connectEngine().catch((error: Error) => {
      if (!(error instanceof EngineUnreachable)) throw error;
      bench.say(error.message);
    });
    if (engine === undefined) return { values: [] };
    const Image = await ensureOwnBase(engine);
    const NetworkMode = `conclave-bench-${process.pid}-discovery`;
    const network = await engine.createNetwork({ Name: NetworkMode });
    const removeNetwork = bench.scratch.defer(() => network.remove());
    const cluster = await Cluster.open(bench, sized(3, 1), { discover: [NetworkMode] });
    const [node] = await cluster.fleet.list();
    if (node === undefined) throw new Error('the cluster has no node');
    const values: number[] = [];
    const floors: number[] = [];
    for (let i = 0; i < repetitions; i++) {
      const Entrypoint = ['/usr/local/bin/node', '-e', program];
      const Labels = { 'autogen.agent.capable': 'true' };
      const container = await engine.createContainer({ Image, Entrypoint, Labels, HostConfig: { NetworkMode } });
      const remove = bench.scratch.defer(() => container.remove({ force: true }));
      await container.start();
      const startedMs = Date.now();
      while (values.length === i) {
        const { found } = JSON.parse((await cluster.send(node, 'GET', '/discovery')).text) as DiscoveryView;
        const usable = found.find((one) => one.usable && container.id.startsWith(one.id));
        if (usable !== undefined) {
          values.push(Date.now() - startedMs);
          floors.push(Math.max(0, Number(usable.resources['listenedMs']) - startedMs));
        } else if (Date.now() - startedMs > usableWithinMs) throw new Error('the container did not become usable');
        else await delay(pollMs);
      }
      await remove();
    }
    await cluster.close();
    await removeNetwork();
    return { values, floor: median(floors) as number };
  },
};
