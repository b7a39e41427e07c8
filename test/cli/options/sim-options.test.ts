import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Given, readSimOptions } from '../../../node/cli/options/sim-options.ts';

type Simulator = Parameters<typeof readSimOptions>[1];

let folder: string;
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'sim options '));
  mkdirSync(join(folder, 'counter'));
  writeFileSync(join(folder, 'counter', 'agent.js'), 'export default { init: () => 0 };');
});
afterAll(() => rmSync(folder, { recursive: true }));

const read = (given: Partial<Given>) =>
  readSimOptions({ runs: 1, jobs: 1, count: 1, shrink: true, out: '.', seed: 1, ...given }, {
    faultNames: new Map([['partition', ['split']]]),
  } as unknown as Simulator);

function withTasks(bytes: string | Uint8Array) {
  writeFileSync(join(folder, 'tasks.jsonl'), bytes);
  return read({ agent: join(folder, 'counter'), tasks: join(folder, 'tasks.jsonl') });
}

test.each([
  ['with a byte-order mark and Windows line ends', '\ufeff{"a":"ü"}\r\n2\r\n'],
  ['of PowerShell, in UTF-16', Buffer.from('\ufeff{"a":"ü"}\r\n2\r\n', 'utf16le')],
  ['with the line ends of old spreadsheets', '{"a":"ü"}\r2'],
])('the tasks of a file %s are read', async (_, bytes) => {
  expect((await withTasks(bytes)).wishes.guests?.tasks).toEqual([{ a: 'ü' }, 2]);
});

test('a tasks file in another encoding is refused instead of misread', async () => {
  await expect(withTasks(Buffer.from('{"a":"ü"}', 'latin1'))).rejects.toThrow(/not valid UTF-8.* Save it as UTF-8/);
});

test('the command that repeats a run quotes paths with spaces', async () => {
  const { command } = await withTasks('1');
  expect(command).toContain(`--agent '${join(folder, 'counter')}' --tasks '${join(folder, 'tasks.jsonl')}'`);
});

test('the places of the results are checked before the run', async () => {
  const file = join(folder, 'file');
  writeFileSync(file, '');
  for (const [given, words] of [
    [{ out: file }, /--out names the file .*Nothing was run/],
    [{ report: folder }, /--report names the folder .*Nothing was run/],
    [{ report: join(file, 'run.html') }, /no folder for --report: .*Nothing was run/],
    [{ agent: join(folder, 'counter'), tasks: folder }, /is a folder\. Nothing was run/],
  ] as const) {
    await expect(read(given)).rejects.toThrow(words);
  }
  await read({ report: join(folder, 'new', 'run.html') });
  expect(existsSync(join(folder, 'new'))).toBe(true);
});

test('a mistyped fault gets a suggestion', async () => {
  await expect(read({ faults: 'prtition' })).rejects.toThrow('Did you mean partition? Choose from: partition, all');
});

test('--take-over needs --sites, and is part of the command that repeats the run', async () => {
  await expect(read({ takeOver: true })).rejects.toThrow('add --sites. Nothing was run.');
  const { wishes, command } = await read({ takeOver: true, sites: true });
  expect(wishes).toEqual({ takeOver: true });
  expect(command).toBe('npx conclave sim --sites --take-over');
});
