import { expect, test } from 'vitest';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { Cluster, deployment } from '../../cluster.ts';

const agent = 'large';
/** More than a step may have as a change, so that replicas fetch each new state in parts. */
const bytes = 600_000;
const rounds = 5;

/** Deploys an agent whose tasks replace its whole state, on hardware so fast that only timers take time. */
function begin() {
  const stateOf = (step: number): Uint8Array => toBytes(`"${String.fromCharCode(97 + step).repeat(bytes)}"`);
  const large: Program = {
    start: (_context, state = stateOf(0)) => ({
      state,
      handle: (payload) => ({ ok: true, value: payload, state: stateOf(Number(fromBytes(payload))) }),
    }),
  };
  const cluster = new Cluster('large', { nodes: 4 }, { agents: 1, clients: 0 }, { large }).begin();
  cluster.world.timeline.hardwareFactor = 0.001;
  cluster.ask(cluster.leader, deployment(agent, { agentType: 'large', source: 'simulated' }));
  cluster.world.runFor(1_000);
  return cluster;
}

test('a step that replaces a large state waits for no tick', () => {
  const cluster = begin();
  const { world, leader } = cluster;
  const timesMs = Array.from({ length: rounds }, (_, at) => {
    world.runFor(250);
    const startMs = world.nowMs;
    const task = { type: 'task', agent, task: `t${at}`, payload: toBytes(`${at + 1}`), ttlMs: 5_000 } as const;
    expect(cluster.ask(leader, task).ok).toBe(true);
    return Math.round(world.nowMs - startMs);
  });
  expect(timesMs.filter((ms) => ms > 10)).toEqual([]);
});

test('the recovery of a large state waits for no tick', () => {
  const cluster = begin();
  const { world, simulation } = cluster;
  const record = () => simulation.ledger.agents.get(agent);
  const timesMs = Array.from({ length: rounds }, () => {
    const host = cluster.hostOf(agent);
    world.crash(host);
    world.runUntil(() => ![host, undefined].includes(record()?.placement?.host), 5_000, 'another host');
    const tookMs = world.runUntil(() => record()?.active?.epoch === record()?.placement?.epoch, 5_000, 'its epoch');
    world.restart(host);
    world.runFor(5_000);
    return Math.round(tookMs);
  });
  expect(timesMs.filter((ms) => ms > 10)).toEqual([]);
});
