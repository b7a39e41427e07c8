import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import { newNode, type Started, start, untilReady } from './harness/node-process.ts';

/** Starts a node with a defect: a module that is loaded before its program. */
function startWith(defect: string, env: Record<string, string>): Started {
  const node = start({ ...env, NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(defect)}` });
  onTestFinished(() => node.kill('SIGKILL'));
  return node;
}

async function readyWith(defect: string): Promise<Started> {
  const { env } = await newNode();
  const node = startWith(defect, env);
  await untilReady(env);
  return node;
}

/** A defect that throws just after a method of the HTTP server was called. */
const throwAfter = (method: string): string => `
  import { Server } from 'node:http';
  const original = Server.prototype.${method};
  Server.prototype.${method} = function (...values) {
    queueMicrotask(() => { throw new Error('planted'); });
    return original.apply(this, values);
  };`;

const stack = '"stack":"Error: planted\\n    at ';

describe('an error that no code of a node catches', () => {
  test.each([
    ['an exception', 'throw new Error("planted")', stack],
    ['a rejection', 'Promise.reject(new Error("planted"))', stack],
    ['a rejection without a reason', 'Promise.reject()', '"msg":"uncaught error: undefined"'],
  ])('%s is logged, and the node exits with the code of internal errors', async (_, statement, logged) => {
    const node = await readyWith(`process.on('SIGUSR2', () => { ${statement} });`);
    node.kill('SIGUSR2');
    expect((await node.ended).code).toBe(70);
    await expect.poll(node.log).toContain(logged);
  });

  test('an exception during the start ends the node before it has started', async () => {
    const { env } = await newNode();
    // A node that tried to tell this peer of its end would go on starting meanwhile.
    const silent = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1');
    onTestFinished(() => void silent.close());
    await once(silent, 'listening');
    const join = `/ip4/127.0.0.1/tcp/${(silent.address() as AddressInfo).port}`;
    const node = startWith(throwAfter('listen'), { ...env, CONCLAVE_JOIN: join });
    expect((await node.ended).code).toBe(70);
    await expect.poll(node.log).toContain(stack);
    expect(node.log()).not.toContain('"msg":"started"');
  });

  test('an exception in a step of the start is logged with its stack', async () => {
    const defect =
      "import { Server } from 'node:http'; Server.prototype.listen = () => { throw new Error('planted'); };";
    const node = startWith(defect, (await newNode()).env);
    expect((await node.ended).code).toBe(70);
    await expect.poll(node.log).toContain(stack);
  });

  test('an exception during the shutdown is logged, and the exit code stays', async () => {
    const node = await readyWith(throwAfter('closeAllConnections'));
    node.kill('SIGTERM');
    expect((await node.ended).code).toBe(0);
    await expect.poll(node.log).toContain(stack);
  });
});
