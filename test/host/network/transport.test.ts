import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { LookupAddress } from 'node:dns';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, Server, type Socket } from 'node:net';
import os from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { generateKeyPair } from '@libp2p/crypto/keys';
import { peerIdFromPrivateKey } from '@libp2p/peer-id';
import { generateKey } from '@libp2p/pnet';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { HostNames } from '../../../node/host/network/host-names.ts';
import { directProtocol, Link } from '../../../node/host/network/link.ts';
import { createTransport, ListenFailed, type TransportInit } from '../../../node/host/network/transport.ts';
import type { Transport } from '../../../node/host/runner/ports.ts';
import type { Topic } from '../../../node/kernel/wire/message.ts';

interface Heard {
  transport: Transport;
  connected: string[];
  disconnected: string[];
  failed: string[];
  /** Join addresses that led to the node itself, or whose name has no address. */
  astray: string[];
  frames: Uint8Array[];
  /** Called after the event is recorded. */
  on: { connected?(node: string): void; frame?(from: string, bytes: Uint8Array): void };
  gossip: { from: string; topic: Topic; text: string }[];
}

const open: Transport[] = [];
const doors: (() => void)[] = [];
afterEach(async () => {
  await Promise.all(open.splice(0).map((transport) => transport.stop()));
  for (const close of doors.splice(0)) close();
});

/** The address of a port whose connections go to `taken`. */
async function openDoor(taken: (socket: Socket) => void): Promise<string> {
  const server = createServer((socket) => taken(socket.on('error', () => {})));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  doors.push(() => server.close());
  return `/ip4/127.0.0.1/tcp/${(server.address() as AddressInfo).port}`;
}

const newId = async (): Promise<string> => peerIdFromPrivateKey(await generateKeyPair('Ed25519')).toString();

function newKey(): Uint8Array {
  const key = new Uint8Array(95);
  generateKey(key);
  return key;
}

const sharedKey = newKey();

async function start(networkKey: Uint8Array = sharedKey, more: Partial<TransportInit> = {}): Promise<Heard> {
  const identity = await generateKeyPair('Ed25519');
  const listen = ['/ip4/127.0.0.1/tcp/0'];
  const transport = await createTransport({ identity, listen, announce: [], networkKey, ...more });
  open.push(transport);
  const heard: Heard = {
    transport,
    connected: [],
    disconnected: [],
    failed: [],
    astray: [],
    frames: [],
    on: {},
    gossip: [],
  };
  await transport.start({
    connected: (node) => {
      heard.connected.push(node);
      heard.on.connected?.(node);
    },
    disconnected: (node) => heard.disconnected.push(node),
    dialFailed: (address, cause) => void (cause === 'unreachable' ? heard.failed : heard.astray).push(address),
    frame: (from, bytes) => {
      heard.frames.push(bytes.slice());
      heard.on.frame?.(from, bytes);
    },
    gossip: (from, topic, bytes) => heard.gossip.push({ from, topic, text: Buffer.from(bytes).toString() }),
  });
  return heard;
}

async function pair(): Promise<[Heard, Heard]> {
  const [a, b] = [await start(), await start()];
  a.transport.dial(b.transport.self, b.transport.addresses());
  await vi.waitFor(
    () => expect([...a.connected, ...b.connected]).toEqual([b.transport.self, a.transport.self]),
    60_000,
  );
  return [a, b];
}

const bytes = (length: number, fill: number): Uint8Array => new Uint8Array(length).fill(fill);

describe('the transport', () => {
  test('gossip of a node that is shut out is dropped, also when another node passes it on', async () => {
    const [removed, relay] = await pair();
    const member = await start();
    member.transport.dial(relay.transport.self, relay.transport.addresses());
    const isHeard = (author: Heard, by: Heard, text: string) =>
      vi.waitFor(() => {
        author.transport.publish('load', Buffer.from(text));
        expect(by.gossip.map((one) => one.text)).toContain(text);
      }, 60_000);
    await isHeard(removed, member, 'before');
    member.transport.shutOut(removed.transport.self, bytes(1, 7));
    await isHeard(removed, relay, 'after');
    await isHeard(relay, member, 'later');
    expect(member.gossip.map(({ text }) => text)).not.toContain('after');
  });

  test('an unusable listening address is reported in one line', async () => {
    const { transport } = await start();
    const listen = [...transport.addresses(), '/ip4/127.0.0.1/tcp/0'];
    const identity = await generateKeyPair('Ed25519');
    const other = await createTransport({ identity, listen, announce: [], networkKey: sharedKey });
    open.push(other);
    const ignore = () => {};
    const events = { connected: ignore, disconnected: ignore, dialFailed: ignore, frame: ignore, gossip: ignore };
    const opening = other.start(events);
    await expect(opening).rejects.toThrow(ListenFailed);
    await expect(opening).rejects.toThrow(
      new RegExp(
        `^CONCLAVE_LISTEN has .*: ${listen[0]}: .*EADDRINUSE.* Nothing was started\\. .*CONCLAVE_LISTEN[^\n]*$`,
      ),
    );
  });

  test('frames arrive in order, in both directions', async () => {
    const [a, b] = await pair();
    for (let n = 0; n < 500; n++) {
      a.transport.send(b.transport.self, bytes(n % 40, n % 251));
      b.transport.send(a.transport.self, bytes(3, n % 251));
    }
    await vi.waitFor(() => expect([a.frames.length, b.frames.length]).toEqual([500, 500]), 60_000);
    expect(b.frames.every((frame, n) => frame.length === n % 40 && frame.every((byte) => byte === n % 251))).toBe(true);
  });

  test('bursts of large frames do not break the cipher of the network key', async () => {
    const [a, b] = await pair();
    const c = await start();
    c.transport.dial(b.transport.self, b.transport.addresses());
    await vi.waitFor(() => expect(b.connected).toHaveLength(2), 60_000);
    for (let round = 0; round < 6; round++) {
      for (const one of [a, c]) one.transport.send(b.transport.self, bytes(2 * 1024 * 1024, round));
      for (const one of [a, c]) b.transport.send(one.transport.self, bytes(2 * 1024 * 1024, round));
    }
    await vi.waitFor(() => expect([a, b, c].map(({ frames }) => frames.length)).toEqual([6, 12, 6]), 60_000);
  });

  test('a peer with another network key is refused', async () => {
    const a = await start();
    const stranger = await start(newKey());
    const [address = ''] = a.transport.addresses();
    stranger.transport.dialAddress(address);
    await vi.waitFor(() => expect(stranger.failed).toEqual([address]), 60_000);
    expect(a.connected).toEqual([]);
  });

  test("an unreachable address is reported, the node's own is not", async () => {
    const a = await start();
    const [own = ''] = a.transport.addresses();
    const gone: string[] = [];
    for (const closed of [await start(), await start(), await start()]) {
      gone.push(...closed.transport.addresses());
      await closed.transport.stop();
    }
    for (const address of [own, `${own}/p2p/${a.transport.self}`, ...gone]) a.transport.dialAddress(address);
    await vi.waitFor(() => expect(a.failed.length).toBeGreaterThanOrEqual(gone.length), 60_000);
    // This dial began later and takes longer: when it is done, those to the node itself are over as well.
    const b = await start();
    a.transport.dial(b.transport.self, b.transport.addresses());
    await vi.waitFor(() => expect(a.connected).toEqual([b.transport.self]), 60_000);
    expect(a.failed.sort()).toEqual(gone.sort());
  });

  test('a live node is reached at once beside many that do not answer', async () => {
    const [a, b] = [await start(), await start()];
    const silent = await openDoor(() => {});
    for (let n = 0; n < 20; n++) a.transport.dial(await newId(), [silent]);
    a.transport.dial(b.transport.self, b.transport.addresses());
    await vi.waitFor(() => expect(a.connected).toEqual([b.transport.self]), 60_000);
  });

  test('public addresses are announced after private ones, and among the eight of a profile', async () => {
    // The socket itself stays on loopback.
    const listen = vi.spyOn(Server.prototype, 'listen').mockImplementation(function (this: Server, _options, opened) {
      listen.mockRestore();
      return this.listen({ host: '127.0.0.1', port: 0 }, opened);
    });
    const { transport } = await start(sharedKey, { listen: ['/ip4/0.0.0.0/tcp/0'] });
    const announcedWith = (hosts: string[]) => {
      const eth0 = hosts.map((address) => ({ address, family: 'IPv4' }) as os.NetworkInterfaceInfo);
      const interfaces = vi.spyOn(os, 'networkInterfaces').mockReturnValue({ eth0 });
      const addresses = transport.addresses();
      interfaces.mockRestore();
      return addresses.map((address) => address.split('/')[2]);
    };
    // Nothing connects to these. The ranges for documentation would not do: libp2p counts them as private.
    expect(announcedWith(['127.0.0.1', '11.0.0.7', '10.0.0.7'])).toEqual(['10.0.0.7', '11.0.0.7', '127.0.0.1']);
    const bridges = Array.from({ length: 10 }, (_, n) => `172.${17 + n}.0.1`);
    expect(announcedWith(['11.0.0.7', ...bridges]).slice(0, 8)).toContain('11.0.0.7');
  });

  test('a silent address does not hide the next one, which is dialled first from then on', async () => {
    const [a, b] = [await start(), await start()];
    const limits: AbortController[] = [];
    const timeout = vi.spyOn(AbortSignal, 'timeout').mockImplementation(() => {
      const limit = new AbortController();
      limits.push(limit);
      return limit.signal;
    });
    onTestFinished(() => timeout.mockRestore());
    let silentTries = 0;
    const silent = await openDoor(() => {
      silentTries += 1;
      for (const limit of limits.splice(0)) limit.abort();
    });
    for (const round of [1, 2]) {
      await vi.waitFor(() => {
        a.transport.dial(b.transport.self, [silent, ...b.transport.addresses()]);
        expect(a.connected.length === round || silentTries > 1).toBe(true);
      }, 60_000);
      expect(silentTries).toBe(1);
      a.transport.hangUp(b.transport.self);
    }
  });

  test('one dial passes addresses that refuse or lead to another node', async () => {
    const [a, b, other, closed] = [await start(), await start(), await start(), await start()];
    const addresses = [closed, other, b].flatMap(({ transport }) => transport.addresses());
    await closed.transport.stop();
    a.transport.dial(b.transport.self, addresses);
    await vi.waitFor(() => expect(a.connected).toEqual([b.transport.self]), 60_000);
  });

  describe('one DNS name for all nodes', () => {
    /** Nodes with the same port on addresses of their own, and a resolver with the addresses in `records`. */
    async function startBehindName(count: number) {
      const records: LookupAddress[] = [];
      const resolve = (
        _name: string,
        _options: object,
        answer: (error: Error | null, found: LookupAddress[]) => void,
      ) => answer(records.length === 0 ? new Error('no such name') : null, [...records]);
      const nodes: Heard[] = [];
      let port = '0';
      for (let n = 1; n <= count; n++) {
        const listen = [`/ip4/127.0.0.${n}/tcp/${port}`];
        nodes.push(await start(sharedKey, { listen, names: new HostNames(resolve) }));
        port = nodes[0]?.transport.addresses()[0]?.split('/').at(-1) ?? '';
      }
      const addressOf = (n: number): LookupAddress => ({ address: `127.0.0.${n}`, family: 4 });
      return { nodes, records, addressOf, join: `/dns/nodes.test/tcp/${port}` };
    }

    test('every node behind the name is reached, with the own address among them', async () => {
      const { nodes, records, addressOf, join } = await startBehindName(4);
      const [a, ...others] = nodes;
      // Nothing listens on the last one.
      records.push(...[1, 2, 3, 4, 5].map(addressOf));
      a?.transport.dialAddress(join);
      await vi.waitFor(() => expect(a?.connected).toHaveLength(3), 60_000);
      expect(a?.connected.toSorted()).toEqual(others.map(({ transport }) => transport.self).sort());
      expect([a?.failed, a?.astray]).toEqual([[], []]);
    });

    test('a name without an address is reported, then one that leads only to the node, and a later node is found', async () => {
      const { nodes, records, addressOf, join } = await startBehindName(2);
      const [a, b] = nodes;
      a?.transport.dialAddress(join);
      await vi.waitFor(() => expect(a?.astray).toEqual([join]), 60_000);
      records.push(addressOf(1));
      a?.transport.dialAddress(join);
      await vi.waitFor(() => expect(a?.astray).toEqual([join, join]), 60_000);
      records.push(addressOf(2));
      a?.transport.dialAddress(join);
      await vi.waitFor(() => expect(a?.connected).toEqual([b?.transport.self]), 60_000);
      expect(a?.failed).toEqual([]);
    });

    /** The number of connections that `work` opens to the port of `node`. */
    async function connectionsTo(node: Heard, work: () => Promise<void>): Promise<number> {
      const port = Number(node.transport.addresses()[0]?.split('/').at(-1));
      let connections = 0;
      const count = (message: unknown): void => {
        const { socket } = message as { socket: Socket };
        socket.once('connect', () => {
          if (socket.remotePort === port) connections += 1;
        });
      };
      subscribe('net.client.socket', count);
      await work().finally(() => unsubscribe('net.client.socket', count));
      return connections;
    }

    test('an address whose node is connected is not dialled, whichever side opened the connection', async () => {
      const [a, b] = [await start(), await start()];
      /** This dial began after all others, so they are over when it is. */
      const connectAnother = async (): Promise<void> => {
        const other = await start();
        other.transport.dial(a.transport.self, a.transport.addresses());
        await vi.waitFor(() => expect(a.connected).toContain(other.transport.self), 60_000);
      };
      b.transport.dial(a.transport.self, a.transport.addresses());
      await vi.waitFor(() => expect(a.connected).toEqual([b.transport.self]), 60_000);
      // Connected nodes tell each other their listening addresses in their first message.
      a.transport.locate(b.transport.self, b.transport.addresses());
      await connectAnother();
      const connections = await connectionsTo(b, async () => {
        a.transport.dialAddress(b.transport.addresses()[0] ?? '');
        await connectAnother();
      });
      expect(connections).toBe(0);
    });

    test('all nodes behind a load balancer with one address are found', async () => {
      const [a, b, c] = [await start(), await start(), await start()];
      const ports = [b, c].map(({ transport }) => Number(transport.addresses()[0]?.split('/').at(-1)));
      let turn = 0;
      const balancer = await openDoor((socket) => {
        const onwards = connect(ports[turn++ % 2] ?? 0, '127.0.0.1').on('error', () => {});
        socket.pipe(onwards).pipe(socket);
      });
      await vi.waitFor(() => {
        a.transport.dialAddress(balancer);
        expect(a.connected).toHaveLength(2);
      }, 60_000);
    });
  });

  test('a member whose address belongs to another node now is left alone, and that other node is reached', async () => {
    const [a, b] = [await start(), await start()];
    const port = Number(b.transport.addresses()[0]?.split('/').at(-1));
    let tries = 0;
    const address = await openDoor((socket) => {
      tries += 1;
      socket.pipe(connect(port, '127.0.0.1').on('error', () => {})).pipe(socket);
    });
    const former = await newId();
    for (let n = 0; n < 20; n++) {
      a.transport.dial(former, [address]);
      await delay(50);
    }
    expect(tries).toBe(1);
    a.transport.dial(b.transport.self, [address]);
    await vi.waitFor(() => expect(a.connected).toEqual([b.transport.self]), 60_000);
  });

  test('a connection that the network has forgotten is detected, and an idle one is kept', async () => {
    const [a, b] = [await start(sharedKey, { answerMsMax: 1_500 }), await start()];
    const port = Number(b.transport.addresses()[0]?.split('/').at(-1));
    const ends: Socket[] = [];
    const between = await openDoor((socket) => {
      const other = connect(port, '127.0.0.1').on('error', () => {});
      ends.push(socket, other);
      socket.pipe(other).pipe(socket);
    });
    a.transport.dial(b.transport.self, [between]);
    await vi.waitFor(() => expect(a.connected).toEqual([b.transport.self]), 60_000);
    const talking = setInterval(() => a.transport.send(b.transport.self, bytes(10, 1)), 5);
    try {
      await vi.waitFor(() => expect(b.frames.length).toBeGreaterThan(500), 60_000);
      expect(a.disconnected).toEqual([]);
      for (const end of ends) end.unpipe().pause();
      await vi.waitFor(() => expect(a.disconnected).toEqual([b.transport.self]), 60_000);
    } finally {
      clearInterval(talking);
      for (const end of ends) end.destroy();
    }
  });

  test('a link takes the second connection to a peer if the first one froze before its stream was open', async () => {
    const identity = await generateKeyPair('Ed25519');
    const [node, first, second] = [
      await start(),
      await start(sharedKey, { identity }),
      await start(sharedKey, { identity }),
    ];
    const port = Number(node.transport.addresses()[0]?.split('/').at(-1));
    const ends: Socket[] = [];
    const between = await openDoor((socket) => {
      const other = connect(port, '127.0.0.1').on('error', () => {});
      ends.push(socket, other);
      socket.pipe(other).pipe(socket);
    });
    const { open: openLink } = Link.prototype;
    const opening = vi.spyOn(Link.prototype, 'open').mockImplementation(function (this: Link, connection) {
      if (connection.remotePeer.toString() === first.transport.self) {
        opening.mockRestore();
        for (const end of ends) end.unpipe().pause();
        second.transport.dial(node.transport.self, node.transport.addresses());
      }
      return openLink.call(this, connection);
    });
    onTestFinished(() => {
      opening.mockRestore();
      for (const end of ends) end.destroy();
    });
    second.on.connected = (peer) => second.transport.send(peer, bytes(1, 1));
    node.on.frame = (from) => node.transport.send(from, bytes(1, 2));
    first.transport.dial(node.transport.self, [between]);
    await vi.waitFor(() => expect(second.frames.length + node.disconnected.length).toBeGreaterThan(0), 60_000);
    expect([second.frames, node.disconnected]).toEqual([[bytes(1, 2)], []]);
  });

  test('a link whose stream is reset stays with its peer, beside a second process with the same identity', async () => {
    const identity = await generateKeyPair('Ed25519');
    const [node, peer, twin] = [
      await start(),
      await start(sharedKey, { identity }),
      await start(sharedKey, { identity }),
    ];
    const opening = vi.spyOn(Link.prototype, 'open');
    onTestFinished(() => opening.mockRestore());
    const connections = () => opening.mock.calls.flat().filter(({ direction }) => direction === 'inbound');
    peer.transport.dial(node.transport.self, node.transport.addresses());
    await vi.waitFor(() => expect(node.connected).toHaveLength(1), 60_000);
    twin.transport.dial(node.transport.self, node.transport.addresses());
    await vi.waitFor(() => expect(connections()).toHaveLength(2), 60_000);
    const [first] = connections();
    const stream = first?.streams.find(
      ({ direction, protocol }) => direction === 'outbound' && protocol === directProtocol,
    );
    stream?.abort(new Error('reset'));
    await vi.waitFor(() => expect(connections()).toHaveLength(3), 60_000);
    expect(connections()[2]).toBe(first);
  });

  test('a peer is reported as connected before its first frame, and the answer to that frame arrives', async () => {
    const [busy, other] = [await start(), await start()];
    // A busy node reads several packets at once, here the greeting together with the acceptance of its own stream.
    const port = Number(busy.transport.addresses()[0]?.split('/').at(-1));
    const between = await openDoor((socket) => {
      const toBusy = connect(port, '127.0.0.1').on('error', () => {});
      toBusy.pipe(socket);
      const reading = setInterval(() => toBusy.write(socket.read(socket.readableLength) ?? ''), 50);
      socket.on('close', () => toBusy.destroy());
      doors.push(() => clearInterval(reading));
    });
    let connectedAtGreeting: string[] | undefined;
    other.on.connected = (node) => other.transport.send(node, bytes(1, 1));
    busy.on.frame = (from) => {
      connectedAtGreeting = [...busy.connected];
      busy.transport.send(from, bytes(1, 2));
    };
    await vi.waitFor(() => {
      // The slow handshake may time out.
      other.transport.dial(busy.transport.self, [between]);
      expect(busy.frames).toHaveLength(1);
    }, 60_000);
    expect(connectedAtGreeting).toEqual([other.transport.self]);
    await vi.waitFor(() => expect(other.frames).toEqual([bytes(1, 2)]), 60_000);
  });

  test('no frame of a peer follows the report that it is disconnected', async () => {
    const [a, b] = await pair();
    b.on.frame = (from) => b.transport.shutOut(from, bytes(1, 7));
    // They leave in one write.
    for (const fill of [1, 2, 3]) a.transport.send(b.transport.self, bytes(1, fill));
    await vi.waitFor(() => expect(b.disconnected).toEqual([a.transport.self]), 60_000);
    expect(b.frames).toEqual([bytes(1, 1)]);
  });

  test('the loss of a peer is reported once, soon, and so is its return', async () => {
    const [a, b] = await pair();
    for (let round = 1; round <= 3; round++) {
      a.transport.hangUp(b.transport.self);
      await vi.waitFor(() => expect([a.disconnected.length, b.disconnected.length]).toEqual([round, round]), 60_000);
      b.transport.dial(a.transport.self, a.transport.addresses());
      await vi.waitFor(() => expect([a.connected.length, b.connected.length]).toEqual([round + 1, round + 1]), 60_000);
    }
  });

  test('two peers that dial at the same moment stay connected once', async () => {
    const [a, b] = [await start(), await start()];
    a.transport.dial(b.transport.self, b.transport.addresses());
    b.transport.dial(a.transport.self, a.transport.addresses());
    await vi.waitFor(() => expect(a.connected.length * b.connected.length).toBe(1), 60_000);
    a.transport.send(b.transport.self, bytes(5, 7));
    b.transport.send(a.transport.self, bytes(5, 8));
    await vi.waitFor(() => expect([a.frames.length, b.frames.length]).toEqual([1, 1]), 60_000);
    expect([a.disconnected, b.disconnected]).toEqual([[], []]);
  });

  test('gossip reaches every node of a mesh of five, with its author', async () => {
    const all = await Promise.all(Array.from({ length: 5 }, () => start()));
    for (const one of all) {
      for (const other of all) {
        if (one.transport.self < other.transport.self)
          one.transport.dial(other.transport.self, other.transport.addresses());
      }
    }
    await vi.waitFor(() => expect(all.map(({ connected }) => connected.length)).toEqual([4, 4, 4, 4, 4]), 60_000);
    const [first] = all as [Heard];
    // A mesh takes a moment to form, so the message is repeated until it arrives.
    await vi.waitFor(() => {
      first.transport.publish('load', Buffer.from('busy'));
      for (const { gossip, transport } of all) {
        if (transport.self === first.transport.self) continue;
        expect(gossip[0]).toEqual({ from: first.transport.self, topic: 'load', text: 'busy' });
      }
    }, 60_000);
    expect(first.gossip).toEqual([]);
  });

  test('a frame that may wait is sent when the dialled node is connected, and another one is lost', async () => {
    const [a, b] = [await start(), await start()];
    a.transport.dial(b.transport.self, b.transport.addresses());
    a.transport.send(b.transport.self, bytes(5, 1));
    for (let n = 2; n <= 1_000; n++) a.transport.send(b.transport.self, bytes(5, n % 251), true);
    await vi.waitFor(() => expect(b.frames.length).toBeGreaterThan(0), 60_000);
    a.transport.send(b.transport.self, bytes(6, 0), true);
    await vi.waitFor(() => expect(b.frames.at(-1)).toEqual(bytes(6, 0)), 60_000);
    // At most 256 wait.
    expect([b.frames.length, b.frames[0]]).toEqual([257, bytes(5, 2)]);
  });

  test('the transport stops even if its peers are gone', async () => {
    const [a, b] = await pair();
    await b.transport.stop();
    await a.transport.stop();
    a.transport.send(b.transport.self, bytes(1, 1));
  });
});
