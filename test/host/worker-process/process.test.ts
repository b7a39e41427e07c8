import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Scratch } from '../../../node/host/runner/scratch.ts';
import { WorkerProcess } from '../../../node/host/worker-process/process.ts';
import { createConfinement } from '../agents-kit.ts';

/** Answers each ping with a printed line, as if its pongs were still behind other messages. */
const program = `
const said = Buffer.from(JSON.stringify([[{ type: 'printed', agent: 'a', line: '' }]]));
const lengths = Buffer.alloc(8);
lengths.writeUInt32BE(said.length + 4, 0);
lengths.writeUInt32BE(said.length, 4);
const stream = new (require('node:net').Socket)({ fd: 3 });
stream.on('data', () => stream.write(Buffer.concat([lengths, said])));`;

test('a process whose other messages arrive is not ended for its missing pongs', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'agents-'));
  const file = join(directory, 'program.cjs');
  writeFileSync(file, program);
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  let report = (_what: string): void => {};
  const child = new WorkerProcess({
    program: pathToFileURL(file),
    confinement: createConfinement(),
    type: undefined,
    scratch: new Scratch({ directory: join(directory, 'files'), trouble() {} }),
    environment: {},
    locale: {},
    pingIntervalMs: 1_000,
    pingsMax: 2,
    unreadBytesMax: 1_000,
    onMessage: ({ type }) => report(type),
    log() {},
    onEnd: ({ reason }) => report(reason),
  });
  onTestFinished(async () => {
    await child.close();
    vi.useRealTimers();
    rmSync(directory, { recursive: true, force: true });
  });
  for (let pings = 0; pings < 4; pings++) {
    const next = new Promise((resolve) => (report = resolve));
    vi.advanceTimersByTime(1_000);
    expect(await next).toBe('printed');
  }
});
