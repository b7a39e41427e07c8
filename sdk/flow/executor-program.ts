import { AsyncLocalStorage } from 'node:async_hooks';
import { flushCompileCache } from 'node:module';
import { createInterface } from 'node:readline';
import { pathToFileURL } from 'node:url';
import type { FromExecutor, StepHeader, ToExecutor } from '../../node/flows/model/executor-protocol.ts';
import { Executor } from './executor.ts';
import { failureOf, traceOf } from './failures.ts';
import type { Flow } from './flow.ts';

const stepHeader: StepHeader = 'x-conclave-step';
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

/** Libraries read their key once and know nothing of steps, so their requests to the gateway get the header here. */
function markRequests(gateway: string): void {
  const original = globalThis.fetch;
  globalThis.fetch = (input, init) => {
    const step = steps.getStore();
    const request = typeof input === 'object' && 'url' in input ? input : undefined;
    if (step === undefined || !(request?.url ?? String(input)).startsWith(gateway)) return original(input, init);
    const headers = new Headers(init?.headers ?? request?.headers);
    headers.set(stepHeader, step);
    return original(input, { ...init, headers });
  };
}

async function load({ file, variables }: Extract<ToExecutor<string>, { type: 'load' }>): Promise<Executor> {
  Object.assign(process.env, variables);
  if (variables.OPENAI_BASE_URL) markRequests(variables.OPENAI_BASE_URL);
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
    onThrown,
  });
  send({ type: 'loaded', flows: executor.specs() });
  // Node itself stores the cache only when a process ends in order. The first steps come before it.
  setTimeout(flushCompileCache, 500);
  return executor;
}

let executor: Executor | undefined;

function take(order: ToExecutor<string>): void {
  if (order.type === 'ping') send({ type: 'pong' });
  else if (order.type !== 'load') executor?.take(order);
  else {
    load(order).then(
      (loaded) => void (executor = loaded),
      (error) => send({ type: 'unloadable', reason: failureOf(error).message }),
    );
  }
}

// One promise that a library forgets must not end the runs of all others.
process.on('unhandledRejection', (reason) => onThrown('a promise was rejected and never awaited', reason));
process.on('SIGTERM', () => {});
createInterface({ input: process.stdin })
  .on('line', (line) => take(JSON.parse(line) as ToExecutor<string>))
  .on('close', () => setTimeout(() => process.exit(0), lastMs));
