import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { otherBuild } from './programs.ts';
import { StrictLoad, type Tally } from './strict-load.ts';

const usualSize = { nodes: 5, agents: 50, tasksPerSecond: 100 };

export interface Place {
  kind: 'docker' | 'processes';
  name: string;
  /** Takes the state directory. */
  directory: string;
  portFirst: number;
  /** The built program. */
  dist: string;
}

/** A cluster with agents, for rolling upgrades between two builds of one program. */
export class LoadedCluster {
  readonly #place: Place;
  readonly #size: typeof usualSize;

  constructor(place: Place, size = usualSize) {
    this.#place = place;
    this.#size = size;
  }

  /** Returns the directory of the second build. */
  async up(): Promise<string> {
    const { kind, portFirst, directory, dist } = this.#place;
    await this.conclave(
      'up',
      `${this.#size.nodes}`,
      `--${kind}`,
      '--port',
      `${portFirst}`,
      '--pull',
      'never',
      '--timeout',
      '240',
    );
    await this.conclave('deploy', 'trading', '--count', `${this.#size.agents}`, '--timeout', '240');
    await this.conclave('nodes', 'wait', '--timeout', '240');
    return otherBuild(join(directory, 'other-build'), 'b', dist);
  }

  /** Runs the command line, and returns its JSON. */
  async conclave<T>(...args: string[]): Promise<T> {
    const { name, directory, dist } = this.#place;
    const words = [join(dist, 'cli.mjs'), ...args, '--name', name, '--json'];
    const options = { env: { ...process.env, CONCLAVE_HOME: directory }, maxBuffer: 64 * 1024 * 1024 };
    return JSON.parse((await promisify(execFile)(process.execPath, words, options)).stdout);
  }

  /** Runs `upgrade-nodes` while all agents get tasks. */
  async upgradeUnderLoad(...args: string[]): Promise<Tally & { tookMs: number }> {
    const { token } = await this.conclave<{ token: string }>('token');
    const { agents } = await this.conclave<{ agents: { id: string }[] }>('agents');
    const admins = Array.from(
      { length: this.#size.nodes },
      (_, at) => `http://127.0.0.1:${this.#place.portFirst + at}`,
    );
    const ids = agents.map(({ id }) => id);
    const load = new StrictLoad(admins, token, ids, this.#size.tasksPerSecond);
    const startedMs = performance.now();
    try {
      await this.conclave('upgrade-nodes', '--pull', 'never', '--timeout', '240', ...args);
      const tookMs = performance.now() - startedMs;
      return { ...(await load.end()), tookMs };
    } finally {
      await load.end();
    }
  }
}
