import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { connectEngine, EngineUnreachable } from '../docker/engine.ts';
import type { Bench, Measured } from './figure.ts';

/** `up` needs the package around its program, which the bench's own copy of `dist` lacks. */
const cli = fileURLToPath(new URL('../dist/cli.mjs', import.meta.url));

/** Returns a function that runs the command line for one of this run's clusters, and resolves with its output. */
export function commandLineIn(bench: Bench, directory: string, variables: NodeJS.ProcessEnv = {}) {
  const env = { ...process.env, CONCLAVE_HOME: join(bench.scratch.directory, directory), ...variables };
  return async (cluster: string, ...args: string[]): Promise<string> => {
    const words = [cli, ...args, '--name', `bench-${process.pid}-${cluster}`];
    return (await promisify(execFile)(process.execPath, words, { env })).stdout;
  };
}

/** Measures with an address at which containers reach this machine. Without a Docker engine there are no values. */
export async function withDockerGateway(
  bench: Bench,
  name: string,
  measure: (host: string) => Promise<Measured>,
): Promise<Measured> {
  try {
    const network = await (await connectEngine()).createNetwork({ Name: `conclave-bench-${process.pid}-${name}` });
    bench.scratch.defer(() => network.remove());
    return await measure((await network.inspect()).IPAM?.Config?.[0]?.Gateway ?? '');
  } catch (error) {
    if (!(error instanceof EngineUnreachable)) throw error;
    bench.say(error.message);
    return { values: [] };
  }
}
