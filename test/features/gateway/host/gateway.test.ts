import { createOpenAI } from '@ai-sdk/openai';
import { jsonSchema, stepCountIs, streamText, tool } from 'ai';
import type OpenAI from 'openai';
import { describe, expect, test, vi } from 'vitest';
import { startMockProvider } from '../../../../examples/mock-provider/provider.ts';
import { gatewayOf } from '../../../../node/features/gateway/state.ts';
import { homeOf } from '../../../../node/features/sites/state.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { errors, refusal } from '../../../../node/kernel/model/errors.ts';
import { decide, openStage } from './stage.ts';

const question = { model: 'gpt-5', messages: [{ role: 'user' as const, content: 'one two three' }] };
const streamed = { ...question, stream: true as const };
const answer = 'Answer to: one two three';
const until = <T>(check: () => T) => vi.waitFor(check, { interval: 2, timeout: 60_000 });

const ask = async (client: OpenAI, model = 'gpt-5') =>
  (await client.chat.completions.create({ ...question, model })).choices[0]?.message.content;

/** Reads a stream in the background. */
function follow<T>(stream: PromiseLike<AsyncIterable<T>>) {
  const parts: T[] = [];
  const done = (async () => {
    for await (const part of await stream) parts.push(part);
    return parts;
  })();
  done.catch(() => undefined);
  return { parts, done };
}

const textOf = (parts: OpenAI.ChatCompletionChunk[]): string =>
  parts.map(({ choices }) => choices[0]?.delta.content ?? '').join('');

describe('keys', () => {
  test("the provider gets the newest key of the agent's type, and never the agent's own", async () => {
    const { plain, mock, setProvider, putSecret } = await openStage();
    await ask(plain);
    setProvider({ secret: 'KEY' });
    for (const [value, type] of [['for-all'], ['for-others', 'reader'], ['own', 'writer'], ['newer\n', 'writer']]) {
      putSecret('KEY', value ?? '', type);
      await ask(plain);
    }
    const sent = mock.calls.map(({ headers }) => headers.authorization);
    expect(sent).toEqual([undefined, 'Bearer for-all', 'Bearer for-all', 'Bearer own', 'Bearer newer']);
  });

  test("an agent's key is refused at another gateway, and after the agent has left", async () => {
    const [here, there] = [await openStage(), await openStage()];
    const refused = { status: 401, code: 'invalid_api_key' };
    await expect(ask(there.plain.withOptions({ apiKey: here.plain.apiKey }))).rejects.toMatchObject(refused);
    here.running.clear();
    await expect(ask(here.plain)).rejects.toMatchObject(refused);
    expect([...here.mock.calls, ...there.mock.calls]).toEqual([]);
  });

  test('an error names the command that fixes it', async () => {
    const { plain, setProvider, putSecret } = await openStage({ key: 'right' });
    setProvider({ secret: 'KEY', models: ['gpt-*'] });
    await expect(ask(plain, 'llama')).rejects.toThrow(/404 No provider serves .*"conclave provider set/);
    await expect(ask(plain)).rejects.toThrow(/401 .* has no key .*"conclave secret put KEY"/);
    putSecret('KEY', 'wrong', 'writer');
    await expect(ask(plain)).rejects.toThrow(/401 .* does not accept .*"conclave secret put KEY --type writer"/);
    await expect(plain.post('/chat/completions', { body: [] })).rejects.toMatchObject({ code: 'invalid_body' });
    await expect(plain.files.list()).rejects.toMatchObject({ code: 'unknown_url' });
  });

  test("agents get the secrets of their type, but no provider's key, even after the provider is deleted", async () => {
    const { state, gateway, setProvider, putSecret } = await openStage({}, { fileVariables: { FROM_FILE: 'file' } });
    for (const name of ['SEARCH_URL', 'KEY', 'OPENAI_API_KEY', 'FROM_FILE']) putSecret(name, 'hidden');
    putSecret('SEARCH_URL', 'own', 'writer');
    putSecret('OTHER', 'hidden', 'reader');
    setProvider({ secret: 'KEY' });
    decide(state, { kind: 'providerDelete', name: 'openai' });
    putSecret('KEY', 'hidden', 'writer');
    const { variables } = await gateway.variablesOf({ agent: 'writer-1', type: 'writer' });
    expect(variables).toMatchObject({ SEARCH_URL: 'own', OPENAI_API_KEY: expect.stringMatching(/^conclave\./) });
    expect(Object.values(variables)).not.toContain('hidden');
  });

  test("a site's secrets for all types do not reach the agents or the code of its home", async () => {
    const { state, gateway, putSecret } = await openStage();
    putSecret('SHARED', 'value');
    putSecret('NAMED', 'value', 'writer');
    homeOf(state).agents.add('of-home');
    homeOf(state).types.add('code-of-home');
    const namesOf = async (agent: string, type: string) =>
      Object.keys((await gateway.variablesOf({ agent, type })).variables).filter((name) => !name.startsWith('OPENAI'));
    expect(await namesOf('own', 'writer')).toEqual(['SHARED', 'NAMED']);
    expect(await namesOf('of-home', 'writer')).toEqual(['NAMED']);
    expect(await namesOf('own', 'code-of-home')).toEqual([]);
    homeOf(state).record = { allow: { types: ['writer'] } } as never;
    expect(await namesOf('', 'writer'), 'a thread that agents of home may share').toEqual(['NAMED']);
  });

  test('known values are masked: former ones, lines of them, and as JSON and addresses write them', async () => {
    const { gateway, putSecret } = await openStage();
    putSecret('KEY', 'former-value');
    await gateway.variablesOf({ agent: 'writer-1', type: 'writer' });
    const value = 'former-value "$&"/+';
    putSecret('KEY', value);
    putSecret('PEM', 'first line\r\nsecond line\n');
    putSecret('SHORT', 'on');
    const forms = ['former-value', value, JSON.stringify(value).slice(1, -1), encodeURIComponent(value)];
    for (const form of forms) expect(gateway.vault.mask(`<${form}>`)).toBe('<[secret KEY]>');
    expect(gateway.vault.mask('on the second line')).toBe('on the [secret PEM]');
  });

  test('a secret does not replace the address of the gateway', async () => {
    const { gateway, plain, putSecret } = await openStage();
    putSecret('OPENAI_BASE_URL', 'http://127.0.0.1:1/v1');
    const { variables } = await gateway.variablesOf({ agent: 'writer-1', type: 'writer' });
    expect(variables['OPENAI_BASE_URL']).toBe(plain.baseURL);
  });

  test('a provider for some types serves no others', async () => {
    const { plain, mock, setProvider } = await openStage();
    setProvider({ types: ['reader'] });
    await expect(ask(plain)).rejects.toMatchObject({ code: 'model_not_found' });
    expect([(await plain.models.list()).data, mock.calls]).toEqual([[], []]);
    setProvider({ types: ['reader', 'writer'] });
    expect(await ask(plain)).toBe(answer);
  });
});

describe('the answers of a step', () => {
  test('are paid once, whatever their kind and size', async () => {
    const long = 'x'.repeat(100_000);
    const { inStep, mock, step } = await openStage({ answer: ({ prompt }) => (prompt === 'long' ? long : undefined) });
    const askAll = async () => [
      await inStep.chat.completions.create(question),
      await follow(inStep.chat.completions.create(streamed)).done,
      await inStep.responses.create({ model: 'gpt-5', input: 'long' }),
      await follow(inStep.responses.create({ model: 'gpt-5', input: 'hello', stream: true })).done,
      await inStep.embeddings.create({ model: 'small', input: 'hello' }),
    ];
    expect(await askAll()).toEqual(await askAll());
    expect(mock.paid.map(({ tokens }) => tokens)).toEqual([...step.answers.values()].map(({ usage }) => usage.tokens));
    expect(mock.calls).toHaveLength(5);
    expect(new Set(mock.calls.map(({ headers }) => headers['idempotency-key'])).size).toBe(5);
  });

  test('of a framework with tools are replayed', async () => {
    const { inStep, mock } = await openStage();
    const { baseURL, apiKey } = inStep;
    const model = createOpenAI({ baseURL, apiKey: apiKey ?? '', headers: { 'x-conclave-step': '1/0' } })('gpt-5');
    const tools = { search: tool({ inputSchema: jsonSchema({ type: 'object' }), execute: async () => 'found' }) };
    const run = () => streamText({ model, prompt: 'hi', tools, stopWhen: stepCountIs(3) }).text;
    expect([await run(), await run(), mock.calls.length]).toEqual(['Answer to: hi found', 'Answer to: hi found', 2]);
  });

  test('end only when they are durable, while the text of a stream comes at once', async () => {
    const { inStep, step } = await openStage();
    step.writes = [];
    const whole = vi.fn<() => void>();
    const asked = ask(inStep).then(whole);
    const chat = follow(inStep.chat.completions.create(streamed));
    const events = follow(inStep.responses.create({ model: 'gpt-5', input: 'hello', stream: true }));
    await until(() => expect([step.writes?.length, textOf(chat.parts)]).toEqual([3, answer]));
    await until(() => expect(events.parts.at(-1)).toMatchObject({ delta: ' hello' }));
    // A round trip gives an end that was sent too early the time to arrive.
    await inStep.models.list();
    expect(chat.parts.filter(({ choices }) => choices[0]?.finish_reason)).toEqual([]);
    expect(events.parts.at(-1)).toMatchObject({ delta: ' hello' });
    expect(whole).not.toHaveBeenCalled();
    for (const write of step.writes) write(true);
    await asked;
    expect((await chat.done).at(-1)?.choices[0]?.finish_reason).toBe('stop');
    expect((await events.done).at(-1)?.type).toBe('response.completed');
  });

  test('fail if the agent has left before they were durable', async () => {
    const { inStep, step } = await openStage();
    step.writes = [];
    const both = Promise.allSettled([ask(inStep), follow(inStep.chat.completions.create(streamed)).done]);
    await until(() => expect(step.writes).toHaveLength(2));
    for (const write of step.writes) write(false);
    expect(await both).toMatchObject([{ reason: { status: 503 } }, { status: 'rejected' }]);
  });

  test('that come between two versions of the agent go to the next attempt', async () => {
    const { inStep, mock, step } = await openStage();
    step.writes = [];
    const first = ask(inStep);
    await until(() => expect(step.writes).toHaveLength(1));
    step.writes[0]?.(false);
    step.writes = undefined;
    await expect(first).rejects.toMatchObject({ code: 'answer_not_kept' });
    await ask(inStep);
    expect([mock.calls.length, step.answers.size]).toEqual([1, 1]);
  });

  test('go on after a crash of the executor, and the next attempt gets the stream from its beginning', async () => {
    const { inStep, mock, step } = await openStage();
    const gate = mock.hold({ afterPieces: 2 });
    const crash = new AbortController();
    const first = follow(inStep.chat.completions.create(streamed, { signal: crash.signal }));
    await until(() => expect(textOf(first.parts)).toBe('Answer to:'));
    crash.abort();
    await until(() => expect(step.abandoned).toBe(1));
    const second = follow(inStep.chat.completions.create(streamed));
    await until(() => expect(textOf(second.parts)).toBe('Answer to:'));
    gate.open();
    expect([textOf(await second.done), mock.calls.length, step.answers.size]).toEqual([answer, 1, 1]);
  });

  test('are checkpointed without a client, and given up once the step is cancelled', async () => {
    const { inStep, mock, step, gateway } = await openStage();
    const leave = async (model: string) => {
      const [gate, crash, before] = [mock.hold(), new AbortController(), step.abandoned];
      inStep.chat.completions.create({ ...question, model }, { signal: crash.signal }).catch(() => undefined);
      const call = await gate.reached;
      crash.abort();
      await until(() => expect(step.abandoned).toBe(before + 1));
      return { gate, call };
    };
    (await leave('first')).gate.open();
    await until(() => expect(step.answers.size).toBe(1));
    const { call } = await leave('second');
    step.isWanted = false;
    gateway.follow();
    await until(() => expect(call).toMatchObject({ aborted: true, paid: false }));
  });

  test('are not checkpointed if the connection breaks, and the client sees an error', async () => {
    const { inStep, mock, step } = await openStage();
    mock.failNext({ breakAfterPieces: 0 }, { breakAfterPieces: 2 });
    await expect(ask(inStep)).rejects.toMatchObject({ status: 502, code: 'provider_unreachable' });
    await expect(follow(inStep.chat.completions.create(streamed)).done).rejects.toThrow('terminated');
    expect([step.answers.size, step.abandoned]).toEqual([0, 2]);
  });

  test('a busy provider reaches the step at once, with its time', async () => {
    const { inStep, mock } = await openStage();
    mock.failNext({ status: 429, retryAfterS: 70 }, { status: 503 });
    const retrying = inStep.withOptions({ maxRetries: 2 });
    const told = () => ask(retrying).catch(({ status, headers }) => [status, headers.get('retry-after')]);
    expect([await told(), await told(), mock.calls.length]).toEqual([[429, '70'], [503, '5'], 2]);
  });

  test('a step that is over asks no provider', async () => {
    const { plain, mock } = await openStage();
    const late = plain.withOptions({ defaultHeaders: { 'x-conclave-step': 'over' } });
    await expect(ask(late)).rejects.toMatchObject({ code: 'step_over' });
    expect(mock.calls).toEqual([]);
  });
});

describe('usage', () => {
  test('a stream has its usage only if the client asks for it', async () => {
    const { plain } = await openStage();
    const usages = async (more: object) =>
      (await follow(plain.chat.completions.create({ ...streamed, ...more })).done).filter((part) => 'usage' in part);
    expect(await usages({})).toEqual([]);
    expect(await usages({ stream_options: { include_usage: true } })).toHaveLength(1);
  });

  test('of a model without a price is reported as unknown', async () => {
    const { plain, gateway, asked, setProvider } = await openStage();
    await ask(plain);
    setProvider({ prices: { '*': { input: 0, output: 0 } } });
    await ask(plain);
    gateway.follow();
    expect(asked).toMatchObject([{ rows: [{ requests: 2, unpriced: 1 }] }]);
  });

  test('is priced, and estimated if the provider tells none', async () => {
    const { inStep, mock, step, setProvider } = await openStage();
    setProvider({ prices: { '*': { input: 9, output: 9 }, 'gpt-*': { input: 1_000_000, output: 2_000_000 } } });
    const { usage } = await inStep.chat.completions.create(question);
    mock.options.withoutUsage = true;
    await follow(inStep.chat.completions.create(streamed)).done;
    const [told, estimated] = [...step.answers.values()].map((kept) => kept.usage);
    expect(told?.usd).toBe((usage?.prompt_tokens ?? 0) + 2 * (usage?.completion_tokens ?? 0));
    expect(estimated?.tokens).toBe(Math.ceil(JSON.stringify(streamed).length / 4) + answer.length / 4);
  });

  test('of a stream that breaks, or that its step has left, is charged to the run', async () => {
    const { inStep, mock, step, gateway } = await openStage();
    mock.failNext({ breakAfterPieces: 2 });
    await expect(follow(inStep.chat.completions.create(streamed)).done).rejects.toThrow('terminated');
    mock.hold({ afterPieces: 2 });
    const parts: OpenAI.ChatCompletionChunk[] = [];
    for await (const part of await inStep.chat.completions.create(streamed)) {
      parts.push(part);
      if (textOf(parts) === 'Answer to:') break;
    }
    await until(() => expect(step.abandoned).toBe(2));
    step.isWanted = false;
    gateway.follow();
    const tokens = Math.ceil(JSON.stringify(streamed).length / 4) + Math.ceil('Answer to:'.length / 4);
    await until(() => expect(step.charged).toMatchObject([{ tokens }, { tokens }]));
  });

  test('of a call that is given up before its answer is the estimate of its input', async () => {
    const { plain, mock, gateway, asked } = await openStage();
    const tokens = Math.ceil(JSON.stringify(question).length / 4);
    const [gate, leaving] = [mock.hold(), new AbortController()];
    plain.chat.completions.create(question, { signal: leaving.signal }).catch(() => undefined);
    const call = await gate.reached;
    leaving.abort();
    await until(() => expect(call.aborted).toBe(true));
    gateway.follow();
    expect(asked).toMatchObject([{ rows: [{ requests: 1, inputTokens: tokens, outputTokens: 0 }] }]);
  });

  test('is none if the provider answers with an error, cuts the connection, or does not get the request', async () => {
    const { inStep, mock, step, setProvider } = await openStage();
    mock.failNext({ status: 500 }, { status: 401 }, { breakAfterPieces: 0 });
    for (const status of [500, 401, 502]) await expect(ask(inStep)).rejects.toMatchObject({ status });
    setProvider({ url: mock.url.replace('http:', 'https:') });
    await expect(ask(inStep)).rejects.toMatchObject({ status: 502 });
    const closed = await startMockProvider({});
    await closed.close();
    setProvider({ url: closed.url });
    await expect(ask(inStep)).rejects.toThrow('ECONNREFUSED');
    expect(step.charged).toEqual([]);
  });

  test('a batch whose outcome is unknown is sent again, and counts once', async () => {
    let sent = 0;
    const report = async (operation: Operation): Promise<Outcome> => {
      if (operation.type === 'reportUsage') decide(state, { kind: 'usageReport', batch: operation });
      return ++sent === 1 ? refusal(errors.leaderUnknown({})) : ({ ok: true, result: {} } as Outcome);
    };
    const { state, plain, mock, gateway } = await openStage({}, { ask: report });
    for (let calls = 0; calls < 3; calls++) {
      await ask(plain);
      gateway.follow();
    }
    const [row] = gatewayOf(state).usage.rows();
    expect([sent, row]).toMatchObject([3, { agentType: 'writer', agent: 'writer-1', requests: 3 }]);
    expect((row?.inputTokens ?? 0) + (row?.outputTokens ?? 0)).toBe(3 * (mock.calls[0]?.tokens ?? 0));
  });
});

test('calls beyond the loan of a node ask no provider, and are told turns at the pace of the limit', async () => {
  const answers = [{ loan: { id: 1, requests: 1, tokens: 10_000 }, waitMs: 0 }];
  const lend = async () => ({ ok: true, result: answers.shift() ?? { waitMs: 40_000 } }) as Outcome;
  const { inStep, mock, setProvider } = await openStage({}, { ask: lend });
  setProvider({ requestsPerMinute: 1 });
  await ask(inStep, 'first');
  const turn = (model: string) => ask(inStep, model).catch(({ headers }) => Number(headers.get('retry-after')));
  const [second, third] = [await turn('second'), await turn('third')];
  expect(mock.calls).toHaveLength(1);
  expect(second).toBeGreaterThan(20);
  expect(third).toBeGreaterThan(80);
});
