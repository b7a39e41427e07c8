import { freePortsFrom } from '../../cluster.ts';
import { commandLineIn, withDockerGateway } from '../../commands.ts';
import type { Bench, Figure, Measured } from '../../figure.ts';
import { sized } from '../../size.ts';

const founders = sized(3, 1);
const repetitions = sized(7, 1);

/** Time from the start of `conclave join --processes` until it ends, which it does when the node is an active member. */
export const joinProcess: Figure = {
  name: 'join_ms',
  unit: 'ms',
  measure: (bench) => measureJoins(bench, '127.0.0.1', '--processes'),
};

/** The same with a container. The nodes meet at this machine's address in a Docker network. */
export const joinContainer: Figure = {
  name: 'join_container_ms',
  unit: 'ms',
  measure: (bench) => withDockerGateway(bench, 'lan', (host) => measureJoins(bench, host, '--docker')),
};

async function measureJoins(bench: Bench, host: string, kind: '--processes' | '--docker'): Promise<Measured> {
  const conclave = commandLineIn(bench, `hosts${kind}`);
  const hostsMax = founders + repetitions + 1;
  const portFirst = await freePortsFrom(2 * hostsMax);
  const portsOf = (at: number) => [
    '--port',
    `${portFirst + at}`,
    '--join-address',
    `${host}:${portFirst + hostsMax + at}`,
  ];
  const endCluster = bench.scratch.defer(() => conclave('first', 'down', '--volumes', '--yes'));
  await conclave('first', 'up', String(founders), '--processes', ...portsOf(0));
  const values: number[] = [];
  // The first host is not measured and stays: it builds the image, which "down" keeps while a container has it.
  const ends: (() => Promise<void>)[] = [];
  for (let i = 0; i <= repetitions; i++) {
    bench.signal.throwIfAborted();
    const name = `guest-${i}`;
    const { text } = JSON.parse(await conclave('first', 'invite', '--no-vote', '--json')) as { text: string };
    const end = bench.scratch.defer(() => conclave(name, 'down', '--volumes', '--yes'));
    ends.push(end);
    const start = performance.now();
    await conclave(name, 'join', text, kind, '--node-name', name, ...portsOf(founders + i));
    const ms = performance.now() - start;
    if (i === 0) continue;
    values.push(ms);
    bench.say(`${i} of ${repetitions}: ${ms.toFixed(0)} ms`);
    await end();
    await conclave('first', 'nodes', 'remove', name);
  }
  for (const end of [...ends, endCluster]) await end();
  return { values };
}
