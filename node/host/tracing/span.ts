import { ROOT_CONTEXT, type Span, type SpanContext, SpanStatusCode, type Tracer, trace } from '@opentelemetry/api';
import { interrupted } from '../../kernel/interface/span.ts';
import { attributeNames, type SpanDescription } from './conventions.ts';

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
