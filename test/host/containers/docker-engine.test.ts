import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { EngineError } from '../../../docker/engine-api.ts';
import { DockerEngine } from '../../../node/host/containers/docker-engine.ts';
import { EngineImitation, type EngineSettings, engine20, engine29 } from '../../docker/engine-imitation.ts';

let directory: string;
let socketPath: string;
let server: Server;
let engine: DockerEngine;
const sockets = new Set<Socket>();

/** Makes an engine answer every request with this, or handle it freely; resolves to the requests. */
async function answering(answer: string | ((socket: Socket) => void)): Promise<string[]> {
  const asked: string[] = [];
  server = createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => {});
    let text = '';
    socket.on('data', (data) => {
      text += String(data);
      if (!text.includes('\r\n\r\n')) return;
      asked.push(text);
      if (typeof answer !== 'function') socket.end(answer);
      else if (text.startsWith('GET /_ping')) socket.end(http(200, 'OK'));
      else answer(socket);
    });
  });
  server.listen(socketPath);
  await once(server, 'listening');
  return asked;
}

const http = (status: number, body: unknown): string => {
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  return `HTTP/1.1 ${status} X\r\ncontent-length: ${Buffer.byteLength(text)}\r\n\r\n${text}`;
};

const why = (work: Promise<unknown>): Promise<EngineError> =>
  work.then(
    (value) => Promise.reject(new Error(`it was answered with ${JSON.stringify(value)}`)),
    (error: unknown) => {
      expect(error).toBeInstanceOf(EngineError);
      return error as EngineError;
    },
  );

const id = 'ab'.repeat(32);

/** Only for tests of the time limit: one stall of the machine exceeds it. */
const impatientEngine = (): DockerEngine => new DockerEngine({ socketPath, timeoutMs: 300, answerBytesMax: 10_000 });

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'engine-'));
  socketPath = join(directory, 'docker.sock');
  engine = new DockerEngine({ socketPath, timeoutMs: 60_000, answerBytesMax: 10_000 });
});

afterEach(async () => {
  for (const socket of sockets) socket.destroy();
  sockets.clear();
  if (server?.listening) await new Promise((resolve) => server.close(resolve));
  await rm(directory, { recursive: true, force: true });
});

describe('the client of the container engine', () => {
  test('the client sends requests as the API defines them, and reads what it needs', async () => {
    const asked = await answering(http(201, { Id: id, Warnings: null }));
    expect(await engine.create({ Image: 'talk:1' })).toEqual({ id, warnings: [] });
    expect(asked[0]).toMatch(/^GET \/_ping HTTP\/1\.1\r\n/);
    expect(asked[1]).toMatch(/^POST \/v1\.\d+\/containers\/create HTTP\/1\.1\r\n/);
    expect(asked[1]).toMatch(/\{"Image":"talk:1"\}$/);
  });

  test('the client lists containers by all labels, and reads how one ended', async () => {
    const listed = await answering(
      http(200, [
        { Id: id, Labels: { a: 'b' } },
        { Id: id, Labels: null },
      ]),
    );
    expect(await engine.list(['x', 'y=z'])).toEqual([
      { id, labels: { a: 'b' } },
      { id, labels: {} },
    ]);
    expect(decodeURIComponent(listed[1] ?? '')).toContain('filters={"label":["x","y=z"]}');
    await new Promise((resolve) => server.close(resolve));
    await answering(http(200, { State: { Running: false, ExitCode: 137, OOMKilled: true, Error: '' } }));
    expect(await engine.look(id)).toEqual({ running: false, exitCode: 137, outOfMemory: true, problem: '' });
  });

  test("the client reports a refusal in the engine's words, truncated", async () => {
    await answering(http(409, { message: `no ${'x'.repeat(5_000)}` }));
    const error = await why(engine.start(id));
    expect(error.status).toBe(409);
    expect(error.message).toMatch(/^the container engine refuses \(409\): no x+$/);
    expect(error.message.length).toBeLessThan(600);
  });

  test.each([500, 302, 101, 404])('the client treats an answer %i without JSON as a refusal', async (status) => {
    await answering(http(status, 'no JSON'));
    expect((await why(engine.start(id))).message).toMatch(/refuses|does not speak|ended the connection/);
  });

  test('the client treats a missing container, or one in removal, as removed', async () => {
    await answering(http(404, { message: 'no such container' }));
    await engine.remove(id);
    await new Promise((resolve) => server.close(resolve));
    await answering(http(409, { message: 'removal is already in progress' }));
    await engine.remove(id);
    await new Promise((resolve) => server.close(resolve));
    await answering(http(500, { message: 'busy' }));
    expect((await why(engine.remove(id))).status).toBe(500);
  });

  test.each<[string, (socket: Socket) => void]>([
    ['never answers', () => {}],
    ['begins to answer and stops', (socket) => void socket.write('HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\n{')],
    [
      'answers a byte at a time without end',
      (socket) => {
        socket.write('HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n');
        const timer = setInterval(() => socket.write('1\r\n \r\n'), 10);
        socket.once('close', () => clearInterval(timer));
      },
    ],
  ])('the client gives up on an engine that %s', async (_, answer) => {
    await answering(answer);
    expect((await why(impatientEngine().look(id))).message).toBe('the container engine does not answer within 300 ms');
  });

  test('the client limits the bytes that it reads', async () => {
    await answering(http(200, 'x'.repeat(10_001)));
    expect((await why(engine.look(id))).message).toMatch(/more than 10000 bytes/);
    await new Promise((resolve) => server.close(resolve));
    await answering((socket) => {
      socket.write('HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n');
      for (let at = 0; at < 100; at++) socket.write(`400\r\n${'x'.repeat(1_024)}\r\n`);
    });
    expect((await why(engine.look(id))).message).toMatch(/more than 10000 bytes/);
  });

  test.each([
    ['no HTTP', 'hello there\r\n\r\n'],
    ['half of an answer', 'HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\n{}'],
    ['nothing', ''],
    ['JSON that is none', http(200, '{"Id":')],
    ['another form', http(200, [1, 2])],
    ['an id that is none', http(200, { Id: '../../images/x' })],
    ['nothing in it', http(200, '')],
  ])('the client survives an engine that answers with %s', async (_, answer) => {
    await answering(answer);
    const { message } = await why(engine.create({}));
    expect(message).toMatch(/sent an invalid answer|ended the connection|with no container/);
    await why(engine.look(id));
    await why(engine.attach(id));
  });

  test('the client reports that nothing listens', async () => {
    for (const work of [engine.look(id), engine.attach(id)]) {
      expect((await why(work)).message).toBe(`the container engine is gone: nothing listens at ${socketPath}`);
    }
  });
});

describe('attaching to a container', () => {
  const upgrade = 'HTTP/1.1 101 UPGRADED\r\nconnection: Upgrade\r\nupgrade: tcp\r\n\r\n';

  test('attaching gives a connection in both directions, with early data', async () => {
    const asked = await answering((socket) => {
      socket.write(`${upgrade}early`);
      socket.removeAllListeners('data');
      socket.on('data', (data) => socket.end(`heard ${String(data)}`));
    });
    const attached = await engine.attach(id);
    attached.write('words');
    let text = '';
    for await (const part of attached) text += String(part);
    expect(text).toBe('earlyheard words');
    expect(asked[1]).toContain(`/containers/${id}/attach?stream=1&stdin=1&stdout=1&stderr=1`);
    expect(asked[1]).toMatch(/upgrade: tcp/i);
  });

  test('attaching has a time limit, and an attached connection has none', async () => {
    engine = impatientEngine();
    await answering(() => {});
    expect((await why(engine.attach(id))).message).toMatch(/does not answer within 300 ms/);
    await new Promise((resolve) => server.close(resolve));
    await answering((socket) => {
      socket.write(upgrade);
      socket.removeAllListeners('data');
      setTimeout(() => socket.end('late'), 400);
    });
    let text = '';
    for await (const part of await engine.attach(id)) text += String(part);
    expect(text).toBe('late');
  });

  test('a refused attachment gives the reason', async () => {
    await answering(http(404, { message: 'No such container' }));
    const error = await why(engine.attach(id));
    expect([error.status, error.message]).toEqual([404, 'the container engine refuses (404): No such container']);
  });

  test('an answer that is no upgrade is refused', async () => {
    await answering(http(200, 'OK'));
    await why(engine.attach(id));
  });
});

describe('the version of the API', () => {
  let imitation: EngineImitation;
  const versions = () => imitation.asked.map(({ version, path }) => (path === '/_ping' ? 'ping' : version));
  const start = async (settings: Partial<EngineSettings>): Promise<void> => {
    imitation = new EngineImitation(settings);
    imitation.addImage('talk:1');
    await imitation.listen(socketPath);
  };
  afterEach(() => imitation.close());

  test.each([
    ['Docker 29.0, which has given up 1.41', engine29, '1.52'],
    ['Docker 20.10, which knows nothing newer', engine20, '1.41'],
    ['an engine that no longer speaks the newest one that is known here', { apiMax: '1.99', apiMin: '1.80' }, '1.80'],
  ])('the version suits %s', async (_, settings, spoken) => {
    await start({ ...settings, onAttached: (socket) => socket.end('hello') });
    const { id: made } = await engine.create({ Image: 'talk:1' });
    let text = '';
    for await (const part of await engine.attach(made)) text += String(part);
    expect(text).toBe('hello');
    await engine.start(made);
    expect(versions().slice(-2)).toEqual([spoken, spoken]);
    expect(versions().filter((version) => version === 'ping')).toHaveLength(1);
  });

  test('the version is negotiated again when another engine listens there', async () => {
    await start(engine20);
    await engine.list([]);
    Object.assign(imitation.settings, engine29);
    expect(await engine.list([])).toEqual([]);
    Object.assign(imitation.settings, engine20);
    expect(await engine.list([])).toEqual([]);
    expect(versions()).toEqual(['ping', '1.41', '1.41', '1.44', '1.44', '1.41']);
  });
});
