import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { isPortTaken, peerPortFor } from '../../docker/host-port.ts';
import { freePorts } from '../ports.ts';

test('nodes with different admin ports get different peer ports before any of them listens', async () => {
  const first = await freePorts(2);
  const choose = async () => [await peerPortFor(first), await peerPortFor(first + 1)];
  const ports = await choose();
  expect(ports[0]).not.toBe(ports[1]);
  // A random choice would give other ports the second time.
  expect(await choose()).toEqual(ports);
});

test('a node gets another peer port if a program listens on its usual one', async () => {
  const adminPort = await freePorts();
  const usual = await peerPortFor(adminPort);
  const server = createServer((socket) => socket.destroy()).listen(usual, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');

  const other = await peerPortFor(adminPort);
  expect(other).not.toBe(usual);
  expect(await isPortTaken(other)).toBe(false);
});
