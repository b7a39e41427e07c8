import { describe, expect, test } from 'vitest';
import { encode } from '../../../../node/kernel/interface/codec.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../../../node/kernel/interface/views.ts';
import type { Message } from '../../../../node/kernel/wire/message.ts';
import { signingKey } from '../../../../sim/world/keys.ts';
import { Cluster, deployment } from '../../cluster.ts';

type Frame = { cluster: string; message: Message };

const deploy = deployment('x');

/** Frames with which a node forwards commands, from now on. */
function framesOf(cluster: Cluster, node: string): Frame[] {
  const frames: Frame[] = [];
  cluster.world.watch({
    sent(from, name, message) {
      if (from === node && message.type === 'forward') frames.push({ cluster: name, message });
    },
  });
  return frames;
}

const hasAgent = (cluster: Cluster, node: string): boolean => {
  const outcome = cluster.ask(node, { type: 'agents' });
  return outcome.ok && (outcome.result as AgentView[]).some(({ id }) => id === 'x');
};

/** Two entry nodes, neither of which leads. */
function entryNodesOf(cluster: Cluster): [string, string] {
  const [one = '', other = ''] = cluster.world.nodes.filter((node) => node !== cluster.leader);
  return [one, other];
}

const schedule = { when: { everyMs: 60_000 }, to: '/backups', keep: 2, encrypt: false, partial: false };
const verifier = { salt: 's'.repeat(22), publicKey: 'k'.repeat(43), stamp: 't'.repeat(16) };

const trail: Operation = { type: 'audit', filter: {}, limit: 100, consistency: 'leader' };
const secretHash = '0'.repeat(64);
const rotateKey: Operation = { type: 'rotateKey', kind: 'signing', publicKey: signingKey(1) };
const invite: Operation = {
  type: 'invite',
  invitation: { id: 'a', secretHash, uses: 1, mayVote: true, invitedBy: 'anna' },
  validMs: 60_000,
};
const register: Operation = {
  type: 'register',
  registration: {
    name: 'box',
    url: 'http://box.invalid',
    protocol: 'conclave',
    source: 'registered',
    capabilities: [],
    resources: {},
    metadata: {},
    leaseMs: 60_000,
  },
  owner: 'anna',
  idNumber: 1e13,
};
const siteInvite: Operation = {
  type: 'siteInvite',
  invitation: { id: 'a', site: 'far', secretHash, homeKey: 'a', invitedBy: 'anna' },
  validMs: 60_000,
};
const homeJoin: Operation = {
  type: 'homeJoin',
  home: { cluster: 'home', site: 'far', siteId: 'a', credentials: 'a', addresses: ['home.invalid:1'] },
};

/** `first` finds nothing to change in a new cluster. Later it would undo `second`, which `read` shows. */
const undoings: { first: Operation; second: Operation; read: Operation }[] = [
  {
    first: { type: 'setBackupSchedule' },
    second: { type: 'setBackupSchedule', schedule },
    read: { type: 'backupSchedule', consistency: 'leader' },
  },
  {
    first: { type: 'setTimeouts', profile: 'lan' },
    second: { type: 'setTimeouts', profile: 'wan' },
    read: { type: 'timeouts', consistency: 'leader' },
  },
  {
    first: { type: 'deleteSecret', name: 'KEY' },
    second: { type: 'putSecret', secret: { name: 'KEY', sealed: 'AAAA', key: { id: 'k1', copies: [['n1', 'AAAA']] } } },
    read: { type: 'secrets', consistency: 'leader' },
  },
  {
    first: { type: 'deleteProvider', name: 'mock' },
    second: { type: 'setProvider', provider: { name: 'mock', url: 'http://127.0.0.1/v1', secret: 'KEY' } },
    read: { type: 'providers', consistency: 'leader' },
  },
  {
    first: { type: 'removeAccount', name: 'anna' },
    second: { type: 'addAccount', account: { name: 'anna', login: 'anna', role: 'task', verifier } },
    read: { type: 'accounts', consistency: 'leader' },
  },
  {
    first: { type: 'revokeToken', token: 'feed', revokedBy: 'anna' },
    second: { type: 'listToken', token: { id: 'a', name: 'feed', role: 'read', expiresMs: 1, listedBy: 'anna' } },
    read: { type: 'tokens', consistency: 'leader' },
  },
  { first: { type: 'retireKeys', kind: 'signing' }, second: rotateKey, read: trail },
  { first: { type: 'withdrawInvitation', id: 'a', withdrawnBy: 'anna' }, second: invite, read: trail },
  { first: { type: 'deregister', registrant: `box-${1e13}`, owner: 'anna' }, second: register, read: trail },
  { first: { type: 'siteRemove', site: 'far' }, second: siteInvite, read: trail },
  { first: { type: 'homeLeave' }, second: homeJoin, read: trail },
];

function resultOf(cluster: Cluster, node: string, read: Operation): unknown {
  const outcome = cluster.ask(node, read);
  expect(outcome).toMatchObject({ ok: true });
  return outcome.ok && outcome.result;
}

/** Sends a frame to the leader once more, and waits until the leader answers it. */
function repeat({ world, leader }: Cluster, entryNode: string, { cluster, message }: Frame): void {
  let isAnswered = false;
  world.watch({
    sent(_from, _cluster, { type, body }) {
      isAnswered ||= type === 'answer' && message.type === 'forward' && body.request === message.body.request;
    },
  });
  world.network.send(entryNode, leader, encode(cluster, message), 'forward');
  world.runUntil(() => isAnswered, 5_000, 'the answer to the copy');
}

const setGroup: Operation = {
  type: 'setGroup',
  group: 'web',
  agentType: 'counter',
  replicas: 0,
  strategy: 'least_loaded',
  capabilities: [],
  holders: 1,
};
const deleteGroup: Operation = { type: 'deleteGroup', group: 'web' };

/** The answer to `first` shows a record that `second` removes. */
const removals: { before?: Operation; first: Operation; second: Operation }[] = [
  { first: setGroup, second: deleteGroup },
  { before: setGroup, first: { type: 'scaleGroup', group: 'web', replicas: 0 }, second: deleteGroup },
  { first: siteInvite, second: { type: 'siteRemove', site: 'far' } },
  { first: homeJoin, second: { type: 'homeLeave' } },
  { before: homeJoin, first: { type: 'homeAllow', allow: { code: true } }, second: { type: 'homeLeave' } },
];

describe('a forwarded command', () => {
  test('a command has no effect if it arrives after another leader answered it', () => {
    const cluster = new Cluster('held-delete', {}, { agents: 1 }).begin();
    const { world } = cluster;
    const [entryNode, other] = entryNodesOf(cluster);
    expect(cluster.ask(other, deploy)).toMatchObject({ ok: true });
    const lost = cluster.leader;
    const frames = framesOf(cluster, entryNode);
    const asked = world.request(entryNode, { type: 'delete', agent: 'x' });
    world.runUntil(() => frames.length > 0, 1_000, 'the command on its way');
    const [held] = frames as [Frame];
    world.crash(lost);
    world.runUntil(() => asked.state !== 'waiting', 20_000, 'the answer to the deletion');
    expect(asked.outcome).toMatchObject({ ok: true });
    expect(cluster.ask(other, deploy)).toMatchObject({ ok: true });
    world.network.send(entryNode, cluster.leader, encode(held.cluster, held.message), 'forward');
    world.runFor(3_000);
    expect(hasAgent(cluster, other)).toBe(true);
    expect(cluster.ask(other, { type: 'delete', agent: 'x' })).toMatchObject({ ok: true });
    world.restart(lost);
    cluster.finish();
  });

  test('a command has no effect if it arrives after it was refused', () => {
    const cluster = new Cluster('held-deploy', {}, { agents: 1 }).begin();
    const { world } = cluster;
    const [entryNode, other] = entryNodesOf(cluster);
    expect(cluster.ask(other, deploy)).toMatchObject({ ok: true });
    const frames = framesOf(cluster, entryNode);
    expect(cluster.ask(entryNode, deploy)).toMatchObject({ error: { code: 'agentExists' } });
    expect(cluster.ask(other, { type: 'delete', agent: 'x' })).toMatchObject({ ok: true });
    const [held] = frames as [Frame];
    world.network.send(entryNode, cluster.leader, encode(held.cluster, held.message), 'forward');
    world.runFor(3_000);
    expect(hasAgent(cluster, other)).toBe(false);
    cluster.finish();
  });

  test.each(undoings)('$first.type has no effect if it arrives after it found nothing to change', (commands) => {
    const cluster = new Cluster('held-nothing', { nodes: 3 }, { agents: 1, clients: 0 }).begin();
    const [entryNode, other] = entryNodesOf(cluster);
    const frames = framesOf(cluster, entryNode);
    cluster.ask(entryNode, commands.first);
    expect(cluster.ask(other, commands.second)).toMatchObject({ ok: true });
    const acknowledged = resultOf(cluster, other, commands.read);
    repeat(cluster, entryNode, frames[0] as Frame);
    expect(resultOf(cluster, other, commands.read)).toEqual(acknowledged);
  });

  test.each(removals)('$first.type is not reported as refused if $second.type precedes its retry', (commands) => {
    const cluster = new Cluster('lost-answer', { nodes: 3 }, { agents: 1, clients: 0 }).begin();
    const { world, leader } = cluster;
    const [entryNode, other] = entryNodesOf(cluster);
    if (commands.before) expect(cluster.ask(other, commands.before)).toMatchObject({ ok: true });
    let isAnswered = false;
    world.watch({ sent: (_from, _name, { type }, to) => void (isAnswered ||= type === 'answer' && to === entryNode) });
    world.drop([[leader, entryNode]], 'the answer is lost');
    const asked = world.request(entryNode, commands.first);
    world.runUntil(() => isAnswered, 1_000, 'the first answer');
    expect(cluster.ask(other, commands.second)).toMatchObject({ ok: true });
    world.heal();
    world.runUntil(() => asked.state !== 'waiting', 20_000, 'the answer to the retry');
    expect(asked.outcome).toMatchObject({ error: { code: 'outcomeUnknown' } });
  });

  test('addresses that an earlier home has told do not replace those of the next home', () => {
    const cluster = new Cluster('late-addresses', { nodes: 3 }, { agents: 1, clients: 0 }).begin();
    const [entryNode] = entryNodesOf(cluster);
    const home = { cluster: 'next', site: 'far', siteId: 'b', credentials: 'b', addresses: ['next.invalid:1'] };
    for (const operation of [homeJoin, { type: 'homeLeave' }, { type: 'homeJoin', home }] satisfies Operation[])
      resultOf(cluster, entryNode, operation);
    const addresses = ['told.invalid:1'];
    cluster.ask(entryNode, { type: 'homeAddresses', siteId: 'a', addresses });
    expect(resultOf(cluster, entryNode, { type: 'home' })).toMatchObject({ addresses: home.addresses });
    expect(resultOf(cluster, entryNode, { type: 'homeAddresses', siteId: 'b', addresses })).toMatchObject({
      addresses,
    });
  });

  test('a command with an unknown outcome is not reported as failed', () => {
    const cluster = new Cluster('cut-off-door', {}, { agents: 1 }).begin();
    const { world } = cluster;
    const [entryNode, other] = entryNodesOf(cluster);
    expect(cluster.ask(other, deploy)).toMatchObject({ ok: true });
    const frames = framesOf(cluster, entryNode);
    const sent = world.request(entryNode, { type: 'delete', agent: 'x' });
    world.runUntil(() => frames.length > 0, 1_000, 'the command on its way');
    const cut = world.partition([[entryNode], world.nodes.filter((node) => node !== entryNode)]);
    world.runUntil(() => sent.state !== 'waiting', 20_000, 'an answer');
    expect(sent.outcome).toMatchObject({ ok: false, error: { code: 'outcomeUnknown' } });
    // The outcome is certain for commands that never left the node.
    expect(cluster.ask(entryNode, deploy)).toMatchObject({ ok: false, error: { code: 'leaderUnknown' } });
    world.mend(cut);
    // The node was declared dead meanwhile. It returns with a new session and continues.
    world.runUntil(() => cluster.ask(entryNode, { type: 'kvPut', key: 'a', value: new Uint8Array(1) }).ok, 20_000);
    cluster.finish();
  });
});
