import { cancelled, type Surroundings } from '../../agents/hosting/agent-code.ts';

// Built-in functions, saved before an agent's module can replace them.
const { parse } = JSON;
const { defineProperties, freeze } = Object;
const Controller = AbortController;
const withResolvers = Promise.withResolvers.bind(Promise);

/** The built-in functions that the code of an agent has in a thread of Node. */
export const agentSurroundings: Surroundings = {
  plain: Object.prototype,
  parse: (json) => parse(json),
  copy: (bytes) => bytes.slice(),
  isError: (value) => value instanceof Error,
  isBytes: (value) => value instanceof Uint8Array,
  settle: (value, fulfilled, rejected) => void Promise.resolve(value).then(fulfilled, rejected),
  withResolvers: () => withResolvers(),
  taskContext(fields, taskId, report, store) {
    // Created on first use, since few tasks need it and it is expensive.
    let controller: AbortController | undefined;
    const abortion = (): AbortController => {
      controller ??= new Controller();
      return controller;
    };
    const context = defineProperties(
      { ...fields },
      {
        taskId: { value: taskId },
        store: { get: store },
        signal: { get: () => abortion().signal },
        progress: {
          value(value: unknown): void {
            const wrong = report(value);
            if (wrong !== undefined) throw new TypeError(wrong);
          },
        },
      },
    );
    const cancel = (why: string = cancelled.message): void => {
      const error = new Error(why);
      defineProperties(error, { name: { value: cancelled.name, configurable: true, writable: true } });
      abortion().abort(error);
    };
    return { context: freeze(context), cancel };
  },
};
