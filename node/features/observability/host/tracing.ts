// The entry of dist/tracing.mjs, which a node loads only if it has the address of a collector. Other code imports only
// types from here and from the files of spans.
import { setTimeout as delay } from 'node:timers/promises';
import { DiagLogLevel, diag } from '@opentelemetry/api';
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-http';
import { defaultResource, detectResources, envDetector, resourceFromAttributes } from '@opentelemetry/resources';
import { BatchSpanProcessor, type SpanExporter, type SpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import type { Variables } from '../../../config/setting.ts';
import { type HttpRequest, type NodeIdentity, productName, resourceOf } from './conventions.ts';
import { NodeSpans } from './node-spans.ts';
import { ChosenIds, modelSpansOf, type RequestSpan, RunSpans, type StartModelSpan, startRequestSpan } from './spans.ts';
import { readSettings, type TracingSettings, type Warn } from './tracing-settings.ts';

export interface TracingInit {
  variables: Variables;
  /** The environment of the process itself, which the exporter reads. It is left as it was. */
  environment: NodeJS.ProcessEnv;
  node: NodeIdentity;
  /** Hides the values of secrets in a text. */
  mask(text: string): string;
  log(level: 'info' | 'warn', text: string): void;
}

export interface Tracing {
  spans: NodeSpans;
  runs: RunSpans;
  startModelSpan: StartModelSpan;
  startRequest(request: HttpRequest, headers: Readonly<Record<string, unknown>>): RequestSpan;
  /** Ends the open spans and sends all that wait. Resolves after `flushWithinMs` at the latest, and never rejects. */
  stop(): Promise<void>;
}

const flushWithinMs = 500;
const warningIntervalMs = 60_000;

/**
 * Sets up the SDK; undefined if the variables leave tracing off. Spans wait in a bounded queue and leave in the
 * background, so a collector that is slow or down costs spans and never holds up the node.
 */
export function startTracing({ variables, environment, node, mask, log }: TracingInit): Tracing | undefined {
  const settings = readSettings(variables, (text) => log('warn', text));
  if (settings === undefined) return undefined;
  const { url, sampler, batch } = settings;
  // The origin has neither the password nor the query of the address.
  const { origin } = new URL(url);
  const warn = (): Warn => rateLimited((text) => log('warn', text));
  // The exporter checks its variables while it is made, and each invalid one gets a warning.
  logSdkWarnings((text) => log('warn', text));
  const exporter = reportingFailures(createExporter(settings, environment), origin, warn());
  logSdkWarnings(warn());
  const idGenerator = new ChosenIds();
  const provider = new TracerProvider({
    sampler,
    idGenerator,
    resource: defaultResource()
      .merge(resourceFromAttributes(resourceOf(node)))
      .merge(detectResources({ detectors: [envDetector] })),
    spanProcessors: [masking(mask), new BatchSpanProcessor({ exporter, ...batch })],
  });
  const tracer = provider.getTracer(productName);
  const spans = new NodeSpans(tracer);
  log('info', `traces are sent to ${origin}`);
  return {
    spans,
    runs: new RunSpans(tracer, sampler, idGenerator),
    startModelSpan: modelSpansOf(tracer),
    startRequest: (request, requestHeaders) => startRequestSpan(tracer, request, requestHeaders),
    async stop() {
      spans.interruptAll();
      await Promise.race([provider.shutdown().catch(() => {}), delay(flushWithinMs, undefined, { ref: false })]);
    },
  };
}

/** Users' code chooses the names of steps, models and errors, and may build one from a secret. */
const masking = (mask: TracingInit['mask']): SpanProcessor => ({
  onStart() {},
  onEnding(span) {
    span.updateName(mask(span.name));
    for (const [name, value] of Object.entries(span.attributes))
      if (typeof value === 'string') span.setAttribute(name, mask(value));
  },
  onEnd() {},
  async forceFlush() {},
  async shutdown() {},
});

/** The exporter would add the headers of the environment to the given ones, also invalid ones that fail each export. */
function createExporter({ url, headers }: TracingSettings, environment: NodeJS.ProcessEnv): SpanExporter {
  const hidden = Object.entries(environment).filter(([name]) => /^OTEL_EXPORTER_OTLP_(TRACES_)?HEADERS$/.test(name));
  for (const [name] of hidden) delete environment[name];
  try {
    return new OTLPTraceExporter({ url, headers });
  } finally {
    Object.assign(environment, Object.fromEntries(hidden));
  }
}

function rateLimited(warn: Warn): Warn {
  let lastMs = Number.NEGATIVE_INFINITY;
  return (text) => {
    if (performance.now() - lastMs < warningIntervalMs) return;
    lastMs = performance.now();
    warn(text);
  };
}

/** Logs failed exports. Of an error only the code is logged: a collector's answer may repeat the headers. */
function reportingFailures(exporter: SpanExporter, origin: string, warn: Warn): SpanExporter {
  return {
    shutdown: () => exporter.shutdown(),
    export(spans, done) {
      exporter.export(spans, (result) => {
        if (result.error !== undefined) {
          const { code = 'no answer in time, or too busy' } = result.error as { code?: string | number };
          warn(
            `Spans are lost: the collector at ${origin} did not take them (${code}). Tasks are not affected. Check the collector, its address and the headers.`,
          );
        }
        done(result);
      });
    },
  };
}

/**
 * The SDK warns of invalid variables and of a full queue. The further arguments of its warnings are left out, as they
 * may hold an answer.
 */
function logSdkWarnings(warn: Warn): void {
  const ignore = (): void => {};
  const logger = { error: ignore, info: ignore, debug: ignore, verbose: ignore };
  const options = { logLevel: DiagLogLevel.WARN, suppressOverrideMessage: true };
  diag.setLogger({ ...logger, warn: (text) => warn(`OpenTelemetry: ${text}`) }, options);
}
