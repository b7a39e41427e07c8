import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { diag } from '@opentelemetry/api';
import { expect, onTestFinished, test, vi } from 'vitest';
import { startTracing } from '../../../../node/features/observability/host/tracing.ts';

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
