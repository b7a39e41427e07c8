import { mkdir, mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Fleet } from '../../../docker/fleet.ts';
import { openHome } from '../../../node/cli/local-cluster/home.ts';
import { joinCluster } from '../../../node/cli/local-cluster/join-cluster.ts';
import { formatInvitation, type InvitationContent } from '../../../node/lib/invitation-text.ts';
import { freePorts } from '../../ports.ts';

const first: InvitationContent = {
  cluster: 'ours',
  fingerprint: new Uint8Array(32),
  addresses: ['/ip4/127.0.0.1/tcp/7000'],
  id: 'first',
  secret: 'secret',
  expiresMs: 0,
  site: '',
  labels: [],
  mayVote: true,
};

const theirs = { ...first, id: 'next', cluster: 'theirs' };

/** A host that has joined with the first invitation, and whose node does not answer. */
async function joinedHost(status: object, up: () => Promise<object>) {
  const directory = await mkdtemp(join(tmpdir(), 'conclave-join-'));
  onTestFinished(() => rm(directory, { recursive: true, force: true }));
  const home = openHome(join(directory, 'conclave'));
  await home.writeHostSettings({ nodeName: 'host-2', joinAddress: { host: '127.0.0.1', port: 7001 } });
  await home.writeInvitation(formatInvitation(first));
  await home.writeNote({ kind: 'processes', name: 'conclave', founded: true });
  const node = { name: 'host-2', state: 'exited', admin: `http://127.0.0.1:${await freePorts()}`, ...status };
  const fleet = {
    kind: 'processes',
    name: 'conclave',
    list: async () => [node],
    place: async () => undefined,
    logs: async () => '',
    up,
  } as unknown as Fleet;
  return { fleet, home };
}

test.each([
  ['starts a node that has ended', {}, {}, 'the fleet starts it'],
  ['says how to end a node that runs and is not ready', { state: 'running' }, {}, 'conclave kill host-2'],
  ['is refused for a removed node', { exitCode: 67 }, {}, 'has joined already'],
  ['is refused under another node name', {}, { nodeName: 'host-3' }, 'has joined already'],
  [
    'is refused for another cluster while its node runs',
    { state: 'running' },
    { invitation: theirs },
    'another cluster',
  ],
  ['lets the node judge another cluster id, which a recovery gives', {}, { invitation: theirs }, 'the fleet starts it'],
])('join with a new invitation on a host that has joined %s', async (_name, status, options, message) => {
  const host = await joinedHost(status, () => Promise.reject(new Error('the fleet starts it')));
  const invitation = { ...first, id: 'next' };
  await expect(joinCluster({ ...host, invitation, ...options })).rejects.toThrow(message);
});

test('a host keeps its invitation when its node refuses that of another cluster', async () => {
  const host = await joinedHost({ exitCode: 77 }, async () => ({ notices: [] }));
  await expect(joinCluster({ ...host, invitation: theirs })).rejects.toMatchObject({
    exitCode: 1,
    message: expect.stringContaining('another cluster (theirs, not ours). Nothing was changed'),
  });
  expect(String((await host.home.secrets())?.invitation).trim()).toBe(formatInvitation(first));
});

test('a host keeps its invitation and address when a start for another cluster fails for any reason', async () => {
  const host = await joinedHost({}, () => Promise.reject(new Error('interrupted')));
  const settings = await host.home.hostSettings();
  const joinAddress = { host: '192.0.2.9', port: 7_000 };
  await expect(joinCluster({ ...host, invitation: theirs, joinAddress })).rejects.toThrow('interrupted');
  expect(String((await host.home.secrets())?.invitation).trim()).toBe(formatInvitation(first));
  expect(await host.home.hostSettings()).toEqual(settings);
});

test('a failed join keeps the data of a node whose record was removed', async () => {
  const { fleet, home } = await joinedHost({}, () => Promise.reject(new Error('the port is taken')));
  const store = join(home.directory, 'nodes', 'node-1', 'data', 'store');
  await mkdir(store, { recursive: true });
  const invitation = { ...first, expiresMs: Number.MAX_SAFE_INTEGER };
  await expect(joinCluster({ fleet: { ...fleet, list: async () => [] }, home, invitation })).rejects.toThrow(
    'the port is taken',
  );
  await stat(store);
});
