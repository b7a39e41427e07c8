import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Client } from '../../client.ts';
import { freePortsFrom } from '../../cluster.ts';
import type { Bench } from '../../figure.ts';
import { isTiny } from '../../size.ts';

const packages = ['@restatedev/restate-server@1.8.1', '@restatedev/restate-sdk@1.17.2'];
const readyWithinMs = 120_000;
/** A new cluster moves the leaders of its partitions while its nodes join. */
const settleMs = 20_000;

/** The same work as the bench's flows. A workflow, like a run, has an id and keeps its result. */
const service = `
import { createServer } from 'node:http2';
import { createEndpointHandler, workflow } from '@restatedev/restate-sdk';
const steps = workflow({ name: 'steps', handlers: { async run(context, count) {
  const times = [];
  for (let i = 0; i < count; i++) {
    const startMs = performance.now();
    await context.run('nothing', () => i);
    times.push(performance.now() - startMs);
  }
  return times.sort((a, b) => a - b)[count >> 1];
} } });
const begun = new Set();
const resume = workflow({ name: 'resume', handlers: { run: (context) => context.run('hold', () => {
  if (begun.has(context.key)) return Date.now();
  begun.add(context.key);
  return new Promise(() => {});
}) } });
createServer(createEndpointHandler({ services: [steps, resume] })).listen(process.argv[2], '127.0.0.1');
`;

/** The directory with Restate's packages, which are too large to be dependencies; undefined without a registry and in a tiny run. */
async function install(bench: Bench): Promise<string | undefined> {
  if (isTiny) return undefined;
  const directory = join(bench.scratch.directory, 'restate');
  if (existsSync(join(directory, 'service.mjs'))) return directory;
  await mkdir(directory, { recursive: true });
  try {
    const words = ['install', '--prefix', directory, '--ignore-scripts', '--no-audit', ...packages];
    await promisify(execFile)('npm', words, { signal: bench.signal });
  } catch (error) {
    bench.say(`Restate cannot be installed, so there is no peer: ${(error as Error).message}`);
    return undefined;
  }
  await writeFile(join(directory, 'service.mjs'), service);
  return directory;
}

const configOf = (ports: readonly number[], at: number): string => `
node-name = "n${at}"
auto-provision = ${at === 0}
default-replication = ${Math.min(2, ports.length)}
disable-telemetry = true
listen-mode = "tcp"
bind-address = "127.0.0.1:${ports[at]}"
advertised-address = "http://127.0.0.1:${ports[at]}"
metadata-client.addresses = ${JSON.stringify(ports.map((port) => `http://127.0.0.1:${port}`))}
admin.bind-address = "127.0.0.1:${(ports[at] ?? 0) + 1}"
ingress.bind-address = "127.0.0.1:${(ports[at] ?? 0) + 2}"
`;

/** Restate's servers on loopback, with their default settings and synced writes, and one process of its SDK. */
export class Restate {
  readonly servers: ChildProcess[] = [];
  readonly #ports: number[];
  readonly #client: Client;

  private constructor(bench: Bench, ports: number[]) {
    this.#ports = ports;
    this.#client = new Client(bench.signal);
  }

  /** Resolves with what `use` does, or with undefined if Restate cannot be installed. */
  static async with<T>(bench: Bench, nodes: number, use: (restate: Restate) => Promise<T>): Promise<T | undefined> {
    const directory = await install(bench);
    if (directory === undefined) return undefined;
    const first = await freePortsFrom(3 * nodes + 1);
    const restate = new Restate(
      bench,
      Array.from({ length: nodes }, (_, at) => first + 1 + 3 * at),
    );
    const env = { ...process.env, RESTATE_LOGGING: 'ERROR' };
    const sdk = spawn(process.execPath, [join(directory, 'service.mjs'), String(first)], { stdio: 'ignore', env });
    const close = bench.scratch.defer(() => [sdk, ...restate.servers].map((child) => child.kill('SIGKILL')));
    const program = join(
      directory,
      `node_modules/@restatedev/restate-server-${process.platform}-${process.arch}/bin/restate-server`,
    );
    for (let at = 0; at < nodes; at++) {
      const cwd = await mkdtemp(join(directory, 'data-'));
      await writeFile(join(cwd, 'restate.toml'), configOf(restate.#ports, at));
      restate.servers.push(spawn(program, ['--config-file', 'restate.toml'], { cwd, stdio: 'ignore' }));
    }
    try {
      if (nodes > 1) await delay(settleMs, undefined, { signal: bench.signal });
      await restate.#register(`http://127.0.0.1:${first}`, bench.signal);
      return await use(restate);
    } catch (error) {
      throw new Error(`Restate is installed and has failed: ${(error as Error).message}`, { cause: error });
    } finally {
      restate.#client.close();
      await close();
    }
  }

  /** Runs a workflow through one of the servers, and resolves with its result. */
  async run(server: number, name: string, id: string, input: unknown, withinMs = readyWithinMs): Promise<number> {
    const port = (this.#ports[server % this.#ports.length] ?? 0) + 2;
    const { status, text } = await this.#client.send(
      'POST',
      `http://127.0.0.1:${port}/${name}/${id}/run`,
      input,
      withinMs,
    );
    if (status === 200) return Number(text);
    // A server that repeats the request at a partition's new leader finds that it has started the workflow itself.
    if (status !== 409) throw new Error(`Restate answered ${status}: ${text.slice(0, 300)}`);
    return this.#client.ask(
      'GET',
      `http://127.0.0.1:${port}/restate/workflow/${name}/${id}/attach`,
      undefined,
      withinMs,
    );
  }

  /** Resolves when every server has run workflows, in most of the partitions. */
  async #register(uri: string, signal: AbortSignal): Promise<void> {
    const deadlineMs = performance.now() + readyWithinMs;
    for (let round = 0; ; round++) {
      try {
        await this.#client.ask('POST', `http://127.0.0.1:${(this.#ports[0] ?? 0) + 1}/deployments`, { uri });
        await Promise.all(
          Array.from({ length: 96 }, (_, at) => this.run(at, 'steps', `ready-${round}-${at}`, 1, 15_000)),
        );
        return;
      } catch (error) {
        if (performance.now() > deadlineMs) throw error;
        await delay(500, undefined, { signal });
      }
    }
  }
}
