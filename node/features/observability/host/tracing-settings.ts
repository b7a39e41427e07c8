import { readFileSync } from 'node:fs';
import { validateHeaderName, validateHeaderValue } from 'node:http';
import {
  AlwaysOffSampler,
  AlwaysOnSampler,
  type BatchSpanProcessorOptions,
  ParentBasedSampler,
  type Sampler,
  TraceIdRatioBasedSampler,
} from '@opentelemetry/sdk-trace';
import type { Setting, Variables } from '../../../config/setting.ts';
import { traceSettings } from './settings.ts';

export type Warn = (text: string) => void;

export interface TracingSettings {
  url: string;
  headers: Record<string, string>;
  sampler: Sampler;
  batch: Required<
    Pick<
      BatchSpanProcessorOptions,
      'maxQueueSize' | 'maxExportBatchSize' | 'scheduledDelayMillis' | 'exportTimeoutMillis'
    >
  >;
}

const headersFileName = traceSettings.headersFile.variable;

/**
 * Reads the variables of OpenTelemetry; undefined if tracing stays off. An invalid value is a warning and never stops
 * the node, as the specification asks: the variables may be meant for all programs of a machine. No warning repeats an
 * address or a header, which may contain secrets.
 */
export function readSettings(given: Variables, warn: Warn): TracingSettings | undefined {
  const variables = Object.fromEntries(
    Object.entries(given).map(([name, value]) => [name, value?.trim() || undefined]),
  );
  const disabled = traceSettings.disabled.read(variables);
  const exporters = traceSettings.exporters.read(variables) ?? '';
  if (disabled?.toLowerCase() === 'true' || !/(^|,)\s*otlp\s*(,|$)/i.test(exporters)) return undefined;
  const url = readUrl(variables, warn);
  if (url === undefined) return undefined;
  const whole = ({ variable: name, read }: Setting<string | undefined>): number => {
    const value = Number(read(variables));
    if (Number.isInteger(value) && value > 0 && value < 2 ** 31) return value;
    const otherwise = Number(read({}));
    warn(`${name} is no whole number above 0, so ${otherwise} is used. Correct it and restart the node.`);
    return otherwise;
  };
  const maxQueueSize = whole(traceSettings.queueSize);
  const batch = {
    maxQueueSize,
    maxExportBatchSize: Math.min(maxQueueSize, whole(traceSettings.batchSize)),
    scheduledDelayMillis: whole(traceSettings.delayMs),
    exportTimeoutMillis: whole(traceSettings.exportTimeoutMs),
  };
  return { url, headers: readHeaders(variables, warn), sampler: readSampler(variables, warn), batch };
}

function readUrl(variables: Variables, warn: Warn): string | undefined {
  const { OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: whole, OTEL_EXPORTER_OTLP_ENDPOINT: base = '' } = variables;
  const name = whole === undefined ? 'OTEL_EXPORTER_OTLP_ENDPOINT' : 'OTEL_EXPORTER_OTLP_TRACES_ENDPOINT';
  const url = whole ?? `${base.replace(/\/$/, '')}/v1/traces`;
  if ((variables['OTEL_EXPORTER_OTLP_TRACES_PROTOCOL'] ?? variables['OTEL_EXPORTER_OTLP_PROTOCOL']) === 'grpc') {
    warn(
      "A node cannot send traces by gRPC, so tracing is off. Set OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=http/json, and name the collector's HTTP port, mostly 4318.",
    );
    return undefined;
  }
  if (/^https?:\/\//i.test(url) && URL.canParse(url)) return url;
  const example = `http://collector:4318${whole === undefined ? '' : '/v1/traces'}`;
  warn(`${name} is not an http or https address, so tracing is off. Set it, for example: ${name}=${example}`);
  return undefined;
}

/** Headers are `name=value,…` with percent-encoded values; in the file, a line break separates them as well. */
function readHeaders(variables: Variables, warn: Warn): Record<string, string> {
  const lists = {
    OTEL_EXPORTER_OTLP_HEADERS: variables['OTEL_EXPORTER_OTLP_HEADERS'],
    OTEL_EXPORTER_OTLP_TRACES_HEADERS: variables['OTEL_EXPORTER_OTLP_TRACES_HEADERS'],
    [headersFileName]: readHeadersFile(variables[headersFileName], warn),
  };
  const headers: Record<string, string> = {};
  for (const [variable, list = ''] of Object.entries(lists)) {
    const entries = list.split(/[,\n]/).filter((entry) => entry.trim() !== '');
    for (const [place, entry] of entries.entries()) {
      const header = readHeader(entry);
      if (header !== undefined) headers[header.name] = header.value;
      else
        warn(`Header ${place + 1} of ${variable} is invalid and is not sent. Write it as name=value, percent-encoded.`);
    }
  }
  return headers;
}

function readHeadersFile(file: string | undefined, warn: Warn): string | undefined {
  try {
    return file && readFileSync(file, 'utf8');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    warn(
      `${headersFileName} names a file that cannot be read (${code}), so its headers are not sent. Correct it and restart the node.`,
    );
    return undefined;
  }
}

function readHeader(entry: string): { name: string; value: string } | undefined {
  try {
    const [name = '', value] = entry.split(/=(.*)/s, 2).map((part) => decodeURIComponent(part.trim()));
    if (value === undefined) return undefined;
    validateHeaderName(name);
    validateHeaderValue(name, value);
    return { name, value };
  } catch {
    return undefined;
  }
}

function readSampler(variables: Variables, warn: Warn): Sampler {
  const given = traceSettings.sampler.read(variables) ?? '';
  const [, parentBased, name] = /^(parentbased_)?(always_on|always_off|traceidratio)$/.exec(given.toLowerCase()) ?? [];
  if (name === undefined) {
    warn(
      'OTEL_TRACES_SAMPLER names no known sampler, so parentbased_always_on is used. Use always_on, always_off or traceidratio, each also with parentbased_ in front.',
    );
    return new ParentBasedSampler({ root: new AlwaysOnSampler() });
  }
  let root: Sampler = name === 'always_off' ? new AlwaysOffSampler() : new AlwaysOnSampler();
  if (name === 'traceidratio') {
    const ratio = Number(traceSettings.samplerRatio.read(variables));
    if (ratio >= 0 && ratio <= 1) root = new TraceIdRatioBasedSampler(ratio);
    else warn('OTEL_TRACES_SAMPLER_ARG is no number from 0 to 1, so 1 is used. Set it to a share such as 0.01.');
  }
  return parentBased === undefined ? root : new ParentBasedSampler({ root });
}
