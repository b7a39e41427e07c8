import type { DockerFleet } from '../../docker/docker-fleet.ts';
import { EngineUnreachable } from '../../docker/engine.ts';
import { ensureImage } from '../../docker/image.ts';
import { bringUp } from '../../node/cli/local-cluster/bring-up.ts';
import { openBenchFleet, removeFleet } from '../cluster.ts';
import type { Bench, Figure } from '../figure.ts';
import { median } from '../sample.ts';
import { sized } from '../size.ts';

const upTimeoutMs = 180_000;

/** Time from `up` in containers, with the image already built, until all nodes are ready members and there is a leader. */
function upFigure(name: string, unit: 'ms' | 's', nodes: number, repetitions: number): Figure {
  const inUnit = (ms: number): number => (unit === 's' ? ms / 1_000 : ms);
  return {
    name,
    unit,
    async measure(bench) {
      const floors: number[] = [];
      const values: number[] = [];
      for (let i = 0; i < repetitions; i++) {
        const image = await findImage(bench);
        if (image === undefined) return { values: [] };
        const floor = await startBare(bench, image, nodes, i);
        const ms = await startCluster(bench, nodes);
        bench.say(`${i + 1} of ${repetitions}: ${ms.toFixed(0)} ms, bare containers ${floor.toFixed(0)} ms`);
        floors.push(inUnit(floor));
        values.push(inUnit(ms));
      }
      return { values, floor: median(floors) as number };
    },
  };
}

export const up5 = upFigure('up5_ms', 'ms', sized(5, 1), sized(10, 1));
export const join40 = upFigure('join_40_s', 's', sized(40, 2), sized(3, 1));

async function openDockerFleet(bench: Bench, nodes = 1) {
  const { fleet, home } = await openBenchFleet(bench, 'docker', nodes);
  return { fleet: fleet as DockerFleet, home };
}

/** Finds the image and builds it if necessary. Returns undefined without a container engine. */
async function findImage(bench: Bench): Promise<string | undefined> {
  try {
    const { fleet } = await openDockerFleet(bench);
    return await ensureImage(fleet.engine, bench, ({ text }) => bench.say(text), bench.signal);
  } catch (error) {
    if (!(error instanceof EngineUnreachable)) throw error;
    bench.say(error.message);
    return undefined;
  }
}

async function startCluster(bench: Bench, nodes: number): Promise<number> {
  const { fleet, home } = await openDockerFleet(bench, nodes);
  const close = bench.scratch.defer(() => removeFleet(fleet));
  const start = performance.now();
  await bringUp({ fleet, home, count: nodes, signal: bench.signal, timeoutMs: upTimeoutMs });
  const ms = performance.now() - start;
  await close();
  return ms;
}

/** Starts as many containers of the same image at once, on a network, with a program that does nothing. */
async function startBare(bench: Bench, image: string, nodes: number, i: number): Promise<number> {
  const { engine } = (await openDockerFleet(bench)).fleet;
  const name = `conclave-bench-${process.pid}-${i}`;
  const network = await engine.createNetwork({ Name: name, Internal: true });
  const made: string[] = [];
  const close = bench.scratch.defer(async () => {
    await Promise.all(made.map((id) => engine.getContainer(id).remove({ force: true, v: true })));
    await network.remove();
  });
  const startOne = async (): Promise<void> => {
    const container = await engine.createContainer({
      Image: image,
      Entrypoint: ['/usr/local/bin/node', '-e', 'setInterval(() => {}, 1e6)'],
      HostConfig: { NetworkMode: name },
    });
    made.push(container.id);
    await container.start();
  };
  const start = performance.now();
  await Promise.all(Array.from({ length: nodes }, startOne));
  const ms = performance.now() - start;
  await close();
  return ms;
}
