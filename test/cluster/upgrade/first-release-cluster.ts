import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { ensureOwnBase } from '../../../docker/base-image.ts';
import { connectEngine } from '../../../docker/engine.ts';
import { firstRelease } from '../first-release/program.ts';
import { StrictLoad, type Tally } from './strict-load.ts';

const presentCli = fileURLToPath(new URL('../../../dist/cli.mjs', import.meta.url));
const nodesCount = 5;
const agentsCount = 50;
const tasksPerSecond = 100;

export interface Place {
  kind: 'docker' | 'processes';
  name: string;
  /** Takes the state directory. */
  directory: string;
  portFirst: number;
}

/** Five nodes with fifty agents, as the command line of the first release makes them. */
export class FirstReleaseCluster {
  readonly #place: Place;

  constructor(place: Place) {
    this.#place = place;
  }

  async up(): Promise<void> {
    const { kind, portFirst } = this.#place;
    const first = join(await firstRelease(), 'dist', 'cli.mjs');
    // That release has no "--pull never", and asks no registry for a base that the engine has.
    const base = kind === 'docker' ? ['--base', await ensureOwnBase(await connectEngine())] : [];
    await this.#run(first, ['up', `${nodesCount}`, `--${kind}`, '--port', `${portFirst}`, '--timeout', '240', ...base]);
    await this.#run(first, ['deploy', 'trading', '--count', `${agentsCount}`, '--timeout', '240']);
    await this.conclave('nodes', 'wait', '--timeout', '240');
  }

  /** Runs the present command line, and returns its JSON. */
  conclave<T>(...args: string[]): Promise<T> {
    return this.#run(presentCli, args) as Promise<T>;
  }

  /** Runs `upgrade-nodes` while all agents get tasks. */
  async upgradeUnderLoad(...args: string[]): Promise<Tally & { tookMs: number }> {
    // The first release lists no tokens.
    const { token } = await this.conclave<{ token: string }>('token', '--unsafe-irrevocable');
    const { agents } = await this.conclave<{ agents: { id: string }[] }>('agents');
    const admins = Array.from({ length: nodesCount }, (_, at) => `http://127.0.0.1:${this.#place.portFirst + at}`);
    const ids = agents.map(({ id }) => id);
    const load = new StrictLoad(admins, token, ids, tasksPerSecond);
    const startedMs = performance.now();
    try {
      await this.conclave('upgrade-nodes', '--unsafe-mixed-releases', '--pull', 'never', '--timeout', '240', ...args);
      const tookMs = performance.now() - startedMs;
      return { ...(await load.end()), tookMs };
    } finally {
      await load.end();
    }
  }

  async #run(cli: string, args: readonly string[]): Promise<unknown> {
    const { name, directory } = this.#place;
    const options = { env: { ...process.env, CONCLAVE_HOME: directory }, maxBuffer: 64 * 1024 * 1024 };
    const { stdout } = await promisify(execFile)(process.execPath, [cli, ...args, '--name', name, '--json'], options);
    return JSON.parse(stdout);
  }
}
