import { freePortsFrom } from '../../cluster.ts';
import { commandLineIn, withDockerGateway } from '../../commands.ts';
import type { Bench, Figure, Measured } from '../../figure.ts';
import { sized } from '../../size.ts';

const nodes = sized(3, 1);
const repetitions = sized(5, 1);

/**
 * Time from the start of `conclave site join --processes` where there is no cluster, until home has deployed an agent to
 * the new site of three nodes and has its answer to a task. All three steps are commands.
 */
export const siteJoin: Figure = {
  name: 'site_join_s',
  unit: 's',
  measure: (bench) => measureJoins(bench, '127.0.0.1', '--processes'),
};

/** The same with a site in containers. It reaches home at this machine's address in a Docker network. */
export const siteJoinContainer: Figure = {
  name: 'site_join_container_s',
  unit: 's',
  measure: (bench) => withDockerGateway(bench, 'sites', (host) => measureJoins(bench, host, '--docker')),
};

async function measureJoins(bench: Bench, host: string, kind: '--processes' | '--docker'): Promise<Measured> {
  const conclave = commandLineIn(bench, `sites${kind}`, { CONCLAVE_SITE_PROXY: 'off' });
  const port = await freePortsFrom(3 * nodes + 1);
  const endHome = bench.scratch.defer(() => conclave('home', 'down', '--volumes', '--yes'));
  await conclave(
    'home',
    'up',
    `${nodes}`,
    '--processes',
    '--port',
    `${port}`,
    '--site-address',
    `${host}:${port + nodes}`,
  );
  // It builds the image, which "down" keeps while a container has it.
  const endKeeper = bench.scratch.defer(() => conclave('keeper', 'down', '--volumes', '--yes'));
  if (kind === '--docker') await conclave('keeper', 'up', '1', kind, '--port', `${port + 3 * nodes}`);
  const values: number[] = [];
  for (let i = 1; i <= repetitions; i++) {
    bench.signal.throwIfAborted();
    const site = `site-${i}`;
    const { text } = JSON.parse(await conclave('home', 'site', 'invite', site, '--json')) as { text: string };
    const end = bench.scratch.defer(() => conclave(site, 'down', '--volumes', '--yes'));
    const start = performance.now();
    await conclave(
      site,
      'site',
      'join',
      text,
      kind,
      '--nodes',
      `${nodes}`,
      '--port',
      `${port + 2 * nodes}`,
      '--code',
      'yes',
    );
    await conclave('home', 'deploy', 'trading', '--at', site);
    await conclave('home', 'task', `${site}:trading-1`, '{"symbol":"MSFT","price":39.81}');
    values.push((performance.now() - start) / 1_000);
    bench.say(`${i} of ${repetitions}: ${values.at(-1)?.toFixed(2)} s`);
    await end();
    await conclave('home', 'site', 'remove', site, '--yes');
  }
  await endKeeper();
  await endHome();
  return { values };
}
