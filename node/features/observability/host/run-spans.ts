import { createHash, randomBytes } from 'node:crypto';
import { ROOT_CONTEXT, type SpanContext, SpanKind, TraceFlags, type Tracer } from '@opentelemetry/api';
import { type IdGenerator, RandomIdGenerator, type Sampler, SamplingDecision } from '@opentelemetry/sdk-trace';
import { interrupted } from '../../../kernel/interface/span.ts';
import type { FinishedOperation, FinishedRun, RunAddress, RunTracer, TracePlace } from '../../flows/model/views.ts';
import { describeOperation, describeRun, type SpanDescription } from './conventions.ts';
import { endSpan, readContext, startSpan, writeContext } from './spans.ts';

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
