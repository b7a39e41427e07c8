import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { Limiter } from '../../../../node/features/gateway/host/limiter.ts';
import type { Refusal } from '../../../../node/features/gateway/host/replies.ts';
import { Lender } from '../../../../node/features/gateway/loans.ts';
import type { Provider, Share } from '../../../../node/features/gateway/schemas.ts';
import { gatewayOf } from '../../../../node/features/gateway/state.ts';
import type { Context } from '../../../../node/kernel/interface/context.ts';
import type { OperationOf, Outcome } from '../../../../node/kernel/interface/operation.ts';
import type { ReplicatedLog } from '../../../../node/kernel/log/replicated-log.ts';
import { ClusterState } from '../../../../node/kernel/state/cluster-state.ts';
import { modules } from '../../../../node/modules.ts';
import { busiestMinute } from '../busiest-minute.ts';
import { decide } from './stage.ts';

interface Call {
  estimate: number;
  tokens?: number;
  lastsMs?: number;
}

/** The limiter of a node that leads, with a clock that the test moves and a log without delay. */
function limited(limit: Partial<Provider>) {
  const provider = { name: 'mock', url: 'http://127.0.0.1/v1', ...limit };
  const [clock, state] = [{ nowMs: 0 }, new ClusterState(modules)];
  decide(state, { kind: 'providerSet', provider });
  const lender = new Lender(clock as Context, { state } as ReplicatedLog, gatewayOf(state));
  const limiter = new Limiter({
    provider: provider.name,
    node: 'n1',
    nowMs: () => clock.nowMs,
    ask: (operation) =>
      new Promise<Outcome>((done) =>
        lender.lend(operation as OperationOf<'borrow'>, {
          by: { session: 's' } as never,
          done,
          propose(command, answer) {
            decide(state, command);
            done({ ok: true, result: answer(state.index) } as Outcome);
          },
        }),
      ),
  });
  const timers = new Set<{ atMs: number; run(): void }>();
  const pause = (ms: number) => new Promise<void>((run) => timers.add({ atMs: clock.nowMs + ms, run }));
  const made: (Share & { atMs: number })[] = [];
  /** Resolves with the refusal, if there is one. */
  const call = async ({ estimate, tokens = estimate, lastsMs = 0 }: Call) => {
    try {
      const settle = await limiter.take(provider, estimate, 2_000);
      made.push({ atMs: clock.nowMs, requests: 1, tokens });
      await pause(lastsMs);
      return void settle(tokens);
    } catch (error) {
      const { message, reply } = error as Refusal;
      return { message, afterS: Number(reply.headers['retry-after']) };
    }
  };
  /** Obeys `Retry-After`, as a step does. Resolves with the number of its tries. */
  const insist = async (asked: Call): Promise<number> => {
    const refused = await call(asked);
    return refused === undefined ? 1 : pause(refused.afterS * 1_000).then(async () => 1 + (await insist(asked)));
  };
  const pass = async (ms: number): Promise<void> => {
    for (const untilMs = clock.nowMs + ms; clock.nowMs < untilMs; clock.nowMs += 500) {
      lender.tick();
      if (clock.nowMs % 1_000 === 0) limiter.follow();
      for (const timer of timers) if (timer.atMs <= clock.nowMs && timers.delete(timer)) timer.run();
      await nextTurn();
    }
  };
  const callAndWait = async (asked: Call) => (await Promise.all([call(asked), pass(4_000)]))[0];
  return { made, call, callAndWait, insist, pass };
}

test('calls that outlast their loans give back what they have not used', async () => {
  const { made, insist, pass } = limited({ tokensPerMinute: 200_000 });
  const work = (): unknown => insist({ estimate: 4_200, tokens: 400, lastsMs: 6_000 }).then(work);
  for (let worker = 0; worker < 200; worker++) work();
  await pass(300_000);
  expect((made.length * 400) / 5 / 200_000).toBeGreaterThan(0.4);
  expect(busiestMinute(made).tokens).toBeLessThanOrEqual(200_000);
});

test('a burst of refusals delays a later call by at most a minute', async () => {
  const { call, callAndWait, pass } = limited({ requestsPerMinute: 10 });
  for (let count = 0; count < 130; count++) void call({ estimate: 600 });
  await pass(40_000);
  expect((await callAndWait({ estimate: 600 }))?.afterS).toBeLessThanOrEqual(26 + 60 + 1);
});

test('calls of any size that obey Retry-After all begin, long before a step has used its 100 free attempts', async () => {
  const { made, insist, pass } = limited({ requestsPerMinute: 10, tokensPerMinute: 5_000 });
  const tries = Array.from({ length: 200 }, (_, at) => insist({ estimate: at === 7 ? 5_000 : 100 * (1 + (at % 9)) }));
  await pass(45 * 60_000);
  expect(made).toHaveLength(200);
  expect(Math.max(...(await Promise.all(tries)))).toBeLessThan(30);
});

test('a call that needs most of the limit is told so, and smaller calls go on', async () => {
  const { call, callAndWait, pass } = limited({ tokensPerMinute: 30_000 });
  await callAndWait({ estimate: 600 });
  await pass(20_000);
  const large = await call({ estimate: 33_000 });
  expect(await callAndWait({ estimate: 600 })).toBeUndefined();
  expect(large?.message).toMatch(/33000 tokens.* 30000 .*max_tokens/);
  await pass(80_000);
  expect(await callAndWait({ estimate: 33_000 })).toBeUndefined();
});
