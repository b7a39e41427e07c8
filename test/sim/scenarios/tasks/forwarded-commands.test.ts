import { expect, test } from 'vitest';
import { backlogBytesMin } from '../../../../node/kernel/wire/flow-control.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { correspondent } from '../../../../sim/workloads/hub/messages.ts';
import { Ledger } from '../../../../sim/world/oracle/ledger.ts';
import { World } from '../../../../sim/world/world.ts';
import { deployment, settleWithinMs } from '../../cluster.ts';

const count = 60;
const bytes = 60_000;

function settled() {
  const runner = { startMsMin: 2_500, startMsMax: 2_501 };
  const world = new World({ seed: 'a', nodes: 3, programs: { slow: correspondent }, runner });
  const ledger = new Ledger(() => world.instances());
  world.watch(ledger);
  awaitSettled(world, [], settleWithinMs);
  const leader = ledger.leader ?? '';
  const follower = world.running.find((node) => node !== leader) ?? '';
  return { world, leader, follower };
}

/** A follower gets many large writes at once, and the leader replicates them at `bytesPerMs`. */
function burst(bytesPerMs: number) {
  const { world, leader, follower } = settled();
  world.network.throttle(leader, { bytesPerMs, backlogBytesMin });
  const bytesBefore = world.network.traffic.bytes;
  const requests = Array.from({ length: count }, (_, at) =>
    world.request(follower, { type: 'kvPut', key: `key-${at}`, value: new Uint8Array(bytes).fill(at) }),
  );
  const codes = (): string[] => {
    world.runUntil(() => requests.every(({ outcome }) => outcome !== undefined), 60_000, 'all answers');
    return requests.map(({ outcome }) => (outcome?.ok === false ? outcome.error.code : 'ok'));
  };
  return { world, leader, follower, codes, sentBytes: () => world.network.traffic.bytes - bytesBefore };
}

test('large commands are forwarded once, however long the leader needs for all of them', () => {
  const { codes, sentBytes } = burst(700);
  expect(new Set(codes())).toEqual(new Set(['ok']));
  // Once to the leader, and once to each follower.
  expect(sentBytes()).toBeLessThan(1.1 * 3 * count * bytes);
});

test('commands for which the connection has no capacity in time are refused, and never take effect', () => {
  const { world, leader, follower, codes } = burst(300);
  const outcomes = codes();
  expect(outcomes.filter((code) => code === 'outcomeUnknown').length).toBeLessThanOrEqual(3);
  expect(outcomes.at(-1)).toBe('backlogFull');

  world.network.throttle(leader, undefined);
  world.runFor(2_000);
  const read = world.request(follower, { type: 'kvGet', key: `key-${count - 1}`, consistency: 'linearizable' });
  world.runUntil(() => read.outcome !== undefined, 10_000, 'the read');
  expect(read.outcome).toMatchObject({ ok: false, error: { code: 'keyUnknown' } });
});

test('commands that wait for the window go to the next leader', () => {
  const { world, leader, codes } = burst(700);
  world.runFor(500);
  world.crash(leader);
  expect(new Set(codes())).toEqual(new Set(['ok']));
});

test('a large deployment holds up no command while its agent starts', () => {
  const { world, follower } = settled();
  const deployed = world.request(
    follower,
    deployment('large', { agentType: 'slow', source: `//${'x'.repeat(70_000)}` }),
  );
  const put = world.request(follower, { type: 'kvPut', key: 'key', value: new Uint8Array(2_000) });
  world.runUntil(() => put.outcome !== undefined, 10_000, 'the write');
  expect([put.outcome?.ok, deployed.outcome]).toEqual([true, undefined]);
});
