import { encodeMerge, type MergePayload } from '../../node/core/hosting/merge-payload.ts';
import type { Runner, RunnerEvents } from '../../node/runtime/runner/ports.ts';
import { stateAfter } from '../state-after.ts';

export type Happened =
  | { kind: 'started'; agent: string; epoch: number; state: string }
  | {
      kind: 'ran';
      agent: string;
      epoch: number;
      task: string;
      ok: boolean;
      value: unknown;
      state: string;
      outputs?: unknown;
    }
  | { kind: 'progress'; agent: string; epoch: number; task: string; value: unknown }
  | { kind: 'returned'; agent: string; epoch: number; tasks: string[]; cause: string }
  | { kind: 'failed'; agent: string; epoch: number; reason: string; innocent: boolean; atRest: boolean }
  | { kind: 'prepared'; agent: string; migration: number; reason: string }
  | { kind: 'printed'; agent: string | undefined; line: string };

const deadlineMs = 60_000;
const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('utf8');
export const bytes = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value));

/** The result of a task, if it has one. */
const leads = (outputs: Uint8Array | undefined) =>
  outputs === undefined ? {} : { outputs: JSON.parse(text(outputs)) };

/** A runner and its events, in order. */
export class RunnerStage {
  readonly runner: Runner;
  readonly happened: Happened[] = [];
  readonly #looks = new Set<() => void>();

  constructor(create: (events: RunnerEvents, log: (agent: string | undefined, line: string) => void) => Runner) {
    const add = (one: Happened): void => {
      this.happened.push(one);
      for (const look of this.#looks) look();
    };
    /** The last event of each agent. */
    const states = new Map<string, Uint8Array>();
    this.runner = create(
      {
        chunk() {},
        returned: (agent, epoch, tasks, cause) => add({ kind: 'returned', agent, epoch, tasks, cause }),
        started: (agent, epoch, state) => {
          states.set(agent, state);
          add({ kind: 'started', agent, epoch, state: text(state) });
        },
        ran: (agent, epoch, task, ok, value, update, outputs) => {
          const state = stateAfter(states.get(agent) ?? new Uint8Array(0), update);
          states.set(agent, state);
          add({
            kind: 'ran',
            agent,
            epoch,
            task,
            ok,
            value: JSON.parse(text(value)),
            state: text(state),
            ...leads(outputs),
          });
        },
        progress: (agent, epoch, task, value) =>
          add({ kind: 'progress', agent, epoch, task, value: JSON.parse(text(value)) }),
        failed: (agent, epoch, reason, innocent, atRest) =>
          add({ kind: 'failed', agent, epoch, reason, innocent, atRest }),
        prepared: (agent, migration, reason) => add({ kind: 'prepared', agent, migration, reason }),
      },
      (agent, line) => add({ kind: 'printed', agent, line }),
    );
  }

  /** The first event, past or within the deadline, that satisfies the condition. */
  first<K extends Happened['kind']>(
    kind: K,
    is: (one: Extract<Happened, { kind: K }>) => boolean = () => true,
  ): Promise<Extract<Happened, { kind: K }>> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(
        () => reject(new Error(`no such "${kind}" in ${JSON.stringify(this.happened)}`)),
        deadlineMs,
      );
      const look = (): void => {
        const found = this.happened.find((one) => one.kind === kind && is(one as never));
        if (found === undefined) return;
        clearTimeout(timer);
        this.#looks.delete(look);
        resolve(found as never);
      };
      this.#looks.add(look);
      look();
    });
  }

  merge(agent: string, task: string, payload: MergePayload): Promise<Extract<Happened, { kind: 'ran' }>> {
    this.runner.run(agent, 1, task, encodeMerge(payload), { merges: true });
    return this.first('ran', (one) => one.agent === agent && one.task === task);
  }

  run(agent: string, task: string, payload: unknown, epoch = 1): Promise<Extract<Happened, { kind: 'ran' }>> {
    this.runner.run(agent, epoch, task, bytes(payload));
    return this.first('ran', (one) => one.agent === agent && one.task === task && one.epoch === epoch);
  }

  failure(agent: string): Promise<Extract<Happened, { kind: 'failed' }>> {
    return this.first('failed', (one) => one.agent === agent);
  }
}
