import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { compile } from '../../../node/start/compiled-code.ts';

const module = new URL('../../../node/start/compiled-code.ts', import.meta.url).href;
let program = '';
let cache = '';

beforeEach(() => {
  const directory = mkdtempSync(join(tmpdir(), 'conclave-compiled-'));
  program = join(directory, 'program.js');
  cache = join(directory, 'cache');
  mkdirSync(cache);
  writeProgram(1);
  return () => rmSync(directory, { recursive: true });
});

const writeProgram = (result: number): void => writeFileSync(program, `(function () { return ${result}; })`);

/** Runs the program in a process of its own, since V8 remembers a script that it has compiled. */
function start(...flags: string[]): { isCached: boolean; result: number } {
  const source = `const { script, isCached, keep } = (await import(process.argv[1])).compile(...process.argv.slice(2));
    console.log(JSON.stringify({ isCached, result: script.runInThisContext()() }));
    keep();`;
  const all = [...flags, '--input-type=module', '-e', source, module, program, cache];
  return JSON.parse(execFileSync(process.execPath, all, { encoding: 'utf8' }));
}

test('a start uses the code of an earlier one, unless the binary, the flags or the file have changed', () => {
  expect([start(), start()]).toEqual([false, true].map((isCached) => ({ isCached, result: 1 })));
  const [name = ''] = readdirSync(cache);
  const bytes = readFileSync(join(cache, name));
  bytes.writeUInt8(bytes.readUInt8(bytes.length - 9) ^ 1, bytes.length - 9);
  writeFileSync(join(cache, name), bytes);
  expect(start()).toEqual({ isCached: false, result: 1 });
  expect(start('--no-opt')).toEqual({ isCached: false, result: 1 });
  writeProgram(2);
  expect(start()).toEqual({ isCached: false, result: 2 });
});

test('a directory keeps the code of four binaries, and other files', () => {
  writeFileSync(join(cache, 'other'), '');
  for (let result = 1; result <= 6; result++) {
    writeProgram(result);
    compile(program, cache).keep();
  }
  expect(readdirSync(cache)).toEqual(['other', ...Array(4).fill(expect.stringMatching(/^program-\d+$/))]);
});

test('a binary runs without a directory, and with one that does not exist', () => {
  for (const directory of [undefined, join(cache, 'missing')]) {
    const { script, keep } = compile(program, directory);
    keep();
    expect(script.runInThisContext()()).toBe(1);
  }
  expect(readdirSync(cache)).toEqual([]);
});
