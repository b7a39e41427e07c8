import { expect, test } from 'vitest';
import { accessErrors } from '../../../../node/features/access/errors.ts';
import { atNode } from '../../run.ts';

const here = atNode();

test('invitations lists them, and withdraws only the one that is named', async () => {
  expect((await here.conclave('invitations')).out).toMatch(/i1 .* open .* 0 of 1 .* 1970-01-01T00:00Z .* operator/);
  await here.conclave('invitations', '--withdraw', 'i1');
  expect(here.node.asked.filter(({ type }) => type === 'withdrawInvitation')).toMatchObject([{ id: 'i1' }]);
  here.node.answers.withdrawInvitation = ({ id }) => accessErrors.invitationUnknown({ id });
  const unknown = await here.conclave('invitations', '--withdraw', 'i2');
  expect(unknown).toMatchObject({ code: 1, err: expect.stringContaining('knows no invitation i2') });
});
