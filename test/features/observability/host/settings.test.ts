import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { readSettings, type Variables } from '../../../../node/features/observability/host/tracing-settings.ts';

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
