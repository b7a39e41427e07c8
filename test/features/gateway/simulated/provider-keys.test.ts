import { expect, test } from 'vitest';
import type { Provider } from '../../../../node/features/gateway/schemas.ts';
import { defaultProvider } from '../../../../node/features/gateway/settings.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { Cluster } from '../../../sim/cluster.ts';

const { secret: name } = defaultProvider;
const set = (changes: Partial<Provider> = {}): Operation => ({
  type: 'setProvider',
  provider: { name: 'corp', url: 'http://corp.invalid/v1', secret: name, ...changes },
});
const remove = (provider = 'corp'): Operation => ({ type: 'deleteProvider', name: provider });
const put: Operation = { type: 'putSecret', secret: { name, sealed: 'AAAA', key: { id: 'k1', copies: [] } } };
const begin = (): Cluster => new Cluster('provider keys', { nodes: 3 }, { agents: 1, clients: 0 }).begin();

test("the last provider with the default provider's secret keeps it until the secret is deleted", () => {
  const cluster = begin();
  const areDone = (...operations: Operation[]) => operations.map((operation) => cluster.ask('n2', operation).ok);
  expect(areDone(set(), put, set({ requestsPerMinute: 5 }), set({ secret: 'OTHER' }))).toEqual([
    true,
    true,
    true,
    false,
  ]);
  const message = expect.stringContaining('"conclave secret delete OPENAI_API_KEY"');
  expect(cluster.ask('n2', remove())).toMatchObject({ error: { code: 'commandInvalid', message } });
  expect(areDone(set({ name: 'second' }), remove(), remove('second'))).toEqual([true, true, false]);
  expect(areDone({ type: 'deleteSecret', name }, remove('second'))).toEqual([true, true]);
  expect(areDone(set({ url: defaultProvider.url }), put, remove())).toEqual([true, true, true]);
});

test.each([
  ['the secret', [set()], put],
  ['the provider', [put], set()],
  ['the deletion of the other provider', [set(), set({ name: 'second' }), put], remove('second')],
])('a deletion is refused also while %s is on its way to the log', (_, before, pending) => {
  const cluster = begin();
  for (const operation of before) cluster.ask(cluster.leader, operation);
  cluster.world.request(cluster.leader, pending);
  expect(cluster.ask(cluster.leader, remove())).toMatchObject({ error: { code: 'commandInvalid' } });
});
