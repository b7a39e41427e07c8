import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { EarlierIds } from '../../../node/host/containers/container-runner.ts';

let directory: string;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'names-'));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

describe('earlier node ids of a data directory', () => {
  test('earlier ids are kept until nothing of theirs is left', () => {
    expect(new EarlierIds(directory, 'one').all).toEqual(['one']);
    expect(new EarlierIds(directory, 'two').all).toEqual(['two', 'one']);
    const names = new EarlierIds(directory, 'three');
    expect(names.all).toEqual(['three', 'two', 'one']);
    names.forgetEarlier();
    expect(names.all).toEqual(['three']);
    expect(new EarlierIds(directory, 'one').all).toEqual(['one', 'three']);
  });

  test('at most the latest 16 ids are kept', async () => {
    for (let at = 1; at <= 20; at++) new EarlierIds(directory, `n${at}`);
    expect(new EarlierIds(directory, 'n').all).toHaveLength(17);
    expect((await readFile(join(directory, 'nodes'), 'utf8')).split('\n').slice(0, 3)).toEqual(['n', 'n20', 'n19']);
  });

  test('the earlier ids do not count in a copy of the directory, where their node may run', async () => {
    new EarlierIds(directory, 'one');
    const copy = join(directory, 'copy');
    await mkdir(copy);
    await cp(join(directory, 'nodes'), join(copy, 'nodes'));
    expect(new EarlierIds(copy, 'two').all).toEqual(['two']);
    expect(new EarlierIds(copy, 'three').all).toEqual(['three', 'two']);
    expect(new EarlierIds(directory, 'four').all).toEqual(['four', 'one']);
  });

  test('ids are not read from a damaged file', async () => {
    await writeFile(join(directory, 'nodes'), 'one\n../x\n\0\0\ntwo"}\nthree');
    expect(new EarlierIds(directory, 'own').all).toEqual(['own', 'one', 'three']);
  });
});
