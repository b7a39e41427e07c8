import { describe, expect, onTestFinished, test } from 'vitest';
import { newNode, type Started, start, untilReady } from './harness/node-process.ts';

/** Starts a node with a defect: a module that is loaded before its program. */
async function startWith(defect: string): Promise<Started> {
  const { env } = await newNode();
  const node = start({ ...env, NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(defect)}` });
  onTestFinished(() => node.kill('SIGKILL'));
  await untilReady(env);
  return node;
}

const stack = '"stack":"Error: planted\\n    at ';

describe('an error that no code of a node catches', () => {
  test.each([
    ['an exception', 'throw new Error("planted")', stack],
    ['a rejection', 'Promise.reject(new Error("planted"))', stack],
    ['a rejection without a reason', 'Promise.reject()', '"msg":"uncaught error: undefined"'],
  ])('%s is logged, and the node exits with the code of internal errors', async (_, statement, logged) => {
    const node = await startWith(`process.on('SIGUSR2', () => { ${statement} });`);
    node.kill('SIGUSR2');
    expect((await node.ended).code).toBe(70);
    await expect.poll(node.log).toContain(logged);
  });

  test('an exception during the shutdown is logged, and the exit code stays', async () => {
    const node = await startWith(`
      import { Server } from 'node:http';
      const { closeAllConnections } = Server.prototype;
      Server.prototype.closeAllConnections = function () {
        queueMicrotask(() => { throw new Error('planted'); });
        closeAllConnections.call(this);
      };`);
    node.kill('SIGTERM');
    expect((await node.ended).code).toBe(0);
    await expect.poll(node.log).toContain(stack);
  });
});
