import { PassThrough } from 'node:stream';
import { expect, onTestFinished, test } from 'vitest';
import type { Console } from '../../../node/cli/output/output.ts';
import { progressOn } from '../../../node/cli/output/progress-view.ts';

test('a terminal with 0 columns gets plain lines of progress', async () => {
  const { isTTY, columns } = process.stdout;
  onTestFinished(() => void Object.assign(process.stdout, { isTTY, columns }));
  const err = new PassThrough();
  const out = Object.assign(process.stdout, { isTTY: true, columns: 0 });
  const view = progressOn({ out, err } as unknown as Console, false);
  view.report({ phase: 'nodes', text: 'starting' });
  await view.end();
  expect(String(err.read())).toBe('starting\n');
});
