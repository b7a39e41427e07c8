import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { Writable } from 'node:stream';
import { expect, it } from 'vitest';
import { runCommandLine } from '../../node/cli/program.ts';
import { flow } from '../../sdk/flow/flow.ts';
import { hostFlows } from '../features/flows/http/flow-node.ts';
import { makeToken } from '../fixtures/tokens.ts';
import { atNode, Printed } from './run.ts';

const here = atNode();
const main = join(import.meta.dirname, '..', '..', 'node', 'cli', 'main.ts');

it('a command completes its work when nobody reads its messages any more', async () => {
  await here.cluster.call('PUT', '/groups/web', { type: 'counter', replicas: 1 });
  const args = [main, 'scale', 'web', '9', '--admin', here.url, '--token', await makeToken()];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] });
  child.stderr.destroy();
  child.stdout.resume();
  expect(await once(child, 'close')).toEqual([0, null]);
  expect((await here.cluster.call('GET', '/groups/web')).replicas).toBe(9);
});

it('a run that fails gives its exit code when nobody reads its output any more', async () => {
  const failing = flow('failing', async (run) => {
    await run.stream('draft', async function* () {
      yield 'one\n';
    });
    throw new Error('no result');
  });
  hostFlows(here.node).deploy('failing', [failing]);
  const args = [main, 'run', 'failing', '--admin', here.url, '--token', await makeToken()];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'ignore'] });
  child.stdout.destroy();
  expect(await once(child, 'close')).toEqual([1, null]);
});

it.each(['events --follow', 'runs wait r --follow --json'])('%s ends with 0 when its pipe is closed', async (line) => {
  hostFlows(here.node).deploy('wait', [flow('wait', (run) => run.event('paid'))]);
  await here.conclave('run', 'wait', '--id', 'r', '--detach');
  const out = new Writable({ write: (_piece, _, done) => done(new Error('write EPIPE')) });
  const argv = [...line.split(' '), '--admin', here.url, '--token', await makeToken()];
  expect(await runCommandLine(argv, { out, err: new Printed() })).toBe(0);
});
