import { execFileSync, spawnSync } from 'node:child_process';
import { chmod, copyFile, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { type AddressInfo, createConnection } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer as createTlsServer } from 'node:tls';
import tar from 'tar-stream';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { connectEngine, readProgress } from '../../docker/engine.ts';
import { EngineImitation, type EngineSettings, engine20, engine29 } from './engine-imitation.ts';

const hasOpenssl = spawnSync('openssl', ['version']).status === 0;

let directory: string;
const engines: EngineImitation[] = [];

async function start(settings: Partial<EngineSettings>, path?: string) {
  const imitation = new EngineImitation(settings);
  engines.push(imitation);
  return { imitation, host: await imitation.listen(path) };
}
/** Makes this process find a program with this source as `ssh`. */
async function addSsh(source: string): Promise<void> {
  const file = join(directory, 'ssh');
  await writeFile(file, `#!${process.execPath}\n${source}`);
  await chmod(file, 0o755);
  vi.stubEnv('PATH', `${directory}:${process.env['PATH']}`);
}
const connect = (env: Record<string, string>) => connectEngine({ DOCKER_CONFIG: directory, ...env });

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'engines-'));
});
afterEach(async () => {
  vi.unstubAllEnvs();
  for (const engine of engines.splice(0)) await engine.close();
  await rm(directory, { recursive: true, force: true });
});

describe('a connection to an engine', () => {
  it.each([
    ['Docker 20.10', engine20, '1.41'],
    ['Docker 29.0', engine29, '1.52'],
    ['an engine of the future', { apiMax: '1.99', apiMin: '1.80' }, '1.80'],
  ])('the client uses a version that %s knows, in every path', async (_, settings, api) => {
    const { imitation, host } = await start(settings, join(directory, 'docker.sock'));
    const engine = await connect({ DOCKER_HOST: host });
    expect(engine.spoken.api).toBe(api);
    expect(await engine.listContainers()).toEqual([]);
    expect(imitation.asked.at(-1)).toMatchObject({ path: '/containers/json', version: api });
  });

  it('the client connects over TCP, whatever proxy the environment names', async () => {
    const { host } = await start(engine29);
    const engine = await connect({ DOCKER_HOST: host });
    expect(await engine.info()).toMatchObject({ ID: 'imitation' });
  });

  it.skipIf(!hasOpenssl)(
    'the client connects over TLS with the files in DOCKER_CERT_PATH (needs openssl)',
    async () => {
      const { host } = await start(engine29);
      const [cert, key] = [join(directory, 'cert.pem'), join(directory, 'key.pem')];
      const made = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=engine -keyout ${key} -out ${cert}`;
      execFileSync('openssl', [...made.split(' '), '-addext', 'subjectAltName=IP:127.0.0.1'], { stdio: 'ignore' });
      await copyFile(cert, join(directory, 'ca.pem'));
      const options = {
        cert: await readFile(cert),
        key: await readFile(key),
        requestCert: true,
        ca: await readFile(cert),
      };
      const server = createTlsServer(options, (socket) => {
        socket.on('error', () => {});
        socket.pipe(createConnection(Number(host.split(':').at(-1)), '127.0.0.1')).pipe(socket);
      });
      await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
      try {
        const address = { DOCKER_HOST: `tcp://127.0.0.1:${(server.address() as AddressInfo).port}` };
        const engine = await connect({ ...address, DOCKER_TLS_VERIFY: '1', DOCKER_CERT_PATH: directory });
        expect(await engine.info()).toMatchObject({ ID: 'imitation' });
        const unknown = { ...address, DOCKER_TLS_VERIFY: '1', DOCKER_CERT_PATH: join(directory, 'none') };
        await expect(connect(unknown)).rejects.toThrow(/self.signed certificate/);
      } finally {
        server.close();
      }
    },
  );

  it("the client connects over the user's ssh, like the Docker command line", async () => {
    const { imitation, host } = await start(engine29);
    const port = host.split(':').at(-1);
    // Plays the other machine: records the requests and forwards the bytes.
    await addSsh(`
      require('node:fs').appendFileSync(${JSON.stringify(join(directory, 'calls'))}, process.argv.slice(2).join(' ') + '\\n');
      const socket = require('node:net').connect(${port}, '127.0.0.1');
      process.stdin.pipe(socket).pipe(process.stdout);`);
    const engine = await connect({ DOCKER_HOST: 'ssh://me@build.example:2222' });
    const pack = tar.pack();
    pack.entry({ name: 'Dockerfile' }, 'FROM scratch\n');
    pack.finalize();
    await readProgress(await engine.buildImage(pack as unknown as NodeJS.ReadableStream, { t: 'b:1' }));
    expect(imitation.images.has('b:1')).toBe(true);
    await expect(engine.getImage('c:1').inspect()).rejects.toMatchObject({ status: 404 });
    const calls = (await readFile(join(directory, 'calls'), 'utf8')).trim().split('\n');
    // One login for all requests.
    expect(calls).toEqual(['-l me -p 2222 -T -o ConnectTimeout=10 -- build.example docker system dial-stdio']);
  });

  it('a failed ssh connection is reported in the words of ssh', async () => {
    await addSsh(`console.error('me@build.example: Permission denied (publickey).'); process.exit(255)`);
    await expect(connect({ DOCKER_HOST: 'ssh://me@build.example' })).rejects.toMatchObject({
      exitCode: 69,
      message: expect.stringMatching(
        /ssh:\/\/me@build\.example \(DOCKER_HOST\): ssh: .*Permission denied \(publickey\)/,
      ),
    });
  });

  it('other output of the remote shell is reported', async () => {
    await addSsh(`console.log('This account is currently not available.')`);
    await expect(connect({ DOCKER_HOST: 'ssh://me@build.example' })).rejects.toThrow(
      'something that says "This account is currently not available."',
    );
  });

  it.each([
    [
      'a socket that is not there',
      { DOCKER_HOST: 'unix:///no/such.sock' },
      /such\.sock \(DOCKER_HOST\): nothing listens/,
    ],
    [
      'a port where nothing listens',
      { DOCKER_HOST: 'tcp://127.0.0.1:1' },
      /127\.0\.0\.1:1 \(DOCKER_HOST\): nothing listens/,
    ],
    ['a context that is not there', { DOCKER_CONTEXT: 'gone' }, /context "gone" cannot be used.*docker context ls/],
    ['no address', { DOCKER_HOST: '/var/run/docker.sock' }, /no address of an engine/],
  ])('a connection fails at once for %s', async (_, env, message) => {
    await expect(connect(env)).rejects.toMatchObject({
      name: 'EngineUnreachable',
      exitCode: 69,
      message: expect.stringMatching(message),
    });
  });

  it.each([
    ['a page that is missing', 404, '<html>nginx</html>', /another HTTP server, with status 404\. /],
    ['a login', 401, '{"detail":"who are you?"}', /another HTTP server, with status 401\. /],
    ['the same page for every path', 200, '<!doctype html>', /another HTTP server\. /],
  ])('a connection to an HTTP server that answers with %s is refused', async (_, status, body, reason) => {
    const server = createServer((_request, response) => response.writeHead(status).end(body));
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    try {
      const host = `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`;
      await expect(connect({ DOCKER_HOST: host })).rejects.toThrow(reason);
      await expect(connect({ DOCKER_HOST: host, DOCKER_TLS_VERIFY: '1' })).rejects.toThrow(/it does not speak TLS/);
    } finally {
      server.close();
    }
  });

  it('a change of a network succeeds when the engine answers with plain text, as Podman does', async () => {
    const server = createServer(({ method }, response) => response.end(method === 'POST' ? 'OK\n' : '{}'));
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    try {
      const engine = await connect({ DOCKER_HOST: `tcp://127.0.0.1:${(server.address() as AddressInfo).port}` });
      await expect(engine.getNetwork('agents').connect({ Container: 'node' })).resolves.toBeUndefined();
      await expect(engine.getNetwork('agents').disconnect({ Container: 'node' })).resolves.toBeUndefined();
    } finally {
      server.close();
    }
  });

  it('a connection that is accepted without an answer is refused', async () => {
    const { imitation, host } = await start(engine29, join(directory, 'docker.sock'));
    imitation.settings.isSilent = true;
    await expect(connectEngine({ DOCKER_HOST: host }, 100)).rejects.toThrow('it does not answer within 0.1 s');
  });
});
