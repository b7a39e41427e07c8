import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { assert, onTestFinished, vi } from 'vitest';
import { containerNameOf } from '../../../docker/container.ts';
import type { Engine } from '../../../docker/engine.ts';
import type { StatusJson } from '../../../node/cli/commands/status.ts';
import { openFleet } from '../../../node/cli/local-cluster/fleet.ts';
import { signToken } from '../../../node/cli/local-cluster/token.ts';
import { startConclave } from '../access/hosts.ts';

export const pollOptions = { timeout: 180_000, interval: 100 };

/** Prints those of the `host:port` in its arguments that accept a connection within two seconds. */
const knock = `for (const to of process.argv.slice(1))
  require('node:net').connect(to.split(':')[1], to.split(':')[0], () => console.log(to)).on('error', () => {});
setTimeout(() => setImmediate(() => process.exit()), 2000)`;

/** A cluster in containers as its owner sees it: by the command line, the API and the engine. */
export class OwnedCluster {
  readonly name: string;
  readonly port: number;
  readonly #engine: Engine;
  readonly #directory: string;
  /** The numbers of the nodes that have not been killed. */
  #alive: number[];
  #token: Promise<string> | undefined;

  constructor(engine: Engine, directory: string, name: string, port: number, count: number) {
    this.name = name;
    this.port = port;
    this.#engine = engine;
    this.#directory = directory;
    this.#alive = Array.from({ length: count }, (_, at) => at + 1);
    onTestFinished(async () => void (await (await openFleet({ name, home: join(directory, name) })).fleet.down()));
  }

  /** The options with which a command starts this cluster. */
  get startOptions(): string[] {
    return ['--docker', '--pull', 'never', '--port', String(this.port), '--timeout', '300'];
  }

  get admin(): string {
    return `http://127.0.0.1:${this.port + (this.#alive[0] ?? 1) - 1}`;
  }

  /** Runs a command that has to succeed, and returns its output. */
  async conclave(args: readonly string[], variables: Record<string, string> = {}): Promise<string> {
    const docker = Object.entries(process.env).filter(([name]) => /^(DOCKER_|HOME$)/.test(name));
    const all = { ...Object.fromEntries(docker), ...variables };
    const { code, out, err } = await startConclave(this.#directory, [...args, '--name', this.name], '', all).ended;
    assert.equal(code, 0, `conclave ${args[0]} at ${this.name}: ${err}`);
    return out;
  }

  async send(method: string, path: string, body?: object, key?: string) {
    this.#token ??= signToken(join(this.#directory, this.name));
    const answer = await fetch(`${this.admin}/api/v1/cluster${path}`, {
      method,
      headers: {
        authorization: `Bearer ${await this.#token}`,
        ...(body && { 'content-type': 'application/json' }),
        ...(key && { 'idempotency-key': key }),
      },
      ...(body && { body: JSON.stringify(body) }),
    });
    return { status: answer.status, body: await answer.json() };
  }

  /** Sends a request again while its outcome is open, as a client has to. Resolves with the body of the success. */
  async insist(method: string, path: string, body?: object, key?: string) {
    for (const untilMs = performance.now() + pollOptions.timeout; ; await delay(pollOptions.interval)) {
      const answer = await this.send(method, path, body, key).catch(() => ({ status: 503, body: 'no answer' }));
      if (answer.status < 300) return answer.body;
      if (answer.status < 503 || performance.now() > untilMs)
        throw new Error(`${method} ${path} at ${this.name}: ${answer.status} ${JSON.stringify(answer.body)}`);
    }
  }

  get(path: string) {
    return this.insist('GET', `${path}${path.includes('?') ? '' : '?consistency=leader'}`);
  }

  /** The number of the node that leads. */
  async leader(): Promise<number> {
    const { leader } = (await this.get('/status')) as StatusJson;
    return Number(leader?.name.slice('node-'.length));
  }

  async kill(number: number): Promise<void> {
    this.#alive = this.#alive.filter((one) => one !== number);
    await this.#container(number).kill();
  }

  #container(number: number) {
    return this.#engine.getContainer(containerNameOf(this.name, number));
  }

  /** What the engine knows of each node's container. */
  inspect() {
    return Promise.all(this.#alive.map((number) => this.#container(number).inspect()));
  }

  /** Those of the `host:port` to which the first node's container can connect. */
  async reaches(targets: readonly string[]): Promise<string[]> {
    const Cmd = ['/usr/local/bin/node', '-e', knock, ...targets];
    const exec = await this.#container(this.#alive[0] ?? 1).exec({ Cmd, AttachStdout: true, Tty: true });
    const output = await text(await exec.start({ Tty: true }));
    return targets.filter((target) => output.includes(target));
  }
}

/** Gives one agent a task after the other, each until it is acknowledged. The agent's answer counts the tasks. */
export class Ticker {
  acknowledged = 0;
  readonly #running: Promise<void>;
  #problem: unknown;
  #isOver = false;

  constructor(at: OwnedCluster, agent: string) {
    this.#running = this.#run(at, agent).catch((error: unknown) => void (this.#problem = error));
    onTestFinished(() => void (this.#isOver = true));
  }

  async #run(at: OwnedCluster, agent: string): Promise<void> {
    for (let count = 1; !this.#isOver; count++) {
      const task = { id: `tick-${count}`, payload: { symbol: 'MSFT', price: count } };
      const { result } = await at.insist('POST', `/agents/${agent}/tasks`, task);
      assert.equal(result.count, count, `the count after task ${count} of ${agent}`);
      this.acknowledged = count;
      await delay(2 * pollOptions.interval);
    }
  }

  /** Resolves when a task that was sent after this call is acknowledged. */
  async goesOn(): Promise<void> {
    const before = this.acknowledged;
    await vi.waitUntil(() => this.#problem !== undefined || this.acknowledged > before + 1, pollOptions);
    if (this.#problem !== undefined) throw this.#problem;
  }

  /** Resolves with the number of acknowledged tasks. */
  async end(): Promise<number> {
    await this.goesOn();
    this.#isOver = true;
    await this.#running;
    if (this.#problem !== undefined) throw this.#problem;
    return this.acknowledged;
  }
}
