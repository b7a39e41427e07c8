import { execFile } from 'node:child_process';
import { lookup } from 'node:dns/promises';
import { readFile } from 'node:fs/promises';
import { isIPv6 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { promisify } from 'node:util';
import { type Engine, engineStatus } from './engine.ts';
import { FleetError } from './fleet.ts';
import { sshArguments } from './ssh-connection.ts';

/** The address on which the admin ports of nodes are published. */
export interface AdminAddress {
  /** Address on the engine's machine that the ports are bound to, so that no other network sees them. */
  bind: string;
  /** Host under which this program reaches the ports; an IPv6 address has brackets. */
  host: string;
  /** Whether the ports are published on this machine, so that a port in use here is in use there. */
  isThisMachine: boolean;
}

export const ownAddress: AdminAddress = { bind: '127.0.0.1', host: '127.0.0.1', isThisMachine: true };

const sshTimeoutMs = 10_000;

/**
 * Finds the address on which admin ports have to be published so that this program can reach them. The program may run
 * in a container of the engine, such as a dev container or a CI job, and the engine may be on another machine. Throws
 * `FleetError`.
 *
 * Publishing on all addresses would show the ports to other networks, and a tunnel would have to stay open.
 */
export async function findAdminAddress(engine: Engine, ownContainer = findOwnContainer): Promise<AdminAddress> {
  const container = await ownContainer();
  const seen = container === undefined ? undefined : await addressFromInside(engine, container);
  if (seen !== undefined) return seen;
  const { host } = engine.endpoint;
  if (!/^(?:tcp|ssh):/.test(host)) return ownAddress;
  const isSsh = host.startsWith('ssh:');
  const name = isSsh ? await sshHostName(host) : new URL(host.replace(/^tcp/, 'http')).hostname;
  const { address } = await lookup(name.replace(/^\[(.*)\]$/, '$1')).catch((error: Error) => {
    throw new FleetError(
      `The Docker engine at ${host} is on a machine that cannot be reached from here but by ssh (${error.message}), so the ` +
        'admin ports of nodes there would be out of reach. Nothing was changed. Run this command on that machine.',
      69,
    );
  });
  if (address.startsWith('127.') || address === '::1') return { ...ownAddress, isThisMachine: !isSsh };
  const own = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
  if (own.some((one) => one.address === address)) return ownAddress;
  return { bind: address, host: isIPv6(address) ? `[${address}]` : address, isThisMachine: false };
}

/** Returns the id of the container that this program runs in: the engine mounts files from a directory of that name. */
async function findOwnContainer(): Promise<string | undefined> {
  const mounts = await readFile('/proc/self/mountinfo', 'utf8').catch(() => '');
  return /\/containers\/([0-9a-f]{64})\/(?:hostname|hosts|resolv\.conf)/.exec(mounts)?.[1];
}

/** Returns undefined when the engine does not know the container: the engine may run inside that container as well. */
async function addressFromInside(engine: Engine, id: string): Promise<AdminAddress | undefined> {
  const container = await engine
    .getContainer(id)
    .inspect()
    .catch((error: unknown) => {
      if (engineStatus(error) === 404) return undefined;
      throw error;
    });
  if (container === undefined) return undefined;
  const { NetworkMode: mode = '' } = container.HostConfig;
  if (mode === 'host') return ownAddress;
  const [, other] = /^container:(.+)$/.exec(mode) ?? [];
  if (other !== undefined && other !== id) return addressFromInside(engine, other);
  // Docker Desktop publishes ports on the host of its virtual machine, which has this name in containers.
  const { OperatingSystem: system } = (await engine.info()) as { OperatingSystem?: string };
  if (system === 'Docker Desktop') return { ...ownAddress, host: 'host.docker.internal', isThisMachine: false };
  const gateways = Object.values(container.NetworkSettings.Networks).map(({ Gateway }) => Gateway);
  const gateway = gateways.find((one) => one);
  if (gateway !== undefined) return { bind: gateway, host: gateway, isThisMachine: false };
  throw new FleetError(
    'This command runs in a container without a network, so it cannot reach nodes in other containers. Nothing was changed. ' +
      'Run it in a container with a network, such as "--network host", or use "--processes".',
    69,
  );
}

/** Resolves the host with `ssh -G`, because the user's `ssh` settings may map it to another name. */
async function sshHostName(host: string): Promise<string> {
  const asked = promisify(execFile)('ssh', sshArguments(host, '-G'), { timeout: sshTimeoutMs });
  const { stdout } = await asked.catch(() => ({ stdout: '' }));
  return /^hostname (\S+)$/m.exec(stdout)?.[1] ?? new URL(host).hostname;
}
