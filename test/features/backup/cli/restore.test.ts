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

it('conclave restore names a backup that does not exist', async () => {
  const path = join(here.directory, 'shop.bakup');
  expect(await here.conclave('restore', path)).toMatchObject({
    code: 1,
    err: `There is no file ${path}. Nothing was changed. Check the name of the backup.\n`,
  });
});
