import type { Operation, Run } from '../journal/run.ts';
import type { RunEvent } from '../model/views.ts';
import { contextLabel, type RunTracer, type TracePlace } from '../model/views.ts';
import type { Flushes } from './flushes.ts';

/** How many events of a run were read, and the round that they have reached, with its beginning. */
interface Cursor {
  position: number;
  round: number;
  sinceMs: number;
}

/** Tells the tracer of the runs and operations that end at this instance of the agent. */
export class RunTraces {
  readonly #type: string;
  readonly #tracer: RunTracer;
  readonly #flushes: Flushes;
  readonly #cursors = new WeakMap<Run, Cursor>();

  constructor(type: string, tracer: RunTracer, flushes: Flushes) {
    this.#type = type;
    this.#tracer = tracer;
    this.#flushes = flushes;
  }

  /** The events that a run has when it comes into memory are told already. */
  skip(run: Run): void {
    const retried = run.retries > 0 ? run.events.findLast(({ type }) => type === 'retried') : undefined;
    const sinceMs = retried?.type === 'retried' ? retried.atMs : run.start.atMs;
    this.#cursors.set(run, { position: run.events.length, round: run.retries, sinceMs });
  }

  review(run: Run): void {
    const { traceparent, atMs } = run.start;
    if (traceparent === undefined) return;
    const cursor = this.#cursors.get(run) ?? { position: 0, round: 0, sinceMs: atMs };
    this.#cursors.set(run, cursor);
    for (const event of run.events.slice(cursor.position)) {
      const place = { traceparent, agent: run.agent, run: run.id, round: cursor.round };
      if (event.type === 'closed') this.#tellOperation(place, cursor, run.operation(event.key), event.atMs);
      else if (event.type === 'ended') this.#tellEnd(place, cursor, run, event);
      else if (event.type === 'retried') Object.assign(cursor, { round: cursor.round + 1, sinceMs: event.atMs });
    }
    cursor.position = run.events.length;
  }

  #tellEnd(place: TracePlace, cursor: Cursor, run: Run, end: RunEvent & { type: 'ended' }): void {
    for (const operation of run.open()) this.#tellOperation(place, cursor, operation, end.atMs);
    const { flow, parent } = run.start;
    const finished = {
      ...place,
      flow,
      type: this.#type,
      status: end.status,
      parent,
      conversation: run.labels?.[contextLabel],
      startedMs: cursor.sinceMs,
      endedMs: end.atMs,
      usage: run.usage,
      error: end.error?.name,
    };
    this.#flushes.whenDurable(() => this.#tracer.runEnded(finished));
  }

  #tellOperation(place: TracePlace, { sinceMs }: Cursor, operation: Operation, endedMs: number): void {
    const { key, kind, name, tries, usage, closed, child, atMs } = operation;
    // The run that was called has a span of its own.
    if (child !== undefined) return;
    const finished = {
      ...place,
      key,
      kind,
      name,
      tries,
      usage,
      isClosed: closed !== undefined,
      startedMs: Math.max(atMs, sinceMs),
      endedMs,
      error: closed?.error?.name,
    };
    this.#flushes.whenDurable(() => this.#tracer.operationEnded(finished));
  }
}
