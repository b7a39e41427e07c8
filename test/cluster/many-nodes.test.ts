import { setTimeout as delay } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { StatusJson } from '../../node/cli/commands/status.ts';
import { Random } from '../../sim/engine/random.ts';
import { dockerAvailable } from '../docker-engine.ts';
import { say, settled } from './harness/storm.ts';
import { Testbed } from './harness/testbed.ts';

const nodes = Number(process.env['CONCLAVE_MANY_NODES'] ?? 20);
const agents = 5 * nodes;
const kills = Number(process.env['CONCLAVE_MANY_KILLS'] ?? 3);
/** The pace of the kills, as far as the cluster is whole again by then, ms. */
const killEveryMs = process.env['CONCLAVE_MANY_KILLS'] === undefined ? 0 : 10_000;
const source = `export default {
  init: () => ({ total: 0 }),
  handle: (state, task) => ({ state: { total: state.total + task.add }, result: state.total + task.add }),
};`;

const seconds = (sinceMs: number): string => `${((performance.now() - sinceMs) / 1_000).toFixed(1)} s`;

/** The events of one kind, as the leader of a status has them. */
async function eventsOf(testbed: Testbed, { leader }: StatusJson, wanted: string) {
  const { body } = await testbed.call(leader?.admin ?? '', '/events?follow=false');
  const events = body as { kind: string; at_ms: number; text: string; details: Record<string, unknown> }[];
  return events.filter(({ kind }) => kind === wanted);
}

/** Sends the same task to every agent; resolves when all have acknowledged it, each with this total. */
async function addOne(testbed: Testbed, ids: readonly string[], id: string, total: number): Promise<void> {
  const waiting = [...ids];
  const client = async (): Promise<void> => {
    for (let agent = waiting.pop(); agent !== undefined; agent = waiting.pop()) {
      const answer = await testbed.ask('POST', `/agents/${agent}/tasks`, { id, payload: { add: 1 } }, 60_000);
      expect(answer, agent).toMatchObject({ result: total });
    }
  };
  await Promise.all(Array.from({ length: 10 }, client));
}

test(`${nodes} nodes are one cluster, and lose no agent and no leader while others are killed`, {
  timeout: 900_000,
}, async () => {
  await Testbed.with((await dockerAvailable()) ? 'docker' : 'processes', async (testbed) => {
    const random = new Random('many nodes');
    let sinceMs = performance.now();
    const first = await testbed.up(nodes);
    const { leader } = first;
    const upAtMs = Date.now();
    say(`${nodes} nodes in ${testbed.fleet.kind} are one cluster after ${seconds(sinceMs)}`);
    const body = { agent_type: 'sum', name: 'sum', count: agents, source, isolation: 'type' };
    await testbed.ask('POST', '/agents/deploy', body, 60_000);
    const { agents: deployed } = await settled(testbed, agents);
    const ids = deployed.map(({ id }) => id);
    const victims: string[] = [];
    const firstKillMs = performance.now();
    for (let turn = 1; turn <= kills; turn++) {
      await delay(Math.max(0, firstKillMs + (turn - 1) * killEveryMs - performance.now()));
      const { name } = random.pick(testbed.nodes.filter((node) => node.name !== leader?.name));
      victims.push(name);
      await testbed.fleet.kill(name);
      sinceMs = performance.now();
      await addOne(testbed, ids, `task-${turn}`, turn);
      say(`all ${agents} agents have answered ${seconds(sinceMs)} after the end of ${name}`);
      await testbed.fleet.start(name);
      await settled(testbed, agents);
    }
    say(`${kills} nodes were killed in ${seconds(firstKillMs)}`);
    await addOne(testbed, ids, 'last', kills + 1);
    for (const id of ids.filter((_, at) => at % 10 === 0)) {
      const { body: held } = await testbed.call(testbed.nodes[0]?.admin ?? '', `/agents/${id}/state`);
      expect(held).toMatchObject({ state: { total: kills + 1 } });
    }
    const status = await testbed.status();
    const elections = (await eventsOf(testbed, status, 'leaderElected')).map(({ text }) => text);
    // A leader is rightly replaced if the machine does not run it for more than 1.5 s, which it reports.
    const stoodStill = (await eventsOf(testbed, first, 'stoodStill')).some(({ at_ms: atMs }) => atMs > upAtMs);
    if (!stoodStill) expect(status.leader, elections.join('; ')).toEqual(leader);
    expect((await eventsOf(testbed, status, 'memberDead')).map(({ details }) => details['name'])).toEqual(victims);
  });
});
