import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { generateKeyPair, generateKeyPairFromSeed } from '@libp2p/crypto/keys';
import { describe, expect, onTestFinished, test } from 'vitest';
import { accessErrors } from '../../../node/features/access/errors.ts';
import { joinByInvitation } from '../../../node/host/join/invited-start.ts';
import { askToJoin, clockText } from '../../../node/host/join/newcomer.ts';
import { Sponsor } from '../../../node/host/join/sponsor.ts';
import { HostNames } from '../../../node/host/network/host-names.ts';
import { joinPreamble } from '../../../node/host/network/join-preamble.ts';
import { createTransport } from '../../../node/host/network/transport.ts';
import { openStore } from '../../../node/host/store/store.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { keys, writeJson } from '../../../node/kernel/log/records.ts';
import { type ConclaveError, errors, refusal } from '../../../node/kernel/model/errors.ts';
import { endpointOf, type InvitationContent } from '../../../node/lib/invitation-text.ts';
import { freePorts } from '../../ports.ts';

const networkKey = Buffer.from(`/key/swarm/psk/1.0.0/\n/base16/\n${randomBytes(32).toString('hex')}`);
const dayMs = 86_400_000;
/** Knows one name, and asks no server. */
const names = new HostNames((name, _options, answer) =>
  name === 'both.example'
    ? answer(null, [{ address: '127.0.0.1', family: 4 }])
    : answer(Object.assign(new Error(name), { code: 'ENOTFOUND' }), []),
);
const { lookup } = names;
const nothing = (): void => {};

/** A sponsor on a real peer port, in front of a leader that the test plays. */
async function openSponsor() {
  const seed = randomBytes(32);
  const leader = {
    cluster: 'ours',
    clusterKey: seed.toString('base64url') as string | undefined,
    /** The answers to the next redemptions, before one succeeds. */
    errors: [] as ConclaveError[],
    isSlow: undefined as Promise<void> | undefined,
    greetings: 0,
    checks: 0,
    redeemedBy: [] as string[],
  };
  const ask = async (operation: Operation): Promise<Outcome> => {
    if (operation.type === 'invitationKey') {
      leader.greetings += 1;
      await leader.isSlow;
      return { ok: true, result: { cluster: leader.cluster, clusterKey: leader.clusterKey, nowMs: Date.now() } };
    }
    if (operation.type !== 'redeemInvitation') throw new Error(`a sponsor does not ask for ${operation.type}`);
    if (operation.checksOnly) leader.checks += 1;
    else leader.redeemedBy.push(operation.node);
    const isRight = operation.secretHash === createHash('sha256').update('right').digest('hex');
    const error = isRight
      ? operation.checksOnly
        ? undefined
        : leader.errors.shift()
      : accessErrors.invitationUnknown(operation);
    return error === undefined ? { ok: true, result: { invitedBy: 'operator', mayVote: true } } : refusal(error);
  };
  const sponsor = new Sponsor();
  sponsor.open({
    host: { ask },
    names,
    keys: { currentKeys: () => ({ networkKey, tokenPublicKeysPem: 'PEM' }) },
    log: { info: nothing },
  });
  const identity = await generateKeyPair('Ed25519');
  const listen = ['/ip4/127.0.0.1/tcp/0'];
  const transport = await createTransport({ identity, listen, announce: [], networkKey, onJoin: sponsor.serve });
  await transport.start({
    connected: nothing,
    disconnected: nothing,
    dialFailed: nothing,
    frame: nothing,
    gossip: nothing,
  });
  onTestFinished(() => transport.stop());
  const { publicKey } = await generateKeyPairFromSeed('Ed25519', seed);
  const rights = { expiresMs: 0, site: '', labels: [], mayVote: true };
  const where = { cluster: 'ours', fingerprint: publicKey.raw, addresses: transport.addresses() };
  const invitation: InvitationContent = { ...where, ...rights, id: 'i1', secret: 'right' };
  return { leader, invitation };
}

async function newHost() {
  const dataDirectory = await mkdtemp(join(tmpdir(), 'conclave-join-'));
  onTestFinished(() => rm(dataDirectory, { recursive: true, force: true }));
  const directory = join(dataDirectory, 'invited');
  const files = { directory, networkKey: join(directory, 'network.key'), tokenPublicKey: join(directory, 'token.pem') };
  const lines: string[] = [];
  const start = (invitation: InvitationContent | undefined, announce: string[] = []) =>
    joinByInvitation({
      dataDirectory,
      files,
      readInvitation: async () => invitation,
      name: 'guest',
      listen: ['/ip4/127.0.0.1/tcp/0'],
      announce,
      lookup,
      log: (_level, text) => lines.push(text),
    });
  return { dataDirectory, files, lines, start };
}

/** A host that has joined and run, and whose network key the others have refused. */
async function joinedHost() {
  const [{ leader, invitation }, host] = await Promise.all([openSponsor(), newHost()]);
  await host.start(invitation);
  await rename(join(host.files.directory, 'identity.key'), join(host.dataDirectory, 'identity.key'));
  await writeFile(host.files.networkKey, 'outdated');
  await writeFile(join(host.dataDirectory, 'key-refused'), '');
  return { leader, invitation, host, next: { ...invitation, id: 'i2', expiresMs: Date.now() + dayMs } };
}

describe('a new invitation for a host that has joined', () => {
  test('renews the keys once, under the identity that the node has', async () => {
    const { leader, invitation, host, next } = await joinedHost();
    await host.start(invitation);
    expect(leader.redeemedBy).toHaveLength(1);
    for (const _ of [1, 2]) await host.start(next);
    expect(await readFile(host.files.networkKey)).toEqual(networkKey);
    expect([leader.redeemedBy.length, new Set(leader.redeemedBy).size]).toEqual([2, 1]);
    expect(existsSync(join(host.files.directory, 'identity.key')), 'an identity that would replace it').toBe(false);
  });

  test.each([
    ['is refused', accessErrors.invitationUsedUp({ id: 'i2', uses: 1 })],
    ['finds no leader', errors.leaderUnknown({})],
  ])('that %s does not keep the node from starting, and is retried at the next start', async (_name, error) => {
    const { leader, invitation, host, next } = await joinedHost();
    leader.errors = [error];
    expect(await host.start(next)).toEqual(invitation.addresses);
    expect(host.lines.at(-1)).toContain('starts with the keys that it has');
    await host.start(next);
    expect(await readFile(host.files.networkKey)).toEqual(networkKey);
  });

  test('may be of the cluster that a recovery has made the node a part of', async () => {
    const { leader, host, next } = await joinedHost();
    const store = await openStore(join(host.dataDirectory, 'store'));
    await store.write([writeJson(keys.cluster, 'recovered')]);
    await store.close();
    leader.cluster = 'recovered';
    await expect(host.start({ ...next, cluster: 'theirs' })).rejects.toThrow('a node of cluster recovered, and');
    await host.start({ ...next, cluster: 'recovered' });
    expect(await readFile(host.files.networkKey)).toEqual(networkKey);
    // An interrupted `conclave join` puts an invitation with the former id back.
    await expect(host.start(next)).resolves.toBeDefined();
  });

  test('is not spent by a node whose key is good', async () => {
    const { leader, host, next } = await joinedHost();
    await rm(join(host.dataDirectory, 'key-refused'));
    await host.start(next);
    expect(leader.redeemedBy).toHaveLength(1);
  });
});

describe('the join exchange', () => {
  test('gives a host the keys through the one address that answers, and is not repeated at later starts', async () => {
    const [{ leader, invitation }, host] = await Promise.all([openSponsor(), newHost()]);
    const addresses = [
      '/dns4/gone.example/tcp/7000',
      ...invitation.addresses.map((one) => one.replace('ip4/127.0.0.1', 'dns4/both.example')),
    ];
    expect(await host.start({ ...invitation, addresses })).toEqual(addresses);
    expect(await readFile(host.files.networkKey)).toEqual(networkKey);
    expect(await readFile(host.files.tokenPublicKey, 'utf8')).toBe('PEM');
    expect(await host.start(undefined)).toEqual(addresses);
    await expect(host.start({ ...invitation, cluster: 'theirs' })).rejects.toThrow('of another cluster, theirs');
    expect(leader.redeemedBy).toHaveLength(1);
  });

  test.each([
    [
      'lacks the key of the fingerprint',
      { clusterKey: randomBytes(32).toString('base64url') },
      'does not have the fingerprint',
    ],
    ['belongs to another cluster', { cluster: 'theirs' }, /of another cluster, ours: .* belongs to theirs/],
    ['has forgotten the invitation', { clusterKey: undefined }, 'does not know this invitation'],
  ])('sends no secret to a node that %s', async (_name, difference, message) => {
    const [{ leader, invitation }, host] = await Promise.all([openSponsor(), newHost()]);
    Object.assign(leader, difference);
    await expect(host.start(invitation)).rejects.toThrow(message);
    expect([leader.checks, leader.redeemedBy]).toEqual([0, []]);
  });

  test('spends no use on a host that cannot be reached back, and names each address that was tried', async () => {
    const [{ leader, invitation }, host] = await Promise.all([openSponsor(), newHost()]);
    const [closed, other] = [await freePorts(), await freePorts()];
    const server = createServer((socket) => socket.on('error', nothing).end('HTTP/1.1 400\r\n'));
    await once(server.listen(other, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close());
    let calls = 0;
    server.on('connection', () => calls++);
    const announce = [`/ip4/127.0.0.1/tcp/${closed}`, `/dns4/both.example/tcp/${other}`, '/dns4/gone.example/tcp/7000'];
    await expect(host.start({ ...invitation, secret: 'wrong' }, announce)).rejects.toThrow('knows no invitation');
    expect(calls, 'connections for a host without the secret').toBe(0);
    await expect(host.start(invitation, announce)).rejects.toThrow(
      `tried 127.0.0.1:${closed} (connection refused), both.example:${other} (another program listens there), gone.example:7000 (the name does not exist)`,
    );
    expect(leader.redeemedBy).toEqual([]);
  });

  test('is repeated for the same node id, after a change of the leader and at the next start', async () => {
    const [{ leader, invitation }, host] = await Promise.all([openSponsor(), newHost()]);
    leader.errors = [errors.notLeader({ leader: '' }), accessErrors.nodeNameTaken({ name: 'guest' })];
    await expect(host.start(invitation)).rejects.toThrow(/has the name "guest".*--node-name/);
    expect(host.lines).toContainEqual(expect.stringContaining('waiting for 127.0.0.1:'));
    await host.start(invitation);
    expect([leader.redeemedBy.length, new Set(leader.redeemedBy).size]).toEqual([3, 1]);
  });

  test('asks hosts beyond the sixteenth to come back later', async () => {
    const { leader, invitation } = await openSponsor();
    const { promise, resolve } = Promise.withResolvers<void>();
    Object.assign(leader, { isSlow: promise, clusterKey: undefined });
    const identity = await generateKeyPair('Ed25519');
    const knock = () => askToJoin(invitation, { identity, lookup }, { name: 'guest', addresses: [], callBackWord: '' });
    const first = Array.from({ length: 16 }, knock);
    await expect.poll(() => leader.greetings).toBe(16);
    expect(await knock()).toMatchObject({ misses: [{ kind: 'later' }] });
    resolve();
    await Promise.all(first);
    expect(await knock()).toMatchObject({ misses: [{ kind: 'unknown' }] });
  });

  test.each([
    ['too long', [0xff, 0xff, 0x7f]],
    ['no JSON', [1, 0x7b]],
    ['without an id', [4, ...Buffer.from('null')]],
  ])('ends without an answer when the greeting is %s', async (_name, greeting) => {
    const { leader, invitation } = await openSponsor();
    const socket = connect({ port: 0, ...endpointOf(invitation.addresses[0] ?? '') }).on('error', nothing);
    socket.resume().write(Buffer.concat([joinPreamble, Buffer.from(greeting)]));
    await new Promise((closed) => socket.on('close', closed));
    expect([socket.bytesRead, leader.greetings]).toEqual([0, 0]);
  });
});

test('a clock that is off is described with its side and amount, and a small difference is not', () => {
  expect(clockText(0, dayMs)).toContain('24 hours ahead of');
  expect(clockText(600_000, 0)).toContain('10 minutes behind');
  expect(clockText(0, 60_000)).toBeUndefined();
});
