import { waitForUpdate } from '@pydantic/genai-prices';
import { describe, expect, test } from 'vitest';
import type { Tokens } from '../../../../node/features/gateway/host/answers.ts';
import { readRequest } from '../../../../node/features/gateway/host/model-request.ts';
import { tariffOf, usageOf } from '../../../../node/features/gateway/host/prices.ts';
import type { Provider } from '../../../../node/features/gateway/schemas.ts';
import { defaultProvider } from '../../../../node/features/gateway/settings.ts';

const million = 1_000_000;
const local: Provider = { name: 'local', url: 'http://127.0.0.1:11434/v1' };
const requestOf = (fields: object) => readRequest('/chat/completions', JSON.stringify({ model: 'gpt-5', ...fields }));
const withPart = (part: object) => requestOf({ messages: [{ role: 'user', content: [part] }] });
const usdOf = (provider: Provider, model: string, tokens: Partial<Tokens> = {}) =>
  tariffOf(provider, requestOf({ model }))?.usdOf({ input: million, output: million, ...tokens });

describe('prices', () => {
  test('come from the table, for dated names and each kind of token', () => {
    for (const model of ['gpt-5', 'gpt-5-2025-08-07', 'gpt-5-2031-01-01'])
      expect(usdOf(defaultProvider, model)).toBe(11.25);
    expect(usdOf(defaultProvider, 'gpt-5', { cached: million })).toBe(10.125);
    expect(usdOf(defaultProvider, 'gpt-5', { webSearches: 100 })).toBe(12.25);
    expect(usdOf(defaultProvider, 'gpt-audio', { inputAudio: million, outputAudio: million })).toBe(96);
    const anthropic = { name: 'claude', url: 'https://api.anthropic.com/v1' };
    expect(usdOf(anthropic, 'claude-haiku-4-5-20251001', { cacheWrite: million })).toBe(6.25);
  });

  test("are unknown at another address, unless the operator names the table's provider", () => {
    expect(usdOf(local, 'gpt-5')).toBeUndefined();
    expect(usdOf(defaultProvider, 'no-such-model')).toBeUndefined();
    expect(usdOf({ ...local, pricesOf: 'openai' }, 'gpt-5')).toBe(11.25);
    expect(usageOf(local, requestOf({}), { input: 3, output: 4 })).toEqual({ tokens: 7, usd: 0, unpriced: 1 });
  });

  test('of the operator come first, also for dated names', () => {
    const prices = { '*': { input: 0, output: 0 }, 'gpt-5': { input: 2, output: 3, cached: 1 } };
    const provider = { ...defaultProvider, prices };
    expect(['gpt-5', 'gpt-5-2025-08-07', 'gpt-5-mini'].map((model) => usdOf(provider, model))).toEqual([5, 5, 0]);
    expect(usdOf(provider, 'gpt-5', { cached: million / 2, cacheWrite: million / 2 })).toBe(4.5);
  });

  test('have upper rates for a budget', () => {
    const request = requestOf({ model: 'gpt-audio', modalities: ['text', 'audio'] });
    expect(tariffOf(defaultProvider, request)).toMatchObject({
      inputUsdMax: expect.closeTo((request.input.high * 2.5) / million, 12),
      outputTokenUsdMax: expect.closeTo(64 / million, 12),
    });
  });

  test('exist for every combination of rates in the table, however inconsistent the reported usage is', async () => {
    const parts = ['cached', 'cacheWrite', 'inputAudio', 'outputAudio', 'reasoning'];
    const usages = [30, 70, 500].map((count) => Object.fromEntries(parts.map((part) => [part, count])));
    const providers = (await waitForUpdate()) ?? [];
    const all = providers.flatMap(({ id: pricesOf, models }) => models.map((model) => ({ pricesOf, ...model })));
    const kinds = Map.groupBy(all, ({ prices }) =>
      String(new Set(JSON.stringify(prices).match(/\w+(?=":)/g)).values().toArray()),
    );
    const costs = [...kinds.values()].flatMap((models) =>
      models.slice(0, 2).flatMap(({ pricesOf, id: model }) => {
        const tariff = tariffOf({ ...local, pricesOf }, requestOf({ model }));
        return tariff ? usages.map((usage) => tariff.usdOf({ input: 100, output: 100, ...usage })) : [];
      }),
    );
    expect(costs.length).toBeGreaterThan(100);
    expect(costs.filter((usd) => !(usd >= 0))).toEqual([]);
  });
});

describe('the estimate of the input', () => {
  test('counts audio by its duration', () => {
    const wav = Buffer.alloc(960_000);
    wav.write('RIFF....WAVEfmt ');
    wav.writeUInt32LE(32_000, 28);
    const { inputTokens, input } = withPart({ type: 'input_audio', input_audio: { data: wav.toString('base64') } });
    expect([inputTokens, input.audioHigh]).toEqual([expect.closeTo(300, -2), 960]);
  });

  test('counts an image alike at any size, and a file by its size', () => {
    const data = Buffer.alloc(2_000_000).toString('base64');
    const tokens = [
      { type: 'image_url', image_url: { url: `data:image/png;base64,${data}` } },
      { type: 'input_image', image_url: 'https://example.com/a.png' },
      { type: 'input_file', file_data: data },
      { type: 'file', file: { file_data: `data:text/csv;base64,${data}` } },
    ].map((part) => Math.round(withPart(part).inputTokens / 1_000));
    expect(tokens).toEqual([1, 1, 50, 500]);
  });

  test.for([
    ['gpt-5-nano', 'auto', 3_779],
    ['gpt-4o-mini', 'low', 2_833],
    ['gpt-4o-mini', 'auto', 48_169],
  ] as const)('reserves the largest image of %s with the detail %s', ([model, detail, tokens]) => {
    const content = [{ type: 'image_url', image_url: { url: 'https://example.com/a.png', detail } }];
    const { high } = requestOf({ model, messages: [{ role: 'user', content }] }).input;
    expect(high).toBeGreaterThan(tokens);
    expect(high).toBeLessThan(tokens + 1_500);
  });

  test('counts text that mentions base64 as text, and reserves more for dense text', () => {
    expect(withPart({ type: 'text', text: `;base64,${'word '.repeat(8_000)}` }).inputTokens).toBeGreaterThan(10_000);
    expect(withPart({ type: 'text', text: '語'.repeat(1_000) }).input.high).toBeGreaterThan(1_000);
  });
});
