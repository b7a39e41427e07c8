import type OpenAI from 'openai';
import { expect, test } from 'vitest';
import { readRequest } from '../../../../node/features/gateway/host/model-request.ts';
import { openStage } from './stage.ts';

const chat = { model: 'gpt-5', messages: [{ role: 'user' as const, content: 'Hello' }] };
const response = { model: 'gpt-5', input: 'Hello' };
const longAnswer = { answer: () => 'word '.repeat(100) };

const ways: Record<string, (model: OpenAI) => Promise<unknown>> = {
  'a completion': (model) => model.chat.completions.create(chat),
  'a streamed completion': async (model) =>
    Array.fromAsync(await model.chat.completions.create({ ...chat, stream: true })),
  'a response': (model) => model.responses.create(response),
  'a streamed response': async (model) => Array.fromAsync(await model.responses.create({ ...response, stream: true })),
};

test.for(Object.entries(ways))(
  '%s that the cap has cut is an error, is counted, and is not checkpointed',
  async ([, ask]) => {
    const { mock, step, inStep } = await openStage(longAnswer);
    step.verdict = { outputMax: 20 };
    await expect(ask(inStep)).rejects.toMatchObject({ code: 'budget_exceeded' });
    expect(step.cuts).toMatchObject([{ outputTokens: 20, usage: { tokens: mock.paid[0]?.tokens } }]);
    expect([step.answers.size, step.charged.length, step.admitted.size]).toEqual([0, 0, 0]);
    step.verdict = { outputMax: 200 };
    await ask(inStep);
    expect([step.answers.size, step.cuts.length, step.admitted.size]).toEqual([1, 1, 0]);
    expect(new Set(mock.calls.map(({ headers }) => headers['idempotency-key'])).size).toBe(2);
  },
);

test("an answer that ends at the request's own limit is whole, and the request is sent as it came", async () => {
  const { mock, step, inStep } = await openStage(longAnswer);
  step.verdict = { outputMax: 20 };
  const { choices } = await inStep.chat.completions.create({ ...chat, max_tokens: 20 });
  expect([choices[0]?.finish_reason, step.cuts.length]).toEqual(['length', 0]);
  expect(mock.calls[0]?.body).toEqual({ ...chat, max_tokens: 20 });
});

test('a request demands its input, and each token of output once for each choice', async () => {
  const { mock, step, inStep, setProvider } = await openStage();
  setProvider({ prices: { 'gpt-5': { input: 1, output: 10 } } });
  step.verdict = { outputMax: 50 };
  await inStep.chat.completions.create({ ...chat, n: 3, max_tokens: 900 });
  const [demand] = step.demands;
  expect(demand).toMatchObject({ perToken: { tokens: 3, usd: expect.closeTo(30e-6, 12) }, outputMax: 900 });
  expect(demand?.input.usd).toBeCloseTo((demand?.input.tokens ?? 0) / 1e6, 12);
  expect(mock.calls[0]?.body).toEqual({ ...chat, n: 3, max_tokens: 50 });
  step.verdict = { outputMax: 0 };
  await inStep.embeddings.create(response);
  expect([step.demands[1]?.outputMax, mock.calls[1]?.body['max_output_tokens']]).toEqual([0, undefined]);
});

test.for([
  ['spent', 402, /no room for this call/],
  ['unpriced', 400, /conclave provider set openai .* --price gpt-5=/],
] as const)('a request that is refused as %s reaches no provider', async ([refusal, status, message]) => {
  const { mock, step, inStep } = await openStage();
  step.verdict = { refusal };
  const error = { status, message: expect.stringMatching(message) };
  await expect(inStep.chat.completions.create(chat)).rejects.toMatchObject(error);
  expect([mock.calls.length, step.demands[0]?.input.unpriced]).toEqual([0, 1]);
});

test('a reservation is released after an error of the provider, and when its step stops waiting for it', async () => {
  const { mock, step, inStep } = await openStage();
  step.verdict = { outputMax: 50 };
  mock.failNext({ status: 500 }, { breakAfterPieces: 0 });
  await expect(inStep.chat.completions.create(chat)).rejects.toMatchObject({ status: 500 });
  await expect(inStep.chat.completions.create(chat)).rejects.toMatchObject({ status: 502 });
  expect(step.admitted.size).toBe(0);
  step.verdict = new Promise(() => {});
  step.isWanted = false;
  const abort = new AbortController();
  inStep.chat.completions.create(chat, { signal: abort.signal }).catch(() => {});
  await expect.poll(() => step.admitted.size).toBe(1);
  abort.abort();
  await expect.poll(() => step.admitted.size).toBe(0);
  expect(mock.calls).toHaveLength(2);
});

test('a call that is given up at the provider counts with a tenth of its cap', async () => {
  const { mock, step, inStep } = await openStage();
  step.verdict = { outputMax: 10_000 };
  step.isWanted = false;
  const gate = mock.hold();
  const abort = new AbortController();
  inStep.chat.completions.create(chat, { signal: abort.signal }).catch(() => {});
  await gate.reached;
  abort.abort();
  await expect.poll(() => step.admitted.size).toBe(0);
  const { inputTokens } = readRequest('/chat/completions', JSON.stringify(chat));
  expect(step.charged).toMatchObject([{ tokens: inputTokens + 1_000 }]);
});
