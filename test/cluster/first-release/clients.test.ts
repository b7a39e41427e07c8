import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { Testbed } from '../harness/testbed.ts';
import { type Answer, missing, shapeOf, takeTour } from './tour.ts';

const modules = join(import.meta.dirname, '..', '..', '..', 'node_modules');

/** Unpacks the command line of the first release, with what it reads beside itself. */
async function unpackClient(directory: string): Promise<string> {
  await mkdir(directory);
  const program = join(directory, 'cli.mjs');
  await writeFile(program, brotliDecompressSync(await readFile(join(import.meta.dirname, 'cli.mjs.br'))));
  await writeFile(join(directory, 'build.json'), '{ "version": "0.1.0" }');
  // It bundles agents with esbuild.
  await symlink(modules, join(directory, 'node_modules'));
  return program;
}

test('each command of the first release works with nodes of this one', { timeout: 300_000 }, async () => {
  const before = JSON.parse(await readFile(join(import.meta.dirname, 'answers.json'), 'utf8')) as Answer[];
  await Testbed.with('processes', async (testbed) => {
    await testbed.up(3);
    const { directory } = testbed.home;
    const program = await unpackClient(join(directory, 'client'));
    const scratch = join(directory, 'tour');
    await mkdir(scratch);
    const env = { CONCLAVE_HOME: dirname(directory), NODE_COMPILE_CACHE: join(directory, 'compiled') };
    const now = await takeTour({ program, options: ['--name', testbed.fleet.name], env, scratch });
    expect(now.map(({ command, code }) => [command, code])).toEqual(before.map(({ command, code }) => [command, code]));
    const lost = before.flatMap(({ command, shape }, at) =>
      missing(shape, now[at]?.shape ?? 'nothing').map((field) => `${command}: ${field}`),
    );
    expect(lost).toEqual([]);
  });
});

describe('the comparison of answers', () => {
  const compare = (before: unknown, now: unknown): string[] => missing(shapeOf(before), shapeOf(now));

  test('a field that is gone or has another type is found, also in lists', () => {
    expect(compare({ a: 1, b: [{ c: 'x' }] }, { a: '1', b: [{ d: 'x' }] })).toEqual(['.a: number', '.b[].c']);
  });

  test('a new field, an empty list and a missing value are no difference', () => {
    expect(compare({ a: 1, b: [{ c: 1 }], d: null }, { a: 2, b: [], d: 'x', e: 1 })).toEqual([]);
  });
});
