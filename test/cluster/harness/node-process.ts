import { spawn } from 'node:child_process';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished } from 'vitest';
import { openHome } from '../../../node/cli/local-cluster/home.ts';
import { signToken } from '../../../node/cli/local-cluster/token.ts';
import { freePorts } from '../../ports.ts';

const program = fileURLToPath(new URL('../../../dist/node.mjs', import.meta.url));

export interface Ended {
  code: number | null;
  text: string;
}

/** Keys, ports and an empty data directory for one node of a cluster of one, until the end of the test. */
export async function newNode(): Promise<{ directory: string; env: Record<string, string>; token: string }> {
  const directory = await mkdtemp(join(tmpdir(), 'conclave-bad-'));
  onTestFinished(() => rm(directory, { recursive: true, force: true }));
  const home = openHome(join(directory, 'home'));
  await home.makeSecrets();
  const env = {
    CONCLAVE_DATA: join(directory, 'data'),
    CONCLAVE_NAME: 'alone',
    CONCLAVE_LISTEN: '/ip4/127.0.0.1/tcp/0',
    CONCLAVE_EXPECT: '1',
    CONCLAVE_ADMIN_PORT: String(await freePorts()),
    CONCLAVE_NETWORK_KEY_FILE: join(home.directory, 'secrets', 'network.key'),
    CONCLAVE_JOIN_KEY_FILE: join(home.directory, 'secrets', 'join.key'),
    CONCLAVE_TOKEN_PUBLIC_KEY_FILE: join(home.directory, 'secrets', 'token-public.pem'),
    CONCLAVE_TYPES: fileURLToPath(new URL('../../../dist/agents', import.meta.url)),
  };
  return { directory, env, token: await signToken(home) };
}

export interface Started {
  ended: Promise<Ended>;
  /** Standard output so far. */
  log(): string;
  kill(signal: NodeJS.Signals): void;
}

/** Starts the built program with these settings. */
export function start(settings: Record<string, string>, output: 'pipe' | number = 'pipe'): Started {
  const env = { NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'], ...settings };
  const child = spawn(process.execPath, [program], { env, stdio: ['ignore', output, 'pipe'] });
  let text = '';
  child.stderr?.on('data', (chunk: Buffer) => {
    text += chunk.toString();
  });
  let log = '';
  child.stdout?.on('data', (chunk: Buffer) => {
    log += chunk.toString();
  });
  const ended = new Promise<Ended>((resolve) => child.on('close', (code) => resolve({ code, text })));
  return { ended, log: () => log, kill: (signal) => child.kill(signal) };
}

export async function untilReady({ CONCLAVE_ADMIN_PORT: port }: Record<string, string>): Promise<void> {
  const ask = async () => (await fetch(`http://127.0.0.1:${port}/health/ready`)).status;
  await expect.poll(() => ask().catch(() => 0), { timeout: 60_000 }).toBe(200);
}

/** Runs the node until it is ready, and stops it regularly. */
export async function live(
  env: Record<string, string>,
  meanwhile: () => Promise<void> = async () => {},
): Promise<Ended> {
  const node = start(env);
  try {
    await untilReady(env);
    await meanwhile();
  } finally {
    node.kill('SIGTERM');
  }
  return node.ended;
}

/** Flips a bit in the middle of the log of a store. */
export async function damageStore(data: string): Promise<void> {
  const store = join(data, 'store');
  const log = join(store, (await readdir(store)).find((file) => file.endsWith('.log')) ?? '');
  const bytes = await readFile(log);
  bytes[bytes.length >> 1] = (bytes[bytes.length >> 1] ?? 0) ^ 4;
  await writeFile(log, bytes);
}
