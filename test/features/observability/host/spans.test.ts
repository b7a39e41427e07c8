import { SpanStatusCode } from '@opentelemetry/api';
import {
  AlwaysOffSampler,
  AlwaysOnSampler,
  ParentBasedSampler,
  type ReadableSpan,
  type Sampler,
  TracerProvider,
} from '@opentelemetry/sdk-trace';
import { describe, expect, test } from 'vitest';
import {
  ChosenIds,
  modelSpansOf,
  RunSpans,
  readContext,
  writeContext,
} from '../../../../node/features/observability/host/spans.ts';
import { flow } from '../../../../sdk/flow/flow.ts';
import { SmallCluster } from '../../flows/small-cluster.ts';
import { openStage } from '../../gateway/host/stage.ts';

const request = { traceId: 'ab'.repeat(16), spanId: 'cd'.repeat(8) };
const traceparent = `00-${request.traceId}-${request.spanId}-01`;

function traced(root: Sampler = new AlwaysOnSampler()) {
  const spans: ReadableSpan[] = [];
  const sampler = new ParentBasedSampler({ root });
  const idGenerator = new ChosenIds();
  const done = async () => {};
  const keeping = { onStart() {}, onEnd: (span: ReadableSpan) => spans.push(span), forceFlush: done, shutdown: done };
  const provider = new TracerProvider({ sampler, idGenerator, spanProcessors: [keeping] });
  const cluster = new SmallCluster();
  cluster.tracer = new RunSpans(provider.getTracer('test'), sampler, idGenerator);
  const nameOf = (id: string | undefined) => spans.find((span) => span.spanContext().spanId === id)?.name ?? id;
  /** Each span as `parent > name`. */
  const tree = () =>
    spans.map(({ name, parentSpanContext }) => `${nameOf(parentSpanContext?.spanId)} > ${name}`).sort();
  const start = async (name: string) => {
    const { run } = await cluster.settle(cluster.service.start(name, '"secret input"', { by: 'test', traceparent }));
    return { ...run, run: run.id };
  };
  return { cluster, spans, tree, start, startModelSpan: modelSpansOf(provider.getTracer('test')) };
}

test('a run, its steps and the run that it calls are in the trace of the request once, across a recovery', async () => {
  const { cluster, spans, tree, start } = traced();
  const helper = flow('helper', (run) => run.step('think', () => cluster.model('secret prompt', () => '"secret"')));
  const main = flow('main', async (run) => {
    await run.step('plan', () => 'secret plan');
    await run.approval('A secret question?', { timeout: '1 day' });
    return run.call(helper, 'secret topic');
  });
  cluster.deploy('main', [main, helper], 2);
  const run = await start('main');
  await cluster.pass(60_000);
  cluster.crash(run.agent);
  await cluster.end(run);
  await cluster.pass(100);
  expect(tree()).toEqual([
    `${request.spanId} > invoke_workflow main`,
    'invoke_agent helper > step think',
    'invoke_workflow main > approval',
    'invoke_workflow main > invoke_agent helper',
    'invoke_workflow main > step plan',
  ]);
  expect(new Set(spans.map((span) => span.spanContext().traceId))).toEqual(new Set([request.traceId]));
  const root = spans.find(({ name }) => name === 'invoke_workflow main');
  expect(root?.attributes).toMatchObject({ 'gen_ai.operation.name': 'invoke_workflow', 'conclave.usage.tokens': 100 });
  expect(root?.startTime[0]).toBe(Math.floor(run.startedMs / 1_000));
  expect(JSON.stringify(spans.map(({ name, attributes }) => [name, attributes]))).not.toContain('secret');
});

test('a failure has its name and no message, and a retry gets spans of its own', async () => {
  const { cluster, spans, start } = traced();
  let isMended = false;
  const work = () => (isMended ? 1 : Promise.reject(new RangeError('secret')));
  cluster.deploy('main', [flow('main', (run) => run.step('work', work, { retries: 0 }))]);
  const run = await start('main');
  await cluster.end(run);
  isMended = true;
  await cluster.settle(cluster.service.retry({ ...(await cluster.detail(run)), run: run.id }));
  await cluster.end(run);
  await cluster.pass(100);
  expect(spans.map(({ name, attributes, status }) => [name, attributes['error.type'], status])).toEqual([
    ['step work', 'RangeError', { code: SpanStatusCode.ERROR }],
    ['invoke_workflow main', 'RangeError', { code: SpanStatusCode.ERROR }],
    ['step work', undefined, { code: SpanStatusCode.UNSET }],
    ['invoke_workflow main', undefined, { code: SpanStatusCode.UNSET }],
  ]);
  expect(new Set(spans.map((span) => span.spanContext().spanId)).size).toBe(4);
});

const daily = flow('daily', (run) => run.step('work', () => 1), { schedule: { cron: '0 7 * * *' } });

test('each scheduled run is the root of a trace of its own', async () => {
  const { cluster, spans, tree } = traced();
  cluster.deploy('daily', [daily]);
  await cluster.until(() => spans.length === 4);
  expect(new Set(tree())).toEqual(new Set(['invoke_workflow daily > step work', 'undefined > invoke_workflow daily']));
  expect(new Set(spans.map((span) => span.spanContext().traceId)).size).toBe(2);
});

test('a run that the sampler leaves out has no spans', async () => {
  const { cluster, spans } = traced(new AlwaysOffSampler());
  cluster.deploy('daily', [daily]);
  expect(await cluster.end(await cluster.start('daily'))).toBe(1);
  await cluster.pass(100);
  expect(spans).toEqual([]);
});

test('each request to a provider has a span below its step, with tokens or a status, and a checkpointed answer has none', async () => {
  const { spans, tree, startModelSpan } = traced();
  const { step, inStep, mock } = await openStage(
    { fault: ({ number }) => (number === 1 ? { status: 429 } : undefined) },
    { startModelSpan },
  );
  step.traceparent = traceparent;
  const ask = () => inStep.chat.completions.create({ model: 'gpt-5', messages: [{ role: 'user', content: 'secret' }] });
  await expect(ask()).rejects.toMatchObject({ status: 429 });
  const { usage } = await ask();
  await ask();
  expect(tree()).toEqual(Array(2).fill(`${request.spanId} > chat gpt-5`));
  expect(spans[0]?.attributes['error.type']).toBe('429');
  expect(spans[1]?.attributes).toEqual({
    'gen_ai.operation.name': 'chat',
    'gen_ai.provider.name': 'openai',
    'gen_ai.request.model': 'gpt-5',
    'gen_ai.usage.input_tokens': usage?.prompt_tokens,
    'gen_ai.usage.output_tokens': usage?.completion_tokens,
    'server.address': '127.0.0.1',
    'server.port': Number(new URL(mock.url).port),
    'conclave.agent': 'writer-1',
  });
});

const traceId = '4bf92f3577b34da6a3ce929d0e0e4736';
const spanId = '00f067aa0ba902b7';
const valid = `00-${traceId}-${spanId}-01`;

function passedOn(headers: Record<string, unknown>): object | undefined {
  const context = readContext(headers);
  return context && writeContext(context);
}

describe('the headers of W3C Trace Context', () => {
  test.each([
    ['is missing', undefined],
    ['has capital letters', valid.toUpperCase()],
    ['has the version ff', `ff${valid.slice(2)}`],
    ['has a further field in version 00', `${valid}-more`],
    ['has a trace id of zeros', valid.replace(traceId, '0'.repeat(32))],
    ['has a parent id of zeros', valid.replace(spanId, '0'.repeat(16))],
    ['is too short', valid.slice(0, -1)],
    ['came twice', `${valid}, ${valid}`],
    ['has no dash before the fields of a later version', `01${valid.slice(2)}.more`],
  ])('a traceparent that %s is ignored, with its tracestate', (_what, traceparent) => {
    expect(passedOn({ traceparent, tracestate: 'a=1' })).toBeUndefined();
  });

  test('a later version is read as far as version 00 goes', () => {
    expect(passedOn({ traceparent: `cc${valid.slice(2)}-more` })).toEqual({ traceparent: valid });
  });

  test('the valid members of tracestate are passed on in their order', () => {
    expect(passedOn({ traceparent: valid, tracestate: 'b=2, NO, a=1' })).toEqual({
      traceparent: valid,
      tracestate: 'b=2,a=1',
    });
    expect(passedOn({ traceparent: valid, tracestate: 'NO' })).toEqual({ traceparent: valid });
  });
});
