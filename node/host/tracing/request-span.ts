import type { Tracer } from '@opentelemetry/api';
import { interrupted } from '../../kernel/interface/span.ts';
import type { TraceContext } from '../../kernel/wire/message.ts';
import { attributeNames, describeRequest, type HttpRequest } from './conventions.ts';
import { readContext, writeContext } from './propagation.ts';
import { endSpan, startSpan } from './span.ts';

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
