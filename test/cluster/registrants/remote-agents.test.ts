import { setTimeout as delay } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { RegistrantAnswer } from '../../../node/features/registrants/http.ts';
import type { FullAgent } from '../../../node/http/json/views.ts';
import { PythonRegistrant, testedProgram } from '../../features/registrants/host/python-registrant.ts';
import { findPython } from '../../python.ts';
import { Testbed } from '../harness/testbed.ts';

const python = findPython();
const agents = ['tally-1', 'tally-2', 'tally-3', 'tally-4'];

/** One client for each agent, which adds 1 again and again. Each answer has to be the sum so far. */
class Clients {
  readonly sums = new Map(agents.map((agent) => [agent, 0]));
  readonly #testbed: Testbed;
  readonly #ended: Promise<unknown>;
  #isOver = false;

  constructor(testbed: Testbed) {
    this.#testbed = testbed;
    this.#ended = Promise.all(agents.map((agent) => this.#work(agent)));
  }

  async #work(agent: string): Promise<void> {
    for (let sum = 1; !this.#isOver; sum++, await delay(5)) {
      const task = { id: `${agent}-${sum}`, payload: { add: 1 } };
      const { result } = (await this.#testbed.ask('POST', `/agents/${agent}/tasks`, task, 60_000)) as {
        result: number;
      };
      if (result !== sum) throw new Error(`${agent} answered its task number ${sum} with ${result}`);
      this.sums.set(agent, sum);
    }
  }

  /** Waits until every agent has answered ten more tasks. */
  async getOn(): Promise<void> {
    const before = new Map(this.sums);
    const haveGotOn = async () => [...before].every(([agent, sum]) => (this.sums.get(agent) ?? 0) >= sum + 10);
    await Promise.race([this.#ended, this.#testbed.until('every agent answers', haveGotOn)]);
  }

  async end(): Promise<void> {
    this.#isOver = true;
    await this.#ended;
  }
}

test.skipIf(python === undefined)(
  'remote agents count every task once while their registrants and then a host are killed, where there is python3',
  async () => {
    const programs: PythonRegistrant[] = [];
    const story = async (testbed: Testbed): Promise<void> => {
      await testbed.up(3);
      await testbed.tolerateStalls();
      const nodes = testbed.nodes.map(({ admin }) => admin).join(',');
      const start = (name: string, more: string[] = [], program = ['agent.py']): PythonRegistrant => {
        const options = ['--nodes', nodes, '--name', name, '--lease-ms', '15000', ...more];
        programs.push(new PythonRegistrant(python?.program ?? '', program, testbed.token, options));
        return programs.at(-1) as PythonRegistrant;
      };
      const registrants = async (): Promise<RegistrantAnswer[]> => {
        const { body } = await testbed.call(testbed.nodes[0]?.admin ?? '', '/registrants');
        return (body as { registrants?: RegistrantAnswer[] }).registrants ?? [];
      };
      const containers = async () => (await testbed.status()).agents.map((agent) => agent.container_name).sort();
      const [one, two] = [start('one'), start('two', ['--websocket'])];
      const areReached = async () => (await registrants()).filter(({ via }) => via.length === 3).length === 2;
      await testbed.until('all nodes reach both programs', areReached);
      expect(JSON.stringify(await registrants())).not.toContain('secret');
      await testbed.ask('POST', '/agents/deploy', { agent_type: 'tally', runtime: 'remote', count: 4 });
      const clients = new Clients(testbed);
      await clients.getOn();
      expect(await containers()).toEqual(['one', 'one', 'two', 'two']);

      await one.end();
      await clients.getOn();
      expect(await containers()).toEqual(['two', 'two', 'two', 'two']);

      // The same name and port: the program is the same registrant, and has forgotten its agents.
      const port = new URL((await registrants()).find(({ name }) => name === 'two')?.url ?? '').port;
      await two.end();
      start('two', ['--port', port], ['-c', testedProgram]);
      await clients.getOn();

      const before: FullAgent | undefined = (await testbed.status()).agents[0];
      await testbed.fleet.kill(before?.host_name ?? '');
      await clients.getOn();
      await clients.end();
      const [after] = (await testbed.status()).agents;
      expect(after).toMatchObject({ id: before?.id, container_name: 'two' });
      expect(after?.host).not.toBe(before?.host);
      const gainOf = async (agent: string): Promise<number> => {
        const { result } = (await testbed.ask('POST', `/agents/${agent}/tasks`, { payload: {} })) as { result: number };
        return result - (clients.sums.get(agent) ?? 0);
      };
      expect(await Promise.all(agents.map(gainOf))).toEqual([0, 0, 0, 0]);

      await testbed.ask('POST', '/agents/tally-1/tasks', { id: 'send', payload: { send: 'tally-2' } });
      const haveArrived = async () => (await gainOf('tally-1')) === 1_000 && (await gainOf('tally-2')) === 100;
      await testbed.until('the timer and the message have arrived', haveArrived);
    };
    await Testbed.with('processes', story, { programs: { registrantNetworks: ['127.0.0.1'] } }).finally(() =>
      Promise.all(programs.map((program) => program.end())),
    );
  },
  300_000,
);
