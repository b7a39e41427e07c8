import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { runCommandLine } from '../../../node/cli/program.ts';
import { makeToken } from '../../fixtures/tokens.ts';
import { atNode, Printed } from '../run.ts';

const here = atNode();

const kv = (...argv: string[]) => here.conclave('kv', ...argv);
const put = async (key: string, value: string | Buffer): Promise<number> =>
  (await here.node.send('PUT', `/api/v1/kv/${key}`, value)).json().index;

it('kv put sends the argument, or a file', async () => {
  const index = await put('first', 'x');
  const { code, out } = await kv('put', 'config/colour', 'blue');
  expect([code, out]).toEqual([0, `config/colour is written at index ${index + 1}.\n`]);
  const file = join(here.directory, 'value');
  await writeFile(file, 'green');
  expect((await kv('put', 'a', '--file', file, '--if-index', '0', '--json')).json()).toEqual({
    key: 'a',
    index: index + 2,
  });
  expect([(await kv('get', 'config/colour')).out, (await kv('get', 'a')).out]).toEqual(['blue', 'green']);
});

it('kv get prints the bytes as they are, and with --json also the index', async () => {
  const index = await put('a', 'blue');
  await put('bytes', Buffer.of(255, 0));
  expect((await kv('get', 'a')).out).toBe('blue');
  const stale = await kv('get', 'a', '--consistency', 'stale', '--json');
  expect(stale.json()).toEqual({ key: 'a', index, encoding: 'utf8', value: 'blue' });
  expect((await kv('get', 'bytes', '--json')).json()).toMatchObject({ encoding: 'base64', value: '/wA=' });
  expect(here.node.askedFor('kvGet').map(({ consistency }) => consistency)).toEqual([
    'linearizable',
    'stale',
    'linearizable',
  ]);
});

it('kv list reads all pages', async () => {
  expect((await kv('list')).out).toBe('No keys.\n');
  const [one, two] = [await put('p/1', 'x'.repeat(10)), await put('p/2', 'x'.repeat(20)), await put('q', 'x')];
  here.node.intercepts.kvList = async (_, real) => {
    const { keys } = await real();
    return keys.length > 1 ? { keys: keys.slice(0, 1), next: 'p/1' } : { keys };
  };
  const { out } = await kv('list', 'p/');
  expect(out).toMatch(new RegExp(`p/1 .*${one} .*10[^]*p/2 .*${two} .*20`));
  expect(out).not.toContain('q');
});

it('kv delete reports whether the key existed', async () => {
  const index = await put('a', 'x');
  expect((await kv('delete', 'a', '--if-index', '1')).code).toBe(1);
  expect((await kv('delete', 'a', '--if-index', `${index}`)).out).toBe('a is deleted.\n');
  expect(await kv('delete', 'a')).toMatchObject({ code: 0, out: 'There is no key a.\n' });
});

it('kv exits with 1 for a refusal, and with 2 for wrong usage', async () => {
  await put('a', 'x');
  const refused = await kv('put', 'a', 'x', '--if-index', '0');
  expect([refused.code, refused.err]).toEqual([1, expect.stringMatching(/^keyChanged: .*should not exist/)]);
  expect((await kv('get', 'b')).code).toBe(1);
  expect((await kv('put', 'a')).code).toBe(2);
  expect((await kv('put', 'a', 'b', '--file', 'c')).code).toBe(2);
  expect((await kv('put', 'a', '--file', '/nothing/there')).err).toMatch(/cannot be read/);
  expect((await kv('put', 'a', 'x', '--if-index', '-1')).code).toBe(2);
});

it('kv refuses a key with an empty part, and explains it', async () => {
  for (const key of ['/config/limit', 'config/limit/', 'config//limit']) {
    expect(await kv('get', key)).toMatchObject({
      code: 2,
      err: expect.stringMatching(/cannot be a name of a key: a part between slashes is empty\. No request was sent\./),
    });
  }
  expect((await kv('get', 'a', '--consistency', 'linear')).err).toContain('Allowed choices are linearizable');
  expect(here.node.asked).toEqual([]);
  expect((await kv('list', '/config')).out).toBe('No key begins with "/config".\n');
});

it('kv get ends the line on a terminal, and nowhere else', async () => {
  const token = await makeToken();
  for (const [value, printed] of [
    ['blue', 'blue\n'],
    ['blue\n', 'blue\n'],
  ] as const) {
    await put('a', value);
    const out = Object.assign(new Printed(), { isTTY: true });
    await runCommandLine(['kv', 'get', 'a', '--admin', here.url, '--token', token], { out, err: new Printed() });
    expect(out.text).toBe(printed);
    expect((await kv('get', 'a')).out).toBe(value);
  }
});
