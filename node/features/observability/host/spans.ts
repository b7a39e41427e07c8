import {
  createTraceState,
  isSpanContextValid,
  ROOT_CONTEXT,
  type Span,
  type SpanContext,
  SpanStatusCode,
  type Tracer,
  trace,
} from '@opentelemetry/api';
import { interrupted } from '../../../kernel/interface/span.ts';
import { isTraceContext } from '../../../kernel/model/trace-context.ts';
import type { TraceContext } from '../../../kernel/wire/message.ts';
import {
  attributeNames,
  describeModelRequest,
  describeRequest,
  describeTokens,
  type HttpRequest,
  type ModelRequestAbout,
  type ModelTokens,
  type SpanDescription,
} from './conventions.ts';

export interface Relatives {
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
