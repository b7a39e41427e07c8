import { PassThrough, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect, test, vi } from 'vitest';
import { readSecret } from '../../../node/cli/options/secret-input.ts';
import { atNode } from '../../cli/run.ts';

const here = atNode();
const providers = async () => (await here.cluster.call('GET', '/api/v1/providers')).providers;

test('secret put takes its value from standard input, and only the sealed form reaches the core', async () => {
  const stdin = vi.spyOn(process, 'stdin', 'get').mockReturnValue(Readable.from(['sk-', 'hidden\n']) as never);
  const { out } = await here.conclave('secret', 'put', 'KEY', '--type', 'writer').finally(() => stdin.mockRestore());
  const [{ secret } = expect.unreachable()] = here.node.askedFor('putSecret');
  expect(secret).toMatchObject({ name: 'KEY', agentType: 'writer' });
  expect(JSON.stringify(secret) + atob(secret.sealed)).not.toContain('hidden');
  const { sealed } = await here.node.services.sealSecret(secret, 'sk-hidden');
  expect(atob(secret.sealed)).toHaveLength(atob(sealed).length);
  expect(out).toMatch(/KEY.*writer.*a variable of agents/);
});

test.each([[['KEY', 'sk-hidden']], [['KEY=sk-hidden']]])('secret put %j is refused without an echo', async (words) => {
  const { code, out, err } = await here.conclave('secret', 'put', ...words);
  expect([code, here.node.asked]).toEqual([2, []]);
  expect(out + err).not.toContain('hidden');
});

test('the prompt for a secret does not show what is typed', async () => {
  const [terminal, err] = [Object.assign(new PassThrough(), { isTTY: true }), new PassThrough()];
  const value = readSecret('KEY', { err }, terminal);
  terminal.write('sk-hidden\r');
  expect([await value, await text(err.end())]).toEqual(['sk-hidden', 'Value of KEY (not shown): \n']);
});

test('provider set passes its settings on, and refuses an address with a password', async () => {
  await here.cluster.call('PUT', '/api/v1/secrets/KEY', { value: 'hidden', all_types: true });
  const words = '--secret KEY --models gpt-*,o3 --tokens-per-minute 9 --price gpt-5=1.25,10 --price small=.02';
  const { out } = await here.conclave('provider', 'set', 'p', '--url', 'http://127.0.0.1:1/v1/', ...words.split(' '));
  const prices = { 'gpt-5': { input: 1.25, output: 10 }, small: { input: 0.02, output: 0 } };
  const settings = {
    url: 'http://127.0.0.1:1/v1',
    secret: 'KEY',
    models: ['gpt-*', 'o3'],
    tokens_per_minute: 9,
    prices,
  };
  expect(out).toContain('gpt-5=1.25,10');
  const refused = await here.conclave('provider', 'set', 'p', '--url', 'http://me:hidden@127.0.0.1/v1');
  expect(refused.err).toMatch(/without a user/);
  expect(await providers()).toMatchObject([{ name: 'p', ...settings }]);
});

test('usage sums up the rows of each type, and all', async () => {
  const row = { day: '2026-01-01', agentType: 'a', agent: 'a-1', requests: 1, inputTokens: 2, outputTokens: 3, usd: 1 };
  here.node.intercepts.usage = () => [row, { ...row, agent: '' }, { ...row, agentType: 'b' }];
  const { out } = await here.conclave('usage');
  expect(out).toMatch(/ a .* 2 .* 4 .* 6 .* 2\.0000.*\n.* b .* 1 .*\n.*all since .* 3 .* 6 .* 9 .* 3\.0000/);
});

test('usage calls the cost of a model without a price unknown', async () => {
  const row = { day: '2026-01-01', agentType: 'a', agent: 'a-1', requests: 2, inputTokens: 2, outputTokens: 3, usd: 1 };
  here.node.intercepts.usage = () => [row, { ...row, agentType: 'b', usd: 0, unpriced: 2 }];
  const { out } = await here.conclave('usage');
  expect(out).toMatch(/ b .* unknown.*\n.*all since .* 1\.0000 \+ unknown[^]*2 calls had no price.*--price/);
  const { usage } = JSON.parse((await here.conclave('usage', '--json')).out);
  expect(usage).toMatchObject([{ usd: 1 }, { usd: null, priced_usd: 0, unpriced_calls: 2 }]);
});

test('provider set takes types, further prices, and the provider whose prices apply', async () => {
  const words = '--url http://127.0.0.1:1/v1 --types a,b --prices-of openai --price m=1,2,cached=.5,audio-output=8';
  const { out } = await here.conclave('provider', 'set', 'p', ...words.split(' '));
  const prices = { m: { input: 1, output: 2, cached: 0.5, audio_output: 8 } };
  expect(await providers()).toMatchObject([{ types: ['a', 'b'], prices_of: 'openai', prices }]);
  expect(out).toContain('m=1,2,cached=0.5,audio-output=8');
  const refused = await here.conclave(
    'provider',
    'set',
    'p',
    '--url',
    'http://127.0.0.1:1',
    '--price',
    'm=1,2,cashed=1',
  );
  expect(refused.err).toContain('Give a model and two prices');
});
