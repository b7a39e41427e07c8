import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { createDockerFleet, type DockerFleet } from '../../../docker/docker-fleet.ts';
import type { Fleet, FleetNode } from '../../../docker/fleet.ts';
import type { AgentPrograms } from '../../../docker/upgrade/node-setup.ts';
import type { StatusJson } from '../../../node/cli/commands/status.ts';
import { bringUp } from '../../../node/cli/local-cluster/bring-up.ts';
import { type Home, openHome } from '../../../node/cli/local-cluster/home.ts';
import { createProcessFleet } from '../../../node/cli/local-cluster/process-fleet.ts';
import { signToken } from '../../../node/cli/local-cluster/token.ts';
import { freePorts } from '../../ports.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const pollMs = 100;
/** A large cluster is polled less often: its answers are longer, and its nodes have less of the machine. */
const pollMsPerNode = 20;
/** Number of nodes that are asked at the same time who leads. */
const askedTogether = 5;
/** The number of nodes in the largest cluster of a test. */
const portsMax = 40;
/** A busy machine stalls for seconds, and a node loads its routes with the first request. */
const answerWithinMs = 30_000;
/** Time after which `ask` turns to the next node, because this one may be paused. */
const attemptMs = 15_000;

export interface TestbedOptions {
  programs?: AgentPrograms;
  /** Docker only: the base of the nodes' image. */
  base?: string;
  /** Fills the state directory before the first start, for nodes whose admin ports begin with this one. */
  fill?: (directory: string, portFirst: number) => Promise<void>;
}

/** Name of the leader. */
export async function leaderOf(testbed: Testbed): Promise<string> {
  return (await testbed.status()).leader?.name ?? '';
}

/** A real cluster for one test: a name, a state directory and ports that nothing else uses. */
export class Testbed {
  readonly fleet: Fleet | DockerFleet;
  readonly home: Home;
  readonly #directory: string;
  token = '';
  nodes: FleetNode[] = [];
  /** Admin address of the node that led last; empty at first. */
  #leader = '';

  private constructor(fleet: Fleet | DockerFleet, home: Home, directory: string) {
    this.fleet = fleet;
    this.home = home;
    this.#directory = directory;
  }

  static async open(kind: 'docker' | 'processes', { programs, base, fill }: TestbedOptions = {}): Promise<Testbed> {
    const directory = await mkdtemp(join(tmpdir(), 'conclave-test-'));
    const name = `test-${process.pid}-${Math.floor(performance.now())}`;
    const home = openHome(join(directory, name));
    const distDirectory = join(root, 'dist');
    const portFirst = await freePorts(portsMax);
    await fill?.(home.directory, portFirst);
    const shared = { name, home, distDirectory, portFirst, programs };
    const dockerfile = join(root, 'docker', 'Dockerfile');
    const fleet =
      kind === 'docker'
        ? await createDockerFleet({ ...shared, dockerfile, base, pull: 'never' })
        : createProcessFleet(shared);
    return new Testbed(fleet, home, directory);
  }

  async up(count: number): Promise<StatusJson> {
    const { nodes, status } = await bringUp({ fleet: this.fleet, home: this.home, count, timeoutMs: 240_000 });
    this.nodes = nodes;
    this.#leader = status.leader?.admin ?? '';
    this.token = await signToken(this.home);
    return this.status();
  }

  /**
   * Sets the timeout profile `busy`, for a test that needs its leader and hosts to stay. With `lan`, a node that a busy machine
   * stalls for a second or two is declared dead. A killed node is still noticed by its closed connections.
   */
  async tolerateStalls(): Promise<void> {
    await this.ask('PUT', '/timeouts', { profile: 'busy' });
  }

  async close(): Promise<void> {
    await this.fleet.down();
    await rm(this.#directory, { recursive: true, force: true });
  }

  /** Runs a test; if it fails, prints the last output of every node before the failure. */
  static async with(
    kind: 'docker' | 'processes',
    story: (testbed: Testbed) => Promise<void>,
    options: TestbedOptions = {},
  ): Promise<void> {
    const testbed = await Testbed.open(kind, options);
    try {
      await story(testbed);
    } catch (error) {
      for (const { name, state } of await testbed.fleet.list()) {
        process.stdout.write(`--- ${name} (${state})\n${await testbed.fleet.logs(name, 30)}\n`);
      }
      throw error;
    } finally {
      await testbed.close();
    }
  }

  /** Runs the command line for this cluster. */
  conclave(...args: string[]): Promise<{ code: number; out: string; err: string }> {
    const words = [join(root, 'dist', 'cli.mjs'), '--name', this.fleet.name, ...args];
    const env = { ...process.env, CONCLAVE_HOME: this.#directory };
    return new Promise((resolve) =>
      execFile(process.execPath, words, { env }, (error, out, err) =>
        resolve({ code: Number(error?.code ?? 0), out, err }),
      ),
    );
  }

  get docker(): DockerFleet {
    if (this.fleet.kind !== 'docker') throw new Error('this testbed has no containers');
    return this.fleet as DockerFleet;
  }

  /** One request to one node; rejects if the node does not answer in time. */
  async call(
    admin: string,
    path: string,
    body?: unknown,
    timeoutMs = answerWithinMs,
    method = body === undefined ? 'GET' : 'POST',
    headers: Record<string, string> = {},
  ): Promise<{ status: number; body: unknown }> {
    const answer = await fetch(`${admin}/api/v1/cluster${path}`, {
      method,
      headers: {
        ...headers,
        authorization: `Bearer ${this.token}`,
        ...(body !== undefined && { 'content-type': 'application/json' }),
      },
      signal: AbortSignal.timeout(timeoutMs),
      ...(body !== undefined && { body: JSON.stringify(body) }),
    });
    return { status: answer.status, body: await answer.json() };
  }

  /**
   * Asks one node after the other until one succeeds; rejects with the last answer. Only for requests that may be
   * repeated.
   */
  async ask(method: 'POST' | 'PUT' | 'DELETE', path: string, body?: unknown, withinMs = 90_000): Promise<unknown> {
    const deadlineMs = performance.now() + withinMs;
    // A deployment that took longer than one try must not create its agents twice.
    const headers = path === '/agents/deploy' ? { 'idempotency-key': randomUUID() } : undefined;
    let last: unknown;
    for (let turn = 0; performance.now() < deadlineMs; turn++) {
      const { admin } = this.nodes[turn % this.nodes.length] as FleetNode;
      try {
        const answer = await this.call(admin, path, body, Math.min(attemptMs, withinMs), method, headers);
        if (answer.status >= 200 && answer.status < 300) return answer.body;
        last = answer.body;
        if (answer.status < 500 && answer.status !== 429) break;
      } catch (error) {
        last = String(error);
      }
      await delay(pollMs);
    }
    throw new Error(`${method} ${path}: ${JSON.stringify(last)}`);
  }

  /** The status from the leader, because a follower or a restarted node may not have applied the whole log yet. */
  async status(): Promise<StatusJson> {
    let status: StatusJson | undefined;
    await this.until('a leader tells its status', async () => {
      // The last leader is asked alone, then a few nodes at a time: the answers of all would keep the machine busy.
      status = await this.#leadersStatus([this.#leader]);
      const admins = this.nodes.map(({ admin }) => admin);
      while (status === undefined && admins.length > 0)
        status = await this.#leadersStatus(admins.splice(0, askedTogether));
      return status !== undefined;
    });
    this.#leader = status?.leader?.admin ?? '';
    return status as StatusJson;
  }

  async #leadersStatus(admins: readonly string[]): Promise<StatusJson | undefined> {
    const asked = admins.filter((admin) => admin !== '').map((admin) => this.call(admin, '/status', undefined, 2_000));
    const answers = (await Promise.allSettled(asked)).filter((answer) => answer.status === 'fulfilled');
    return answers
      .map(({ value }) => value.body as StatusJson)
      .find((seen) => seen.mode === 'quorum' && seen.leader?.id === seen.self);
  }

  /** Waits for a condition, never for a duration; a failure has the condition's name. */
  async until(what: string, condition: () => Promise<boolean>, withinMs = 120_000): Promise<void> {
    const deadlineMs = performance.now() + withinMs;
    while (!(await condition())) {
      if (performance.now() > deadlineMs) throw new Error(`after ${withinMs} ms still not: ${what}`);
      await delay(Math.max(pollMs, pollMsPerNode * this.nodes.length));
    }
  }
}
