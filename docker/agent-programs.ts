import { EndpointError, findEndpoint } from './endpoint.ts';
import { connectEngine, type Engine, EngineUnreachable } from './engine.ts';
import { FleetError } from './fleet.ts';
import { siteAddressName } from './site-port.ts';
import type { AgentPrograms } from './upgrade/node-setup.ts';

export const allAddresses = '0.0.0.0';

/** The option for which the nodes need the engine; undefined if they do not. */
export function engineOption({ containers = [], discover = [] }: AgentPrograms = {}): string | undefined {
  if (containers.length > 0) return '--containers';
  return discover.length > 0 ? '--discover' : undefined;
}

/** Path of the engine's socket in a node's container. /var/run may be a link, and the root file system is read-only. */
const socketInNode = '/run/docker.sock';

/** Access to the Docker engine for the container of a node. */
export interface NodeEngine {
  /** Path of the socket on the engine's machine. */
  socketPath: string;
  /** Id of the group that may use the socket. */
  group: string;
}

/** Finds the engine's socket for nodes that run as processes of this machine. Throws `FleetError`. */
export async function localEngineSocket(option: string): Promise<string> {
  const refused = (reason: string): FleetError =>
    new FleetError(
      `The nodes cannot be given the Docker engine: ${reason}. Nothing was changed. Leave "${option}" out, or use an ` +
        'engine of this machine, with DOCKER_HOST=unix:///var/run/docker.sock.',
    );
  const { host, source } = await findEndpoint().catch((error: Error) => {
    throw error instanceof EndpointError ? refused(error.message) : error;
  });
  if (host.startsWith('unix://')) return host.slice('unix://'.length);
  throw refused(`${host} (${source}) is no socket of this machine`);
}

/** Throws `FleetError` unless an engine has these networks: nodes would watch a mistyped one without a word. */
export async function checkWatchedNetworks(watched: readonly string[], on?: Engine): Promise<void> {
  if (watched.length === 0) return;
  const engine =
    on ??
    (await connectEngine().catch((error: Error) => {
      if (!(error instanceof EngineUnreachable)) throw error;
      throw new FleetError(
        `"--discover" needs a Docker engine (${error.reason}). Nothing was changed. Start one first.`,
      );
    }));
  const names = (await engine.listNetworks()).map(({ Name }) => Name);
  const unknown = watched.find((name) => !names.includes(name));
  if (unknown === undefined) return;
  throw new FleetError(
    `The Docker engine has no network ${JSON.stringify(unknown)}. Nothing was changed. "docker network ls" lists ` +
      'its networks, and "docker network create" makes one.',
  );
}

/** Returns the environment variables that tell a node which interpreters and images it may use. */
export function programVariables(
  { interpreters = [], containers = [], registrantNetworks = [], discover = [], ...ports }: AgentPrograms,
  socketPath = socketInNode,
): Record<string, string> {
  const { earlierApi, expose, siteAddress } = ports;
  return {
    ...(siteAddress && { [siteAddressName]: siteAddress }),
    ...(earlierApi !== undefined && { CONCLAVE_EARLIER_API: earlierApi ? 'on' : 'off' }),
    ...(expose && { CONCLAVE_ADMIN_HOST: allAddresses }),
    ...(interpreters.length > 0 && { CONCLAVE_INTERPRETERS: interpreters.join(',') }),
    ...(containers.length > 0 && { CONCLAVE_CONTAINERS: socketPath, CONCLAVE_CONTAINER_IMAGES: containers.join(',') }),
    ...(registrantNetworks.length > 0 && { CONCLAVE_REGISTRANT_NETWORKS: registrantNetworks.join(',') }),
    ...(discover.length > 0 && {
      CONCLAVE_DISCOVERY_SOCKET: socketPath,
      CONCLAVE_DISCOVERY_NETWORKS: discover.join(','),
    }),
  };
}

/**
 * Returns the mount and the group that give a container's user access to the engine; both are empty without an engine.
 */
export function engineAccess(engine: NodeEngine | undefined) {
  if (engine === undefined) return { mounts: [], hostConfig: {} };
  const mount = { Type: 'bind' as const, Source: engine.socketPath, Target: socketInNode };
  return { mounts: [mount], hostConfig: { GroupAdd: [engine.group] } };
}
