import { describe, expect, test } from 'vitest';
import type { Operation, Outcome } from '../../../../../node/kernel/interface/operation.ts';
import { errors, refusal } from '../../../../../node/kernel/model/errors.ts';
import { TypeQuota } from '../../../../../sim/checkers/anytime/quotas/type-quota.ts';
import { deploymentOf } from '../../../../../sim/clients/deployment.ts';

/** A table of 2 types, of which an agent uses `a`. */
function table() {
  const checker = new TypeQuota(2);
  let index = 0;
  const log = (kind: string, details: Record<string, unknown>): void =>
    checker.queued('n1', { type: 'report', report: { index: ++index, atMs: 0, kind, text: '', details } });
  const ask = (operation: Operation, outcome: Outcome, meanwhile = (): void => {}): void => {
    checker.asked('n1', 'q', operation);
    meanwhile();
    checker.answered('n1', 'q', operation, outcome);
  };
  const list = (types: string[], meanwhile?: () => void): void => {
    const outcome = { ok: true, result: types.map((type) => ({ type })) } as Outcome;
    ask({ type: 'agentTypes', consistency: 'linearizable' }, outcome, meanwhile);
  };
  log('agentsCreated', { agents: ['first'], type: 'a' });
  return { log, ask, list };
}

describe('anytime-type-quota', () => {
  test.each([
    ['agentsRestoring', { agents: ['second'] }, 'agentDeleted', { agent: 'second' }],
    ['groupSet', { group: 'g' }, 'groupDeleted', { group: 'g' }],
    ['rolloutBegun', { since: 2 }, 'rolloutEnded', { type: 'b' }],
  ])('a type may be forgotten after %s only once its use has ended', (begun, user, ended, gone) => {
    const { log, list } = table();
    list(['a'], () => log(begun, { ...user, type: 'b' }));
    expect(() => list(['a'])).toThrow('has forgotten the type b');
    list(['a'], () => log(ended, gone));
  });

  test('a type beyond the limit is a violation', () => {
    expect(() => table().list(['a', 'b', 'c'])).toThrow('lists 3 types, at most 2');
  });

  test('a refusal is a violation unless all places were in use at some time before it', () => {
    const { log, ask } = table();
    const full = refusal(errors.commandInvalid({ reason: 'the cluster has reached its limit of agent types' }));
    expect(() => ask(deploymentOf('c', 1, 1), full)).toThrow('with 1 of 2 types in use');
    ask(deploymentOf('c', 1, 1), full, () => {
      log('groupSet', { group: 'g', type: 'b' });
      log('groupSet', { group: 'g', type: 'a' });
    });
  });
});
