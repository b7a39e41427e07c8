import { generateKeyPair } from '@libp2p/crypto/keys';
import { preSharedKey } from '@libp2p/pnet';
import { afterEach, expect, test, vi } from 'vitest';
import { networkKeyFile, newNetworkKey } from '../../../node/host/network/key-files.ts';
import { KeyGuard } from '../../../node/host/network/key-guard.ts';
import { createTransport } from '../../../node/host/network/transport.ts';
import type { Transport } from '../../../node/host/runner/ports.ts';
import { type KeyRing, ringOfFile } from '../../../node/kernel/model/keys.ts';

const keys = [1, 2, 3].map((generation) => ({ generation, key: newNetworkKey(), revision: 0, madeMs: 0 }));
const ring = (generations: number[], behind: string[] = []): KeyRing => ({
  ...ringOfFile(),
  network: keys.filter(({ generation }) => generations.includes(generation)),
  behind,
});

/** Encrypts with the library alone. */
class SingleKey extends KeyGuard {
  override get protector() {
    return preSharedKey({ psk: networkKeyFile(keys[0]?.key ?? '') });
  }

  override admits(): boolean {
    return true;
  }
}

const open: Transport[] = [];
afterEach(() => Promise.all(open.splice(0).map((transport) => transport.stop())));

async function start(guard: KeyGuard) {
  const identity = await generateKeyPair('Ed25519');
  const listen = ['/ip4/127.0.0.1/tcp/0'];
  const transport = await createTransport({ identity, listen, announce: [], networkKey: guard });
  open.push(transport);
  const node = { guard, transport, id: transport.self, peers: new Set<string>(), refusals: [] as string[] };
  guard.onRefused = (address) => node.refusals.push(address);
  const nothing = (): void => {};
  await transport.start({
    connected: (peer) => node.peers.add(peer),
    disconnected: (peer) => node.peers.delete(peer),
    dialFailed: nothing,
    frame: nothing,
    gossip: nothing,
  });
  return node;
}

type Started = Awaited<ReturnType<typeof start>>;

/** Dials until the condition holds: a dial may time out on a busy machine. */
const dialUntil = (from: Started, to: Started, condition: () => boolean): Promise<void> =>
  vi.waitUntil(
    () => {
      from.transport.dial(to.id, to.transport.addresses());
      return condition();
    },
    { timeout: 60_000 },
  ) as Promise<never>;

const connect = (from: Started, to: Started) =>
  dialUntil(from, to, () => from.peers.has(to.id) && to.peers.has(from.id));

test('a peer that encrypts with the library alone connects in both directions', async () => {
  const [dialler, listener] = [await start(new SingleKey(ring([1]))), await start(new SingleKey(ring([1])))];
  const node = await start(new KeyGuard(ring([1])));
  await connect(node, listener);
  node.guard.use(ring([1, 2], [dialler.id]), [listener.id]);
  await connect(dialler, node);
});

test('a dialler tries its older keys on a member that lacks the newest', async () => {
  const behind = await start(new KeyGuard(ring([1])));
  await connect(await start(new KeyGuard(ring([1, 2, 3], [behind.id]))), behind);
});

test.each([
  ['an older key', [1, 2]],
  ['a retired key', [2]],
])('a stranger with %s is refused, and notices that', async (_, generations) => {
  const [node, stranger] = [await start(new KeyGuard(ring(generations))), await start(new KeyGuard(ring([1])))];
  await dialUntil(stranger, node, () => stranger.refusals.length > 0);
  expect(node.peers.size).toBe(0);
});

test('a new key closes the connections of strangers, and keeps those of members', async () => {
  const [node, member, stranger] = (await Promise.all([1, 2, 3].map(() => start(new KeyGuard(ring([1])))))) as [
    Started,
    Started,
    Started,
  ];
  await Promise.all([connect(member, node), connect(stranger, node)]);
  node.guard.use(ring([2]), [member.id]);
  await vi.waitUntil(() => !stranger.peers.has(node.id), { timeout: 60_000 });
  expect([...node.peers]).toEqual([member.id]);
});
