import { AsyncLocalStorage } from 'node:async_hooks';
import { enableCompileCache, flushCompileCache } from 'node:module';
import { pathToFileURL } from 'node:url';
import type { FromExecutor, ToExecutor } from '../../node/features/flows/model/executor-protocol.ts';
import { attributeRequests } from './attribution.ts';
import { Executor } from './executor.ts';
import { failureOf, traceOf } from './failures.ts';
import type { Flow } from './flow.ts';
import { readLines } from './line-splitter.ts';

/** Node's timers take no longer time. */
const timerMsMax = 2 ** 31 - 1;
/** The steps have this long to see their signal when the input has ended. */
const lastMs = 200;

const steps = new AsyncLocalStorage<string | undefined>();
const write = process.stdout.write.bind(process.stdout);
process.stdout.write = process.stderr.write.bind(process.stderr);

let unsent = '';

/** The messages of one turn share a write, and in the node a step. */
function send(message: FromExecutor<string>): void {
  if (unsent === '') {
    setImmediate(() => {
      write(unsent);
      unsent = '';
    });
  }
  unsent += `${JSON.stringify(message)}\n`;
}

function onThrown(what: string, thrown: unknown): void {
  process.stderr.write(`${what}: ${traceOf(thrown, import.meta.url)}\n`);
}

async function load({ file, variables }: Extract<ToExecutor<string>, { type: 'load' }>): Promise<Executor> {
  // The node has just moved this type's compiled code there, from a directory of another path.
  const directory = process.env['CONCLAVE_COMPILED'];
  if (directory !== undefined) enableCompileCache({ directory, portable: true });
  Object.assign(process.env, variables);
  const { OPENAI_BASE_URL: baseURL = '', OPENAI_API_KEY: apiKey = '' } = variables;
  if (baseURL) attributeRequests(baseURL, steps);
  const flows: Flow[] = [];
  Object.assign(globalThis, { [Symbol.for('conclave.flows')]: flows });
  const { default: main } = (await import(pathToFileURL(file).href)) as { default?: Flow };
  if (main === undefined || !flows.includes(main))
    throw new TypeError(
      `The default export of the module is not a flow. Write "export default flow('name', async (run, input) => …)".`,
    );
  const executor = new Executor([main, ...flows.filter((flow) => flow !== main)], {
    send,
    soon: (run) => void setImmediate(run),
    later(afterMs, run) {
      const timer = setTimeout(run, Math.min(afterMs, timerMsMax));
      return () => clearTimeout(timer);
    },
    nowMs: Date.now,
    inStep: (step, work) => steps.run(step, work),
    currentStep: () => steps.getStore(),
    racers: new AsyncLocalStorage(),
    onThrown,
    gateway: { baseURL, apiKey },
  });
  send({ type: 'loaded', flows: executor.specs() });
  // Node itself stores the cache only when a process ends in order. The first steps come before it.
  setTimeout(flushCompileCache, 500);
  return executor;
}

let executor: Executor | undefined;

function onPing(): void {
  const stuck = executor?.countStuck() ?? [];
  if (stuck.length > 0) send({ type: 'worn', stuck });
  send({ type: 'pong' });
}

function take(order: ToExecutor<string>): void {
  if (order.type === 'ping') onPing();
  else if (order.type !== 'load') executor?.take(order);
  else {
    load(order).then(
      (loaded) => void (executor = loaded),
      (error) => send({ type: 'unloadable', reason: failureOf(error).message }),
    );
  }
}

// One promise that a library forgets must not end the runs of all others.
process.on('unhandledRejection', (reason, promise) => {
  if (!executor?.onUnhandled(promise, reason)) onThrown('a promise was rejected and never awaited', reason);
});
process.on('rejectionHandled', (promise) => executor?.onHandled(promise));
process.on('SIGTERM', () => {});
readLines(process.stdin, (line) => take(JSON.parse(line) as ToExecutor<string>));
process.stdin.on('end', () => setTimeout(() => process.exit(0), lastMs));
