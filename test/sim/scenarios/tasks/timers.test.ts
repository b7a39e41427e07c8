import { expect, test } from 'vitest';
import type { TimerSetting } from '../../../../node/agents/tasks/agent-outputs.ts';
import type { Results } from '../../../../node/kernel/interface/operation.ts';
import { fromBytes, noBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { Cluster, deployment } from '../../cluster.ts';

const agent = 'alarm';

/** Sets the timers and sends the messages that a task names. Keeps the tasks of timers and replies in its state. */
const alarm: Program = {
  start(_context, first = toBytes('[]')) {
    let state = first;
    return {
      state,
      handle(payload, _cancelled, task = '') {
        if (!task.startsWith('~')) return { ok: true, value: toBytes('null'), state, outputs: payload };
        state = toBytes(JSON.stringify([...JSON.parse(fromBytes(state)), JSON.parse(fromBytes(payload))]));
        return { ok: true, value: toBytes('null'), state };
      },
    };
  },
};

const setting = (task: string, timers: TimerSetting[]) =>
  ({ type: 'task', agent, task, payload: toBytes(JSON.stringify({ timers })), ttlMs: 1_000 }) as const;

/** Deploys the agent so that only two followers can host it, and returns these. */
function deployAlarm(cluster: Cluster): string[] {
  const { world, leader } = cluster;
  const hosts = world.nodes.filter((node) => node !== leader).slice(0, 2);
  const others = world.nodes.filter((node) => !hosts.includes(node));
  const affinities = others.map((to) => ({ kind: 'node' as const, to, weight: -100, required: true }));
  cluster.ask(leader, deployment(agent, { agentType: 'alarm', source: 'simulated', constraints: { affinities } }));
  return hosts;
}

function firedIn(cluster: Cluster): unknown {
  const read = cluster.ask(cluster.leader, { type: 'state', agent, ttlMs: 10_000 });
  return read.ok && JSON.parse(fromBytes((read.result as Results['state']).state));
}

/** The host hears nothing of the node that takes over. */
function cutOff({ world, simulation, leader }: Cluster, host: string, hosts: string[]): void {
  const holders = simulation.ledger.agents.get(agent)?.active?.holders ?? [];
  // A remaining node still reaches the host, which is therefore not declared dead.
  for (const node of new Set([leader, ...holders, ...hosts])) if (node !== host) world.cut(node, host);
  world.runUntil(() => simulation.ledger.agents.get(agent)?.active?.host !== host, 20_000, 'another host');
}

function loseSteps({ world }: Cluster, host: string, timer: TimerSetting): void {
  // The next host records the start of its first task, so this step gives both timers the same step.
  world.request(host, setting('empty', []));
  world.request(host, setting('lost', [timer]));
  world.runFor(1_500);
}

/** A new leader places the agent on its earlier host, which learns of both moves from a snapshot. */
function giveBack(cluster: Cluster, host: string): void {
  const { world, leader } = cluster;
  const { ledger } = cluster.simulation;
  const interim = ledger.agents.get(agent)?.active?.host ?? '';
  const next = ledger.voters.find((node) => ![host, interim, leader].includes(node)) ?? '';
  for (const node of world.nodes) if (node !== host) world.cut(node, host);
  cluster.ask(leader, { type: 'lead', node: next });
  world.runUntil(() => cluster.leader === next, 5_000, 'the next leader');
  world.crash(interim);
  world.runUntil(() => ledger.agents.get(agent)?.placement?.host === host, 5_000, 'the way back');
  for (let i = 0; i < 20; i++) cluster.ask(next, { type: 'kvPut', key: 'busy', value: noBytes });
  world.heal();
  world.runUntil(() => ledger.agents.get(agent)?.active?.host === host, 10_000, 'the earlier host');
}

test.each([
  { what: 'another task', lost: 'lost' },
  { what: 'the same task', lost: 'kept' },
])('a timer of a lost step with $what does not fire in place of an acknowledged one', ({ lost }) => {
  const plan = { nodes: 6, clockOffsetMsMax: 0, settings: { compactEntries: 4, keptEntries: 0 } };
  const cluster = new Cluster('lost timer 2', plan, { agents: 1, clients: 0 }, { alarm }).begin();
  const { world } = cluster;
  const fired = () => firedIn(cluster);
  const hosts = deployAlarm(cluster);
  expect(fired()).toEqual([]);
  const host = cluster.hostOf(agent);
  cutOff(cluster, host, hosts);
  loseSteps(cluster, host, { name: 'wake', afterMs: 0, task: lost });
  const kept = setting('kept', [{ name: 'wake', afterMs: 10_000, task: 'kept' }]);
  expect(cluster.ask(cluster.leader, kept)).toMatchObject({ ok: true });
  giveBack(cluster, host);
  world.runFor(500);
  expect(fired()).toEqual([]);
  world.runFor(10_000);
  expect(fired()).toEqual(['kept']);
});

test('a host that missed two moves does not deliver a reply again, many steps later', () => {
  const plan = { nodes: 6, clockOffsetMsMax: 0, settings: { compactEntries: 4, keptEntries: 0 } };
  // With this seed the next leader places the agent before it suspects the old host.
  const cluster = new Cluster('lost reply 5', plan, { agents: 1, clients: 0 }, { alarm }).begin();
  const hosts = deployAlarm(cluster);
  expect(firedIn(cluster)).toEqual([]);
  const host = cluster.hostOf(agent);
  // The reply comes at once, and the old host cannot replicate its step.
  const payload = toBytes(JSON.stringify({ send: [{ to: { topic: 'nobody' }, task: 1, reply: 'once' }] }));
  expect(cluster.ask(host, { ...setting('ask', []), payload })).toMatchObject({ ok: true });
  cutOff(cluster, host, hosts);
  for (let step = 0; step < 32; step++) cluster.ask(cluster.leader, setting(`other-${step}`, []));
  expect(firedIn(cluster)).toMatchObject([{ reply: 'once' }]);
  giveBack(cluster, host);
  cluster.world.runFor(500);
  expect(firedIn(cluster)).toMatchObject([{ reply: 'once' }]);
});
