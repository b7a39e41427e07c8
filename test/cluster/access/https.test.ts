import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { runCommandLine } from '../../../node/cli/program.ts';
import { Printed } from '../../cli/run.ts';
import { freePorts } from '../../ports.ts';

async function conclave(...argv: string[]) {
  const console = { out: new Printed(), err: new Printed() };
  expect(await runCommandLine([...argv, '--json'], console), console.err.text).toBe(0);
  return JSON.parse(console.out.text);
}

test('a cluster of "up --https" is used by its fingerprint, records who asked, and leaves no key behind', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'conclave-https-'));
  vi.stubEnv('CONCLAVE_HOME', directory);
  onTestFinished(async () => {
    await conclave('down', '--volumes', '--yes').finally(() => vi.unstubAllEnvs());
    expect(existsSync(join(directory, 'conclave'))).toBe(false);
    await rm(directory, { recursive: true });
  });
  const { admin, https } = await conclave('up', '1', '--processes', '--https', '--port', String(await freePorts()));
  expect(admin).toMatch(/^https:/);
  const { token } = await conclave('token', '--role', 'operate', '--token-name', 'bot');
  await conclave('kv', 'put', 'k', 'v', '--admin', admin, '--token', token, '--tls-fingerprint', https.fingerprint);
  const { entries } = await conclave('audit', '--by', 'bot', '--tls-ca', https.certificate);
  expect(entries).toMatchObject([{ text: 'k set', requester: { name: 'bot', address: '127.0.0.1', node: 'node-1' } }]);
});
