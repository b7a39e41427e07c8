import { expect, test } from 'vitest';
import { accessErrors } from '../../../../node/features/access/errors.ts';
import { atNode } from '../../run.ts';

const here = atNode();

test('nodes remove is forced only with --force, and a refusal says what to do', async () => {
  here.node.answers.removeNode = () => accessErrors.removalLosesState({ node: 'node-3', agents: ['a'], count: 3 });
  const refused = await here.conclave('nodes', 'remove', 'node-3');
  expect(refused).toMatchObject({ code: 1, err: expect.stringMatching(/a and 2 more .*"conclave drain node-3"/) });
  here.node.answers.removeNode = ({ node, removedBy }) => ({ node, name: 'node-3', removedBy, removedMs: 1 });
  expect((await here.conclave('nodes', 'remove', 'node-3', '--force')).out).toContain('is removed for good');
  const asked = here.node.asked.filter(({ type }) => type === 'removeNode');
  expect(asked).toMatchObject([{ force: false }, { force: true, removedBy: 'operator' }]);
});
