import type { TaskContext } from '../../../node/agents/hosting/agent-code.ts';
import type { Tools } from './outside.ts';

type Tell = (value: unknown) => string | undefined;

/**
 * Creates the contexts that tasks receive. The `AbortSignal` of production is missing here; this signal has the members
 * that an agent needs: `aborted`, `reason`, `throwIfAborted`, `onabort` and listeners. Runs inside a realm.
 */
export function makeTaskContexts({ define }: Tools, reason: { name: string; message: string }) {
  type Listener = ((event: object) => void) | { handleEvent(event: object): void };
  const Pending = Promise;

  class Signal {
    onabort: Listener | null = null;
    #reason: unknown;
    #listeners: { listener: Listener; once: boolean }[] = [];
    static {
      define('constructor', Object, Signal.prototype);
    }
    static abort(signal: Signal, error: Error): void {
      if (signal.#reason !== undefined) return;
      signal.#reason = error;
      const listeners = signal.#listeners;
      signal.#listeners = listeners.filter(({ once }) => !once);
      const event = Object.freeze({ type: 'abort', target: signal, currentTarget: signal });
      for (const listener of [signal.onabort, ...listeners.map((each) => each.listener)]) {
        try {
          if (typeof listener === 'function') Reflect.apply(listener, signal, [event]);
          else listener?.handleEvent(event);
        } catch (error) {
          // As in production the error ends the instance, after all work that is due now.
          void Pending.reject(error);
        }
      }
    }
    get aborted(): boolean {
      return this.#reason !== undefined;
    }
    get reason(): unknown {
      return this.#reason;
    }
    throwIfAborted(): void {
      if (this.#reason !== undefined) throw this.#reason;
    }
    addEventListener(type: unknown, listener: Listener | null, options?: { once?: boolean } | boolean): void {
      if (type !== 'abort' || listener === null || this.#listeners.some((each) => each.listener === listener)) return;
      this.#listeners.push({ listener, once: typeof options === 'object' && options.once === true });
    }
    removeEventListener(type: unknown, listener: Listener | null): void {
      if (type === 'abort') this.#listeners = this.#listeners.filter((each) => each.listener !== listener);
    }
  }

  return (fields: object, taskId: string, report: Tell, store: () => object): TaskContext => {
    const signal = new Signal();
    const progress = (value: unknown): void => {
      const wrong = report(value);
      if (wrong !== undefined) throw new TypeError(wrong);
    };
    const context = { ...fields };
    const values = { taskId: { value: taskId }, signal: { value: signal }, progress: { value: progress } };
    Object.defineProperties(context, { ...values, store: { get: () => store() } });
    const cancel = (why = reason.message): void => {
      const error = new Error(why);
      define('name', reason.name, error);
      Signal.abort(signal, error);
    };
    return { context: Object.freeze(context), cancel };
  };
}
