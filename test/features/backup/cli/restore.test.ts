import { join } from 'node:path';
import { expect, it } from 'vitest';
import { atNode } from '../../../cli/run.ts';

const here = atNode();

it.each([
  [[], 'The backup is missing'],
  [['--take-over'], 'The backup is missing'],
  [['--resume', '--dry-run'], 'The backup is missing'],
  [['--resume', '--abandon'], '"--abandon" takes neither'],
  [['file', '--agent', 'a', '--unsafe-old-tokens'], 'is about a whole cluster'],
  [['--resume'], 'is not restored from a backup'],
  [['--abandon', '--agent', 'a'], 'There is no restored agent "a"'],
])('conclave restore %j is refused: %s', async (words, text) => {
  expect((await here.conclave('restore', ...words)).err).toContain(text);
});

it('conclave restore sends many rows, and goes on when the leader has lost the first pieces', async () => {
  const source = `export default { init: () => 0, async handle(state, { fills }, { store }) {
    for (let at = 0; fills && at < 6; at++) store.put(['row', at], new Uint8Array(300_000).fill(at));
    const rows = await Promise.all([0, 5].map((at) => store.get(['row', at])));
    return { state, result: rows.map((row) => [row.length, row.at(-1)]) };
  } };`;
  await here.cluster.deploy('rows', { agent_type: 'rows', source });
  const filled = await here.cluster.task('rows', { fills: true });
  const path = join(here.directory, 'rows.backup');
  expect(await here.conclave('backup', '--out', path)).toMatchObject({ code: 0 });
  let pieces = 0;
  here.node.intercepts.restoreState = async (_, real) =>
    ++pieces === 2 ? { next: '', copiedBytes: 0, isStored: false } : real();
  expect(await here.conclave('restore', path, '--agent', 'rows', '--as', 'copy', '--resume')).toMatchObject({
    code: 0,
  });
  expect(pieces).toBeGreaterThan(4);
  expect(await here.cluster.task('copy', {})).toEqual(filled);
});

it('conclave restore names a backup that does not exist', async () => {
  const path = join(here.directory, 'shop.bakup');
  expect(await here.conclave('restore', path)).toMatchObject({
    code: 1,
    err: `There is no file ${path}. Nothing was changed. Check the name of the backup.\n`,
  });
});
