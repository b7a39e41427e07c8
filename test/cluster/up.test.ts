import { spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer as createProxy } from 'node:http';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { given } from '../../docker/node-settings.ts';
import { dockerAvailable } from '../docker-engine.ts';
import { freePorts } from '../ports.ts';

const command = fileURLToPath(new URL('../../bin/conclave.js', import.meta.url));
const hasDocker = await dockerAvailable();

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'conclave-cli-'));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

interface Ended {
  code: number | null;
  /** Standard output and standard error. */
  out: string;
  text: string;
}

function conclave(args: string[], env: Record<string, string>): Promise<Ended> {
  const child = spawn(process.execPath, [command, ...args], { env: { PATH: process.env['PATH'] ?? '', ...env } });
  let text = '';
  let out = '';
  child.stderr.on('data', (chunk: Buffer) => {
    text += chunk.toString();
  });
  child.stdout.on('data', (chunk: Buffer) => {
    out += chunk.toString();
  });
  return new Promise((resolve) => child.on('close', (code) => resolve({ code, text, out })));
}

describe('conclave up', () => {
  test('up refuses when DOCKER_HOST names an engine that does not answer, unless processes are asked for', async () => {
    const env = { CONCLAVE_HOME: directory, DOCKER_HOST: `unix://${directory}/none.sock` };
    const args = ['1', '--name', 'no-docker', '--port', String(await freePorts())];
    const refused = await conclave(['up', ...args], env);
    expect([refused.code, refused.text]).toEqual([69, expect.stringMatching(/none\.sock.*unset DOCKER_HOST/)]);
    const up = await conclave(['up', ...args, '--processes', '--json'], env);
    const down = await conclave(['down', '--volumes', '--yes', '--name', 'no-docker'], env);
    expect([up.code, down.code], up.text).toEqual([0, 0]);
    expect(JSON.parse(up.out)).toMatchObject({ ok: true, kind: 'processes' });
  });

  for (const kind of ['processes', 'docker'] as const) {
    test.skipIf(kind === 'docker' && !hasDocker)(
      `down keeps the states and keys of ${kind} for up, and down --volumes asks first`,
      async () => {
        const env = { CONCLAVE_HOME: directory, ...given(['HOME', 'DOCKER_HOST', 'DOCKER_CONTEXT']) };
        const run = (...args: string[]): Promise<Ended> => conclave([...args, '--name', `kept-${process.pid}`], env);
        const succeed = async (...args: string[]): Promise<string> => {
          const { code, text, out } = await run(...args);
          expect(code, text).toBe(0);
          return out;
        };
        onTestFinished(async () => void (await run('down', '--volumes', '--yes')));
        const pull = kind === 'docker' ? ['--pull', 'never'] : [];
        await succeed('up', '3', `--${kind}`, ...pull, '--port', String(await freePorts()));
        const token = (await succeed('token')).trim();
        await succeed('deploy', 'trading', '--as', 'clicks');
        await succeed('task', 'clicks', '{"symbol":"MSFT","price":39.81}');
        const { state } = JSON.parse(await succeed('state', 'clicks', '--json'));
        expect(await succeed('down')).toContain('Stopped node-1, node-2, node-3. All data and keys are kept');
        expect((await run('status', '--timeout', '1')).code).not.toBe(0);
        const asked = await run('down', '--volumes');
        expect([asked.code, asked.text]).toEqual([4, expect.stringMatching(/deletes node-1.*signs its tokens.*--yes/)]);
        const { revived, nodes } = JSON.parse(await succeed('up', '--json'));
        expect(revived).toHaveLength(3);
        expect(nodes).toMatchObject([{ status: 'active' }, { status: 'active' }, { status: 'active' }]);
        expect(JSON.parse(await succeed('state', 'clicks', '--json', '--token', token)).state).toEqual(state);
        expect(await succeed('down', '--volumes', '--yes')).toContain('Removed, with all data');
        expect(await succeed('down')).toContain('There is nothing');
      },
      240_000,
    );
  }

  test('up names the taken port, and leaves nothing behind', async () => {
    const port = await freePorts();
    const taken = createServer().listen(port, '127.0.0.1');
    try {
      const up = await conclave(['up', '1', '--processes', '--name', 'taken', '--port', String(port)], {
        CONCLAVE_HOME: directory,
      });
      expect([up.code, up.text]).toEqual([1, expect.stringMatching(new RegExp(`${port}.*--port`))]);
    } finally {
      taken.close();
    }
  });

  test('up and other commands reach local nodes where the environment has a proxy that refuses them', async () => {
    const asked: string[] = [];
    const proxy = createProxy(({ url = '' }, answer) => {
      asked.push(url);
      answer.writeHead(403).end();
    });
    proxy.on('connect', ({ url = '' }, socket) => {
      asked.push(url);
      socket.end('HTTP/1.1 403 Forbidden\r\n\r\n');
    });
    await new Promise<void>((listening) => proxy.listen(0, '127.0.0.1', listening));
    const address = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const proxies = { HTTP_PROXY: address, http_proxy: address, HTTPS_PROXY: address, https_proxy: address };
    const env = { CONCLAVE_HOME: directory, NODE_USE_ENV_PROXY: '1', ...proxies };
    const run = (...args: string[]): Promise<Ended> => conclave([...args, '--name', 'proxied'], env);
    try {
      const up = await run('up', '1', '--processes', '--port', String(await freePorts()), '--json');
      const nodes = await run('nodes', '--json');
      const events = await run('events', '--json');
      await run('down', '--volumes', '--yes');
      expect([up.code, nodes.code, events.code], up.text + nodes.text + events.text).toEqual([0, 0, 0]);
      expect(JSON.parse(up.out)).toMatchObject({ ok: true });
      expect(asked).toEqual([]);
    } finally {
      proxy.close();
    }
  });
});
