import { expect, test } from 'vitest';
import { Served } from '../../http/served.ts';

const served = new Served('/api/v1');
const url = 'http://127.0.0.1/v1';

test('a provider is shown with defaults, and its prices with only the kinds that were set', async () => {
  const bare = await served.send('PUT', '/providers/p', { url });
  const unset = { secret: null, types: null, requests_per_minute: null, tokens_per_minute: null, prices_of: null };
  expect(bare.json()).toEqual({ providers: [{ name: 'p', url, models: ['*'], prices: {}, ...unset }] });
  const prices = { camelCase: { input: 1, output: 2, cache_write: 3 } };
  const priced = await served.send('PUT', '/providers/p', { url, prices });
  expect(priced.json().providers[0].prices).toEqual(prices);
  expect(served.node.asked.at(-1)).toMatchObject({ provider: { prices: { camelCase: { cacheWrite: 3 } } } });
});

test('a secret is shown without its value', async () => {
  const answer = await served.send('PUT', '/secrets/KEY', { value: 'hidden', all_types: true });
  const changed = expect.stringMatching(/^[\d-]+T[\d:.]+Z$/);
  expect(answer.json()).toEqual({
    secrets: [{ name: 'KEY', type: null, changed_at: changed, provider_key: false, variable: true, lost: false }],
  });
});

test('a misspelt type does not delete the secret for all types', async () => {
  await served.send('PUT', '/secrets/KEY', { value: 'hidden', all_types: true });
  await served.send('PUT', '/secrets/KEY', { value: 'hidden', type: 'writer' });
  expect((await served.send('DELETE', '/secrets/KEY?typ=writer')).statusCode).toBe(400);
  expect((await served.json('DELETE', '/secrets/KEY?type=writer')).secrets).toMatchObject([
    { name: 'KEY', type: null },
  ]);
});

test('usage has the parts of a cost only if the whole is unknown', async () => {
  const row = { day: '2026-01-01', agentType: 'a', agent: '', requests: 2, inputTokens: 2, outputTokens: 3, usd: 1 };
  served.node.intercepts.usage = () => [row, { ...row, unpriced: 1 }];
  const shown = { day: row.day, type: 'a', agent: null, requests: 2, input_tokens: 2, output_tokens: 3, tokens: 5 };
  expect((await served.send('GET', '/usage?type=a')).json().usage).toEqual([
    { ...shown, usd: 1 },
    { ...shown, usd: null, priced_usd: 1, unpriced_calls: 1 },
  ]);
  expect(served.node.asked).toEqual([{ type: 'usage', from: '0000-00-00', agentType: 'a', consistency: 'stale' }]);
});
