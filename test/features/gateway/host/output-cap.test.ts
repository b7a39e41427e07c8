import { once } from 'node:events';
import { describe, expect, test } from 'vitest';
import { withFields } from '../../../../node/features/gateway/host/model-request.ts';
import type { Fields } from '../../../../node/lib/json.ts';
import { before, chunk, completion, events, json, question, type Send, streamed } from './scripted-provider.ts';

const capIn = (body: Fields = {}): number => Number(body['max_completion_tokens'] ?? body['max_tokens'] ?? 0);
const whole = json(completion('stop'));
const refusal = (message: string, status = 400): Send => json({ error: { message } }, status);
const cutAt = (tokens: number): Send =>
  json(completion('length', { usage: { prompt_tokens: 9, completion_tokens: tokens } }));
const refusesAbove =
  (limit: number, refuse: Send, answer = whole): Send =>
  (response, body) =>
    (capIn(body) > limit ? refuse : answer)(response, body);

/** A provider with the prices of `pricesOf`, or without any as a local server, and a step that asks anew each time. */
async function budgeted(send: Send | Send[], pricesOf?: string) {
  const stage = await before(send);
  stage.setProvider({ pricesOf });
  const ask = (outputMax: number, fields = {}, outputMin = 1) => {
    stage.step.verdict = { outputMax, outputMin };
    stage.step.answers.clear();
    return stage.inStep.chat.completions.create({ ...question, ...fields });
  };
  return { ...stage, ask };
}

test.for([
  ['openai', 'gpt-4o', 128_000],
  ['openai', 'gpt-4', 8_192],
  ['azure', 'my-deployment', 128_000],
  ['groq', 'openai/gpt-oss-120b', 128_000],
  ['openrouter', 'openai/gpt-5', 128_000],
  ['deepseek', 'deepseek-chat', 64_000],
] as const)('%s gets a request for %s as it came, if %i tokens are reserved', async ([pricesOf, model, reserved]) => {
  const { ask, bodies, step } = await budgeted(whole, pricesOf);
  await ask(reserved, { model });
  expect(bodies).toEqual([{ ...question, model }]);
  expect(step.demands[0]?.outputMax ?? 128_000).toBe(reserved);
});

describe('a cap above the limit of the model', () => {
  test.for([
    'max_tokens is too large: 90000. This model supports at most 8192 completion tokens, whereas you provided 90000.',
    "Invalid 'max_tokens': integer above maximum value. Expected a value <= 8192, but got 90000 instead.",
    'max_tokens: 90000 > 8192, which is the maximum allowed number of output tokens for claude-3-5-haiku-20241022',
    'Invalid max_tokens value, the valid range of max_tokens is [1, 8192]',
    '`max_completion_tokens` must be less than or equal to `8192`',
    'it has a maxOutputTokens value of 90000 but the supported range is from 1 (inclusive) to 8192 (exclusive)',
    "max_tokens (90000) exceeds model's maximum output tokens (8192)",
    "'max_tokens' or 'max_completion_tokens' is too large: 90000. This model's maximum context length is 8192 tokens and your request has 1512 input tokens.",
  ])('is refused only once: %s', async (message) => {
    const { ask, bodies, step } = await budgeted(refusesAbove(8_192, refusal(message)));
    for (const left of [90_000, 89_000, 5_000]) await ask(left);
    expect(bodies.map(capIn)).toEqual([90_000, 0, 0, 5_000]);
    expect(step.demands.map((demand) => demand?.outputMax)).toEqual([undefined, 8_192, 8_192]);
  });

  test('is refused only once if it fits into the context window only without the input', async () => {
    const { ask, bodies } = await budgeted(
      refusesAbove(127_000, refusal("This model's maximum context length is 131072 tokens.")),
    );
    const messages = [{ role: 'user', content: 'word '.repeat(4_000) }];
    for (let calls = 0; calls < 3; calls++) await ask(128_000, { messages });
    const fitting = expect.closeTo(124_000, -4);
    expect(bodies.map(capIn)).toEqual([128_000, 0, fitting, fitting]);
  });

  test('is not assumed from an error that the request without a cap gets too', async () => {
    const tooLong = refusal("This model's maximum context length is 8192 tokens.");
    const { ask, bodies } = await budgeted([tooLong, tooLong, refusal('temperature is above the maximum'), whole]);
    await expect(ask(20_000)).rejects.toThrow('context length');
    await expect(ask(20_000)).rejects.toThrow('temperature');
    await ask(20_000);
    expect(bodies.map(capIn)).toEqual([20_000, 0, 20_000, 20_000]);
  });

  test("does not make the model's own limit a cut", async () => {
    const { ask, step } = await budgeted(cutAt(8_192));
    expect([(await ask(128_000)).choices[0]?.finish_reason, step.cuts]).toEqual(['length', []]);
  });
});

describe("a cap for which the provider's account has no capacity", () => {
  const groq = refusal('Request too large for model `m` on tokens per minute (TPM): Limit 8000, Requested 20009', 413);

  test.for<[string, Send]>([
    ['Groq', groq],
    ['OpenAI', refusal('Request too large for gpt-4o on tokens per min (TPM): Limit 8000, Requested 20009.', 429)],
    ['Azure', refusal('Requests have exceeded token rate limit of your pricing tier. Retry after 86400 seconds.', 429)],
    ['OpenRouter', refusal('This request requires more credits, or fewer max_tokens.', 402)],
    ['OpenRouter, with the status 200', json({ error: { code: 402, message: 'Use fewer max_tokens.' } })],
    ['a server that names no limit', refusal('max_tokens is out of range')],
  ])('is lowered once, and never left out: %s', async ([, refuse]) => {
    const { ask, bodies } = await budgeted(refusesAbove(8_000, refuse));
    for (const left of [20_000, 19_000, 3_000]) await ask(left);
    expect(bodies.map(capIn)).toEqual([20_000, 5_000, 5_000, 3_000]);
  });

  test('grows for an answer that it has cut, until the provider refuses', async () => {
    const { ask, bodies, step } = await budgeted(refusesAbove(8_000, groq, cutAt(5_000)));
    await expect(ask(20_000)).rejects.toMatchObject({ status: 402 });
    expect(step.cuts).toMatchObject([{ outputTokens: 5_000 }]);
    await expect(ask(15_000, {}, 5_001)).rejects.toMatchObject({ status: 413 });
    expect(bodies.map(capIn)).toEqual([20_000, 5_000, 10_002]);
  });

  test('is not assumed from a limit of requests', async () => {
    const { ask, bodies } = await budgeted(refusal('Rate limit reached on requests per min (RPM)', 429));
    await expect(ask(20_000)).rejects.toMatchObject({ status: 429 });
    expect(bodies).toHaveLength(1);
  });
});

describe('the field of the cap', () => {
  test.for([
    ['azure', {}, { max_completion_tokens: 50 }],
    ['google', { max_completion_tokens: 900 }, { max_completion_tokens: 50 }],
    ['deepseek', {}, { max_tokens: 50 }],
    [undefined, { max_completion_tokens: 50 }, { max_completion_tokens: 50, max_tokens: 50 }],
    [undefined, { max_completion_tokens: 50, max_tokens: 900 }, { max_completion_tokens: 50, max_tokens: 50 }],
    [undefined, { max_tokens: -1 }, { max_tokens: 50 }],
  ] as const)('is one that %s honours, for %o', async ([pricesOf, given, sent]) => {
    const { ask, bodies } = await budgeted(whole, pricesOf);
    await ask(50, given);
    expect(bodies).toEqual([{ ...question, ...sent }]);
  });

  test.for([
    [undefined, 'max_tokens', "'max_tokens' is not supported with this model. Use 'max_completion_tokens' instead."],
    ['azure', 'max_completion_tokens', 'Unrecognized request argument supplied: max_completion_tokens'],
  ] as const)('is refused only once by %s, which does not know %s', async ([pricesOf, field, message]) => {
    const send: Send = (response, body) => (field in body ? refusal(message) : whole)(response, body);
    const { ask, bodies } = await budgeted(send, pricesOf);
    for (const left of [50, 40]) await ask(left);
    expect(bodies.map(capIn)).toEqual([50, 50, 40]);
  });

  test('leaves the numbers of a request as they were written', () => {
    const body = '{"model":"gpt-5","seed":12345678901234567890,"top_p":1.0}';
    expect(withFields(body, { max_tokens: 50 })).toBe(body.replace('}', ',"max_tokens":50}'));
  });
});

describe('reasoning', () => {
  test.for([{ thinking: { type: 'enabled', budget_tokens: 8_000 } }, { reasoning: { max_tokens: 8_000 } }])(
    'needs capacity for the budget in %o',
    async (fields) => {
      const { ask, step } = await budgeted(whole);
      await ask(20_000, fields);
      expect(step.demands[0]?.outputMin).toBe(8_001);
    },
  );

  test("that has used up the cap is a cut, although OpenAI's status is 400", async () => {
    const message = 'Could not finish the message because max_tokens or model output limit was reached.';
    const { ask, step } = await budgeted([refusal(message)], 'openai');
    await expect(ask(60)).rejects.toMatchObject({ code: 'budget_exceeded' });
    expect(step.cuts).toMatchObject([{ outputTokens: 60 }]);
  });
});

describe('a stream', () => {
  const long: Send = (response) => {
    response.writeHead(200, { 'content-type': 'text/event-stream' });
    let pieces = 0;
    const timer = setInterval(() => {
      if (++pieces < 500) response.write(`data: ${JSON.stringify(chunk('word'))}\n\n`);
      else response.end('data: [DONE]\n\n');
    });
    response.on('close', () => clearInterval(timer));
  };

  test.for([
    [{}, 'budget_exceeded'],
    [{ max_tokens: 50 }, 'output_limit_ignored'],
  ] as const)('of a provider that ignores the limit is ended: %o', async ([fields, code]) => {
    let closed: Promise<unknown> | undefined;
    const { inStep, step } = await budgeted((response, body) => {
      closed = once(response, 'close').then(() => response.writableEnded);
      long(response, body);
    });
    step.verdict = { outputMax: 50 };
    const stream = await inStep.chat.completions.create({ ...streamed, ...fields });
    await expect(Array.fromAsync(stream)).rejects.toMatchObject({ code });
    const counted = [...step.cuts.map((cut) => cut.usage), ...step.charged];
    expect([await closed, step.answers.size, counted.length]).toEqual([false, 0, 1]);
    expect(counted[0]?.tokens).toBeGreaterThan(50);
  });

  test.for([
    ['long tokens', Array(50).fill(' extraordinary')],
    ['parts of a list', Array(50).fill([{ type: 'thinking', thinking: [{ type: 'text', text: 'word' }] }])],
    ['a piece for each character', [...'word'.repeat(50)]],
  ] as const)('that keeps to its limit is not ended: %s', async ([, pieces]) => {
    const { inStep, step } = await budgeted([events(...pieces.map((piece) => chunk(piece)), chunk('', 'stop'))]);
    step.verdict = { outputMax: 50 };
    await Array.fromAsync(await inStep.chat.completions.create({ ...streamed, max_tokens: 50 }));
    expect(step.answers.size).toBe(1);
  });
});
