import { expect, test } from 'vitest';
import { resultOf } from '../../../../node/agents/tasks/result-table.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { agentOn } from '../../../../sim/world/oracle/stored-agent.ts';
import { Cluster, deployment } from '../../cluster.ts';
import { jsonProgram } from '../../json-program.ts';

const adder = jsonProgram(0, (sum) => ({ state: sum + 1, value: sum + 1 }));

test('an id keeps its result for its time, whatever follows and wherever its agent runs, and then leaves every disk', () => {
  const settings = { chosenIdsKeptMs: 30_000, foldBytes: 1, keptStepsMsMax: 500 };
  const cluster = new Cluster('retention', { nodes: 3, settings }, { agents: 1, clients: 0 }, { adder }).begin();
  const { world } = cluster;
  const ask = (task: string) =>
    cluster.ask(world.running[0] ?? '', { type: 'task', agent: 'adder', task, payload: toBytes('1'), ttlMs: 20_000 });
  cluster.ask(cluster.leader, deployment('adder', { agentType: 'adder', source: 'simulated' }));
  const paid = { ok: true, result: { value: toBytes('1') } };
  expect(ask('payment')).toMatchObject(paid);
  for (let at = 0; at < 200; at++) ask(`other-${at}`);
  const host = cluster.hostOf('adder');
  world.crash(host);
  world.runFor(20_000);
  expect(ask('payment')).toMatchObject(paid);
  world.restart(host);
  const isGoneFrom = (node: string): boolean => {
    const rows = agentOn(world.host(node).disk, 'adder')?.rows;
    return rows !== undefined && resultOf(rows, 'payment') === undefined;
  };
  const endMs = world.nowMs + 60_000;
  while (!world.nodes.every(isGoneFrom) && world.nowMs < endMs) world.runFor(1_000);
  expect(world.nodes.filter(isGoneFrom)).toEqual(world.nodes);
});
