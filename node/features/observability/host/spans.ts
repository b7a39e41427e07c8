import { createHash, randomBytes } from 'node:crypto';
import {
  createTraceState,
  isSpanContextValid,
  ROOT_CONTEXT,
  type Span,
  type SpanContext,
  SpanKind,
  SpanStatusCode,
  TraceFlags,
  type Tracer,
  trace,
} from '@opentelemetry/api';
import { type IdGenerator, RandomIdGenerator, type Sampler, SamplingDecision } from '@opentelemetry/sdk-trace';
import { interrupted } from '../../../kernel/interface/span.ts';
import { isTraceContext } from '../../../kernel/model/trace-context.ts';
import type { TraceContext } from '../../../kernel/wire/message.ts';
import type { FinishedOperation, FinishedRun, RunAddress, RunTracer, TracePlace } from '../../flows/model/views.ts';
import {
  attributeNames,
  describeModelRequest,
  describeOperation,
  describeRequest,
  describeRun,
  describeTokens,
  type HttpRequest,
  type ModelRequestAbout,
  type ModelTokens,
  type SpanDescription,
} from './conventions.ts';

interface Relatives {
  /** Without a parent, the span begins a trace. */
  parent?: SpanContext | undefined;
  link?: SpanContext | undefined;
}

/** Starts a span. Parents are always explicit: one turn of a node's event loop works for many traces. */
export function startSpan(
  tracer: Tracer,
  { name, kind, attributes }: SpanDescription,
  { parent, link }: Relatives,
  startTime?: Date,
): Span {
  const context = parent === undefined ? ROOT_CONTEXT : trace.setSpanContext(ROOT_CONTEXT, parent);
  const links = link === undefined ? [] : [{ context: link }];
  return tracer.startSpan(name, { kind, attributes, links, ...(startTime && { startTime }) }, context);
}

/** Ends a span. `error` is a code and never a message, since messages may quote the data of users. */
export function endSpan(span: Span, error: string | undefined, endTime?: Date): void {
  if (error === interrupted) span.setAttribute(attributeNames.interrupted, true);
  else if (error !== undefined)
    span.setAttribute(attributeNames.errorType, error).setStatus({ code: SpanStatusCode.ERROR });
  span.end(endTime);
}

// Converts between the headers of W3C Trace Context and the span contexts of OpenTelemetry.
/** Section 3.2.4: a later version may append fields, which are ignored. Version ff is invalid. */
const traceparentPattern = /^(?!ff)([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?$/;

/**
 * Reads the headers. Undefined if `traceparent` is missing or invalid: a new trace begins then, and `tracestate` is
 * ignored with it (section 4.3). Invalid members of `tracestate` are left out.
 */
export function readContext({ traceparent, tracestate }: Readonly<Record<string, unknown>>): SpanContext | undefined {
  if (typeof traceparent !== 'string') return undefined;
  const [, version, traceId = '', spanId = '', flags = '', rest] = traceparentPattern.exec(traceparent) ?? [];
  if (version === '00' && rest !== undefined) return undefined;
  const context = { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true };
  if (!isSpanContextValid(context)) return undefined;
  return typeof tracestate === 'string' ? { ...context, traceState: createTraceState(tracestate) } : context;
}

/** The headers that make a span the parent of other work. */
export function writeContext({ traceId, spanId, traceFlags, traceState }: SpanContext): TraceContext {
  const traceparent = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`;
  if (traceState === undefined) return { traceparent };
  const whole = { traceparent, tracestate: traceState.serialize() };
  return isTraceContext(whole) ? whole : { traceparent };
}

export interface RequestSpan {
  trace: TraceContext;
  /** `status` is undefined if the connection closed before the response began. */
  end(status: number | undefined): void;
}

/** Starts the span of an HTTP request, below the client's span if the headers name one. */
export function startRequestSpan(
  tracer: Tracer,
  request: HttpRequest,
  headers: Readonly<Record<string, unknown>>,
): RequestSpan {
  const span = startSpan(tracer, describeRequest(request), { parent: readContext(headers) });
  return {
    trace: writeContext(span.spanContext()),
    end(status) {
      if (status === undefined) return endSpan(span, interrupted);
      span.setAttribute(attributeNames.httpStatus, status);
      // By the conventions for HTTP, a status of 4xx is no error of the server.
      endSpan(span, status >= 500 ? String(status) : undefined);
    },
  };
}

/** `error` is a code or a status. `tokens` is undefined if the provider began no answer. */
export interface ModelOutcome {
  tokens: ModelTokens | undefined;
  error: string | undefined;
}

/** Starts the span of a request to a provider, below the span that `traceparent` names. Returns what ends it. */
export type StartModelSpan = (request: ModelRequestAbout, traceparent: unknown) => (outcome: ModelOutcome) => void;

export const modelSpansOf =
  (tracer: Tracer): StartModelSpan =>
  (request, traceparent) => {
    const span = startSpan(tracer, describeModelRequest(request), { parent: readContext({ traceparent }) });
    return ({ tokens, error }) => endSpan(span.setAttributes(tokens ? describeTokens(tokens) : {}), error);
  };

/** Random ids, except for a span that is started within `withIds`: the SDK has no other way to choose them. */
export class ChosenIds implements IdGenerator {
  readonly #random = new RandomIdGenerator();
  #chosen: SpanContext | undefined;

  generateTraceId(): string {
    return this.#chosen?.traceId ?? this.#random.generateTraceId();
  }

  generateSpanId(): string {
    return this.#chosen?.spanId ?? this.#random.generateSpanId();
  }

  withIds<T>(ids: SpanContext, start: () => T): T {
    this.#chosen = ids;
    try {
      return start();
    } finally {
      this.#chosen = undefined;
    }
  }
}

function spanAt(trace: SpanContext, { agent, run, round, key }: Omit<TracePlace, 'traceparent'>): SpanContext {
  const name = JSON.stringify([trace.traceId, agent, run, round, key]);
  return { ...trace, spanId: createHash('sha256').update(name).digest('hex').slice(0, 16) };
}

/**
 * Makes the spans of runs and their operations. A run may last for days and change its host, so no span is kept open:
 * ids are derived from the journal, and a span is made when its work has ended, often after its children.
 */
export class RunSpans implements RunTracer {
  readonly #tracer: Tracer;
  readonly #sampler: Sampler;
  readonly #ids: ChosenIds;

  constructor(tracer: Tracer, sampler: Sampler, ids: ChosenIds) {
    this.#tracer = tracer;
    this.#sampler = sampler;
    this.#ids = ids;
  }

  /** The context names the run's own span, which marks the run as the root of its trace. */
  newTrace(address: RunAddress): string {
    const traceId = randomBytes(16).toString('hex');
    const { decision } = this.#sampler.shouldSample(ROOT_CONTEXT, traceId, '', SpanKind.INTERNAL, {}, []);
    const traceFlags = decision === SamplingDecision.RECORD_AND_SAMPLED ? TraceFlags.SAMPLED : TraceFlags.NONE;
    return writeContext(spanAt({ traceId, spanId: '', traceFlags }, { ...address, round: 0 })).traceparent;
  }

  below(place: TracePlace): string {
    const trace = readContext({ traceparent: place.traceparent });
    return trace === undefined ? place.traceparent : writeContext(spanAt(trace, place)).traceparent;
  }

  runEnded(run: FinishedRun): void {
    const trace = readContext({ traceparent: run.traceparent });
    if (trace === undefined) return;
    const own = spanAt(trace, run);
    const parent =
      run.parent === undefined ? trace : spanAt(trace, { agent: run.parent.agent, run: run.parent.run, round: 0 });
    this.#record(describeRun(run), own, parent.spanId === own.spanId ? undefined : parent, run);
  }

  operationEnded(operation: FinishedOperation): void {
    const { traceparent, agent, run, round, isClosed, error } = operation;
    const trace = readContext({ traceparent });
    if (trace === undefined) return;
    const finished = { ...operation, error: isClosed ? error : interrupted };
    this.#record(
      describeOperation(operation),
      spanAt(trace, operation),
      spanAt(trace, { agent, run, round }),
      finished,
    );
  }

  #record(
    description: SpanDescription,
    own: SpanContext,
    parent: SpanContext | undefined,
    { startedMs, endedMs, error }: FinishedRun | FinishedOperation,
  ): void {
    const span = this.#ids.withIds(own, () => startSpan(this.#tracer, description, { parent }, new Date(startedMs)));
    // The two times may come from the clocks of two hosts.
    endSpan(span, error, new Date(Math.max(startedMs, endedMs)));
  }
}
