import { expect, test } from 'vitest';
import { agentErrors } from '../../../node/agents/model/errors.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { errors, refusal } from '../../../node/kernel/model/errors.ts';
import { Prompt } from '../../../sim/invariants/prompt.ts';

const status: Operation = { type: 'status' };
const done: Outcome = { ok: true, result: [] };

/** A request to n1 that is answered after `tookMs`. */
function ask(
  tookMs: number,
  outcome = done,
  {
    isHealthy = true,
    operation = status,
    slowness = 1,
    isLogSlow = false,
    moveWaitMs = 0,
    shortTimeoutMs = Infinity,
  } = {},
): void {
  let nowMs = 0;
  const checker = new Prompt(() => nowMs, { slowness, mayBeOverloaded: isLogSlow, moveWaitMs, shortTimeoutMs });
  if (isHealthy) checker.begin();
  checker.asked('n1', 'q1', operation);
  nowMs = tookMs;
  checker.answered('n1', 'q1', operation, outcome);
}

test('a healthy cluster may refuse a request, but not ask the client to retry', () => {
  ask(10);
  ask(10, refusal(agentErrors.agentUnknown({ agent: 'a' })));
  expect(() => ask(10, refusal(errors.leaderUnknown({})))).toThrow(
    'n1 answers the request q1 (status) with leaderUnknown',
  );
});

test('a slow log excuses a full backlog, and no unknown leader', () => {
  const full = refusal(errors.backlogFull({ what: 'decisions', max: 16 }));
  expect(() => ask(10, full)).toThrow('with backlogFull');
  ask(10, full, { isLogSlow: true });
  expect(() => ask(10, refusal(errors.leaderUnknown({})), { isLogSlow: true })).toThrow('with leaderUnknown');
});

test('only a move that may wait for capacity may have an unknown outcome', () => {
  const operation: Operation = { type: 'siteMove', agent: 'a' };
  const unknown = refusal(errors.outcomeUnknown({ what: 'migration' }));
  ask(2_000, unknown, { operation, moveWaitMs: 1_000 });
  expect(() => ask(2_000, unknown, { operation })).toThrow('with outcomeUnknown');
});

test('a short timeout on a slow processor excuses an unknown outcome only once it has passed', () => {
  const unknown = refusal(errors.outcomeUnknown({ what: 'command' }));
  ask(2_100, unknown, { shortTimeoutMs: 2_000 });
  expect(() => ask(100, unknown, { shortTimeoutMs: 2_000 })).toThrow('with outcomeUnknown');
});

test('a healthy cluster answers soon', () => {
  expect(() => ask(20_000)).toThrow('n1 answers the request q1 (status) after 20000 ms');
  ask(19_000, done, { slowness: 4 });
  const operation: Operation = { type: 'siteMove', agent: 'a' };
  ask(10_100, done, { operation, moveWaitMs: 10_000 });
  expect(() => ask(10_100, done, { operation })).toThrow('(siteMove) after 10100 ms');
  expect(() => ask(10_100, done, { moveWaitMs: 10_000 })).toThrow('(status) after 10100 ms');
});

test('requests from before the cluster was healthy, or with a short deadline, may fail', () => {
  ask(20_000, refusal(errors.leaderUnknown({})), { isHealthy: false });
  const operation: Operation = { type: 'state', agent: 'a', ttlMs: 500 };
  ask(600, refusal(errors.agentNotReady({ agent: 'a' })), { operation });
});

// Found by seed 37403083: an operator asked a node that a full cluster did not admit.
test('nothing is demanded once the cluster is disturbed again', () => {
  const checker = new Prompt(() => 0);
  checker.begin();
  checker.asked('n1', 'q1', status);
  checker.end();
  checker.asked('n1', 'q2', status);
  for (const request of ['q1', 'q2'])
    expect(() => checker.answered('n1', request, status, refusal(errors.leaderUnknown({})))).not.toThrow();
});
