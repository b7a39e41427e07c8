import { createOpenAI } from '@ai-sdk/openai';
import { generateText } from 'ai';
import { describe, expect, test } from 'vitest';
import { before, events, json, question, type Send } from './scripted-provider.ts';

const output = [
  { type: 'reasoning', id: 'rs_1', summary: [] },
  { type: 'message', id: 'msg_1', role: 'assistant', content: [{ type: 'output_text', text: 'Yes', annotations: [] }] },
];
const response = { id: 'resp_1', status: 'completed', output, usage: { input_tokens: 50_000, output_tokens: 7_000 } };
const asked = { model: 'gpt-5', input: 'hi' };
const next = { ...asked, previous_response_id: 'resp_1' };
const noCount = json({ error: { message: 'Not found' } }, 404);

async function budgeted(answers: Send[] | Send) {
  const stage = await before(answers);
  stage.step.verdict = { outputMax: 1_000 };
  /** The input that each request has demanded, in thousands of tokens. */
  const demanded = () => stage.step.demands.map((demand) => Math.round((demand?.input.tokens ?? 0) / 1_000));
  return { ...stage, demanded };
}

describe('input that the provider has stored', () => {
  test.for([false, true])('is reserved from the earlier response (streamed: %s)', async (stream) => {
    const first = stream ? events({ type: 'response.completed', response }) : json(response);
    const { inStep, step, demanded } = await budgeted([first, json(response)]);
    await (await inStep.responses.create({ ...asked, stream }).asResponse()).text();
    await inStep.responses.create(next);
    expect(demanded()).toEqual([0, 57]);
    expect(step.demands[1]?.input.usd).toBeCloseTo(0.057 * 1.25, 3);
  });

  test('is reserved once for the items by which the AI SDK refers to a response', async () => {
    const { inStep, bodies, demanded } = await budgeted(json(response));
    const headers = { 'x-conclave-step': '1/0' };
    const model = createOpenAI({ baseURL: inStep.baseURL, apiKey: inStep.apiKey ?? '', headers })('gpt-5');
    const first = await generateText({ model, prompt: 'hi' });
    await generateText({ model, messages: [...first.response.messages, ...question.messages] });
    expect(JSON.stringify(bodies[1])).toContain('item_reference');
    expect(demanded()).toEqual([0, 7]);
  });

  test.for([false, true])('is known from a checkpointed answer on another node (streamed: %s)', async (stream) => {
    const first = await budgeted([stream ? events({ type: 'response.completed', response }) : json(response)]);
    await (await first.inStep.responses.create({ ...asked, stream }).asResponse()).text();
    const { inStep, step, demanded } = await budgeted([json(response)]);
    for (const [request, kept] of first.step.answers) step.answers.set(request, kept);
    await (await inStep.responses.create({ ...asked, stream }).asResponse()).text();
    await inStep.responses.create(next);
    expect(demanded()).toEqual([57]);
  });

  const file = { role: 'user' as const, content: [{ type: 'input_file' as const, file_id: 'file-1' }] };

  test.for([next, { ...asked, conversation: 'conv_1' }, { ...asked, input: [file] }])(
    'is counted by the provider if the node does not know it: %o',
    async (request) => {
      const { inStep, requests, bodies, demanded } = await budgeted([json({ input_tokens: 90_000 }), json(response)]);
      await inStep.responses.create({ ...request, temperature: 1 });
      expect([requests[0]?.url, bodies[0]]).toEqual(['/v1/responses/input_tokens', request]);
      expect(demanded()[0]).toBeGreaterThanOrEqual(90);
      expect(demanded()[0]).toBeLessThan(95);
    },
  );

  test('reserves the context window if the provider cannot count it, and only once', async () => {
    const { inStep, step, demanded } = await budgeted([noCount, ...Array(3).fill(json(response))]);
    for (const instructions of ['a', 'b']) await inStep.responses.create({ ...asked, input: [file], instructions });
    await inStep.responses.create({ ...asked, prompt: { id: 'pmpt_1' } });
    expect(demanded()).toEqual([400, 54, 400]);
    expect(step.demands[0]?.unseenTokens).toBeGreaterThan(390_000);
  });

  test('reserves nothing while the provider is too busy to count it', async () => {
    const { inStep, demanded } = await budgeted([json({ error: { message: 'Slow down' } }, 429)]);
    await expect(inStep.responses.create(next)).rejects.toMatchObject({ status: 429 });
    expect(demanded()).toEqual([]);
  });

  test('is not counted without a budget', async () => {
    const { inStep, requests } = await before([json(response)]);
    await inStep.responses.create({ ...next, tools: [{ type: 'web_search' }] });
    expect(requests).toHaveLength(1);
  });
});

describe("the provider's own tools", () => {
  const searching = { ...asked, tools: [{ type: 'web_search' as const }] };

  test('are refused without a limit to their calls, and reserve each call', async () => {
    const { inStep, step, requests, demanded } = await budgeted([json(response)]);
    await expect(inStep.responses.create(searching)).rejects.toMatchObject({ code: 'tool_calls_unlimited' });
    expect(requests).toEqual([]);
    await inStep.responses.create({ ...searching, max_tool_calls: 3 });
    expect(demanded()).toEqual([60]);
    expect(step.demands[0]?.input.usd).toBeCloseTo(3 * 0.01 + 0.06 * 1.25, 3);
  });

  test.for([
    [{ tools: [{ type: 'image_generation' }], max_tool_calls: 1 }, '"image_generation"'],
    [{ models: ['openai/gpt-5-pro'] }, '"models"'],
  ] as const)('without a price are refused under a budget in dollars: %o', async ([fields, name]) => {
    const { inStep, step } = await budgeted([]);
    step.verdict = { refusal: 'unpriced' };
    await expect(inStep.post('/responses', { body: { ...asked, ...fields } })).rejects.toThrow(name);
    expect(step.demands[0]?.input.unpriced).toBe(1);
  });
});
