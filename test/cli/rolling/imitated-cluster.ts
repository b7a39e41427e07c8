import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Fleet, FleetNode } from '../../../docker/fleet.ts';
import { KeptPrograms } from '../../../docker/upgrade/kept-programs.ts';
import type { Formats, GivenSettings, NodeSetup } from '../../../docker/upgrade/node-setup.ts';
import { protocolVersion } from '../../../node/cli/client/greeting.ts';
import { type Home, openHome } from '../../../node/cli/local-cluster/home.ts';

export const ownFormats: Formats = { wire: protocolVersion, disk: 3, log: 14 };

/** A fleet and the API of its cluster, in memory. It notes what is done to its nodes; `node-1` leads. */
export class ImitatedCluster {
  readonly done: string[] = [];
  readonly setups = new Map<string, NodeSetup>();
  readonly down = new Set<string>();
  readonly drained = new Set<string>();
  agents: object[] = [];
  logVersion = 12;
  given: GivenSettings = { programs: {}, settings: {} };
  /** Agents that a plan finds no other node for, and what each drain waits for. */
  unplaced: object[] = [];
  drainWaitsFor: string[] = [];
  /** Called when a node gets a setup; the node ends if it returns false. */
  onReplace: (setup: NodeSetup) => boolean = () => true;
  /** Called before each answer of the API. */
  onRequest: () => void = () => {};
  readonly home: Home;
  readonly #directory: string;
  readonly #server: Server;

  private constructor(directory: string) {
    this.#directory = directory;
    this.home = openHome(join(directory, 'home'));
    this.#server = createServer(({ method = '', url = '' }, response) => {
      response.end(JSON.stringify(this.#answer(method, url)));
    });
  }

  /** Three nodes that run the build `aaaaaaaaaaaa`. */
  static async open(formats = ownFormats): Promise<ImitatedCluster> {
    const cluster = new ImitatedCluster(await mkdtemp(join(tmpdir(), 'conclave-rolling-')));
    await cluster.home.makeSecrets();
    const build = await new KeptPrograms(cluster.home.directory).keep(await cluster.program('a', formats));
    for (const number of [1, 2, 3]) {
      const name = `node-${number}`;
      cluster.setups.set(name, { name, number, build, formats, programs: {}, settings: {}, https: false, lacking: [] });
    }
    await once(cluster.#server.listen(0, '127.0.0.1'), 'listening');
    return cluster;
  }

  async close(): Promise<void> {
    this.#server.close();
    await rm(this.#directory, { recursive: true, force: true });
  }

  /** Writes a program whose hash repeats one digit; `null`: it notes no formats. */
  async program(digit: string, formats: Formats | null = ownFormats): Promise<string> {
    const directory = join(this.#directory, digit);
    await mkdir(directory, { recursive: true });
    await writeFile(join(directory, 'node.mjs'), '');
    const note = { version: '0.2.0', hash: digit.repeat(64), formats: formats ?? undefined };
    await writeFile(join(directory, 'build.json'), JSON.stringify(note));
    return directory;
  }

  /** The first digit of each node's build. */
  get builds(): string {
    return [...this.setups.values()].map(({ build }) => build?.[0]).join('');
  }

  get fleet(): Fleet {
    const admin = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
    const nodeOf = ({ name, number }: NodeSetup): FleetNode => {
      const state = this.down.has(name) ? 'exited' : 'running';
      return { name, number, state, exitCode: undefined, admin, handle: '', connected: true };
    };
    const fleet: Partial<Fleet> = {
      name: 'c',
      list: async () => [...this.setups.values()].map(nodeOf),
      logs: async () => 'it does not like this',
      stopAll: async () => {
        this.done.push('stop all');
        for (const name of this.setups.keys()) this.down.add(name);
        return [];
      },
      replacer: {
        setups: async () => [...this.setups.values()],
        given: async () => this.given,
        keepProgram: async () => {},
        prepare: async () => {},
        replace: async (setup) => {
          this.done.push(`replace ${setup.name}`);
          this.setups.set(setup.name, setup);
          if (this.onReplace(setup)) this.down.delete(setup.name);
          else this.down.add(setup.name);
        },
      },
    };
    return fleet as Fleet;
  }

  #answer(method: string, url: string): object {
    const [, node] = /\/nodes\/(.+)\/drain/.exec(url) ?? [];
    if (node !== undefined) {
      this.done.push(`${method === 'POST' ? 'drain' : 'undo'} ${node}`);
      this.drained[method === 'POST' ? 'add' : 'delete'](node);
    }
    this.onRequest();
    const drain = { done: this.drainWaitsFor.length === 0, waits_for: this.drainWaitsFor };
    const nodes = ['node-1', 'node-2', 'node-3'].map((name) => ({
      id: name,
      name,
      membership: this.down.has(name) ? 'dead' : 'alive',
      reachable: !this.down.has(name),
      status: this.drained.has(name) ? 'draining' : 'active',
      voter: true,
      program: { build: this.setups.get(name)?.build },
      leader: name === 'node-1',
      drain: this.drained.has(name) ? drain : null,
    }));
    const { agents, unplaced } = this;
    return { mode: 'quorum', leader: {}, log_version: this.logVersion, nodes, agents, unplaced };
  }
}
