import { readFile } from 'node:fs/promises';
import type { Plugin } from 'esbuild';

const bind = 'process.getBuiltinModule("node:async_hooks").AsyncLocalStorage.bind';

/** For each library: its file, the place that takes a job, and the same place with the job bound. */
const queues: readonly [file: RegExp, place: RegExp, bound: string][] = [
  [/[\\/]p-queue[\\/]dist[\\/]index\.js$/, /async add\((\w+), options = \{\}\) \{/, `$& $1 = ${bind}($1);`],
  // From version 5 on, p-limit keeps the context by itself.
  [/[\\/]p-limit[\\/]index\.js$/, /enqueue\(fn, resolve,/, `enqueue(${bind}(fn), resolve,`],
  [/[\\/]bottleneck[\\/](lib[\\/]Job|light)\.js$/, /this\.task = task;/, `this.task = ${bind}(task);`],
];

/**
 * These queues start a job in the asynchronous context of the job that has made room for it. If runs share the queue, as
 * they do with each module-level model of LangChain, that context may be a step of another run, which would be charged for
 * the job's model calls. The executor cannot reach the classes inside a bundle, so the bundler binds each job to its caller.
 */
export const boundQueues: Plugin = {
  name: 'conclave-bound-queues',
  setup({ onLoad }): void {
    for (const [filter, place, bound] of queues)
      onLoad({ filter }, async ({ path }) => ({ contents: (await readFile(path, 'utf8')).replace(place, bound) }));
  },
};
