import { expect, test } from 'vitest';
import { networkKeyFile, newNetworkKey } from '../../../../node/host/network/key-files.ts';
import { atNode } from '../../run.ts';

const here = atNode({ networkKey: networkKeyFile(newNetworkKey()) });

test('invitations lists them, and withdraws only the one that is named', async () => {
  for (const _ of [1, 2]) expect((await here.conclave('invite')).code).toBe(0);
  const listed = async () => (await here.cluster.call('GET', '/invitations')).invitations;
  const [{ id }] = await listed();
  expect((await here.conclave('invitations')).out).toMatch(
    new RegExp(`${id} .* open .* 0 of 1 .* [\\d-]+T\\d\\d:\\d\\dZ .* operator`),
  );
  await here.conclave('invitations', '--withdraw', id);
  expect(await listed()).toMatchObject([{ id, status: 'withdrawn' }, { status: 'open' }]);
  const unknown = await here.conclave('invitations', '--withdraw', 'i2');
  expect(unknown).toMatchObject({ code: 1, err: expect.stringContaining('knows no invitation i2') });
});
