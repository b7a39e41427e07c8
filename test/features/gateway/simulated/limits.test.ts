import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { Limiter, type Settle } from '../../../../node/features/gateway/host/limiter.ts';
import type { Share } from '../../../../node/features/gateway/schemas.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { errors, refusal } from '../../../../node/kernel/model/errors.ts';
import type { World } from '../../../../sim/world/world.ts';
import { Cluster } from '../../../sim/cluster.ts';
import { busiestMinute } from '../busiest-minute.ts';

const provider = { name: 'mock', url: 'http://127.0.0.1/v1', requestsPerMinute: 120, tokensPerMinute: 10_000 };
const tokens = 100;

function limiterOf(world: World, node: string): Limiter {
  const ask = (operation: Operation) =>
    new Promise<Outcome>((resolve) => {
      world.request(node, operation, ({ outcome }) => resolve(outcome ?? refusal(errors.leaderUnknown({}))));
    });
  return new Limiter({ provider: provider.name, node, ask, nowMs: () => world.clockMs(node) });
}

/** A cluster that has the provider, and the limiter of a node that does not lead. */
function followerWithLimiter(seed: string) {
  const cluster = new Cluster(seed, { nodes: 3 }, { agents: 1, clients: 0 }).begin();
  const { world, leader } = cluster;
  expect(cluster.ask(leader, { type: 'setProvider', provider }).ok).toBe(true);
  const node = world.nodes.find((other) => other !== leader) ?? '';
  const limiter = limiterOf(world, node);
  const runFor = async (ms: number): Promise<void> => {
    for (const untilMs = world.nowMs + ms; world.nowMs < untilMs; world.runFor(250)) {
      await nextTurn();
      limiter.follow();
    }
  };
  /** Resolves to undefined if the call is refused. */
  const call = async (estimate: number): Promise<Settle | undefined> => {
    const taken = limiter.take(provider, estimate, 4_000).catch(() => undefined);
    await runFor(5_000);
    return taken;
  };
  return { world, leader, node, runFor, call };
}

test("a provider's limit holds for the whole cluster when the leader is killed, and every node gets a part", async () => {
  const cluster = new Cluster('limits', { nodes: 3 }, { agents: 1, clients: 1 }).begin();
  const { world, workload } = cluster;
  workload.stop();
  expect(cluster.ask('n2', { type: 'setProvider', provider }).ok).toBe(true);
  const calls: (Share & { atMs: number; node: string })[] = [];
  const limiters = new Map(world.nodes.map((node) => [node, limiterOf(world, node)]));
  /** Each node wants more than the whole limit. */
  const callFor = async (ms: number): Promise<void> => {
    for (const untilMs = world.nowMs + ms; world.nowMs < untilMs; world.runFor(250)) {
      for (const [node, limiter] of limiters) {
        const called = () => calls.push({ atMs: world.nowMs, node, requests: 1, tokens });
        limiter.take(provider, tokens, 2_000).then(called, () => undefined);
      }
      await nextTurn();
    }
  };
  await callFor(20_000);
  const { leader } = cluster;
  world.crash(leader);
  limiters.delete(leader);
  await callFor(10_000);
  world.restart(leader);
  limiters.set(leader, limiterOf(world, leader));
  const before = calls.length;
  await callFor(70_000);
  expect(cluster.leader).not.toBe(leader);
  expect(busiestMinute(calls).tokens).toBe(provider.tokensPerMinute);
  const byNode = world.nodes.map((node) => calls.slice(before).filter((call) => call.node === node).length);
  expect(Math.min(...byNode)).toBeGreaterThan(20);
  cluster.finish();
});

test('a node gets the last loan of a limit although the first answer of the leader is lost', async () => {
  const { world, leader, node, call } = followerWithLimiter('lost loan');
  world.drop([[leader, node]], 'the answer is lost');
  world.timeline.after(100, () => world.heal());
  expect(await call(provider.tokensPerMinute)).toBeDefined();
});

test('tokens beyond an estimate are taken from later calls, also if the node was cut off meanwhile', async () => {
  const { world, node, runFor, call } = followerWithLimiter('lost excess');
  const settle = await call(tokens);
  await runFor(12_000);
  world.partition([[node], world.nodes.filter((other) => other !== node)]);
  settle?.(provider.tokensPerMinute);
  await runFor(17_000);
  world.heal();
  await runFor(10_000);
  expect(await call(tokens)).toBeUndefined();
  await runFor(60_000);
  expect(await call(tokens)).toBeDefined();
});
