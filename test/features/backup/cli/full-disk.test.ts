import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { atNode } from '../../../cli/run.ts';

const here = atNode();
const reserveBytes = 500_000_000;
const source = `export default { init: () => 0, async handle(state, { fills }, { store }) {
  for (let at = 0; fills && at < 6; at++) store.put(['row', at], new Uint8Array(300_000));
  return { state, result: (await store.get(['row', 5])).length };
} };`;
let path: string;

async function leaveRoom(bytes: number): Promise<void> {
  here.node.disk = { freeBytes: reserveBytes + bytes, reserveBytes };
  await here.cluster.pass(3_000);
}

beforeEach(async () => {
  await here.cluster.deploy('rows', { agent_type: 'rows', source });
  await here.cluster.task('rows', { fills: true });
  path = join(here.directory, 'rows.backup');
  await here.conclave('backup', '--out', path);
});

it('a restore that does not fit on the disks is refused before it changes anything', async () => {
  const refused = { code: 1, err: expect.stringMatching(/needs 1.8 MB of disk space, and the leader .* has 1 MB/) };
  await leaveRoom(1_000_000);
  expect(await here.conclave('restore', path, '--agent', 'rows', '--replace', '--yes')).toMatchObject(refused);
  expect(await here.cluster.task('rows', {})).toBe(300_000);
  await here.cluster.call('DELETE', '/agents/rows');
  await here.cluster.pass(3_000);
  expect(await here.conclave('restore', path)).toMatchObject(refused);
  expect(await here.cluster.call('GET', '/restore')).toMatchObject({ contents: null, restore: null });
});

it('a restore stops when the disk fills up meanwhile, and goes on once there is room', async () => {
  const restore = () => here.conclave('restore', path, '--agent', 'rows', '--as', 'copy', '--resume');
  let pieces = 0;
  here.node.intercepts.restoreState = async (_, real) => {
    if (++pieces === 2) await leaveRoom(-1);
    return real();
  };
  expect(await restore()).toMatchObject({ code: 1, err: expect.stringMatching(/near its end.*same command again/s) });
  await leaveRoom(reserveBytes);
  expect(await restore()).toMatchObject({ code: 0 });
  expect(await here.cluster.task('copy', {})).toBe(300_000);
});
