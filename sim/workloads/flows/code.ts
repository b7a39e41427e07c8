import { Executor } from '../../../sdk/flow/executor.ts';
import { Cancelled, type Flow, flow, type Run, type StepContext } from '../../../sdk/flow/flow.ts';
import type { Racer, Racers } from '../../../sdk/flow/watched-promise.ts';
import { blobCode } from './blobs/code.ts';
import { type Border, type CreateExecutor, type Entry, entryName, type Work } from './border.ts';
import {
  type Action,
  brokenName,
  type ChatAction,
  exhaustedOptions,
  type HoldAction,
  refusedName,
  type Script,
  type SingleAction,
  type StepAction,
  scheduledFlow,
  scriptedFlows,
  undoneName,
} from './script.ts';

/**
 * The production executor with the simulated users' flows. This file is a bundle of its own that runs in a realm, whose
 * promises the world can drain before its time goes on.
 */

/** Gives the name of an error that the function catches. A timeout becomes the error by which an operator knows a broken step. */
function onFailed(action: Action, error: Error): string {
  if (error instanceof Cancelled) throw error;
  if (action.kind === 'call' && action.isCaught && error.name === brokenName) return error.name;
  if (action.kind === 'event' && error.name === 'TimeoutError') return error.name;
  if (action.kind !== 'step') throw error;
  const { id, fails, exhausts } = action;
  if (exhausts === 'timeout' && error.name === 'TimeoutError') Object.assign(error, { name: brokenName, message: id });
  if (fails === 'caught') return error.name;
  throw error;
}

/** A chat whose events are held up by faults would fill its journal with sleeps. */
const chatSleepsMax = 8;

class ScriptedCode {
  readonly flows = new Map<string, Flow>();
  /** The realm has no `AsyncLocalStorage`, so this is set only until a step's first `await`. */
  currentStep: string | undefined;
  readonly #border: Border;
  /** By call of a function: how many operations it has asked for, which gives the key of the last. */
  readonly #asked = new WeakMap<Run, number>();

  constructor(border: Border) {
    this.#border = border;
    const follow = (run: Run, script: unknown) => this.#call(run, script as Script);
    for (const [name, options] of Object.entries(scriptedFlows)) this.flows.set(name, flow(name, follow, options));
    this.flows.set(
      scheduledFlow,
      flow(scheduledFlow, (run) => this.#call(run, undefined)),
    );
  }

  async #call(run: Run, script: Script | undefined): Promise<unknown> {
    const startedMs = run.startedAt.getTime();
    this.#border.tell({ type: 'began', run: run.id, startedMs, ...(script && { script: script.id }) });
    if (script?.setsLabels) run.label('stage', 'begun');
    const result = await (script === undefined ? run.step('tick', () => 1) : this.#follow(run, script.actions));
    if (script?.setsLabels) run.label('stage', 'done');
    this.#border.tell({ type: 'returned', run: run.id });
    return result;
  }

  async #follow(run: Run, actions: readonly Action[]): Promise<unknown[]> {
    const values: unknown[] = [];
    for (const action of actions) values.push(await this.#do(run, action));
    return values;
  }

  #do(run: Run, action: Action): Promise<unknown> {
    if (action.kind === 'all') return Promise.all(action.branches.map((branch) => this.#follow(run, branch)));
    if (action.kind === 'late') return this.#awaitLate(run, action.early, action.meanwhile);
    if (action.kind === 'hold') return this.#hold(run, action);
    if (action.kind === 'chat') return this.#receive(action, this.#chat(run, action));
    if (action.kind === 'undo') return this.#undo(run, ...action.steps);
    if (action.kind !== 'race') return this.#receive(action, this.#ask(run, action));
    const branches = action.branches.map(async (branch, index) => [index, await this.#follow(run, branch)]);
    return this.#receive(action, Promise.race(branches));
  }

  async #awaitLate(run: Run, early: readonly SingleAction[], meanwhile: readonly Action[]): Promise<unknown[]> {
    const asked = early.map((action) => ({ action, outcome: this.#ask(run, action) }));
    const values = await this.#follow(run, meanwhile);
    for (const { action, outcome } of asked) values.push(await this.#receive(action, outcome));
    return values;
  }

  /** A `finally` would also release after a failure, and no retry could then fix the run. */
  async #hold(run: Run, { reserve, body, release }: HoldAction): Promise<unknown[]> {
    let values: unknown[];
    try {
      await this.#do(run, reserve);
      values = await this.#follow(run, body);
    } catch (error) {
      if (error instanceof Cancelled) await this.#do(run, release);
      throw error;
    }
    await this.#do(run, release);
    return values;
  }

  async #chat(run: Run, { id, count, sleepMs, way }: ChatAction): Promise<number> {
    const wait = (): Promise<string> => run.event<string>(id);
    const entrants = {
      wait,
      sameWait: wait,
      derived: () => wait().then(String),
      helper: async () => `${await wait()}`,
    };
    let next: Promise<string> | undefined;
    for (let [index, sleeps] = [0, 0]; index < count;) {
      next = (way === 'sameWait' && next) || entrants[way]();
      const value = await (sleeps < chatSleepsMax ? Promise.race([next, run.sleep(sleepMs)]) : next);
      if (value === undefined) {
        // Events also arrive while no race is open.
        if (++sleeps % 2 === 0) await run.sleep(sleepMs);
        continue;
      }
      this.#border.tell({ type: 'heard', action: id, index: index++, value });
      next = undefined;
    }
    return count;
  }

  async #undo(run: Run, failing: StepAction, undoing: StepAction): Promise<never> {
    const outcome = this.#ask(run, failing);
    await this.#receive(failing, outcome);
    await this.#do(run, undoing);
    throw Object.assign((await outcome.catch((error) => error)) as Error, { name: undoneName });
  }

  async #receive(action: Action, outcome: Promise<unknown>): Promise<unknown> {
    const mayCatch =
      action.kind === 'step' || 'isCaught' in action || (action.kind === 'event' && 'timeoutMs' in action);
    const value = (await (mayCatch ? outcome.catch((error) => onFailed(action, error)) : outcome)) ?? null;
    this.#border.tell({ type: 'saw', action: action.id, value: JSON.stringify(value) });
    return value;
  }

  /** Returns the operation's own promise, for which nothing waits yet. */
  #ask(run: Run, action: SingleAction): Promise<unknown> {
    const { id } = action;
    const count = (this.#asked.get(run) ?? 0) + 1;
    this.#asked.set(run, count);
    this.#border.tell({ type: 'asked', action: id, key: String(count) });
    switch (action.kind) {
      case 'step': {
        const options = action.exhausts === undefined ? {} : exhaustedOptions[action.exhausts];
        return run.step(id, (context) => this.#step(action, context, this.currentStep ?? ''), options);
      }
      case 'stream':
        return run.stream(id, (context) => this.#stream(id, action.pieces, context));
      case 'call':
        return run.call(this.flows.get(action.script.flow) as Flow, action.script);
      case 'approval':
        return run.approval(id, action.timeoutMs === undefined ? {} : { timeout: action.timeoutMs });
      case 'event':
        return run.event(action.name ?? id, action.timeoutMs === undefined ? {} : { timeout: action.timeoutMs });
      case 'sleep':
        return run.sleep(action.ms);
    }
  }

  async #step(action: StepAction, { key, signal }: StepContext, header: string): Promise<string> {
    const { id: step, requests, isConcurrent } = action;
    await this.#work({ type: 'begin', step, key });
    const ask = (index: number): Promise<string> => this.#work({ type: 'model', step, index, header });
    try {
      if (isConcurrent) await Promise.all(requests.keys().map(ask));
      else for (const index of requests.keys()) await ask(index);
    } catch (error) {
      if ((error as Error).name === refusedName) return 'a result without the answers';
      throw error;
    }
    if (signal.aborted && !action.isSteady) throw new Error('aborted');
    const value = await this.#work({ type: 'finish', step });
    this.#border.tell({ type: 'finished', step });
    return value;
  }

  /** Each piece names its attempt and its place, so that a reader can tell a gap. */
  async *#stream(step: string, pieces: number, { key }: StepContext): AsyncIterable<string> {
    const mark = await this.#work({ type: 'begin', step, key });
    for (let piece = 0; piece < pieces; piece++) {
      yield `${mark}${piece};`;
      await this.#work({ type: 'finish', step });
    }
  }

  #work(work: Work): Promise<string> {
    return new Promise((resolve, reject) =>
      this.#border.work(work, (reply) =>
        reply.error === undefined ? resolve(reply.value) : reject(Object.assign(new Error(), reply.error)),
      ),
    );
  }
}

/** The realm drains its promises after each piece of work, so they all belong to the function that was entered last. */
const racers: Racers & { current?: Racer } = {
  run(racer, work) {
    racers.current = racer;
    return work();
  },
  getStore: () => racers.current,
};

const createExecutor: CreateExecutor = (border) => {
  const code = new ScriptedCode(border);
  return new Executor([...code.flows.values()], {
    ...border,
    inStep(step, work) {
      code.currentStep = step;
      try {
        return work();
      } finally {
        code.currentStep = undefined;
      }
    },
    currentStep: () => code.currentStep,
    racers,
    onThrown() {},
  });
};

/** As much of an `AbortController` as the executor and these flows use: a realm has none. */
class Abortion {
  readonly signal = { aborted: false };

  abort(): void {
    this.signal.aborted = true;
  }
}

const entry: Entry = { createExecutor, blobs: blobCode };
Object.assign(globalThis, { [entryName]: entry, AbortController: Abortion });
