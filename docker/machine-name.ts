import type { ContainerCreateOptions } from 'dockerode';
import type { Engine } from './engine.ts';

/**
 * Gives a container the name `host.docker.internal`, which only Docker Desktop has by itself. A site finds a home on the
 * same machine by it. An engine without its default bridge would refuse to start a container with that name.
 */
export async function withMachineName<T extends ContainerCreateOptions>(engine: Engine, options: T): Promise<T> {
  const bridge = await engine
    .getNetwork('bridge')
    .inspect()
    .catch(() => undefined);
  if (bridge === undefined) return options;
  return { ...options, HostConfig: { ...options.HostConfig, ExtraHosts: ['host.docker.internal:host-gateway'] } };
}
