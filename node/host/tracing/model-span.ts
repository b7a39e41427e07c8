import type { Tracer } from '@opentelemetry/api';
import { describeModelRequest, describeTokens, type ModelRequestAbout, type ModelTokens } from './conventions.ts';
import { readContext } from './propagation.ts';
import { endSpan, startSpan } from './span.ts';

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
