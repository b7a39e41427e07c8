// A step in the build of the image, run as root with the flags of a node. It lets three nodes form a cluster, and leaves the
// code that one of them has compiled in NODE_COMPILE_CACHE. Containers start with it, and only root can change it.
import { type ChildProcess, spawn } from 'node:child_process';
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { chmod, chown, mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

/** The user of the image. Node.js keeps a cache for each user. */
const user = 1_000;
const withinMs = 30_000;
const pollMs = 50;
/** The file that node/start/compiled-code.ts writes. */
const compiledFilePattern = /^program-\d+$/;
const addressOf = (number: number): string => `/ip4/127.0.0.1/tcp/${7_000 + number}`;

async function makeOwnDirectory(directory: string): Promise<void> {
  await mkdir(directory, { recursive: true });
  await chown(directory, user, user);
}

function startNode(scratch: string, number: number, variables: NodeJS.ProcessEnv): ChildProcess {
  const env = {
    ...process.env,
    CONCLAVE_DATA: join(scratch, `${number}`),
    CONCLAVE_LISTEN: addressOf(number),
    CONCLAVE_ADMIN_HOST: '127.0.0.1',
    CONCLAVE_ADMIN_PORT: `${8_000 + number}`,
    CONCLAVE_NETWORK_KEY_FILE: join(scratch, 'network.key'),
    CONCLAVE_JOIN_KEY_FILE: join(scratch, 'join.key'),
    CONCLAVE_TOKEN_PUBLIC_KEY_FILE: join(scratch, 'token.pem'),
    ...variables,
  };
  const program = fileURLToPath(new URL('./node.mjs', import.meta.url));
  return spawn(process.execPath, [...process.execArgv, program], { env, uid: user, gid: user, stdio: 'ignore' });
}

async function awaitCache(cache: string, nodes: readonly ChildProcess[]): Promise<void> {
  const untilMs = performance.now() + withinMs;
  while (
    !(await readdir(cache, { recursive: true, withFileTypes: true })).some(({ name }) => compiledFilePattern.test(name))
  ) {
    if (nodes.some(({ exitCode }) => exitCode !== null)) throw new Error('a node has ended');
    if (performance.now() > untilMs) throw new Error(`no node was admitted within ${withinMs / 1_000} s`);
    await delay(pollMs);
  }
}

async function warmUp(cache: string, scratch: string): Promise<void> {
  await Promise.all([cache, scratch].map(makeOwnDirectory));
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  await writeFile(join(scratch, 'join.key'), privateKey.export({ type: 'pkcs8', format: 'pem' }));
  await writeFile(join(scratch, 'token.pem'), publicKey.export({ type: 'spki', format: 'pem' }));
  await writeFile(join(scratch, 'network.key'), `/key/swarm/psk/1.0.0/\n/base16/\n${randomBytes(32).toString('hex')}`);
  // The second node has both ends of a handshake.
  const nodes = [
    startNode(scratch, 1, { CONCLAVE_EXPECT: '1', NODE_DISABLE_COMPILE_CACHE: '1' }),
    startNode(scratch, 2, { CONCLAVE_EXPECT: '0', CONCLAVE_JOIN: addressOf(1) }),
    startNode(scratch, 3, { CONCLAVE_EXPECT: '0', CONCLAVE_JOIN: addressOf(2), NODE_DISABLE_COMPILE_CACHE: '1' }),
  ];
  const ended = Promise.all(nodes.map((node) => once(node, 'exit')));
  try {
    await Promise.race([awaitCache(cache, nodes), ended]);
  } finally {
    for (const node of nodes) node.kill('SIGKILL');
    await ended;
  }
  for (const name of ['.', ...(await readdir(cache, { recursive: true }))]) {
    await chown(join(cache, name), 0, 0);
    await chmod(join(cache, name), 0o555);
  }
}

const cache = process.env['NODE_COMPILE_CACHE'] ?? '';
let scratch = '';
try {
  scratch = await mkdtemp(join(tmpdir(), 'warm-up-'));
  await warmUp(cache, scratch);
} catch (error) {
  console.error(`The image gets no compiled code, so its nodes start more slowly: ${(error as Error).message}`);
  await rm(cache, { recursive: true, force: true });
} finally {
  await rm(scratch, { recursive: true, force: true });
}
