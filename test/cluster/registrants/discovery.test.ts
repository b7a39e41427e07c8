import { expect, onTestFinished, test, vi } from 'vitest';
import type { Container } from '../../../docker/engine.ts';
import { connectEngine } from '../../../docker/engine.ts';
import type { DiscoveryView } from '../../../node/features/registrants/discovery.ts';
import type { FullAgent } from '../../../node/http/json/views.ts';
import { dockerAvailable } from '../../docker-engine.ts';
import { createOffered, type OfferedContainer } from '../../features/registrants/host/discovery/offered-container.ts';
import { nodeImage } from '../../host/containers/container-image.ts';
import { Testbed } from '../harness/testbed.ts';

const scannedPort = 8123;

/** A Docker network of this test, and a way to start containers on it. */
async function openNetwork() {
  const engine = await connectEngine();
  const image = await nodeImage();
  const name = `conclave-discovery-${process.pid}`;
  const network = await engine.createNetwork({ Name: name, Internal: true });
  const containers: Container[] = [];
  onTestFinished(async () => {
    await Promise.all(containers.map((container) => container.remove({ force: true })));
    await network.remove();
  });
  const start = async (short: string, more: Partial<OfferedContainer> = {}): Promise<Container> => {
    const container = await createOffered(engine, { image, network: name, name: `${name}-${short}`, ...more });
    containers.push(container);
    await container.start();
    return container;
  };
  const [first] = String((await network.inspect()).IPAM?.Config?.[0]?.Subnet).split('/');
  return { name, start, firstAddresses: `${first}/29` };
}

test.skipIf(!(await dockerAvailable()))(
  'containers are found by events and by a scan, run an agent, and lose it when they end (needs Docker)',
  async () => {
    const { name, start, firstAddresses } = await openNetwork();
    vi.stubEnv('CONCLAVE_DISCOVERY_SCAN', `${firstAddresses}:${scannedPort}`);
    onTestFinished(() => void vi.unstubAllEnvs());
    const [before] = await Promise.all([
      start('before', { variables: ['CONCLAVE_AGENT_SECRET=a-secret-of-this-test'] }),
      start('plain', { labels: { password: 'hidden' }, variables: [`AGENT_PORT=${scannedPort}`] }),
      start('web', { health: { status: 'ok' } }),
    ]);
    const story = async (testbed: Testbed): Promise<void> => {
      await testbed.up(1);
      const get = async <T>(path: string) => (await testbed.call(testbed.nodes[0]?.admin ?? '', path)).body as T;
      const found = async () => (await get<DiscoveryView>('/discovery')).found;
      const named = async (short: string) => (await found()).find((one) => one.name === `${name}-${short}`);
      const usable = async () => (await found()).filter((one) => one.usable);
      await start('later');
      await testbed.until('three are usable', async () => (await usable()).length === 3);

      expect(await named('later')).toMatchObject({ capabilities: ['counting'], resources: { memory_limit: 2 ** 28 } });
      expect(await named('plain')).toMatchObject({ reason: 'it lacks the label autogen.agent.capable=true' });
      expect((await named('web'))?.reason).toContain('lists no "capabilities"');
      expect((await usable()).map(({ url }) => url?.split(':')[2])).toContain(`${scannedPort}`);
      expect(JSON.stringify([await found(), await get('/registrants')])).not.toMatch(/hidden|a-secret/);

      const deployment = { agent_type: 'count', runtime: 'remote', preferred_container: `${name}-before` };
      await testbed.ask('POST', '/agents/deploy', deployment);
      const count = (id: string) => testbed.ask('POST', '/agents/count-1/tasks', { id, payload: {} });
      const containerOf = async () => (await get<FullAgent>('/agents/count-1')).container_name;
      expect(await count('a')).toMatchObject({ result: 1 });
      expect(await containerOf()).toBe(`${name}-before`);
      await before.kill();
      expect(await count('b')).toMatchObject({ result: 2 });
      expect(await containerOf()).not.toBe(`${name}-before`);
      await testbed.until('the ended container is deregistered', async () => {
        return !JSON.stringify(await get('/registrants')).includes(`${name}-before`);
      });
      // The engine's event has done that, not the end of the lease.
      expect(await testbed.fleet.logs('node-1')).not.toContain('registrantInactive');
    };
    await Testbed.with('docker', story, { programs: { discover: [name] } });
  },
);
