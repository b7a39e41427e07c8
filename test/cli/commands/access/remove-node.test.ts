import { expect, test } from 'vitest';
import { atNode } from '../../run.ts';

const here = atNode();

test('nodes remove is forced only with --force, and a refusal says what to do', async () => {
  await here.cluster.add({}, {});
  for (const name of ['a', 'b', 'c']) await here.cluster.deploy(name, { holders: 1, on: 3 });
  await here.cluster.pass(5_000);
  await here.cluster.lose(3);
  const refused = await here.conclave('nodes', 'remove', 'node-3');
  expect(refused).toMatchObject({ code: 1, err: expect.stringMatching(/a, b, c .*"conclave drain node-3"/) });
  expect((await here.conclave('nodes', 'remove', 'node-3', '--force')).out).toContain('is removed for good');
  const removed = (await here.cluster.events()).find(({ kind }) => kind === 'memberRemoved');
  expect(JSON.stringify(removed)).toContain('operator');
});
