import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { StatusJson } from '../../../node/cli/commands/status.ts';
import { killWhileStoreIsConverted } from '../harness/killed-node.ts';
import { unpackStored } from '../harness/stored-cluster.ts';
import { Testbed } from '../harness/testbed.ts';

/** Answers of the first release about its cluster, right before it was stopped. */
interface Told {
  status: StatusJson;
  states: Record<string, { state: { rang?: string[] } }>;
  type: object;
  groups: object;
  keys: object;
}

const identities = ({ nodes }: StatusJson): object[] =>
  nodes.map(({ id, name, membership, voter }) => ({ id, name, membership, voter }));

const agentsOf = ({ agents }: StatusJson): object[] =>
  agents.map(({ id, type, status, partition, topics, holders_wanted: holders, version }) => {
    return { id, type, status, partition, topics, holders, version };
  });

test('a cluster that the first release stored starts with everything in it', { timeout: 300_000 }, async () => {
  const programs = { interpreters: [`node=${process.execPath}`] };
  await Testbed.with(
    'processes',
    async (testbed) => {
      const told = JSON.parse(await readFile(join(testbed.home.directory, 'told.json'), 'utf8')) as Told;
      const ask = async (path: string): Promise<unknown> => {
        const answer = await testbed.call(testbed.nodes[0]?.admin ?? '', `${path}?consistency=leader`);
        return answer.body;
      };
      // Two of the three replicas of each agent then have a conversion behind them that was interrupted.
      for (const node of ['node-1', 'node-2']) await killWhileStoreIsConverted(testbed, node);
      const status = await testbed.up(3);
      expect(status.cluster).toBe(told.status.cluster);
      expect(identities(status)).toEqual(identities(told.status));
      // A second look could find an agent that is getting other replicas.
      let running = status;
      await testbed.until('all agents run', async () => {
        running = await testbed.status();
        return running.agents.every((agent) => agent.status === 'active');
      });
      expect(agentsOf(running)).toEqual(agentsOf(told.status));
      expect(await ask('/types/counter')).toMatchObject(told.type);
      expect(await ask('/groups')).toMatchObject(told.groups);
      expect(await ask('/../kv')).toMatchObject(told.keys);
      expect(await ask('/rebalance')).toMatchObject({ phase: 'suspended' });

      // The time of its timer came while the cluster was stopped.
      told.states['counter-2']?.state.rang?.push('alarm');
      for (const [agent, { state }] of Object.entries(told.states)) {
        await testbed.until(`${agent} has its state`, async () => {
          const body = (await ask(`/agents/${agent}/state`)) as { state: object };
          return JSON.stringify(body.state) === JSON.stringify(state);
        });
      }

      const task = (agent: string, id: string, payload: object): Promise<unknown> =>
        testbed.ask('POST', `/agents/${agent}/tasks`, { id, payload });
      // An answered task is known by its id, and answers as the version did that ran it.
      expect(await task('counter-1', 'order-17', { add: 5 })).toMatchObject({ result: 5 });
      expect(await task('counter-1', 'order-19', { add: 1 })).toMatchObject({ result: 'total 7' });
      expect(await task('journal', 'line-2', { line: 'second' })).toMatchObject({ result: 2 });

      // The log now has entries of both programs.
      await testbed.fleet.kill('node-1');
      await testbed.up(3);
      expect(await ask('/../kv')).toMatchObject(told.keys);
      expect(await task('counter-1', 'order-19', { add: 1 })).toMatchObject({ result: 'total 7' });
    },
    { programs, fill: unpackStored(join(import.meta.dirname, 'stored.tar.gz')) },
  );
});
