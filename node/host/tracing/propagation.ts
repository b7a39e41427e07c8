// Converts between the headers of W3C Trace Context and the span contexts of OpenTelemetry.
import { createTraceState, isSpanContextValid, type SpanContext } from '@opentelemetry/api';
import { isTraceContext } from '../../kernel/model/trace-context.ts';
import type { TraceContext } from '../../kernel/wire/message.ts';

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
