import type { TraceContext } from '../wire/message.ts';

/** Version 00 of the header, in which neither id is all zeros: W3C Trace Context, section 3.2. */
const traceparentPattern = /^00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}$/;
/** The length that section 3.3.1.5 asks every system to pass on. */
const tracestatePattern = /^[\x20-\x7e]{1,512}$/;

/** Whether a context from another node is valid. It ends up in mailboxes, and in the headers that agents send. */
export const isTraceContext = ({ traceparent, tracestate }: TraceContext): boolean =>
  traceparentPattern.test(traceparent) && (tracestate === undefined || tracestatePattern.test(tracestate));

/** The field `trace` for an object, or no field: without a trace, nothing more is stored or sent. */
export const traceField = (trace: TraceContext | undefined): { trace: TraceContext } | undefined =>
  trace === undefined ? undefined : { trace };

/** Removes an invalid context from a message of another node. The work is still done, without a trace. */
export function withValidTrace<T extends { trace?: TraceContext }>(body: T): T {
  if (body.trace === undefined || isTraceContext(body.trace)) return body;
  const { trace: _, ...rest } = body;
  return rest as T;
}
