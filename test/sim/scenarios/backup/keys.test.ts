import { describe, expect, test } from 'vitest';
import type { Cut } from '../../../../node/features/backup/cut/cut.ts';
import { cutRecords } from '../../../../node/features/backup/host/cut-records.ts';
import { OpenedBackup } from '../../../../node/features/backup/host/opened-backup.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { fromBytes, joined } from '../../../../node/lib/text.ts';
import { Cluster } from '../../cluster.ts';

const clusterKey = 'c'.repeat(43);
const secretHash = 'ab'.repeat(32);
const site = {
  id: 's1',
  site: 'eu-1',
  secretHash,
  homeKey: 'key-of-home',
  relay: 'secret-of-relay@r:1',
  invitedBy: 'me',
};
const home = { cluster: 'h', site: 'us-1', siteId: 's2', credentials: 'keys-of-site', addresses: ['ws://h:1'] };

function clusterAfter(...operations: Operation[]): Cluster {
  const cluster = new Cluster('backup-keys', { nodes: 1 }).begin();
  for (const operation of operations) expect(cluster.ask('n1', operation)).toMatchObject({ ok: true });
  cluster.world.runFor(2_000);
  return cluster;
}

async function backupOf(cluster: Cluster, hasLinkKeys: boolean) {
  const { result: cut } = cluster.ask('n1', { type: 'backupBegin', partial: false, hasLinkKeys, ttlMs: 20_000 }) as {
    result: Cut;
  };
  const source = {
    ask: () => Promise.reject(new Error('no agents')),
    keys: () => ({ tokenPublicKeysPem: '' }),
    release: '',
  };
  const text = fromBytes(joined(cut.state));
  return { text, ties: (await OpenedBackup.read(cutRecords(source, { ...cut, agents: [] }))).ties() };
}

test.each([true, false])('a backup has no key with which a host can join (keys of links: %s)', async (hasLinkKeys) => {
  const invitation = { id: 'i', secretHash, clusterKey, uses: 1, mayVote: true, invitedBy: 'me' };
  const cluster = clusterAfter({ type: 'rotateKey', kind: 'network' }, { type: 'invite', invitation, validMs: 60_000 });
  expect(cluster.ask('n1', { type: 'keys', consistency: 'leader' })).toMatchObject({
    result: { network: [{ generation: 2 }] },
  });
  const { text } = await backupOf(cluster, hasLinkKeys);
  expect(text).not.toMatch(/"network":\[\{|"former":\["/);
  expect(text).not.toContain(clusterKey);
  expect(text).not.toContain(secretHash);
});

describe.each<[string, Operation[], string[]]>([
  [
    'home',
    [
      { type: 'siteInvite', invitation: { ...site, id: 's0', site: 'gone' }, validMs: 60_000 },
      { type: 'siteRemove', site: 'gone' },
      { type: 'siteInvite', invitation: site, validMs: 60_000 },
    ],
    [site.homeKey, site.relay, secretHash],
  ],
  ['a site', [{ type: 'homeJoin', home }], [home.credentials]],
])('the keys of links at %s', (_, operations, keys) => {
  test('are in a backup that is to be encrypted', async () => {
    const { text, ties } = await backupOf(clusterAfter(...operations), true);
    expect(keys.filter((key) => text.includes(key))).toEqual(keys);
    expect(ties).toMatchObject({ what: [expect.any(String)], steps: [{ type: 'restoreTies' }], keyless: [] });
  });

  test('are in no other backup, whose restore names the links that it cannot take over', async () => {
    const { text, ties } = await backupOf(clusterAfter(...operations), false);
    expect(keys.filter((key) => text.includes(key))).toEqual([]);
    expect(ties).toMatchObject({ what: [], steps: [], keyless: [expect.stringMatching(/eu-1|us-1/)] });
  });
});
