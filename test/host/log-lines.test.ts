import { execFileSync } from 'node:child_process';
import { closeSync, constants, existsSync, mkdtempSync, openSync, readFileSync, readSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pino } from 'pino';
import { afterEach, expect, test } from 'vitest';
import { LogLines, logFileBytesMax } from '../../node/host/log-lines.ts';

const ends: (() => void)[] = [];
afterEach(() => {
  for (const end of ends.splice(0)) end();
});

/** A non-blocking pipe: it takes 64 KiB until somebody reads. */
function openPipe(): { lines: LogLines; read(): string } {
  const directory = mkdtempSync(join(tmpdir(), 'conclave-log-'));
  const path = join(directory, 'pipe');
  execFileSync('mkfifo', [path]);
  const fd = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
  ends.push(() => {
    closeSync(fd);
    rmSync(directory, { recursive: true });
  });
  const buffer = Buffer.alloc(64 * 1024);
  const read = (): string => {
    try {
      return buffer.toString('utf8', 0, readSync(fd, buffer));
    } catch {
      return '';
    }
  };
  return { lines: new LogLines(fd), read };
}

test.skipIf(!existsSync('/dev/full'))('a log on a full disk neither ends nor delays the node', async () => {
  const fd = openSync('/dev/full', 'w');
  ends.push(() => closeSync(fd));
  const lines = new LogLines(fd);
  const log = pino({ base: null }, lines);
  for (let n = 0; n < 5; n++) {
    log.info('lost');
    await delay(5);
  }
  log.fatal('lost as well');
  lines.flushSync();
});

test('a log that nobody reads drops lines, and says so once in their place', async () => {
  const { lines, read } = openPipe();
  const linesMax = 6_000;
  for (let n = 0; n < linesMax; n++) {
    lines.write(`${JSON.stringify({ n, text: 'x'.repeat(1_000) })}\n`);
    if (n === 0) await delay(20);
  }
  await delay(20);
  lines.flushSync();
  let text = '';
  await expect
    .poll(
      () => {
        for (let part = read(); part !== ''; part = read()) text += part;
        return text.endsWith('\n') && text.includes(`{"n":${linesMax - 1},`);
      },
      { timeout: 60_000, interval: 5 },
    )
    .toBe(true);
  const said = text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as { n?: number; msg?: string });
  expect(said.slice(0, 2)).toMatchObject([{ n: 0 }, { msg: 'lines are missing here: nobody took them' }]);
  const kept = said.slice(2).map(({ n }) => n);
  expect(kept.length).toBeGreaterThan(1_000);
  expect(kept).toEqual(kept.map((_, at) => linesMax - kept.length + at));
});

test('the last lines of a process are written before it ends', () => {
  const { lines, read } = openPipe();
  const log = pino({ base: null, timestamp: false }, lines);
  log.info('one');
  log.fatal('two');
  expect(read()).toBe('{"level":30,"msg":"one"}\n{"level":60,"msg":"two"}\n');
});

test('a large log file is rotated without a lost line', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'conclave-log-'));
  const file = join(directory, 'node.log');
  const fd = openSync(file, 'a');
  ends.push(() => {
    closeSync(fd);
    rmSync(directory, { recursive: true });
  });
  const lines = new LogLines(fd, file);
  const text = 'x'.repeat(1_000);
  const count = Math.ceil((1.5 * logFileBytesMax) / text.length);
  const read = (name: string): string[] =>
    existsSync(name)
      ? readFileSync(name, 'utf8')
          .split('\n')
          .filter((line) => line !== '')
      : [];
  const all = (): string[] => [...read(`${file}.1`), ...read(file)];
  for (let n = 0; n < count; n++) {
    lines.write(`${n} ${text}\n`);
    if (n % 1_000 === 999) await expect.poll(() => all().at(-1), { timeout: 60_000 }).toBe(`${n} ${text}`);
  }
  await expect.poll(() => all().at(-1), { timeout: 60_000 }).toBe(`${count - 1} ${text}`);
  const numbers = all().map((line) => Number(line.split(' ', 1)[0]));
  expect(numbers).toEqual(Array.from({ length: count }, (_, n) => n));
  expect(read(file).length).toBeLessThan(count / 2);
});
