import { describe, expect, test } from 'vitest';
import { kvErrors } from '../../../../node/features/kv/module.ts';
import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { keys } from '../../../../node/kernel/log/records.ts';
import { errors, refusal } from '../../../../node/kernel/model/errors.ts';
import type { BranchHere } from '../../../../node/kernel/wire/message.ts';
import { BranchQuota, KeptBranchQuota, KvQuota, TypeQuota } from '../../../../sim/workloads/quotas/checkers.ts';
import { deploymentOf } from '../../../../sim/world/clients.ts';

describe('anytime-kv-quota', () => {
  const report = (index: number, kind: string, details: Record<string, unknown>): Effect => ({
    type: 'report',
    report: { index, atMs: 0, kind, text: '', details },
  });

  describe('anytime-kv-quota', () => {
    const full = refusal(kvErrors.kvFull({ what: 'bytes', max: 10 }));
    const done: Outcome = { ok: true, result: { key: 'b', index: 2 } };
    const put = (bytes: number): Operation => ({ type: 'kvPut', key: 'b', value: new Uint8Array(bytes) });

    /** A space of 2 keys and 10 bytes, of which the key `a` takes 5. */
    function space() {
      const checker = new KvQuota({ kvKeysMax: 2, kvBytesMax: 10 });
      let index = 0;
      const change = (key: string, bytes?: number) =>
        checker.queued('n1', report(++index, 'kvChanged', { key, bytes }));
      const ask = (operation: Operation, outcome: Outcome, meanwhile = (): void => {}): void => {
        checker.asked('n1', 'q', operation);
        meanwhile();
        checker.answered('n1', 'q', operation, outcome);
      };
      change('a', 4);
      return { change, ask };
    }

    test('a byte or a key beyond the limit is a violation', () => {
      const { change } = space();
      expect(() => change('b', 5)).toThrow('stores 5 bytes under b beside 1 of 2 keys and 5 of 10 bytes');
      change('b', 0);
      expect(() => change('c', 0)).toThrow('2 of 2 keys');
      change('a');
      change('c', 8);
    });

    test('a refusal is a violation unless the write did not fit at some time before it', () => {
      const { change, ask } = space();
      ask(put(5), full);
      expect(() => ask(put(4), full)).toThrow('has no room for 4 bytes');
      ask(put(4), full, () => {
        for (const bytes of [5, 4]) change('a', bytes);
      });
    });

    test('a confirmation without a change, and a list without a key, are violations', () => {
      const { change, ask } = space();
      const list: Operation = { type: 'kvList', prefix: '', consistency: 'linearizable' };
      expect(() => ask(list, { ok: true, result: { keys: [] } } as never)).toThrow('does not list a');
      expect(() => ask(put(1), done)).toThrow('which no node stored');
      ask(put(1), done, () => change('b', 1));
    });
  });
});

describe('anytime-type-quota', () => {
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

    test('the archive of the audit trail takes no place', () => {
      const { log, ask, list } = table();
      log('agentsCreated', { agents: ['conclave.audit'], type: 'conclave.audit' });
      list(['a', 'b', 'conclave.audit']);
      const full = refusal(errors.commandInvalid({ reason: 'the cluster has reached its limit of agent types' }));
      expect(() => ask(deploymentOf('c', 1, 1), full)).toThrow('with 1 of 2 types in use');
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
});

describe('anytime-branch-quota', () => {
  test('anytime-branch-quota counts a branch until it is merged, or its fork is deleted', () => {
    const checker = new BranchQuota(1);
    let index = 0;
    const log = (kind: string, branch: string, outcome?: string) =>
      checker.queued('n1', {
        type: 'report',
        report: { index: ++index, atMs: 0, kind, text: '', details: { agent: 'a', branch, number: 1, outcome } },
      });
    log('branchFound', 'b1');
    log('branchEnded', 'b1', 'merged');
    log('branchFound', 'b2');
    log('branchEnded', 'b2', 'forked');
    log('forkDeleted', 'b2');
    log('branchFound', 'b3');
    log('branchEnded', 'b3', 'forked');
    expect(() => log('branchFound', 'b4')).toThrow('lists 2 branches of a, at most 1');
  });
});

describe('anytime-kept-branches', () => {
  /** A node that may keep one branch, and keeps `a~b1`. */
  function keeper() {
    let nowMs = 0;
    const checker = new KeptBranchQuota(1, () => nowMs);
    const write = (name: string, value: Uint8Array | undefined): void =>
      checker.queued('n1', { type: 'persist', writes: [{ key: keys.branch(name), value }] } as never);
    const report = (branches: Partial<BranchHere>[]): void => {
      nowMs += 2_000;
      checker.sent('n1', 'cluster', { type: 'autonomy', body: { branches } } as never);
    };
    checker.started('n1');
    write('a~b1', new Uint8Array());
    return { write, report };
  }

  test('anytime-kept-branches counts a branch until its record is deleted', () => {
    const { write } = keeper();
    write('a~b1', undefined);
    write('a~b2', new Uint8Array());
    expect(() => write('a~b3', new Uint8Array())).toThrow('n1 keeps 2 branches, at most 1');
  });

  test('anytime-kept-branches finds reports that list a running branch without its copy', () => {
    const { report } = keeper();
    const running = { agent: 'a', branch: 'b1', runs: true };
    for (let count = 0; count < 2; count++) report([running, { ...running, runs: false }]);
    report([running]);
    expect(() => report([running])).toThrow('n1 keeps a~b1, and its reports do not list that copy');
  });
});
