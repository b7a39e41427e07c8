import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { diag } from '@opentelemetry/api';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { Variables } from '../../../../node/config/setting.ts';
import { startTracing } from '../../../../node/features/observability/host/tracing.ts';
import { readSettings } from '../../../../node/features/observability/host/tracing-settings.ts';

/** Starts tracing with a collector. The variables go into the environment, where the exporter reads them as well. */
async function start(variables: Record<string, string>) {
  const received: IncomingHttpHeaders[] = [];
  const bodies: string[] = [];
  const collector = createServer((request, response) => {
    received.push(request.headers);
    void text(request).then(
      (body) => bodies.push(body) && response.end('{}'),
      () => {},
    );
  }).listen(0, '127.0.0.1');
  await once(collector, 'listening');
  vi.stubEnv('OTEL_EXPORTER_OTLP_ENDPOINT', `http://127.0.0.1:${(collector.address() as AddressInfo).port}`);
  vi.stubEnv('OTEL_BSP_SCHEDULE_DELAY', '1');
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value);
  const warnings: string[] = [];
  const tracing = startTracing({
    variables: { ...process.env },
    environment: process.env,
    node: { id: 'n1', name: 'node-1', site: 'default' },
    mask: (text) => text.replaceAll('hidden', '[masked]'),
    log: (level, text) => void (level === 'warn' && warnings.push(text)),
  });
  onTestFinished(async () => {
    await tracing?.stop();
    diag.disable();
    vi.unstubAllEnvs();
    collector.close().closeAllConnections();
  });
  return { tracing, received, bodies, warnings };
}

test('spans are sent without an invalid header, and no warning has its value', async () => {
  const headers = 'key=right,bad name=secret';
  const { tracing, received, warnings } = await start({ OTEL_EXPORTER_OTLP_HEADERS: headers });
  tracing?.startRequest({ method: 'GET', route: '/api/x', path: '/api/x' }, {}).end(200);
  await vi.waitUntil(() => received.length > 0 || warnings.length > 1, { timeout: 20_000 });
  expect(received).toMatchObject([{ key: 'right' }]);
  expect(warnings).toEqual([expect.stringContaining('Header 2 of OTEL_EXPORTER_OTLP_HEADERS')]);
  expect(warnings.join()).not.toContain('secret');
  expect(process.env['OTEL_EXPORTER_OTLP_HEADERS']).toBe(headers);
});

test('each invalid variable of the exporter gets a warning', async () => {
  const { warnings } = await start({
    OTEL_EXPORTER_OTLP_TIMEOUT: 'soon',
    OTEL_EXPORTER_OTLP_COMPRESSION: 'zip',
    OTEL_EXPORTER_OTLP_CERTIFICATE: 'missing.pem',
  });
  expect(warnings).toEqual(['TIMEOUT', 'COMPRESSION', 'certificate'].map((word) => expect.stringContaining(word)));
});

test('the names and attributes of spans are masked', async () => {
  const { tracing, bodies } = await start({});
  tracing?.startRequest({ method: 'GET', route: '/api/hidden', path: '/api/hidden' }, {}).end(200);
  await vi.waitUntil(() => bodies.length > 0, { timeout: 20_000 });
  expect(bodies.join()).toContain('/api/[masked]');
  expect(bodies.join()).not.toContain('hidden');
});

function read(variables: Variables) {
  const warnings: string[] = [];
  const all = { OTEL_EXPORTER_OTLP_ENDPOINT: 'http://127.0.0.1:4318/', ...variables };
  return { settings: readSettings(all, (text) => warnings.push(text)), warned: warnings.join('\n') };
}

describe('the variables of OpenTelemetry', () => {
  test('the common endpoint gets the path for traces, and the endpoint for traces is used as it is', () => {
    expect(read({}).settings?.url).toBe('http://127.0.0.1:4318/v1/traces');
    expect(read({ OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: 'http://127.0.0.1/x' }).settings?.url).toBe('http://127.0.0.1/x');
  });

  test.each([
    [{ OTEL_SDK_DISABLED: 'TRUE' }, /^$/],
    [{ OTEL_TRACES_EXPORTER: 'none' }, /^$/],
    [{ OTEL_EXPORTER_OTLP_PROTOCOL: 'grpc' }, /cannot send traces by gRPC/],
    [{ OTEL_EXPORTER_OTLP_ENDPOINT: 'user:secret@127.0.0.1:4318' }, /^(?!.*secret).*is not an http or https address/],
  ])('%j leaves tracing off', (variables, warning) => {
    expect(read(variables)).toEqual({ settings: undefined, warned: expect.stringMatching(warning) });
  });

  test.each([
    ['always_off', '', /^AlwaysOffSampler$/, /^$/],
    ['traceidratio', '0.25', /^TraceIdRatioBased\{0.25\}$/, /^$/],
    ['parentbased_traceidratio', '0', /^ParentBased\{root=TraceIdRatioBased\{0\}/, /^$/],
    ['traceidratio', 'half', /^AlwaysOnSampler$/, /OTEL_TRACES_SAMPLER_ARG is no number/],
    ['xray', '', /^ParentBased\{root=AlwaysOnSampler/, /names no known sampler/],
  ])('the sampler %s with the argument "%s" is read', (name, argument, sampler, warning) => {
    const { settings, warned } = read({ OTEL_TRACES_SAMPLER: name, OTEL_TRACES_SAMPLER_ARG: argument });
    expect(String(settings?.sampler)).toMatch(sampler);
    expect(warned).toMatch(warning);
  });

  test('headers come from the variables and the file, and no warning repeats an invalid one', () => {
    const directory = mkdtempSync(join(tmpdir(), 'conclave-headers-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    writeFileSync(join(directory, 'headers'), 'c=x==\r\nd=4\n');
    const { settings, warned } = read({
      OTEL_EXPORTER_OTLP_HEADERS: 'a=one%20two, b=1,secret,e=secret%0A',
      OTEL_EXPORTER_OTLP_TRACES_HEADERS: 'b=2',
      CONCLAVE_OTLP_HEADERS_FILE: join(directory, 'headers'),
    });
    expect(settings?.headers).toEqual({ a: 'one two', b: '2', c: 'x==', d: '4' });
    expect(warned).toMatch(/^Header 3 of OTEL_EXPORTER_OTLP_HEADERS.*\nHeader 4 of/);
    expect(warned).not.toContain('secret');
  });
});
