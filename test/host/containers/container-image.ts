import { ensureOwnBase } from '../../../docker/base-image.ts';
import { connectEngine } from '../../../docker/engine.ts';
import type { ContainerSpec } from '../../../node/agents/model/agent-type.ts';

/** The socket of the tests' engine, if it is local. */
export const engineSocket = /^unix:\/\/(\/.+)$/.exec(process.env['DOCKER_HOST'] ?? '')?.[1] ?? '/var/run/docker.sock';

/** An image with Node and without a shell. */
export async function nodeImage(): Promise<string> {
  return ensureOwnBase(await connectEngine());
}

/** A container in which Node runs a program. */
export const containerOf = (image: string, source: string): ContainerSpec => ({
  image,
  command: ['/usr/local/bin/node', '-e', source],
  memoryMb: 256,
  cpus: 1,
  pids: 64,
});
