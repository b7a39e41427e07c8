import { join } from 'node:path';
import { expect, it } from 'vitest';
import { atNode } from '../../run.ts';

const here = atNode();

it('conclave restore names a backup that does not exist', async () => {
  const path = join(here.directory, 'shop.bakup');
  expect(await here.conclave('restore', path)).toMatchObject({
    code: 1,
    err: `There is no file ${path}. Nothing was changed. Check the name of the backup.\n`,
  });
});
