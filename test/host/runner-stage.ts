import { encodeMerge, type MergePayload } from '../../node/agents/hosting/merge-payload.ts';
import { StoreDrafts } from '../../node/agents/hosting/store-drafts.ts';
import { startTask } from '../../node/agents/hosting/store-session.ts';
import { whatIsTooLarge } from '../../node/agents/model/state-change.ts';
import type { OnReport, OrderOf, Runner, RunnerReport, StartedInstance } from '../../node/host/runner/ports.ts';
import { applyBatch } from '../../node/lib/rows/batch.ts';
import { Overlay } from '../../node/lib/rows/overlay.ts';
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

/** A runner with a method for each order, so that a test gives one in a line. */
export const ordering = (runner: Runner) => ({
  start: (instance: StartedInstance) => runner.send({ type: 'startAgent', ...instance }),
  run: (agent: string, epoch: number, task: string, payload: Uint8Array, how?: Partial<OrderOf<'runTask'>>) =>
    runner.send({ type: 'runTask', agent, epoch, task, payload, ...how }),
  recall: (agent: string, epoch: number) => runner.send({ type: 'recallTasks', agent, epoch }),
  cancel: (agent: string, epoch: number, task: string) => runner.send({ type: 'cancelTask', agent, epoch, task }),
  stop: (agent: string, epoch: number) => runner.send({ type: 'stopAgent', agent, epoch }),
  renew: (agent: string, from: number, epoch: number) => runner.send({ type: 'renewAgent', agent, from, epoch }),
  prepare: (what: Omit<OrderOf<'prepareAgent'>, 'type'>) => runner.send({ type: 'prepareAgent', ...what }),
  release: (agent: string, migration: number) => runner.send({ type: 'releaseAgent', agent, migration }),
  keep: (threads: number, weights: ReadonlyMap<string, number>) =>
    runner.send({ type: 'keepThreads', threads, weights }),
  stopAll: () => runner.stopAll(),
});
export type OrderedRunner = ReturnType<typeof ordering>;

/** Passes each report to the handler for its type, if there is one. */
export const byType =
  (handlers: { [R in RunnerReport as R['type']]?: (report: R) => unknown }): OnReport =>
  (report) =>
    void handlers[report.type]?.(report as never);

/** The host's side of an agent's store. */
class HostedRows {
  readonly #rows = new Overlay();
  readonly drafts = new StoreDrafts(this.#rows);

  end(task: string, ok: boolean, writes: Uint8Array | undefined): void {
    this.drafts.complete(task, writes);
    const batch = this.drafts.take(task);
    if (ok && batch !== undefined) applyBatch(batch, this.#rows);
  }
}

/** A runner and its reports, in order. */
export class RunnerStage {
  readonly runner: OrderedRunner;
  readonly happened: Happened[] = [];
  storeCalls = 0;
  readonly #looks = new Set<() => void>();

  constructor(create: (onReport: OnReport, log: (agent: string | undefined, line: string) => void) => Runner) {
    const add = (one: Happened): void => {
      this.happened.push(one);
      for (const look of this.#looks) look();
    };
    /** The last state of each agent. */
    const states = new Map<string, Uint8Array>();
    const rows = new Map<string, HostedRows>();
    const rowsOf = (agent: string) => rows.getOrInsertComputed(agent, () => new HostedRows());
    const onReport = byType({
      storeCall: ({ agent, epoch, task, call }) => {
        this.storeCalls += 1;
        const answer = rowsOf(agent).drafts.answer(task, call) as Uint8Array;
        setImmediate(() => runner.send({ type: 'storeAnswer', agent, epoch, task, answer }));
      },
      tasksReturned: ({ agent, epoch, tasks, cause }) => add({ kind: 'returned', agent, epoch, tasks, cause }),
      agentStarted: ({ agent, epoch, state, rows: writes }) => {
        rowsOf(agent).end(startTask, true, writes);
        states.set(agent, state);
        add({ kind: 'started', agent, epoch, state: text(state) });
      },
      taskRan: ({ agent, epoch, task, ok, value, state: update, outputs, rows: writes }) => {
        // A runner marks a result that stands for a refusal with a byte that begins no JSON.
        const unkept = text(value.subarray(0, 1)) === '#' ? whatIsTooLarge(value, 0) : undefined;
        rowsOf(agent).end(task, ok && unkept === undefined, writes);
        const state = stateAfter(states.get(agent) ?? new Uint8Array(0), update);
        states.set(agent, state);
        add({
          kind: 'ran',
          agent,
          epoch,
          task,
          ok,
          value: unkept === undefined ? JSON.parse(text(value)) : { reason: unkept },
          state: text(state),
          ...leads(outputs),
        });
      },
      taskProgress: ({ agent, epoch, task, value }) =>
        add({ kind: 'progress', agent, epoch, task, value: JSON.parse(text(value)) }),
      agentFailed: ({ agent, epoch, reason, innocent = false, atRest = false }) =>
        add({ kind: 'failed', agent, epoch, reason, innocent, atRest }),
      agentPrepared: ({ agent, migration, reason }) => add({ kind: 'prepared', agent, migration, reason }),
    });
    const runner: Runner = create(onReport, (agent, line) => add({ kind: 'printed', agent, line }));
    this.runner = ordering(runner);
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
