import { execFile } from 'node:child_process';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../ports.ts';
import { startConclave, succeed } from './hosts.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));

/** A folder for state directories. `down` has to leave nothing in it. */
async function newHost() {
  const home = await mkdtemp(join(tmpdir(), 'conclave-https-'));
  const port = await freePorts(2);
  const json = async (...words: string[]) => JSON.parse(await succeed(home, [...words, '--json']));
  onTestFinished(async () => {
    await json('down', '--volumes', '--yes');
    expect(await readdir(home)).toEqual([]);
    await rm(home, { recursive: true });
  });
  const ports = ['--processes', '--port', String(port)];
  return {
    home,
    json,
    ports,
    reachable: [...ports, '--join-address', `127.0.0.1:${port + 1}`],
    run: (...words: string[]) => startConclave(home, words).ended,
  };
}

/** Lists the flows with both SDKs, which get nothing but an address and a token. Returns what each one prints. */
function askSdks(home: string, admin: string, token: string): Promise<string[]> {
  const env = { PATH: process.env['PATH'], CONCLAVE_HOME: home, CONCLAVE_ADMIN: admin, CONCLAVE_TOKEN: token };
  const script = `import { connect } from 'conclave/client';
    console.log(await (await connect()).flows().catch(({ code }) => code));`;
  const python = `import conclave
try: print(conclave.connect().flows())
except conclave.ClusterUnreachable as error: print(error.code)`;
  const outputOf = async (program: string, words: string[], cwd: string): Promise<string> =>
    (await promisify(execFile)(program, words, { env, cwd })).stdout.trim();
  return Promise.all([
    outputOf(process.execPath, ['--input-type=module', '-e', script], root),
    outputOf('python3', ['-B', '-c', python], join(root, 'sdk', 'python')),
  ]);
}

test('exposed and joined hosts serve HTTPS, and the clients of each host trust the members until they are removed', async () => {
  const [first, second] = [await newHost(), await newHost()];
  const { admin, https } = await first.json('up', '1', '--expose', ...first.reachable);
  expect(admin).toMatch(/^https:/);
  const { token } = await first.json('token', '--role', 'operate', '--token-name', 'bot');
  await first.json('kv', 'put', 'k', 'v', '--admin', admin, '--token', token, '--tls-fingerprint', https.fingerprint);
  const { entries } = await first.json('audit', '--by', 'bot', '--tls-ca', https.certificate);
  expect(entries).toMatchObject([{ text: 'k set', requester: { name: 'bot', address: '127.0.0.1', node: 'node-1' } }]);

  const { text } = await first.json('invite', '--no-vote');
  const joined = await second.json('join', text, '--node-name', 'host-2', ...second.reachable);
  expect(joined.admin).toMatch(/^https:/);
  expect(joined.https.fingerprint).not.toBe(https.fingerprint);
  // Nothing has told the first host's clients of the new member.
  expect(await askSdks(first.home, joined.admin, token)).toEqual(['[]', '[]']);
  await first.json('nodes', '--admin', joined.admin);

  // The other hosts matter most while the own node is down.
  await second.json('kill', 'host-2');
  await second.json('nodes', '--admin', admin, '--token', token);
  expect(await askSdks(second.home, admin, token)).toEqual(['[]', '[]']);

  const known = () => readFile(join(first.home, 'conclave', 'member-fingerprints'), 'utf8');
  expect(await known()).toContain(joined.https.fingerprint);
  await first.json('nodes', 'remove', 'host-2');
  await first.json('nodes');
  expect(await known()).toBe(https.fingerprint);
  expect(await askSdks(join(first.home, 'none'), admin, token)).toEqual(['untrusted', 'untrusted']);
});

test('an exposed cluster stays plain only with --unsafe-plain-http, and gets HTTPS with --rolling', async () => {
  const { home, json, run, ports } = await newHost();
  expect(await run('up', '1', '--https', '--unsafe-plain-http', ...ports)).toMatchObject({ code: 2 });
  const plain = await json('up', '1', '--expose', '--unsafe-plain-http', ...ports);
  expect(plain).toMatchObject({
    admin: expect.stringMatching(/^http:/),
    notices: [expect.stringMatching(/clear text/)],
  });
  await json('kv', 'put', 'k', 'v');
  await json('down');
  expect((await json('up')).admin).toBe(plain.admin);

  const choice = join(home, 'conclave', 'unsafe-plain-http');
  await rm(choice);
  expect(await run('up')).toMatchObject({ code: 1, err: expect.stringMatching(/without HTTPS.*--rolling/) });
  expect((await json('up', '--rolling', '--allow-pause')).admin).toMatch(/^https:/);
  expect(await succeed(home, ['kv', 'get', 'k'])).toMatch(/^v/);
  expect(await run('up', '--unsafe-plain-http')).toMatchObject({ code: 1, err: expect.stringContaining('has HTTPS') });

  await writeFile(choice, '');
  await json('up', '--https');
  expect(await readdir(join(home, 'conclave'))).not.toContain('unsafe-plain-http');
});
