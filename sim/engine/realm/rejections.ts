import { promiseHooks } from 'node:v8';

/**
 * Detects unhandled promise rejections at once; Node.js reports them only later, and then ends the process. V8 names
 * the parent of each promise that comes from `then` or `await`. A child that runs after its parent has settled was a
 * handler of the parent. (The creation of the child is not enough: `await` of a value that is no promise creates one
 * whose parent is the waiting function.) One kind of handler has no such child: a rejected promise among the values of
 * a synchronous iterator in `for await` counts as unhandled, even where the error of the loop is caught.
 */
export class Rejections {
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
