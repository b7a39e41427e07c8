import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { freePorts } from '../../ports.ts';
import { atNode, run } from '../run.ts';

const here = atNode();

afterEach(() => void vi.unstubAllEnvs());

it('"open" gives the browser the token, and does not print it', async () => {
  const browser = join(here.directory, 'browser');
  await writeFile(browser, '#!/bin/sh\nprintf %s "$1" > "$0.tmp" && mv "$0.tmp" "$0.url"\n', { mode: 0o755 });
  vi.stubEnv('BROWSER', browser);
  const { code, out, err } = await here.conclave('open');
  expect([code, err]).toEqual([0, '']);
  expect(out).toContain(`Opened ${here.url}/ with the role admin`);
  await expect.poll(() => readFile(`${browser}.url`, 'utf8').catch(() => '')).toMatch(`${here.url}/#token=ey`);
  expect(out).not.toContain('token=');
});

it('"open" prints the address of a node that answers when no browser starts', async () => {
  vi.stubEnv('BROWSER', join(here.directory, 'missing'));
  const { code, out, err } = await run([`http://127.0.0.1:${await freePorts()}`, here.url], 'open');
  expect(code).toBe(0);
  expect(out).toMatch(new RegExp(`^${here.url}/#token=[\\w.-]+\n$`));
  expect(err).toContain('Open this address in a browser');
});

it('"open" refuses a role for a token that it does not sign', async () => {
  const { code, out, err } = await here.conclave('open', '--role', 'read');
  expect([code, out]).toEqual([2, '']);
  expect(err).toContain('Nothing was opened');
});
