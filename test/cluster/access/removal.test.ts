import { generateKeyPair } from '@libp2p/crypto/keys';
import { generateKey } from '@libp2p/pnet';
import { expect, onTestFinished, test } from 'vitest';
import type { StatusJson } from '../../../node/cli/commands/status.ts';
import { encode } from '../../../node/kernel/interface/codec.ts';
import { logVersion } from '../../../node/kernel/model/settings.ts';
import { encodeOperation } from '../../../node/kernel/rpc/codec.ts';
import type { Message } from '../../../node/kernel/wire/message.ts';
import { Impostor, type Keys, keysOf } from '../harness/impostor.ts';
import { Testbed } from '../harness/testbed.ts';

const highTerm = 1_000;

/** Starts a peer that asks each node that it reaches for the status, and publishes a load report. */
async function reader(keys: Keys, cluster: string, more: (self: string) => Message[] = () => []): Promise<Impostor> {
  const impostor = await Impostor.start(keys);
  const { transport } = impostor;
  onTestFinished(() => transport.stop());
  const operation = encodeOperation({ type: 'status' });
  const read: Message = { type: 'forward', body: { request: 'r', operation, session: '', serial: 0, lowest: 0 } };
  const load = { node: transport.self, boot: 9, sequence: 9, cpu: 0, memoryBytes: 1, loopDelayMs: 0, agents: 0 };
  impostor.onConnected = (node) => {
    for (const message of [read, ...more(transport.self)]) transport.send(node, encode(cluster, message));
    transport.publish('load', encode(cluster, { type: 'load', body: { ...load, tasksPerS: 0, queueDepth: 0 } }));
  };
  return impostor;
}

function joinAndLead(node: string): Message[] {
  const profile = {
    name: 'intruder',
    addresses: [],
    site: '',
    capabilities: [],
    admin: '',
    agentsMax: 1,
    logVersion,
  };
  const append = { previousIndex: 0, previousTerm: 0, commitIndex: 0, entries: [], round: 1, leader: '', ageMs: 0 };
  return [
    { type: 'join', body: { node, boot: 9, start: 'again', profile } },
    { type: 'voteRequest', body: { term: highTerm, pre: false, lastIndex: 1e6, lastTerm: highTerm, transfer: true } },
    { type: 'appendRequest', body: { ...append, term: highTerm } },
  ];
}

function expectUntouched({ nodes, leader }: StatusJson): void {
  expect(nodes.map(({ name }) => name)).not.toContain('intruder');
  expect(leader?.term).toBeLessThan(highTerm);
  expect(nodes.filter(({ removed, load }) => removed && load !== null)).toEqual([]);
}

test('neither an outsider nor a removed node with all its keys can join, publish, vote or read', () =>
  Testbed.with('processes', async (testbed) => {
    const { fleet, home } = testbed;
    const { cluster, nodes, leader } = await testbed.up(3);
    const stolen = nodes.find(({ id }) => id === leader?.id) as StatusJson['nodes'][number];
    const others = nodes.filter((node) => node !== stolen);
    const sendersOf = ({ received }: Impostor, type: string): number =>
      new Set(received.filter(({ message }) => message.type === type).map(({ from }) => from)).size;
    const knockUntil = (impostor: Impostor, type: string): Promise<void> =>
      testbed.until(`each member sends "${type}"`, async () => {
        impostor.dial(others);
        return sendersOf(impostor, type) === others.length;
      });

    // Without a token or the network key.
    const { admin, addresses } = stolen;
    expect((await fetch(`${admin}/api/v1/cluster/status`)).status).toBe(401);
    expect((await fetch(`${admin}/api/v1/cluster/invitations`, { method: 'POST' })).status).toBe(401);
    const otherKey = new Uint8Array(95);
    generateKey(otherKey);
    for (const networkKey of [undefined, otherKey]) {
      const outsider = await reader({ identity: await generateKeyPair('Ed25519'), networkKey }, cluster, joinAndLead);
      outsider.transport.dialAddress(addresses[0] ?? '');
      await testbed.until('the handshake fails', async () => outsider.refusedAt.size > 0);
      expect([...outsider.connected, ...outsider.received]).toEqual([]);
    }
    expectUntouched(await testbed.status());

    // The keys of a member are enough to read, until it is removed.
    await testbed.ask('POST', '/agents/deploy', { agent_type: 'trading', count: 3 });
    await fleet.kill(stolen.name);
    const keys = await keysOf(home.directory, stolen.name);
    const before = await reader(keys, cluster);
    await knockUntil(before, 'answer');
    await testbed.ask('DELETE', `/nodes/${stolen.name}`);
    await knockUntil(before, 'removed');
    await testbed.until('all connections are closed', async () => before.connected.size === 0);
    await before.transport.stop();

    const after = await reader(keys, cluster, joinAndLead);
    await knockUntil(after, 'removed');
    await testbed.until('all connections are closed again', async () => after.connected.size === 0);
    expect(after.received.filter(({ message }) => message.type !== 'removed')).toEqual([]);
    await after.transport.stop();
    await testbed.until('the agents run on the others', async () => {
      const { agents } = await testbed.status();
      return agents.every(({ status, host }) => status === 'active' && host !== stolen.id);
    });
    expectUntouched(await testbed.status());

    // The node itself learns why when `up` starts it, and is left out.
    await testbed.up(3);
    expect(testbed.nodes.map(({ name }) => name).sort()).toEqual(others.map(({ name }) => name).sort());
    expect(await fleet.logs(stolen.name)).toContain(`removed ${stolen.name} from the cluster for good`);
  }));
