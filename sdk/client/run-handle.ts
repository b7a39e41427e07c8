import { newId } from './connection.ts';
import { ConclaveError, RunFailed } from './errors.ts';
import type { Nodes } from './nodes.ts';
import { followRun, type PositionedEvent } from './run-events.ts';
import { type TextOptions, textOf } from './run-text.ts';
import type { RunDetail, RunInfo } from './wire.ts';

export interface CallOptions {
  /** Ends the call, which then throws the signal's reason. The run or the task goes on. */
  signal?: AbortSignal | undefined;
}

/** A frozen node is noticed only after this time, so it is shorter than the API allows. */
const resultWaitMs = 10_000;

/** One run of a flow. The object has no state but the name of the run, so any program can make one. */
export class RunHandle<Output = unknown> {
  readonly flow: string;
  readonly id: string;
  readonly #nodes: Nodes;
  readonly #path: string;

  constructor(nodes: Nodes, flow: string, id: string) {
    this.flow = flow;
    this.id = id;
    this.#nodes = nodes;
    this.#path = `/flows/${encodeURIComponent(flow)}/runs/${encodeURIComponent(id)}`;
  }

  /** The run as it is now, with its steps, its input and its result. */
  get({ signal }: CallOptions = {}): Promise<RunDetail<Output>> {
    return this.#get(true, 0, signal);
  }

  /** Waits for the end of the run, however long that takes. Throws `RunFailed` unless the run has succeeded. */
  async result({ signal }: CallOptions = {}): Promise<Output> {
    // A long wait does not fetch the input, which may be large, again and again.
    for (let withValues = true; ;) {
      const run: RunDetail<Output> = await this.#get(withValues, resultWaitMs, signal);
      if (run.status === 'failed' || run.status === 'cancelled') throw new RunFailed(run);
      if (run.status === 'succeeded' && withValues) return run.result as Output;
      withValues = run.status === 'succeeded';
    }
  }

  /** The events of the run, each once, from its start or after the position `after`, until the run has ended. */
  events({
    after = 0,
    signal,
  }: CallOptions & { after?: number | undefined } = {}): AsyncGenerator<PositionedEvent, void> {
    return followRun(this.#nodes, this.#path, after, signal);
  }

  /**
   * The text of the run's streams from their start, until the run has ended. Throws `RunFailed` unless the run has
   * succeeded, and `StreamRestarted` if text that was given out is void and there is no `onRestart`. A new attempt that
   * repeats the same text continues without a restart. Pieces of concurrent streams come mixed; `name` selects one.
   */
  async *text({ signal, ...options }: CallOptions & TextOptions = {}): AsyncGenerator<string, void> {
    const last = yield* textOf(await this.#get(false, 0, signal), this.events({ signal }), options);
    if (last?.type !== 'ended' || last.status === 'succeeded') return;
    // The run may have been retried since this end.
    throw new RunFailed({ ...(await this.#get(false, 0, signal)), status: last.status, error: last.error });
  }

  /** Sends an event for `run.event(name)`. Of several with the same `id`, the first counts. */
  send(name: string, value?: unknown, { id = newId(), signal }: CallOptions & { id?: string } = {}): Promise<RunInfo> {
    const path = `${this.#path}/events/${encodeURIComponent(name)}`;
    return this.#nodes.json({ method: 'POST', path, body: { value }, id, signal });
  }

  /**
   * Cancels the run, and the runs that it called. Their functions get `Cancelled`, and the status is `cancelling` if they
   * need more than some seconds to clean up. `kill` ends them at once, and runs none of their code.
   */
  cancel({ kill = false, signal }: CallOptions & { kill?: boolean } = {}): Promise<RunInfo> {
    return this.#nodes.json({ method: 'POST', path: `${this.#path}/cancel`, body: { kill }, signal });
  }

  /** Resumes a run that failed or was cancelled, without repeating its completed steps. */
  async retry({ signal }: CallOptions = {}): Promise<RunInfo> {
    // The request names the end, so that its repetition does not retry a later failure.
    const { ended_at } = await this.#get(false, 0, signal);
    const body = ended_at === null ? {} : { ended_at };
    return this.#nodes.json({ method: 'POST', path: `${this.#path}/retry`, body, signal });
  }

  /** Deletes a finished run, and the runs that it called. Its id can then start a new run. */
  async delete({ signal }: CallOptions = {}): Promise<void> {
    // The request names the start, so that its repetition does not delete a later run.
    const { started_at } = await this.#get(false, 0, signal);
    try {
      await this.#nodes.json({ method: 'DELETE', path: `${this.#path}?started_at=${started_at}`, signal });
    } catch (error) {
      if (!(error instanceof ConclaveError && error.code === 'runUnknown')) throw error;
    }
  }

  #get(withValues: boolean, waitMs: number, signal: AbortSignal | undefined): Promise<RunDetail<Output>> {
    const path = `${this.#path}?wait_ms=${waitMs}&values=${withValues}`;
    return this.#nodes.json({ method: 'GET', path, waitMs, signal });
  }
}
