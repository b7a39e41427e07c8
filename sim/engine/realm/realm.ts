import { types } from 'node:util';
import { promiseHooks } from 'node:v8';
import { constants, createContext, Script } from 'node:vm';
import { cancelled, reasonOf, type Surroundings } from '../../../node/agents/hosting/agent-code.ts';
import { installClone } from './clone.ts';
import { installAbsent, installChance, installClock, installEncoding } from './globals.ts';
import { type Install, makeTools, type Outside, type Tools } from './outside.ts';
import { makeTaskContexts } from './task-context.ts';
import { installSearchParams, installUrl } from './url.ts';

/**
 * Detects unhandled promise rejections at once; Node.js reports them only later, and then ends the process. V8 names
 * the parent of each promise that comes from `then` or `await`. A child that runs after its parent has settled was a
 * handler of the parent. (The creation of the child is not enough: `await` of a value that is no promise creates one
 * whose parent is the waiting function.) One kind of handler has no such child: a rejected promise among the values of
 * a synchronous iterator in `for await` counts as unhandled, even where the error of the loop is caught.
 */
class Rejections {
  readonly #parents = new WeakMap<object, Promise<unknown>>();
  readonly #handledPromises = new WeakSet<object>();
  /** Promises that are settled and not handled so far. Whether they were fulfilled is not known. */
  readonly #open = new Set<Promise<unknown>>();

  /** Runs a function and all promise callbacks that follow from it, and tracks every promise meanwhile. */
  during(run: () => void): void {
    const stop = promiseHooks.createHook({
      init: (child, parent) => {
        if (parent !== undefined) this.#parents.set(child, parent);
      },
      before: (child) => {
        const parent = this.#parents.get(child);
        if (parent !== undefined) this.#open.delete(parent);
      },
      settled: (promise) => {
        if (!this.#handledPromises.has(promise)) this.#open.add(promise);
      },
    });
    try {
      run();
    } finally {
      stop();
    }
  }

  /** Marks a promise as handled. */
  handle(promise: object): void {
    this.#handledPromises.add(promise);
  }

  /** Returns the settled promises without a handler, each only once. */
  take(): Promise<unknown>[] {
    const open = [...this.#open];
    this.#open.clear();
    return open;
  }
}

/** Functions and objects of the realm that the world uses. */
interface Border {
  plain: object;
  Error: ErrorConstructor;
  parse(json: string): unknown;
  copy(bytes: Uint8Array): Uint8Array;
  settle(value: unknown, fulfilled: (value: unknown) => void, rejected: (error: unknown) => void): Promise<void>;
  taskContext: Surroundings['taskContext'];
  withResolvers: Surroundings['withResolvers'];
}

/**
 * Creates the `Border` before the agent's code runs, which can replace the built-in objects for itself but not here.
 * Runs inside a realm.
 */
function makeBorder(work: () => void, { define }: Tools, taskContext: Border['taskContext']): Border {
  const { parse } = JSON;
  const Bytes = Uint8Array;
  const Pending = Promise;
  const { apply } = Reflect;
  const { resolve, withResolvers, prototype } = Pending;
  const { then } = prototype;
  const hook = Symbol.for('conclave.work');
  define(hook, () => work());
  Object.defineProperty(globalThis, hook, { writable: false, configurable: false });
  return {
    plain: Object.prototype,
    Error,
    parse: (json) => parse(json),
    taskContext,
    withResolvers: () => apply(withResolvers, Pending, []),
    copy: (bytes) => new Bytes(bytes),
    settle(value, fulfilled, rejected) {
      // The handlers must be functions of the realm: functions of the world would run in the world's microtask queue.
      const steps = [(result: unknown) => fulfilled(result), (error: unknown) => rejected(error)];
      return apply(then, apply(resolve, Pending, [value]), steps) as Promise<void>;
    },
  };
}

const installs: Install[] = [
  installClock,
  installChance,
  installEncoding,
  installSearchParams,
  installUrl,
  installClone,
  installAbsent,
];
const inside = new Script(
  `'use strict'; (outside, work) => {
    const tools = (${makeTools})();
    const taskContext = (${makeTaskContexts})(tools, ${JSON.stringify(cancelled)});
    const border = (${makeBorder})(work, tools, taskContext);
    ${installs.map((install) => `(${install})(outside, tools);`).join('\n')}
    return border;
  }`,
  { filename: 'realm.js' },
);
const work = new Script("globalThis[Symbol.for('conclave.work')]()", { filename: 'work.js' });
const ignore = (): void => {};

/**
 * An isolated JavaScript context for one instance of an agent: the language with its own built-in objects, a given
 * clock and given random numbers, and nothing else. It isolates instances and runs from each other, but is no security
 * boundary against malicious code.
 */
export class Realm {
  readonly surroundings: Surroundings;
  readonly #global: object;
  readonly #border: Border;
  readonly #rejections = new Rejections();
  readonly #workMsMax: number;
  #work: () => void = ignore;

  /** `workMsMax`: limit of real time for one piece of work, ms; 0 for no limit. */
  constructor(outside: Outside, workMsMax: number) {
    this.#workMsMax = workMsMax;
    this.#global = createContext(constants.DONT_CONTEXTIFY, { microtaskMode: 'afterEvaluate' });
    const enter = inside.runInContext(this.#global) as (outside: Outside, work: () => void) => Border;
    this.#border = enter(outside, () => this.#work());
    const { plain, parse, copy, taskContext, withResolvers, Error: RealmError } = this.#border;
    this.surroundings = {
      plain,
      parse,
      copy,
      taskContext,
      withResolvers,
      isError: (value) => types.isNativeError(value) || value instanceof RealmError,
      isBytes: (value) => types.isUint8Array(value),
      settle: (value, fulfilled, rejected) => this.#rejections.handle(this.#border.settle(value, fulfilled, rejected)),
    };
  }

  /** Runs a script and returns a global by its name. Must be called within `do`. */
  load(script: Script, name: string): unknown {
    script.runInContext(this.#global);
    return Reflect.get(this.#global, name);
  }

  /**
   * Runs a piece of work and all promise callbacks that follow from it. Returns the reason if the realm is unusable
   * afterwards: the work does not end, or a promise rejection is unhandled, which ends a thread in production.
   */
  do(piece: () => void): string | undefined {
    try {
      this.#rejections.during(() => this.#enter(piece));
      return this.#outsideTasks();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error;
      // The remaining callbacks may not end either, so the realm is not entered again. The empty handlers keep Node.js
      // from reporting unhandled rejections.
      for (const promise of this.#rejections.take()) Promise.prototype.then.call(promise, ignore, ignore);
      return `it ran for ${this.#workMsMax} ms of real time without an end. In a task the clock stands still`;
    }
  }

  #enter(piece: () => void): void {
    this.#work = piece;
    try {
      work.runInContext(this.#global, this.#workMsMax > 0 ? { timeout: this.#workMsMax } : {});
    } finally {
      this.#work = ignore;
    }
  }

  #outsideTasks(): string | undefined {
    const open = this.#rejections.take();
    if (open.length === 0) return undefined;
    let why: string | undefined;
    const rejected = (error: unknown): void => {
      why ??= `it threw outside its tasks: ${reasonOf(error, this.surroundings.isError)}`;
    };
    this.#enter(() => {
      for (const promise of open) this.#border.settle(promise, ignore, rejected);
    });
    return why;
  }
}
