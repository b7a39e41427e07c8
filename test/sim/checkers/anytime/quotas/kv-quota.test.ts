import { describe, expect, test } from 'vitest';
import { kvErrors } from '../../../../../node/features/kv/module.ts';
import type { Effect } from '../../../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome } from '../../../../../node/kernel/interface/operation.ts';
import { refusal } from '../../../../../node/kernel/model/errors.ts';
import { KvQuota } from '../../../../../sim/checkers/anytime/quotas/kv-quota.ts';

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
    const change = (key: string, bytes?: number) => checker.queued('n1', report(++index, 'kvChanged', { key, bytes }));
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
