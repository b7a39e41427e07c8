import { expect, test } from 'vitest';
import { providerOf } from '../../../node/features/gateway/host/providers.ts';
import type { Provider } from '../../../node/features/gateway/schemas.ts';
import { agentsOfDayMax, formerMembersMax, usageDaysMax } from '../../../node/features/gateway/settings.ts';
import { UsageLedger } from '../../../node/features/gateway/usage.ts';

const provider = (name: string, more: Partial<Provider> = {}): Provider => ({ name, url: 'http://127.0.0.1', ...more });

test('a model goes to the provider that names it most closely', () => {
  const all = [provider('any'), provider('gpt', { models: ['gpt-*'] }), provider('five', { models: ['gpt-5'] })];
  expect(['gpt-5', 'gpt-5-mini', 'llama'].map((model) => providerOf(all, 'writer', model)?.name)).toEqual([
    'five',
    'gpt',
    'any',
  ]);
});

test('the default provider gets other models, unless its key is meant for another address', () => {
  const local = provider('local', { models: ['llama'] });
  expect(providerOf([local], 'writer', 'gpt-5')?.name).toBe('openai');
  expect(providerOf([{ ...local, secret: 'OPENAI_API_KEY' }], 'writer', 'gpt-5')).toBeUndefined();
});

test('the ledger of usage sums up the agents beyond its limit, and forgets the oldest days', () => {
  const ledger = new UsageLedger();
  const count = (day: number, agent: string): void => {
    const row = { agentType: 't', agent, requests: 1, inputTokens: 2, outputTokens: 3, usd: 4 };
    const rows = [{ ...row, day: new Date(day * 86_400_000).toISOString().slice(0, 10) }];
    ledger.count({ node: 'n1', id: `${day}-${agent}`, rows }, () => true);
  };
  for (let agent = 0; agent < agentsOfDayMax + 5; agent++) count(0, `a${agent}`);
  expect(ledger.rows().slice(agentsOfDayMax)).toMatchObject([{ agent: '', requests: 5, usd: 20 }]);
  for (let day = 1; day <= usageDaysMax; day++) count(day, 'a');
  expect([ledger.rows().length, ledger.rows()[0]?.day]).toEqual([usageDaysMax, '1970-01-02']);
});

test('the ledger of usage remembers the former members that have reported last, also through a snapshot', () => {
  const before = new UsageLedger();
  const isMember = (node: string): boolean => node === 'member';
  before.count({ node: 'old', id: '1', rows: [] }, () => true);
  for (let at = 0; at < formerMembersMax; at++) before.count({ node: `n${at}`, id: '1', rows: [] }, () => true);
  before.count({ node: 'old', id: '2', rows: [] }, () => true);
  const ledger = new UsageLedger();
  ledger.load(before.encode());
  ledger.count({ node: 'member', id: '1', rows: [] }, isMember);
  const former = [...ledger.batches.keys().filter((node) => !isMember(node))];
  expect([former.length, former[0], former.at(-1)]).toEqual([formerMembersMax, 'n1', 'old']);
});
