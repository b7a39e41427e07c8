import { execFileSync, spawnSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { cp, mkdir, open, readdir, readFile, statfs, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { describeWithDocker } from '../docker-engine.ts';
import { freePorts } from '../ports.ts';
import { damageStore, live, newNode, start, untilReady } from './harness/node-process.ts';
import { Testbed } from './harness/testbed.ts';

async function snapshot(directory: string): Promise<Record<string, string>> {
  const files = await readdir(directory, { recursive: true, withFileTypes: true });
  const entries = files
    .filter((file) => file.isFile() && !/^(LOCK|LOG|LOG\.old)$/.test(file.name))
    .map(async (file) => {
      const path = join(file.parentPath, file.name);
      return [path, (await readFile(path)).toString('base64')] as const;
    });
  return Object.fromEntries(await Promise.all(entries));
}

const unusable = [
  ['CONCLAVE_LISTEN', 'nonsense'],
  ['CONCLAVE_ANNOUNCE', 'nonsense'],
  ['CONCLAVE_JOIN', 'host:notaport'],
  ['CONCLAVE_LOG_LEVEL', 'verbose'],
] as const;

describe('a node that cannot start says why, what is unchanged, and what to do', () => {
  test('a missing setting is named', async () => {
    const { env } = await newNode();
    const { CONCLAVE_DATA: _, ...rest } = env;
    expect(await start(rest).ended).toEqual({
      code: 64,
      text: expect.stringMatching(/CONCLAVE_DATA is missing. Nothing was started. Set it, for example/),
    });
  });

  test('an interpreter that is not installed is named, and the example is one that is', async () => {
    const { env } = await newNode();
    const missing = 'python3=/usr/bin/no-python3';
    const { code, text } = await start({ ...env, CONCLAVE_INTERPRETERS: missing }).ended;
    expect(code).toBe(64);
    expect(text).toMatch(/"python3".*no-python3.*Nothing was started/);
    expect(text).toContain(`for example: CONCLAVE_INTERPRETERS=node=${process.execPath}`);
  });

  test("the agents' variables that would bypass the model gateway are refused", async () => {
    const { directory, env } = await newNode();
    const file = join(directory, 'agents.env');
    for (const name of ['OPENAI_API_KEY', 'OPENAI_BASE_URL', 'OPENAI_API_BASE']) {
      await writeFile(file, `${name}=hidden\n`);
      const { code, text } = await start({ ...env, CONCLAVE_AGENT_ENV_FILE: file }).ended;
      const advice = new RegExp(`sets ${name}, .*Nothing was started.*"conclave secret put OPENAI_API_KEY"`);
      expect([code, text]).toEqual([64, expect.stringMatching(advice)]);
      expect(text).not.toContain('hidden');
    }
  });

  test('invalid settings are named', async () => {
    const { env } = await newNode();
    for (const [name, value] of unusable) {
      const { code, text } = await start({ ...env, [name]: value }).ended;
      expect([name, code, text]).toEqual([
        name,
        64,
        expect.stringMatching(new RegExp(`^${name} .*Nothing was started\\. Set it, for example: .*\\n$`)),
      ]);
    }
    await expect(readdir(env['CONCLAVE_DATA'] ?? '')).rejects.toThrow(/ENOENT/);
  });

  test('invalid key files are refused before the data directory is claimed', async () => {
    const { directory, env } = await newNode();
    const { publicKey: rsa } = generateKeyPairSync('rsa', { modulusLength: 2048 });
    const { privateKey } = generateKeyPairSync('ed25519');
    const files = [
      ['CONCLAVE_TOKEN_PUBLIC_KEY_FILE', 'no key', /that is not an Ed25519 public key in PEM/],
      ['CONCLAVE_TOKEN_PUBLIC_KEY_FILE', rsa.export({ type: 'spki', format: 'pem' }), /that is not an Ed25519 public/],
      ['CONCLAVE_TOKEN_PUBLIC_KEY_FILE', privateKey.export({ type: 'pkcs8', format: 'pem' }), /that is not an Ed25519/],
      ['CONCLAVE_NETWORK_KEY_FILE', 'no key', /that is not a network key/],
      ['CONCLAVE_JOIN_KEY_FILE', 'no key', /that is not a join key/],
    ] as const;
    for (const [name, content, reason] of files) {
      const file = join(directory, 'bad.key');
      await writeFile(file, content);
      const { code, text } = await start({ ...env, [name]: file }).ended;
      expect([name, code, text]).toEqual([name, 64, expect.stringMatching(reason)]);
      expect(text).toMatch(new RegExp(`^${name} .*Nothing was started\\. Set it, for example: .*\\n$`));
    }
    await expect(readdir(env['CONCLAVE_DATA'] ?? '')).rejects.toThrow(/ENOENT/);
  });

  test('a taken admin port is named', async () => {
    const { env } = await newNode();
    const taken = createServer().listen(Number(env['CONCLAVE_ADMIN_PORT']), '127.0.0.1');
    try {
      const { code, text } = await start(env).ended;
      expect([code, text]).toEqual([69, expect.stringMatching(/port is taken.*Set CONCLAVE_ADMIN_PORT/)]);
    } finally {
      taken.close();
    }
  });

  test('a taken peer port is named', async () => {
    const { env } = await newNode();
    const taken = createServer().listen(0, '127.0.0.1');
    await once(taken, 'listening');
    const listen = `/ip4/127.0.0.1/tcp/${(taken.address() as AddressInfo).port}`;
    try {
      const { code, text } = await start({ ...env, CONCLAVE_LISTEN: listen }).ended;
      expect(code).toBe(69);
      expect(text).toMatch(/^CONCLAVE_LISTEN has .*EADDRINUSE.*Nothing was started.*set CONCLAVE_LISTEN to .*\n$/);
      expect(text).toContain(listen);
    } finally {
      taken.close();
    }
  });

  test('the data directory of another cluster is refused', async () => {
    const { env } = await newNode();
    const other = await newNode();
    expect((await live(env)).code).toBe(0);
    const data = env['CONCLAVE_DATA'] ?? '';
    const before = await snapshot(data);
    const { code, text } = await start({ ...other.env, CONCLAVE_DATA: data }).ended;
    expect([code, text]).toEqual([
      78,
      expect.stringMatching(/belongs to a node of another cluster.*Nothing was changed/),
    ]);
    expect(await snapshot(data)).toEqual(before);
  });

  test('a data directory without write access is refused', async () => {
    const { env } = await newNode();
    // Root may write everywhere, but not create a file where a directory is.
    await mkdir(join(env['CONCLAVE_DATA'] ?? '', 'network.new'), { recursive: true });
    const { code, text } = await start(env).ended;
    expect([code, text]).toEqual([
      78,
      expect.stringMatching(/cannot be written: .*Nothing was changed.*CONCLAVE_DATA/),
    ]);
  });

  test.each([
    ['that nobody is there to repair', {}, /CONCLAVE_JOIN names no node.*Set it.*remove this node's data/],
    [
      'where that is to stop it',
      { CONCLAVE_ON_DAMAGE: 'stop', CONCLAVE_JOIN: '127.0.0.1:9' },
      /Remove this node's data/,
    ],
  ])('a data directory with a flipped bit is refused %s', async (_, settings, next) => {
    const { env } = await newNode();
    expect((await live(env)).code).toBe(0);
    const data = env['CONCLAVE_DATA'] ?? '';
    await damageStore(data);
    const before = await snapshot(data);
    const { code, text } = await start({ ...env, ...settings }).ended;
    expect([code, text]).toEqual([65, expect.stringMatching(/damaged.*Nothing was changed/)]);
    expect(text).toMatch(next);
    expect(await snapshot(data)).toEqual(before);
  });

  test('a data directory whose network file has a flipped bit is refused', async () => {
    const { env } = await newNode();
    expect((await live(env)).code).toBe(0);
    const data = env['CONCLAVE_DATA'] ?? '';
    const bytes = await readFile(join(data, 'network'));
    bytes[bytes.length >> 1] = (bytes[bytes.length >> 1] ?? 0) ^ 4;
    await writeFile(join(data, 'network'), bytes);
    const before = await snapshot(data);
    const { code, text } = await start(env).ended;
    expect([code, text]).toEqual([
      65,
      expect.stringMatching(/damaged. Nothing was changed. Restore it, or start with/),
    ]);
    expect(await snapshot(data)).toEqual(before);
  });

  test('the data directory of a running node is refused, even if it looks damaged', async () => {
    const { env } = await newNode();
    const data = env['CONCLAVE_DATA'] ?? '';
    await live(env, async () => {
      await expect.poll(() => existsSync(join(data, 'running'))).toBe(true);
      for (const damage of [async () => {}, () => damageStore(data)]) {
        await damage();
        const second = { ...env, CONCLAVE_ADMIN_PORT: String(await freePorts()), CONCLAVE_JOIN: '127.0.0.1:9' };
        const { code, text } = await start(second).ended;
        expect([code, text]).toEqual([73, expect.stringMatching(/in use: another node runs on it/)]);
        expect((await readdir(data)).sort()).toEqual([
          'host.key',
          'identity.key',
          'network',
          'processes',
          'running',
          'store',
        ]);
      }
    });
  });
});

test('a process on a copy of a running node ends and names both, and the node continues', async () => {
  const { directory, env } = await newNode();
  const copy = join(directory, 'copy');
  const node = await live(env, async () => {
    await expect.poll(() => existsSync(join(env['CONCLAVE_DATA'] ?? '', 'running'))).toBe(true);
    await cp(env['CONCLAVE_DATA'] ?? '', copy, { recursive: true });
    const further = { CONCLAVE_DATA: copy, CONCLAVE_NAME: 'further', CONCLAVE_ADMIN_PORT: String(await freePorts()) };
    const { code, text } = await start({ ...env, ...further }).ended;
    expect([code, text]).toEqual([
      73,
      expect.stringMatching(/is a copy: its node, alone, runs .*, further at .*, ends/),
    ]);
    await untilReady(env);
  });
  expect(node.code).toBe(0);
});

describe('a node whose store is damaged', () => {
  test('a node with a damaged store founds no second cluster, and says at every start what it waits for', async () => {
    const { env } = await newNode();
    expect((await live(env)).code).toBe(0);
    await damageStore(env['CONCLAVE_DATA'] ?? '');
    const url = `http://127.0.0.1:${env['CONCLAVE_ADMIN_PORT']}/health/ready`;
    for (let time = 0; time < 2; time++) {
      // A node that expects one founder would found at once.
      const node = start({ ...env, CONCLAVE_JOIN: '127.0.0.1:9' });
      await expect.poll(node.log, { timeout: 60_000 }).toMatch(/cannot reach the join address/);
      const { ready, reason } = (await (await fetch(url)).json()) as { ready: boolean; reason: string };
      expect([ready, reason]).toEqual([false, expect.stringMatching(/not met a cluster yet\. The store.*was damaged/)]);
      expect(node.log()).toMatch(/"level":50.*"kind":"storeDamaged"/);
      node.kill('SIGTERM');
      expect((await node.ended).code).toBe(0);
    }
  });
});

describe('a node that is stopped during its start', () => {
  test.each(['SIGTERM', 'SIGINT'] as const)(
    'a starting node exits at once on %s, with one line about it',
    async (signal) => {
      const { directory, env } = await newNode();
      // Opening a pipe waits for the other end, so the node is in the middle of its start until this end closes.
      const pipe = join(directory, 'slow.key');
      execFileSync('mkfifo', [pipe]);
      const node = start({ ...env, CONCLAVE_NETWORK_KEY_FILE: pipe });
      const end = await open(pipe, 'w');
      try {
        node.kill(signal);
        await expect.poll(node.log, { timeout: 60_000 }).toMatch(/asked to stop before it had started/);
      } finally {
        await end.close();
      }
      expect(await node.ended).toEqual({ code: 0, text: '' });
      expect(node.log().trim().split('\n')).toHaveLength(1);
    },
  );
});

test.skipIf(!existsSync('/dev/full'))('a node whose log is on a full disk runs and leaves like any other', async () => {
  const { env } = await newNode();
  const full = await open('/dev/full', 'w');
  try {
    const node = start(env, full.fd);
    await untilReady(env);
    node.kill('SIGTERM');
    expect(await node.ended).toEqual({ code: 0, text: '' });
  } finally {
    await full.close();
  }
});

const isRoot = process.getuid?.() === 0;

describe.skipIf(!isRoot)('a full disk (needs root, for a small file system)', () => {
  test('a full disk ends the node with one message, and acknowledged data survives', async () => {
    const { directory, env, token } = await newNode();
    const small = join(directory, 'small');
    await mkdir(small);
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=3m', 'tmpfs', small]);
    try {
      const onSmall = { ...env, CONCLAVE_DATA: join(small, 'data') };
      const post = async (path: string, body: unknown) => {
        const url = `http://127.0.0.1:${env['CONCLAVE_ADMIN_PORT']}/api/v1/cluster${path}`;
        const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
        return fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
      };
      const node = start(onSmall);
      await untilReady(onSmall);
      expect((await post('/agents/deploy', { agent_type: 'trading', name: 'one' })).status).toBe(201);
      // Another file takes most of the disk, so that some hundred tasks fill the rest.
      const { bavail, bsize } = await statfs(small);
      await writeFile(join(small, 'other'), Buffer.alloc(bavail * bsize - 256 * 1024));
      let acknowledged = 0;
      for (let n = 0; n < 50_000; n++) {
        const tick = { symbol: `S${n % 900}`, price: 1 + n };
        // Other tasks would be refused before the disk is full.
        const answer = await post('/agents/one/tasks', { id: `t${n}`, payload: tick, priority: 9 }).catch(
          () => undefined,
        );
        if (answer?.status !== 200) break;
        acknowledged += 1;
      }
      const { code, text } = await node.ended;
      expect([code, text]).toEqual([
        74,
        expect.stringMatching(/is full.*Nothing that was acknowledged is lost.*Free some space/),
      ]);
      execFileSync('mount', ['-o', 'remount,size=64m', small]);
      await live(onSmall, async () => {
        const url = `http://127.0.0.1:${env['CONCLAVE_ADMIN_PORT']}/api/v1/cluster/agents/one/state`;
        let counted = 0;
        await expect
          .poll(
            async () => {
              const answer = await fetch(url, { headers: { authorization: `Bearer ${token}` } });
              if (answer.status !== 200) return answer.status;
              const { state } = (await answer.json()) as { state: Record<string, { count: number }> };
              counted = Object.values(state).reduce((sum, { count }) => sum + count, 0);
              return 200;
            },
            { timeout: 60_000 },
          )
          .toBe(200);
        // The last write may have reached the disk without an answer to the client.
        expect([acknowledged, acknowledged + 1]).toContain(counted);
      });
    } finally {
      execFileSync('umount', ['-l', small]);
    }
  });

  test('near its end new tasks are refused, deleted rows leave it, and service returns by itself', async () => {
    const { directory, env, token } = await newNode();
    const small = join(directory, 'small');
    await mkdir(small);
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=400m', 'tmpfs', small]);
    const onSmall = { ...env, CONCLAVE_DATA: join(small, 'data') };
    const call = async (path: string, body?: unknown) => {
      const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
      const sent = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) };
      const answer = await fetch(`http://127.0.0.1:${env['CONCLAVE_ADMIN_PORT']}${path}`, { headers, ...sent });
      return { status: answer.status, text: await answer.text() };
    };
    const task = (id: string, payload: unknown, priority = 5) =>
      call('/api/v1/cluster/agents/hoard/tasks', { id, payload, priority });
    const source = `export default { init: () => 0, handle(state, row, { store }) {
      if (row === 'clear') store.deleteRange({ prefix: ['row'] });
      else store.put(['row', row], ['hoarded', 'text'].join(' ').repeat(80_000));
      return { state, result: row };
    } }`;
    const isOnDisk = (): boolean => spawnSync('grep', ['-rqF', 'hoarded text', small]).status === 0;
    try {
      await live(onSmall, async () => {
        const deployed = await call('/api/v1/cluster/agents/deploy', { agent_type: 'hoard', name: 'hoard', source });
        expect(deployed.status).toBe(201);
        for (let row = 0; row < 60; row++) expect((await task(`t${row}`, row)).status).toBe(200);
        // Another file leaves 80 MB, where the reserve is a quarter of the disk.
        const { bavail, bsize } = await statfs(small);
        await writeFile(join(small, 'other'), Buffer.alloc(bavail * bsize - 80_000_000));
        let probe = 0;
        await expect
          .poll(() => task(`p${probe++}`, 0), { interval: 500 })
          .toMatchObject({ status: 507, text: expect.stringContaining('diskFull') });
        expect((await task('t7', 7)).status).toBe(200);
        expect((await call('/api/v1/cluster/events?follow=false')).text).toContain('diskNearlyFull');
        expect(isOnDisk()).toBe(true);
        expect((await task('clear', 'clear', 9)).status).toBe(200);
        await expect.poll(isOnDisk, { interval: 1_000, timeout: 180_000 }).toBe(false);
        await expect.poll(() => task('again', 'clear'), { interval: 500 }).toMatchObject({ status: 200 });
      });
    } finally {
      execFileSync('umount', ['-l', small]);
    }
  });
});

describeWithDocker('a container that is asked to stop', () => {
  test('a stopping node leaves before it would be killed, and its agents continue elsewhere at once', async () => {
    await Testbed.with('docker', async (testbed) => {
      await testbed.up(3);
      await testbed.tolerateStalls();
      const [admin = ''] = testbed.nodes.map((node) => node.admin);
      await testbed.call(admin, '/agents/deploy', { agent_type: 'trading', count: 3 }, 30_000);
      // An agent that has not started yet is placed anew, not moved, and the node does not wait for that start.
      await testbed.until('all agents are active', async () => {
        const { agents } = await testbed.status();
        return agents.filter(({ status }) => status === 'active').length === 3;
      });
      const { nodes } = await testbed.status();
      const leaving = nodes.find(({ leader }) => !leader)?.name ?? '';
      await testbed.fleet.stop(leaving);
      // The assertions show the log, because the end of a long output may be all that is kept.
      const log = await testbed.fleet.logs(leaving);
      expect(log).not.toContain('uncaught error');
      // The node exits within its own limit, so the fleet need not kill it, which would show as 137.
      expect((await testbed.fleet.list()).find(({ name }) => name === leaving)?.exitCode, log).toBe(0);
      const after = await testbed.status();
      expect(after.nodes.find(({ name }) => name === leaving)?.membership).toBe('left');
      expect(after.agents.every(({ status, host_name: host }) => status === 'active' && host !== leaving)).toBe(true);
    });
  });
});
