import { describe, expect, test } from 'vitest';
import type { RestoredRecord } from '../../../node/features/backup/restore/restore.ts';
import { recordBatches } from '../../../node/features/backup/restore/restore-plan.ts';
import { gatewayOf } from '../../../node/features/gateway/state.ts';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Command, Draft } from '../../../node/kernel/state/command.ts';
import { modules } from '../../../node/modules.ts';

const source = { id: 'b', cluster: 'old', index: 0, takenMs: 0 };
const key = { id: 'k', copies: [] };
const provider = (name: string) => ({ name, url: 'http://127.0.0.1/v1' });
const row = { day: '2026-01-01', agentType: 'a', agent: '', requests: 1, inputTokens: 2, outputTokens: 3, usd: 1 };

const put = (name: string): Draft => ({ kind: 'secretPut', secret: { name, sealed: 'AAAA', key } });
const saved = (name: string, isForProvider = false): RestoredRecord => ({
  kind: 'secret',
  name,
  changedMs: 0,
  isForProvider,
});
const restoring = (...records: RestoredRecord[]): Draft[] => [
  { kind: 'restoreBegin', source },
  { kind: 'restoreRecords', id: source.id, batch: 0, records },
];

function stateAfter(...drafts: Draft[]): ClusterState {
  const state = new ClusterState(modules);
  for (const draft of drafts) expect(apply(state, { ...draft, atMs: 7 } as Command, ++state.index).ok).toBe(true);
  return state;
}

describe('a restore', () => {
  test("of a provider's key marks the known secret of that name", () => {
    const state = stateAfter(put('KEY'), ...restoring(saved('KEY', true)));
    expect(gatewayOf(state).secrets).toMatchObject([{ sealed: 'AAAA', isForProvider: true }]);
  });

  test('that is abandoned takes back its providers and secrets, but no value that was put', () => {
    const state = stateAfter(
      put('OWN'),
      { kind: 'providerSet', provider: provider('own') },
      ...restoring(
        { kind: 'provider', provider: provider('own') },
        { kind: 'provider', provider: provider('old') },
        ...['OWN', 'OLD', 'PUT_SINCE'].map((name) => saved(name)),
      ),
      put('PUT_SINCE'),
      { kind: 'restoreAbandon', id: source.id },
      { kind: 'restoreForget', id: source.id },
    );
    const { providers, secrets } = gatewayOf(state);
    expect([...providers, ...secrets].map(({ name }) => name)).toEqual(['own', 'OWN', 'PUT_SINCE']);
  });

  test('brings the records in the order of eefb72b7, whose interrupted restores go on by the number of a batch', () => {
    const state = stateAfter(
      { kind: 'usageReport', batch: { node: 'n1', id: 'b', rows: [row] } },
      put('KEY'),
      { kind: 'providerSet', provider: provider('p') },
      { kind: 'kvPut', key: 'k', value: Uint8Array.of(1) },
    );
    state.rebalance = { suspended: true, askedAt: 0 };
    const records = recordBatches({ source, state, steps: new Map(), missing: new Set() }).flat();
    expect(records.map(({ kind }) => kind)).toEqual(['value', 'rebalance', 'provider', 'secret', 'usage']);
    expect(JSON.stringify(records)).not.toContain('AAAA');
  });
});

const set = (settings: object) => ({ type: 'setProvider', provider: { ...provider('p'), ...settings } });
const secret = (fields: object) => ({ type: 'putSecret', secret: { name: 'KEY', sealed: 'AAAA', key, ...fields } });
const share = { requests: 1, tokens: 1 };
const borrow = { type: 'borrow', provider: 'p', node: 'n1', returned: [], excessTokens: 0, least: share, most: share };

test.each([
  ['url: http', set({ url: 'http://127.0.0.1/v1?key=hidden' })],
  ['models', set({ models: [] })],
  ['models', set({ models: ['a b'] })],
  ['types', set({ types: ['a b'] })],
  ['tokensPerMinute', set({ tokensPerMinute: 10 ** 12 + 1 })],
  ['prices', set({ prices: { m: { input: 1, output: 1, cached: 2e6 } } })],
  ['prices', set({ prices: { m: { input: -1, output: 1 } } })],
  ['prices', set({ prices: { m: null } })],
  ['prices', set({ prices: null })],
  ['models', set({ models: null })],
  ['pricesOf', set({ pricesOf: 'Open AI' })],
  ['name: this variable is the address', secret({ name: 'OPENAI_API_BASE' })],
  ['sealed', secret({ sealed: 'A'.repeat(16 * 1024 + 1) })],
  ['copies', secret({ key: { id: 'k', copies: [['n1']] } })],
  ['rows', { type: 'reportUsage', node: 'n1', id: 'b', rows: [{ ...row, usd: Number.POSITIVE_INFINITY }] }],
  ['tokens', { ...borrow, most: { requests: 1, tokens: 0.5 } }],
  ['kind of record', { type: 'restoreAccess', id: 'b', records: [saved('KEY')] }],
])('an operation with a wrong %s is refused', (what, operation) => {
  expect(modules.validate(operation as Operation)).toContain(`has a wrong ${what}`);
});
