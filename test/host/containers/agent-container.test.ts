import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { AgentContainer, type AgentContainerInit } from '../../../node/host/containers/agent-container.ts';
import type { DockerEngine } from '../../../node/host/containers/docker-engine.ts';
import { Semaphore } from '../../../node/host/runner/semaphore.ts';

/** Starts a container on an engine that has only these parts. */
const containerOn = (parts: object, events: Partial<AgentContainerInit>): AgentContainer =>
  new AgentContainer({
    engine: parts as DockerEngine,
    spec: { image: 'i:1', command: [], memoryMb: 64, cpus: 1, pids: 64, env: {} },
    options: {},
    starts: new Semaphore(1),
    removeTriesMax: 1,
    removePauseMs: 1,
    lineBytesMax: 1_000,
    ready: async () => {},
    onEnded() {},
    onLine() {},
    onBroken() {},
    onStopped() {},
    onWarning() {},
    printed: { lineLengthMax: 100, linesPerSMax: 100, write() {} },
    ...events,
  });

/** A container whose engine ends the stream as soon as it is asked to start it, and answers when the test says so. */
function containerThatEnds(engine: { starts: Promise<void>; exitCode?: number }) {
  const socket = new PassThrough();
  let onAsked = (): void => {};
  const asked = new Promise<void>((resolve) => {
    onAsked = resolve;
  });
  const looked: string[] = [];
  const parts = {
    volumesOf: async () => [],
    create: async () => ({ id: 'c1', warnings: [] }),
    attach: async () => socket,
    start: () => {
      socket.once('close', onAsked);
      socket.destroy();
      return engine.starts;
    },
    look: async (id: string) => {
      looked.push(id);
      return { running: false, exitCode: engine.exitCode ?? 127, outOfMemory: false };
    },
    remove: async () => {},
  };
  const broken = new Promise<string>((resolve) => {
    containerOn(parts, { onBroken: resolve, onStopped: (reason) => resolve(`not by itself: ${reason}`) });
  });
  return { asked, broken, looked };
}

test('a container that cannot start reports why, even if its stream ends first', async () => {
  let refuse: (error: Error) => void = () => {};
  const starts = new Promise<void>((_resolve, reject) => {
    refuse = reject;
  });
  const { asked, broken, looked } = containerThatEnds({ starts });
  await asked;
  refuse(new Error('no such file or directory'));
  expect(await broken).toBe('its container cannot be started: no such file or directory');
  expect(looked).toEqual([]);
});

test('a container that ends at once reports its exit code', async () => {
  const { broken } = containerThatEnds({ starts: Promise.resolve() });
  expect(await broken).toBe('its container ended with code 127');
});

test('a container that was stopped from outside did not fail', async () => {
  const { broken } = containerThatEnds({ starts: Promise.resolve(), exitCode: 143 });
  expect(await broken).toBe('not by itself: its container was stopped');
});

test('output beyond the limit waits for the next second', async () => {
  const socket = new PassThrough();
  const parts = {
    volumesOf: async () => [],
    create: async () => ({ id: 'c1', warnings: [] }),
    attach: async () => socket,
    start: async () => {},
  };
  const frame = (stream: 1 | 2, text: string): Buffer => {
    const head = Buffer.from([stream, 0, 0, 0, 0, 0, 0, 0]);
    head.writeUInt32BE(text.length, 4);
    return Buffer.concat([head, Buffer.from(text)]);
  };
  const beganMs = performance.now();
  const answered = new Promise<string>((resolve) => {
    containerOn(parts, { onLine: resolve });
  });
  for (let at = 0; at < 20; at++) socket.write(frame(2, 'flood\n'.repeat(10_000)));
  socket.write(frame(1, 'answer\n'));
  expect(await answered).toBe('answer');
  expect(performance.now() - beganMs).toBeGreaterThan(900);
});
