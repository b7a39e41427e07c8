import { spawn } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import type { StatusJson } from '../../../node/cli/commands/status.ts';
import { openRequest, readText } from '../../../node/cli/local-cluster/http-request.ts';

const cli = fileURLToPath(new URL('../../../dist/cli.mjs', import.meta.url));
const agentsCount = 4;
const taskPauseMs = 75;
const pollOptions = { timeout: 120_000, interval: 50 };

export interface Ran {
  code: number | null;
  out: string;
  /** Standard error. */
  err: string;
}

/** Starts the command line on the host whose state directories are in `home`. */
export function startConclave(home: string, args: readonly string[], input = '', variables = {}) {
  const { PATH, NODE_COMPILE_CACHE } = process.env;
  const env = { PATH, NODE_COMPILE_CACHE, CONCLAVE_HOME: home, ...variables };
  const child = spawn(process.execPath, [cli, ...args], { env });
  const texts = { out: '', err: '' };
  child.stdout.setEncoding('utf8').on('data', (text) => (texts.out += text));
  child.stderr.setEncoding('utf8').on('data', (text) => (texts.err += text));
  child.stdin.on('error', () => {}).end(input);
  return { child, texts, ended: new Promise<Ran>((done) => child.on('close', (code) => done({ code, ...texts }))) };
}

/** Runs a command that has to succeed, and returns its output. */
export async function succeed(home: string, args: readonly string[], input?: string): Promise<string> {
  const { code, out, err } = await startConclave(home, args, input).ended;
  expect(code, `conclave ${args[0]}: ${err}`).toBe(0);
  return out;
}

/** A cluster of three founders, and the means to add hosts to it. */
export interface Hosts {
  /** Admin addresses of the founders. */
  admins: readonly string[];
  /** Runs a command where the signing key is. */
  conclave(...args: string[]): Promise<string>;
  /** Joins a new host, which has nothing but the line that `invite` printed. Returns its admin address. */
  join(name: string, line: string): Promise<string>;
  /** Ends the node of a host without warning. */
  kill(name: string): Promise<void>;
  hasEnded(name: string): Promise<boolean>;
}

async function call(admin: string, token: string, path: string, body?: object) {
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
  const answer = await openRequest(`${admin}/api/v1/cluster${path}`, {
    headers,
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  });
  return { status: answer.statusCode, body: JSON.parse(await readText(answer)) };
}

/** One client for each agent. It never repeats a request: any answer but the right count is a problem. */
class StrictLoad {
  token: string;
  readonly problems: string[] = [];
  readonly counts = new Map<string, number>();
  readonly #clients: Promise<void>[];
  #isOver = false;

  constructor(admins: readonly string[], token: string, agents: readonly string[]) {
    this.token = token;
    this.#clients = agents.map((agent) =>
      this.#client(admins, agent).catch((error) => void this.problems.push(String(error))),
    );
  }

  async #client(admins: readonly string[], agent: string): Promise<void> {
    for (let count = 1; !this.#isOver; count++) {
      const task = { payload: { symbol: 'MSFT', price: count }, ttl_ms: 60_000 };
      const { status, body } = await call(
        admins[count % admins.length] ?? '',
        this.token,
        `/agents/${agent}/tasks`,
        task,
      );
      if (status !== 200 || body.result.count !== count)
        throw new Error(`task ${count} of ${agent}: ${status} ${JSON.stringify(body)}`);
      this.counts.set(agent, count);
      await delay(taskPauseMs);
    }
  }

  async end(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#clients);
  }
}

/** Resolves when every agent has answered a task that was sent after this call. */
async function goesOn({ counts, problems }: StrictLoad): Promise<void> {
  const before = new Map(counts);
  const hasGoneOn = () => [...counts].filter(([agent, count]) => count > (before.get(agent) ?? 0) + 1).length;
  await expect.poll(() => problems.length > 0 || hasGoneOn() === agentsCount, pollOptions).toBe(true);
  expect(problems).toEqual([]);
}

/** Two hosts join, one is replaced, both keys change, and one host is removed, while clients send tasks. */
export async function changeHostsUnderLoad(hosts: Hosts): Promise<void> {
  const { admins, conclave } = hosts;
  const [first = ''] = admins;
  // With the profile `lan`, a node that the machine stalls is declared dead, and a move to it fails.
  await conclave('timeouts', 'busy');
  const oldToken = (await conclave('token')).trim();
  const deployment = { agent_type: 'trading', count: agentsCount, deployment_strategy: 'round_robin' };
  const agents = (await call(first, oldToken, '/agents/deploy', deployment)).body.agents.map(
    ({ id }: { id: string }) => id,
  );
  const load = new StrictLoad(admins, oldToken, agents);
  const status = async (): Promise<StatusJson> => (await call(first, load.token, '/status?consistency=leader')).body;
  const activeNodes = async () => (await status()).nodes.filter((node) => node.status === 'active');
  const moveTo = (name: string, agent: string) => conclave('migrate', agent, name, '--wait');
  try {
    const line = await conclave('invite', '--expires', '1h', '--uses', '2', '--site', 'eu', '--label', 'disk=ssd');
    const [, third] = await Promise.all([hosts.join('host-2', line), hosts.join('host-3', line)]);
    const joined = { site: 'eu', labels: { disk: 'ssd' } };
    expect((await activeNodes()).filter(({ name }) => name.startsWith('host-'))).toMatchObject([joined, joined]);
    await Promise.all([moveTo('host-2', agents[0]), moveTo('host-3', agents[1])]);
    await goesOn(load);

    await hosts.kill('host-2');
    await conclave('nodes', 'remove', 'host-2');
    const second = await hosts.join('host-2', await conclave('invite', '--no-vote'));
    await moveTo('host-2', agents[0]);
    await goesOn(load);

    const before = JSON.parse(await conclave('keys', '--json'));
    const after = JSON.parse(await conclave('keys', 'rotate', '--json'));
    for (const kind of ['network', 'signing'])
      expect(after[kind].at(-1).generation).toBeGreaterThan(before[kind].at(-1).generation);
    load.token = (await conclave('token')).trim();
    await goesOn(load);
    await conclave('keys', 'retire', 'signing');
    for (const admin of [second, third]) {
      expect((await call(admin, load.token, '/status')).status).toBe(200);
      await expect.poll(async () => (await call(admin, oldToken, '/status')).status, pollOptions).toBe(401);
    }

    await conclave('nodes', 'remove', 'host-3');
    await expect.poll(() => hosts.hasEnded('host-3'), pollOptions).toBe(true);
    await goesOn(load);
    const left = await activeNodes();
    expect(left.map(({ name }) => name).sort()).toEqual(['host-2', 'node-1', 'node-2', 'node-3']);
    expect(left.find(({ name }) => name === 'host-2')).toMatchObject({ voter: false, site: 'default' });
  } finally {
    await load.end();
  }
  expect(load.problems).toEqual([]);
  for (const [agent, count] of load.counts)
    expect((await call(first, load.token, `/agents/${agent}/state`)).body.state.MSFT.count, agent).toBe(count);
}
