import { expect, test } from 'vitest';
import type { Operation, Results } from '../../../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../../../node/kernel/interface/views.ts';
import type { CounterState } from '../../../../sim/world/counter.ts';
import { Cluster } from '../../cluster.ts';

const agent = 'counter';
const add = (serial: number, ttlMs: number): Operation => {
  const payload = new TextEncoder().encode(JSON.stringify({ serial }));
  return { type: 'task', agent, task: `t${serial}`, payload, ttlMs };
};

test('a fenced agent without contact to the majority acknowledges nothing, even with most of its replicas', () => {
  const cluster = new Cluster('fenced', { nodes: 5 }, { agents: 1, clients: 0, holders: 3 }).begin();
  const { world } = cluster;
  const view = cluster.ask(cluster.leader, { type: 'agent', agent, consistency: 'leader' });
  if (!view.ok) throw world.failure(view.error.message);
  const { host = '', holders } = view.result as AgentView;
  expect(cluster.ask(host, add(1, 10_000))).toMatchObject({ ok: true });
  const side = [host, holders.find((node) => node !== host) ?? ''];
  world.partition([side, world.nodes.filter((node) => !side.includes(node))]);
  const hasNoticed = (): boolean =>
    world.reports.get(host)?.findLast(({ kind }) => kind.startsWith('quorum'))?.kind === 'quorumLost';
  world.runUntil(hasNoticed, 10_000, 'a host that hears no majority');
  expect(cluster.ask(host, add(2, 3_000))).toMatchObject({ ok: false });
  world.heal();
  expect(cluster.ask(host, add(2, 20_000))).toMatchObject({ ok: true });
  const read = cluster.ask(host, { type: 'state', agent, ttlMs: 20_000 });
  if (!read.ok) throw world.failure(read.error.message);
  const state = JSON.parse(new TextDecoder().decode((read.result as Results['state']).state)) as CounterState;
  // The task was sent twice, because no node reported that it was done.
  expect(state.counts).toEqual({ 1: 1, 2: 1 });
});
