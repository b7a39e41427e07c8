import { once } from 'node:events';
import { createOpenAI } from '@ai-sdk/openai';
import { streamText } from 'ai';
import { describe, expect, test } from 'vitest';
import { largeValuesIn } from '../../../../node/features/flows/model/value.ts';
import {
  before,
  chunk,
  completion,
  events,
  json,
  key,
  question,
  type Send,
  streamed,
  usage,
} from './scripted-provider.ts';

describe('an answer that failed with the status 200 is an error, is charged, and is not stored', () => {
  test.each(['error', 'insufficient_system_resource'])('finish_reason %s', async (reason) => {
    const { inStep, step, requests } = await before([
      json(completion(reason)),
      events(chunk('half'), chunk('', reason, { usage }), '[DONE]'),
      json(completion('stop')),
    ]);
    const error = { code: 'provider_failed', message: expect.stringContaining(`finish_reason is "${reason}"`) };
    await expect(inStep.chat.completions.create(question)).rejects.toMatchObject({ status: 502, ...error });
    await expect(Array.fromAsync(await inStep.chat.completions.create(streamed))).rejects.toMatchObject(error);
    expect([step.answers.size, step.charged]).toMatchObject([0, [{ tokens: 15 }, { tokens: 15 }]]);
    expect((await inStep.chat.completions.create(question)).choices[0]?.finish_reason).toBe('stop');
    // A provider that knows the key would repeat its failed answer.
    expect(requests[2]?.headers['idempotency-key']).not.toBe(requests[0]?.headers['idempotency-key']);
  });

  test('a failed response, also for the AI SDK', async () => {
    const response = { status: 'failed', error: { code: 'server_error', message: 'It broke.' }, output: [], usage };
    const failed = events({ type: 'response.failed', sequence_number: 0, response });
    const { inStep, step } = await before([json(response), json({ status: 'cancelled', usage }), failed, failed]);
    const asked = { model: 'gpt-5', input: 'hi' };
    await expect(inStep.responses.create(asked)).rejects.toThrow(/502 .* It broke/);
    await expect(inStep.responses.create(asked)).rejects.toThrow(/502 .* "cancelled"/);
    await expect(Array.fromAsync(await inStep.responses.create({ ...asked, stream: true }))).rejects.toThrow(
      'It broke',
    );
    const model = createOpenAI({ baseURL: inStep.baseURL, apiKey: inStep.apiKey ?? '' })('gpt-5');
    const parts = await Array.fromAsync(streamText({ model, prompt: 'hi', maxRetries: 0, onError() {} }).fullStream);
    expect(JSON.stringify(parts.find(({ type }) => type === 'error'))).toContain('It broke');
    expect([step.answers.size, step.charged.map(({ tokens }) => tokens)]).toEqual([0, [15, 15, 15]]);
  });

  test('a page that is no JSON; an error with a status of its own has that status, and costs nothing', async () => {
    const { inStep, step } = await before([
      json({ error: { code: 429, message: 'Slow down' } }),
      (response) => response.end('<html>Log in</html>'),
    ]);
    await expect(inStep.chat.completions.create(question)).rejects.toMatchObject({ status: 429 });
    expect(step.charged).toEqual([]);
    await expect(inStep.chat.completions.create(question)).rejects.toThrow(/502 .* no JSON/);
  });
});

describe("a provider's errors", () => {
  const quota = (message: string) =>
    json({ error: { code: 'insufficient_quota', type: 'insufficient_quota', message } }, 429);

  test('an account without credit is final, unlike a limit that has the same code', async () => {
    const { inStep, plain, requests } = await before([quota('Pay'), quota('Pay'), quota('error-code#token-limit')]);
    const ask = (client = inStep) => client.chat.completions.create(question, { maxRetries: 2 });
    await expect(ask()).rejects.toMatchObject({ status: 402, code: 'insufficient_quota', message: '402 Pay' });
    await expect(ask(plain)).rejects.toMatchObject({ status: 429, code: 'insufficient_quota' });
    await expect(ask()).rejects.toMatchObject({ status: 429 });
    expect(requests).toHaveLength(3);
  });

  test('the spent budget of a proxy is final', async () => {
    const { inStep } = await before([json({ error: { type: 'budget_exceeded', code: '429', message: 'Spent' } }, 429)]);
    await expect(inStep.chat.completions.create(question)).rejects.toMatchObject({ status: 402 });
  });

  test('529 reaches a step at once, with a time to wait', async () => {
    const { inStep } = await before([json({ error: { message: 'Overloaded' } }, 529)]);
    const { status, headers } = await inStep.chat.completions
      .create(question, { maxRetries: 2 })
      .catch((error) => error);
    expect([status, headers.get('retry-after')]).toEqual([529, '5']);
  });

  test('a 401 has its reason, and no part of the key', async () => {
    const reasons = [`Bad key: sk-proj-****1234. Its IP is not allowed.`, `${key} or sk-...1234 has expired`];
    const { plain } = await before(reasons.map((message) => json({ error: { message } }, 401)));
    const ask = () => plain.chat.completions.create(question);
    await expect(ask()).rejects.toThrow(/\(Bad key: \[key\] Its IP is not allowed\)\. Run "conclave secret put KEY"/);
    await expect(ask()).rejects.toThrow('([key] or [key] has expired)');
  });
});

describe('passing through', () => {
  test("the provider gets the client's headers and query, and the client the provider's limits", async () => {
    const told = {
      'x-ratelimit-remaining-tokens': '7',
      'openai-processing-ms': '3',
      'set-cookie': 'a=b',
      'x-key': key,
    };
    const answers = [json(completion('stop'), 200, told), json({ data: [] })];
    const { inStep, requests } = await before(answers);
    const client = inStep.withOptions({ organization: 'org', project: 'proj', defaultQuery: { 'api-version': '1' } });
    const headers = { 'openai-beta': 'x=v1', 'api-key': inStep.apiKey };
    const { response } = await client.chat.completions.create(question, { headers }).withResponse();
    await client.models.list();
    expect(requests.map(({ url }) => url)).toEqual(['/v1/chat/completions?api-version=1', '/v1/models?api-version=1']);
    const sent = { 'openai-organization': 'org', 'openai-project': 'proj', authorization: `Bearer ${key}` };
    expect(requests.map((request) => request.headers)).toMatchObject([{ ...sent, 'openai-beta': 'x=v1' }, sent]);
    expect(JSON.stringify(requests.map((request) => request.headers))).not.toContain('conclave');
    expect(Object.keys(told).map((name) => response.headers.get(name))).toEqual(['7', '3', null, null]);
  });

  test('a usage that the provider sends unasked reaches the client', async () => {
    const { plain } = await before([events(chunk('a'), chunk('', 'stop', { usage }), '[DONE]')]);
    expect((await Array.fromAsync(await plain.chat.completions.create(streamed))).at(-1)?.usage).toEqual(usage);
  });

  test('a response in the background is refused before it costs anything', async () => {
    const { plain, requests } = await before([]);
    const asked = plain.responses.create({ model: 'gpt-5', input: 'hi', background: true });
    await expect(asked).rejects.toMatchObject({ status: 400, code: 'background_unsupported' });
    expect(requests).toEqual([]);
  });

  test('a request that is not UTF-8 is refused', async () => {
    const { plain, requests } = await before([]);
    const body = Buffer.from('{"model":"gpt-5","input":"caf\u00e9"}', 'latin1');
    await expect(plain.post('/responses', { body })).rejects.toMatchObject({ status: 400, code: 'invalid_body' });
    expect(requests).toEqual([]);
  });

  test('libraries that read OPENAI_API_BASE find the gateway too', async () => {
    const { gateway, plain } = await before([]);
    const { variables } = await gateway.variablesOf({ agent: 'writer-1', type: 'writer' });
    expect(variables['OPENAI_API_BASE']).toBe(plain.baseURL);
  });
});

test('the cost follows the cached tokens and the tier that the provider reports', async () => {
  const told = { prompt_tokens: 2e6, completion_tokens: 1e6, prompt_tokens_details: { cached_tokens: 1e6 } };
  const { inStep, step } = await before([
    json(completion('stop', { usage: told })),
    events(chunk('', 'stop'), { choices: [], usage: told, service_tier: 'priority' }, '[DONE]'),
  ]);
  await inStep.chat.completions.create(question);
  await Array.fromAsync(await inStep.chat.completions.create(streamed));
  expect([...step.answers.values()].map((kept) => kept.usage.usd)).toEqual([11.375, 22.75]);
});

describe('the cost of an answer', () => {
  const million = { prompt_tokens: 1e6, completion_tokens: 0 };
  const image = [{ type: 'image_generation_call', result: 'AAAA' }];

  test.for<[string, string, string, object, object]>([
    [
      'of the model that has answered',
      'azure',
      'gpt-5-mini',
      { model: 'gpt-5-2025-08-07', usage: million },
      { usd: 1.25 },
    ],
    [
      "of Gemini's models under the names that it lists",
      'google',
      'models/gemini-2.5-flash',
      { usage: million },
      { usd: 0.3 },
    ],
    ['that OpenRouter has charged', 'openrouter', 'openrouter/auto', { usage: { ...usage, cost: 0.5 } }, { usd: 0.5 }],
    [
      'of OpenRouter and of the own key behind it',
      'openrouter',
      'openai/gpt-5',
      { usage: { ...usage, cost: 0.25, is_byok: true, cost_details: { upstream_inference_cost: 5 } } },
      { usd: 5.25 },
    ],
    [
      "of cached tokens in Anthropic's field",
      'openai',
      'gpt-5',
      { usage: { ...million, prompt_tokens_details: { cached_tokens: 0 }, cache_read_input_tokens: 1e6 } },
      { usd: 0.125 },
    ],
    [
      'that is unknown with a generated image',
      'openai',
      'gpt-5',
      { usage: million, output: image },
      { usd: 1.25, unpriced: 1 },
    ],
  ])('is the one %s', async ([, pricesOf, model, told, cost]) => {
    const { inStep, step, setProvider } = await before([json(completion('stop', told))]);
    setProvider({ pricesOf });
    await inStep.chat.completions.create({ ...question, model });
    expect([...step.answers.values()][0]?.usage).toEqual({ tokens: expect.any(Number), ...cost });
  });

  test('follows a usage in a chunk that has choices, and counts a repeated usage once', async () => {
    const told = { usage: { ...million, prompt_tokens_details: { cached_tokens: 1e6 } } };
    const { inStep, step } = await before([events(chunk('a', 'stop', told), chunk('', null, told), '[DONE]')]);
    await Array.fromAsync(await inStep.chat.completions.create(streamed));
    expect([...step.answers.values()]).toMatchObject([{ usage: { tokens: 1e6, usd: 0.125 } }]);
  });

  test.for([{ prompt_tokens: 0, completion_tokens: 0, total_tokens: 0 }, { completion_tokens: 100 }, undefined])(
    'is estimated as far as the usage is %o',
    async (told) => {
      const { inStep, step } = await before([events(chunk('word'.repeat(100), 'stop', { usage: told }), '[DONE]')]);
      await Array.fromAsync(await inStep.chat.completions.create(streamed));
      expect([...step.answers.values()][0]?.usage.tokens).toBe(100 + Math.ceil(JSON.stringify(streamed).length / 4));
    },
  );

  test("counts a tool's arguments in a broken stream, and not the JSON around each piece", async () => {
    const piece = { choices: [{ delta: { tool_calls: [{ index: 0, function: { arguments: 'word' } }] } }] };
    const { inStep, step } = await before([events(...Array(100).fill(piece))]);
    await expect(inStep.chat.completions.create(streamed).then(Array.fromAsync)).rejects.toThrow('terminated');
    expect(step.charged[0]?.tokens).toBe(100 + Math.ceil(JSON.stringify(streamed).length / 4));
  });

  test('has a tenth of the cap if a stream breaks while the model reasons unseen', async () => {
    const { inStep, step } = await before([events(chunk(''))]);
    step.verdict = { outputMax: 10_000 };
    await expect(inStep.chat.completions.create(streamed).then(Array.fromAsync)).rejects.toThrow('terminated');
    expect(step.charged[0]?.tokens).toBeGreaterThan(1_000);
  });
});

describe('large answers', () => {
  /** Numbers that compress as badly as real ones. */
  const vector = JSON.stringify(Array.from({ length: 3_072 }, (_, at) => Math.fround(Math.sin(at) / 10)));
  const embeddings =
    (count: number): Send =>
    async (response) => {
      response.writeHead(200, { 'content-type': 'application/json' }).write('{"data":[');
      for (let index = 0; index < count; index++) {
        const item = `${index > 0 ? ',' : ''}{"index":${index},"embedding":${vector}}`;
        if (!response.write(item)) await once(response, 'drain');
      }
      response.end('],"usage":{"prompt_tokens":4321,"total_tokens":4321}}');
    };
  const asked = { model: 'text-embedding-3-large', input: 'a', encoding_format: 'float' as const };

  test('2,048 embeddings of 3,072 numbers arrive, are counted, and are paid once', { timeout: 120_000 }, async () => {
    const { inStep, step, requests } = await before([embeddings(2_048)]);
    const read = async () => Buffer.from(await (await inStep.embeddings.create(asked).asResponse()).arrayBuffer());
    const [first, replayed] = [await read(), await read()];
    expect(first.length).toBeGreaterThan(2_048 * vector.length);
    expect(first.subarray(-30).toString()).toContain('"total_tokens":4321}}');
    expect([first.equals(replayed), requests.length]).toEqual([true, 1]);
    expect([...step.answers.values()]).toMatchObject([{ usage: { tokens: 4_321 } }]);
    expect(Math.max(...largeValuesIn([...step.answers.values()]).map(({ bytes }) => bytes))).toBeLessThan(
      16 * 1024 * 1024,
    );
  });
});
