import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { generateKeyPair } from '@libp2p/crypto/keys';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { checkNoOriginalRuns } from '../../../node/host/network/copied-directory.ts';
import { namesAt } from '../../../node/host/network/host-names.ts';
import { removeRunningNote, writeRunningNote } from '../../../node/host/network/running-note.ts';
import { createTransport } from '../../../node/host/network/transport.ts';
import { DnsServer } from '../../dns-server.ts';

let root = '';
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'conclave-original-'));
});
afterEach(() => rm(root, { recursive: true, force: true }));

const listen = ['/ip4/127.0.0.1/tcp/0'];
/** For notes without a process of this machine, as those of a node on another machine. */
const noPid = 0;

/** A node that runs on the directory "data", and a copy of that directory. */
async function copied() {
  const identity = await generateKeyPair('Ed25519');
  const connected: string[] = [];
  const transport = await createTransport({ identity, listen, announce: [], networkKey: undefined });
  const ignored = { disconnected() {}, dialFailed() {}, frame() {}, gossip() {} };
  await transport.start({ ...ignored, connected: (node) => void connected.push(node) });
  const directory = join(root, 'data');
  const copy = join(root, 'copy');
  await mkdir(directory);
  const note = { node: transport.self, name: 'node-1', directory, addresses: transport.addresses() };
  await writeRunningNote(note, noPid);
  await cp(directory, copy, { recursive: true });
  const dns = await DnsServer.start();
  const check = (dataDirectory: string, answerMsMax?: number, announce: string[] = []) =>
    checkNoOriginalRuns({
      name: 'node-9',
      dataDirectory,
      listen,
      announce,
      networkKey: undefined,
      lookup: namesAt([dns.address]).lookup,
      ...(answerMsMax !== undefined && { answerMsMax }),
    });
  return { transport, note, copy, check, connected, dns };
}

test('a process on a copied data directory learns which node runs where, and on which directory', async () => {
  const { transport, note, copy, check, connected } = await copied();
  try {
    const text = await check(copy).then(
      () => 'nobody runs',
      (error: Error) => error.message,
    );
    expect(text).toContain(`${copy} is a copy`);
    expect(text).toContain(`node-1, runs at ${note.addresses[0]} on ${note.directory}`);
    expect(text).toContain(`node-9 at ${listen[0]}`);
    expect(connected).toEqual([]);
  } finally {
    await transport.stop();
  }
});

test("the node's name is resolved by the configured DNS servers", async () => {
  const { transport, note, copy, check, dns } = await copied();
  onTestFinished(() => transport.stop());
  // The system resolves this name without a server, to an address at which nothing listens.
  dns.addresses.set('localhost', ['127.0.0.2']);
  const port = Number(note.addresses[0]?.split('/').at(-1));
  const onwards = createServer((socket) => {
    const original = connect(port, '127.0.0.1').on('error', () => socket.destroy());
    socket.on('error', () => original.destroy());
    socket.pipe(original).pipe(socket);
  });
  await once(onwards.listen(0, '127.0.0.2'), 'listening');
  onTestFinished(() => void onwards.close());
  const address = `/dns4/localhost/tcp/${(onwards.address() as AddressInfo).port}`;
  await writeRunningNote({ ...note, directory: copy, addresses: [address] }, noPid);
  await expect(check(copy)).rejects.toThrow(`node-1, runs at ${address}`);
});

test('a process on a copied data directory waits for the answer of a paused node', async () => {
  const { transport, note, copy, check } = await copied();
  const port = Number(note.addresses[0]?.split('/').at(-1));
  // Accepts connections at once and handles them later, like the system of a paused process.
  const paused = createServer((socket) => {
    setTimeout(() => socket.pipe(connect(port, '127.0.0.1')).pipe(socket), 1_500);
    socket.on('error', () => {});
  });
  await new Promise<void>((listening) => paused.listen(0, '127.0.0.1', listening));
  try {
    const address = `/ip4/127.0.0.1/tcp/${(paused.address() as AddressInfo).port}`;
    await writeRunningNote({ ...note, directory: copy, addresses: [address] }, noPid);
    await expect(check(copy)).rejects.toThrow(`node-1, runs at ${address}`);
  } finally {
    paused.close();
    await transport.stop();
  }
});

test('a process on a copied data directory ends when the node seems to be paused for a long time', async () => {
  const { transport, note, copy, check } = await copied();
  await transport.stop();
  const silent = createServer((socket) => void socket.on('error', () => {}));
  await new Promise<void>((listening) => silent.listen(0, '127.0.0.1', listening));
  try {
    const address = `/ip4/127.0.0.1/tcp/${(silent.address() as AddressInfo).port}`;
    await writeRunningNote({ ...note, directory: copy, addresses: [address] }, noPid);
    await expect(check(copy, 300)).rejects.toThrow(
      new RegExp(`node-1, ran on .*paused: connections to ${address} are accepted.*remove the file ${copy}/running`),
    );
    // A proxy in front of this process accepts connections as well.
    await check(copy, 300, [address]);
  } finally {
    silent.close();
  }
});

test.runIf(existsSync('/proc'))(
  'a process on a copied data directory finds the paused process of the node on the same machine',
  async () => {
    const { transport, note, copy, check } = await copied();
    await transport.stop();
    const original = spawn('sleep', ['1000'], { stdio: 'ignore' });
    try {
      await once(original, 'spawn');
      original.kill('SIGSTOP');
      await writeRunningNote(note, Number(original.pid));
      // An earlier process of the same directory may still be ending.
      await check(note.directory);
      await rm(copy, { recursive: true });
      await cp(note.directory, copy, { recursive: true });
      await expect(check(copy)).rejects.toThrow(`node-1, runs as process ${original.pid} at ${note.addresses[0]}`);
    } finally {
      original.kill('SIGKILL');
    }
    await once(original, 'exit');
    await check(copy);
    await rename(note.directory, `${note.directory}-moved`);
    await check(`${note.directory}-moved`);
  },
);

test('a node starts after a crash, and on a copy of a stopped node', async () => {
  const { transport, note, copy, check } = await copied();
  await transport.stop();
  await check(note.directory);
  await check(copy);
  await removeRunningNote(copy);
  await check(copy);
});

test('a node starts after a crash with an IPv6 zone in its address, or an unreadable address in its note', async () => {
  const { transport, note, check } = await copied();
  await transport.stop();
  const port = note.addresses[0]?.split('/').at(-1);
  await writeRunningNote({ ...note, addresses: [`/ip6zone/lo/ip6/::1/tcp/${port}`, 'nonsense'] }, noPid);
  await check(note.directory);
});
