import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createDockerFleet } from '../../docker/docker-fleet.ts';
import { connectEngine } from '../../docker/engine.ts';
import { openHome } from '../../node/cli/local-cluster/home.ts';
import { freePorts } from '../ports.ts';
import { type Asked, EngineImitation, type FakeContainer } from './engine-imitation.ts';
import { makeStandIn, type StandIn } from './stand-in.ts';

let standIn: StandIn;
let imitation: EngineImitation;
let socketPath: string;

interface HostConfig {
  GroupAdd?: string[];
  Mounts: { Type: string; Source: string }[];
}
const hostOf = ({ config }: FakeContainer): HostConfig => config.HostConfig as unknown as HostConfig;
const socketOf = (container: FakeContainer) => hostOf(container).Mounts.find(({ Type }) => Type === 'bind')?.Source;

/** What containers that test a socket find out about it, by its path on the engine's machine. */
function socketsAre(found: Record<string, object>): void {
  imitation.settings.run = (container) => {
    if (!('Entrypoint' in container.config)) return undefined;
    const answer = found[socketOf(container) ?? ''];
    return { output: answer === undefined ? 'Error: no such file\n' : `${JSON.stringify(answer)}\n`, exitCode: 0 };
  };
}

async function up(containers: string[] | undefined) {
  const engine = await connectEngine({ DOCKER_HOST: `unix://${socketPath}` });
  const home = openHome(join(standIn.directory, 'home'));
  const portFirst = await freePorts();
  const programs = { containers };
  const fleet = await createDockerFleet({ ...standIn, name: 'c', home, portFirst, programs, base: 'any:1', engine });
  return fleet.up(1);
}

beforeEach(async () => {
  standIn = await makeStandIn();
  socketPath = join(standIn.directory, 'docker.sock');
  imitation = new EngineImitation();
  imitation.addImage('any:1');
  await imitation.listen(socketPath);
});
afterEach(async () => {
  await imitation.close();
  await standIn.remove();
});

describe('the engine for nodes that run agents in containers', () => {
  it('the socket of rootless Docker is that of its user, with group 0 in containers', async () => {
    const why =
      'Running in rootless-mode without cgroups. To enable cgroups in rootless-mode, you need to boot the system in cgroup v2 mode.';
    const limits = { MemoryLimit: false, PidsLimit: false, CpuCfsQuota: false };
    imitation.settings.info = { ID: 'imitation', CgroupDriver: 'none', ...limits, Warnings: [`WARNING: ${why}`] };
    socketsAre({ [socketPath]: { gid: 0, id: 'imitation' } });
    const { notices } = await up(['talk:1']);
    const text =
      'Agents in containers have no limits of memory, processes, processor time: the Docker engine does not enforce them.';
    expect(notices).toEqual([`${text} ${why}`]);
    const [node, ...others] = imitation.containers.values();
    expect(others).toEqual([]);
    expect(node && [hostOf(node).GroupAdd, socketOf(node)]).toEqual([['0'], socketPath]);
  });

  it('the socket in a virtual machine is used, not the one that this binary uses', async () => {
    socketsAre({
      [socketPath]: { gid: 20, problem: 'connect ECONNREFUSED' },
      '/var/run/docker.sock': { gid: 991, id: 'imitation' },
    });
    await up(['talk:1']);
    const [node] = imitation.containers.values();
    expect(node && [hostOf(node).GroupAdd, socketOf(node)]).toEqual([['991'], '/var/run/docker.sock']);
  });

  it('every refused socket is reported with its reason, and nothing is left', async () => {
    socketsAre({ '/var/run/docker.sock': { gid: 0, id: 'another' } });
    await expect(up(['talk:1'])).rejects.toThrow(
      /docker\.sock: Error: no such file; \/var\/run\/docker\.sock: another engine listens there.*Leave "--containers" out/,
    );
    expect(imitation.names).toEqual([]);
  });

  it('no socket is looked for if no node needs it', async () => {
    await up(undefined);
    expect([...imitation.containers.values()].map(socketOf)).toEqual([undefined]);
  });
});

it('a machine without br_netfilter gets an admin network that works without it', async () => {
  const message =
    'cannot restrict inter-container communication or run without the userland proxy: stat /proc/sys/net/bridge/bridge-nf-call-iptables: no such file or directory';
  imitation.settings.refuse = ({ path, body }: Asked) =>
    path === '/networks/create' && body.includes('enable_icc') ? { status: 500, message } : undefined;
  await up(undefined);
  expect([...imitation.networks.keys()]).toEqual(['conclave-c', 'conclave-c.admin']);
});
