import { afterEach, expect, it, vi } from 'vitest';
import { readAddresses } from '../../../node/cli/client/access.ts';
import { runCommandLine } from '../../../node/cli/program.ts';
import { makeToken } from '../../fixtures/tokens.ts';
import { atNode, Printed, run } from '../run.ts';

const here = atNode();
afterEach(() => void vi.unstubAllEnvs());

/** Runs a command without the options that `run` adds. */
async function bare(...argv: string[]) {
  const console = { out: new Printed(), err: new Printed() };
  return { code: await runCommandLine(argv, console), err: console.err.text };
}

it('a node can be named without http://, with slashes or a comma at the end, and in capitals', async () => {
  const host = here.url.slice('http://'.length);
  for (const address of [host, `${host}/`, `${here.url}//`, `${here.url},`, `HTTP://${host}`, `${here.url}/#nodes`]) {
    expect({ address, code: (await run([address], 'types')).code }).toEqual({ address, code: 0 });
  }
});

it('a text that is no address of a node is refused', () => {
  for (const text of ['', ',', '127.0.0.1', 'localhost', 'http:/127.0.0.1:8000', 'ftp://a:1', 'http://a:99999']) {
    expect(() => readAddresses(text)).toThrow(/is not the address of a node\. Give one such as http:/);
  }
});

it('a token may have the line end of its file, or the word Bearer', async () => {
  const token = await makeToken();
  for (const given of [`${token}\r\n`, `Bearer ${token}`]) {
    expect((await bare('types', '--admin', here.url, '--token', given)).code).toBe(0);
  }
  const { code, err } = await bare('types', '--admin', here.url, '--token', 'secret\u2026');
  expect([code, err]).toEqual([2, expect.not.stringContaining('secret')]);
});

it('an empty variable counts as not set', async () => {
  vi.stubEnv('CONCLAVE_TOKEN', '');
  vi.stubEnv('CONCLAVE_ADMIN', '');
  vi.stubEnv('CONCLAVE_HOME', here.directory);
  const { code, err } = await bare('types');
  expect([code, err]).toEqual([1, expect.stringMatching(/There is no cluster here.*both "--admin" and "--token"/)]);
});

it('an address that does not answer is to be checked, also whether it has TLS', async () => {
  const { code, err } = await run([here.url.replace('http', 'https')], 'types', '--timeout', '1');
  expect([code, err]).toEqual([3, expect.stringMatching(/\(no TLS there: try http:\/\/\)/)]);
  await here.node.api.close();
  const silent = await run([here.url], 'types', '--timeout', '1');
  expect([silent.code, silent.err]).toEqual([3, expect.stringMatching(/ECONNREFUSED.*Check the address/)]);
});

it.each([
  ['127.0.0.1:8000', 'http://127.0.0.1:8000'],
  ['localhost:8000', 'http://localhost:8000'],
  ['[::1]:8000', 'http://[::1]:8000'],
  ['host-1:8000', 'https://host-1:8000'],
  ['10.0.0.5:8000/', 'https://10.0.0.5:8000'],
  ['http://host-1:8000', 'http://host-1:8000'],
])('the address %s is read as %s', (given, address) => {
  expect(readAddresses(given)).toEqual([address]);
});
