import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readLines } from '../../../../sdk/flow/line-splitter.ts';

/** Only a process of its own learns of a rejection that nothing handles. */
const code = `const main = { name: 'work', options: {}, async body(run, isAwaited) {
  const sent = (async () => run.step('send', () => Promise.reject(new Error('down')), { retries: 0 }))();
  await run.sleep(1);
  return isAwaited ? sent.catch(() => 'caught') : 'result';
} };
globalThis[Symbol.for('conclave.flows')].push(main);
export default main;`;

test.each([
  [false, { error: { name: 'Error', message: 'down (The function did not await this failure.)' }, cause: '1' }],
  [true, { value: '"caught"' }],
])('the failure of a helper fails the run unless the function awaits it (awaited: %s)', async (isAwaited, end) => {
  const directory = mkdtempSync(join(tmpdir(), 'conclave-executor-'));
  const file = join(directory, 'flow.mjs');
  writeFileSync(file, code);
  const child = spawn(process.execPath, [join(import.meta.dirname, '../../../../dist/executor.mjs')]);
  onTestFinished(() => {
    child.kill('SIGKILL');
    rmSync(directory, { recursive: true, force: true });
  });
  const order = (fields: object): void => void child.stdin.write(`${JSON.stringify({ execution: 1, ...fields })}\n`);
  const ended = Promise.withResolvers<object>();
  readLines(child.stdout, (line) => {
    const report = JSON.parse(line);
    if (report.type === 'loaded')
      order({
        type: 'begin',
        run: 'r',
        flow: 'work',
        input: `${isAwaited}`,
        startedMs: 0,
        keyPrefix: '',
        operations: [],
      });
    if (report.type === 'threw') order({ type: 'outcome', key: '1', error: report.error });
    if (report.type === 'idle') order({ type: 'outcome', key: '2', value: '' });
    if (report.type === 'end') ended.resolve(report);
  });
  order({ type: 'load', protocol: 1, file, variables: {} });
  expect(await ended.promise).toMatchObject(end);
});
