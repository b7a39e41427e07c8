import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { isPortTaken, peerPortFor } from '../../docker/host-port.ts';
import { freePorts } from '../ports.ts';

test('nodes with different admin ports get different peer ports before any of them listens', async () => {
  // Among this many random ports, two would nearly always be the same.
  const count = 400;
  const first = await freePorts(count);
  const ports = new Set<number>();
  for (let at = 0; at < count; at++) ports.add(await peerPortFor(first + at));
  expect(ports.size).toBe(count);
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
