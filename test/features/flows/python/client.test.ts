import { execFile, spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { importSPKI, jwtVerify } from 'jose';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { openHome } from '../../../../node/cli/local-cluster/home.ts';
import { fingerprintOf } from '../../../../node/cli/local-cluster/trust.ts';
import { packPythonFlows } from '../../../../node/features/flows/cli/flow-package.ts';
import { makeSelfSigned } from '../../../../node/http/self-signed.ts';
import { isTimedId, timeOfId } from '../../../../node/lib/timed-id.ts';
import { python as plainPython, withPackage } from './python-cluster.ts';

/** `.ci/run` sets the variable to an interpreter that has the extra `local`. */
const python = process.env['CONCLAVE_TEST_PYTHON'] ?? plainPython;
const canSign = python !== undefined && spawnSync(python, ['-c', 'import cryptography']).status === 0;

interface Asked {
  node: number;
  line: string;
  headers: IncomingMessage['headers'];
  body: string;
}
type Answer = (response: ServerResponse) => void;

const json =
  (body: unknown, status = 200): Answer =>
  (response) =>
    response.writeHead(status).end(typeof body === 'string' ? body : JSON.stringify(body));
const refusal = (status: number, code: string): Answer => json({ error: { code, message: `${code}.` } }, status);
const cut: Answer = (response) => response.destroy();
const event = (id: number, type: string, text?: string): string =>
  `id: ${id}\nevent: ${type}\ndata: ${JSON.stringify({ type, stream: '1', name: 'report', text })}\n\n`;
const stream =
  (text: string, then: Answer = (response) => response.end()): Answer =>
  (response) =>
    response.writeHead(200, { 'content-type': 'text/event-stream' }).write(text, () => then(response));

describe.skipIf(python === undefined)('the client in Python (needs python3)', () => {
  let directory: string;
  let asked: Asked[];
  /** The nodes give these answers in turn. */
  let answers: Answer[];
  let servers: Server[];
  let frozen: number | undefined;
  let isReady: (node: number) => boolean;

  async function startNode(certificate?: { cert: string; key: string }): Promise<number> {
    const node = servers.length;
    const serve = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
      const { method, url = '', headers } = request;
      if (url === '/health/live') return void (frozen === node || response.end());
      if (url === '/health/ready') return json({}, isReady(node) ? 200 : 503)(response);
      const body = Buffer.concat(await request.toArray()).toString();
      asked.push({ node, line: `${method} ${url.replace('/api/v1', '')}`, headers, body });
      (answers.shift() ?? refusal(400, 'unexpected'))(response);
    };
    const server = certificate ? createTlsServer(certificate, serve) : createServer(serve);
    servers.push(server);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return (server.address() as AddressInfo).port;
  }

  /** Returns the lines that a program prints. `fails(work)` prints the error of the work. */
  async function run(program: string, variables: Record<string, string> = {}): Promise<string[]> {
    const head = `import conclave\ndef fails(work):\n try: work()\n except Exception as e: print(type(e).__name__, e)\n`;
    const options = { cwd: directory, env: { ...withPackage, ...variables } };
    const { stdout } = await promisify(execFile)(
      python as string,
      ['-c', head + program.replace(/^ {6}/gm, '')],
      options,
    );
    return stdout.trimEnd().split('\n');
  }

  const twoNodes = async () => ({
    CONCLAVE_ADMIN: `127.0.0.1:${await startNode()}, http://127.0.0.1:${await startNode()}/`,
    CONCLAVE_TOKEN: 'Bearer secret\n',
  });

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'python-client-'));
    [asked, answers, servers, frozen] = [[], [], [], undefined];
    isReady = () => true;
  });

  afterEach(async () => {
    for (const server of servers) server.close().closeAllConnections();
    await rm(directory, { recursive: true, force: true });
  });

  test('a start goes to the nodes in turn under one id, and the result keeps its digits', async () => {
    const done = '{"status":"succeeded","result":12345678901234567890123}';
    answers = [cut, refusal(504, 'outcomeUnknown'), json({ id: 'r', type: 'team' }, 201)];
    answers.push(json({ status: 'waiting' }), json({ status: 'succeeded', result: null }), json(done));
    const said = await run(`print(conclave.connect().start("research", 10**30).result())`, await twoNodes());
    expect(said).toEqual(['12345678901234567890123']);
    expect(asked.map(({ node, line }) => `${node} ${line}`)).toEqual([
      ...[0, 1, 0].map((node) => `${node} POST /flows/research/runs`),
      ...['?wait_ms=25000&values=true', '?wait_ms=25000&values=false', ''].map(
        (query) => `0 GET /flows/team/runs/r${query}`,
      ),
    ]);
    expect(new Set(asked.slice(0, 3).map(({ body }) => body)).size).toBe(1);
    expect(asked[0]?.body).toMatch(/^\{"id":"[\w-]{36}","input":10{30}\}$/);
    expect(asked[0]?.headers.authorization).toBe('Bearer secret');
  });

  test("a task whose id has expired on this machine's clock is sent again without a time, and the next has the cluster's", async () => {
    const tomorrowMs = Date.now() + 24 * 3_600_000;
    const expired: Answer = (response) =>
      refusal(410, 'idExpired')(response.setHeader('date', new Date(tomorrowMs).toUTCString()));
    const done: Answer = (response) =>
      json({ result: 1 })(response.setHeader('date', new Date(tomorrowMs).toUTCString()));
    answers = [expired, done, done];
    const twice = 'cluster = conclave.connect(); print(cluster.task("a", {}) + cluster.task("a", {}))';
    expect(await run(twice, await twoNodes())).toEqual(['2']);
    const ids = asked.map(({ body }) => JSON.parse(body).id);
    expect(ids.map((id) => isTimedId(id) && timeOfId(id) > tomorrowMs - 3_600_000)).toEqual([false, false, true]);
    expect(ids.map(isTimedId)).toEqual([true, false, true]);
  });

  test('rows are read page by page, and a large value by itself', async () => {
    answers = [
      json({ next: '["p",1]', rows: [{ key: ['p', 1], encoding: 'omitted' }] }),
      json({ next: null, rows: [{ key: ['p', 1], encoding: 'base64', value: 'YQ==' }] }),
      json({ next: null, rows: [{ key: ['p', 2], encoding: 'json', value: null }] }),
    ];
    const said = await run('print(list(conclave.connect().rows("a", prefix=("p",))))', await twoNodes());
    expect(said).toEqual(["[(('p', 1), b'a'), (('p', 2), None)]"]);
    expect(asked.map(({ line }) => decodeURIComponent(line).split('/').at(-1))).toEqual([
      'rows?prefix=["p"]',
      'rows?key=["p",1]',
      'rows?prefix=["p"]&after=["p",1]',
    ]);
  });

  test('a key that is neither a string nor a tuple is refused without a request', async () => {
    const program = 'try: conclave.connect().row("a", 7)\nexcept TypeError as error: print(error)';
    expect(await run(program, await twoNodes())).toEqual([expect.stringContaining('neither a string nor a tuple')]);
    expect(asked).toEqual([]);
  });

  test('text continues without gap or repetition after a cut, a frozen node and new attempts', async () => {
    answers = [
      json({ position: 0 }),
      stream(`${event(1, 'piece', 'one ')}${event(2, 'piece', 'two ').slice(0, -5)}`, cut),
      stream(event(2, 'piece', 'two '), () => (frozen = 1)),
      stream(
        event(2, 'piece', 'two ') + event(3, 'restarted') + event(4, 'piece', 'one t') + event(5, 'piece', 'wo three'),
        (response) => {
          frozen = undefined;
          response.end();
        },
      ),
      stream(`${event(6, 'restarted')}${event(7, 'piece', 'one more')}event: over\ndata: {}\n\n`),
    ];
    const program = `
      for text in conclave.connect().run("research", "r").text(on_restart=lambda name: print("|" + name)):
        print(text, end="")`;
    expect(await run(program, await twoNodes())).toEqual(['one two three|report', 'one more']);
    expect(asked.slice(1).map(({ node, line }) => `${node} ${line.split('?')[1]}`)).toEqual([
      '0 after=0',
      '1 after=1',
      '0 after=2',
      '1 after=5',
    ]);
  });

  test('a task that has used its time is not sent again, and its error has its id', async () => {
    answers = [refusal(504, 'deadlineExceeded')];
    const program = `
      try: conclave.connect().task("desk", 1)
      except conclave.ConclaveError as error: print(error.code, error.details["id"])`;
    expect(await run(program, await twoNodes())).toEqual([`deadlineExceeded ${JSON.parse(asked[0]?.body ?? '').id}`]);
  });

  test('a task is repeated with the time that is left, and not beyond it', async () => {
    answers = Array(20).fill(refusal(503, 'agentNotReady'));
    const said = await run(`fails(lambda: conclave.connect().task("desk", 1, ttl=0.5))`, await twoNodes());
    expect(said).toEqual(['ConclaveError agentNotReady.']);
    const ttls = asked.map(({ body }) => JSON.parse(body).ttl_ms);
    expect(ttls[0]).toBe(500);
    expect(ttls).toEqual([...new Set(ttls)].sort((a, b) => b - a));
  });

  test('the second attempt of a task has less time than the first', async () => {
    answers = [refusal(503, 'agentNotReady'), json({ result: 3 })];
    expect(await run(`print(conclave.connect().task("desk", 1, ttl=60))`, await twoNodes())).toEqual(['3']);
    const [first, second] = asked.map(({ body }) => JSON.parse(body).ttl_ms);
    expect(second).toBeLessThan(first);
  });

  test('text raises at a restart and for a failed run, and a later reader gets only the present attempt', async () => {
    const error = { name: 'Error', message: 'sold out', code: 'E_STOCK' };
    const ended = `id: 4\ndata: ${JSON.stringify({ type: 'ended', status: 'failed', error })}\n\nevent: over\ndata: {}\n\n`;
    const events = stream(event(1, 'piece', 'one') + event(2, 'restarted') + event(3, 'piece', 'two') + ended);
    answers = [json({ position: 0 }), events, json({ position: 2 }), events, json({ id: 'r', status: 'running' })];
    const program = `
      for _ in range(2):
        try:
          for text in conclave.connect().run("research", "r").text(): print(text)
        except conclave.StreamRestarted as error: print("void", error.name)
        except conclave.RunFailed as error: print(error.code)`;
    expect(await run(program, await twoNodes())).toEqual(['one', 'void report', 'two', 'E_STOCK']);
  });

  test('a list is asked for until it is whole, and one that has no capacity for all approvals warns', async () => {
    answers = [json({ runs: [2], next: 'n' }), refusal(503, 'listIncomplete'), json({ runs: [3], next: null })];
    answers.push(json({ approvals: [], more: true }), json({ approvals: [4], more: true }));
    const program = `
      import warnings
      warnings.showwarning = lambda message, category, file, *rest: print(file, message)
      client = conclave.connect()
      print(list(client.runs()), client.approvals(), client.approvals(limit=1))`;
    expect(await run(program, await twoNodes())).toEqual([
      expect.stringMatching(/^<string> More approvals wait/),
      '[2, 3] [] [4]',
    ]);
    expect(asked.map(({ line }) => line).join()).not.toContain('partial');
  });

  test.each([
    ['stays at a node that is ready', [true, true], undefined, ['0 after=0']],
    ['stays while no node is ready', [false, false], undefined, ['0 after=0']],
    ['goes from a node that is not ready to one that is', [false, true], 200, ['0 after=0', '1 after=1']],
    ['stays if the node that is ready refuses it', [false, true], 503, ['0 after=0', '1 after=1']],
  ])('a stream that has only heartbeats for long %s', async (_, ready, status, expected) => {
    const rest = `${event(2, 'piece', 'two')}event: over\ndata: {}\n\n`;
    let checks = 0;
    // The run ends at the first node when the client has come back to that node for its second check.
    const beat: Answer = (response) => {
      const timer = setInterval(() => response.writableEnded || response.write(': still here\n\n'), 5);
      response.on('close', () => clearInterval(timer));
      isReady = (node) => {
        if (node === 0 && ++checks === 2) response.end(rest);
        return checks > 1 || ready[node] === true;
      };
    };
    answers = [
      json({ position: 0 }),
      stream(event(1, 'piece', 'one '), beat),
      status === 200 ? stream(rest) : refusal(503, 'noQuorum'),
    ];
    const program = `
      import conclave.client.nodes
      conclave.client.nodes._IDLE_S_MAX = 0.02
      print("".join(conclave.connect(timeout=1).run("research", "r").text()))`;
    expect(await run(program, await twoNodes())).toEqual(['one two']);
    expect(asked.slice(1).map(({ node, line }) => `${node} ${line.split('?')[1]}`)).toEqual(expected);
  });

  test('no error says that nothing was changed after an attempt that may have taken effect', async () => {
    const unchanged = (status: number) =>
      json({ error: { code: 'refused', message: 'No. Nothing was changed.' } }, status);
    answers = [refusal(504, 'outcomeUnknown'), unchanged(401), cut, ...Array(9).fill(unchanged(503))];
    const program = `
      for timeout in [60, 0.4]:
          try: conclave.connect(timeout=timeout).run("a", "r").send("go", id="e")
          except conclave.ConclaveError as error: print(error.code, sorted(error.details.items()), error)`;
    const said = await run(program, await twoNodes());
    expect(said.join()).not.toContain('Nothing was changed');
    expect(said.map((line) => line.split(' No')[0])).toEqual(
      ['refused', 'unreachable'].map((code) => `${code} [('id', 'e'), ('may_have_happened', True)]`),
    );
  });

  test('errors say what has happened', async () => {
    const forgotten = { status: 404, error: { code: 'runUnknown', message: 'The run is forgotten.' } };
    answers = [
      refusal(404, 'flowUnknown'),
      json({ id: 'r', status: 'failed', error: { name: 'ValueError', message: 'no' } }),
      json({ status: 'waiting' }),
      stream(`event: error\ndata: ${JSON.stringify(forgotten)}\n\n`),
      json('<html>'),
      cut,
    ];
    const program = `
      cluster = conclave.connect(timeout=0)
      run = cluster.run("research", "r")
      for work in [cluster.flows, run.result, lambda: run.result(0), lambda: list(run.events()), run.get, run.cancel]:
          fails(work)
      fails(cluster.run("research", "..").get)
      fails(lambda: conclave.connect(token="a secret"))
      fails(lambda: conclave.connect("ftp://127.0.0.1"))`;
    expect(await run(program, await twoNodes())).toEqual([
      'ConclaveError flowUnknown.',
      'RunFailed The run r has failed: ValueError: no',
      'TimeoutError The run r is still waiting, and goes on.',
      'ConclaveError The run is forgotten.',
      expect.stringContaining('but not as a Conclave node does'),
      expect.stringMatching(/^ClusterUnreachable .* It is not known whether the request took effect/),
      expect.stringContaining('".." cannot be a name'),
      'ValueError The token has invalid characters. No request was sent. Copy it again.',
      expect.stringContaining('is not the address of a node'),
    ]);
  });

  test('a run starts with labels, is searched for, and is deleted also if the first answer is lost', async () => {
    answers = [json({ type: 'a', id: 'r' }), json({ runs: [], next: null }), json({ started_at: 'then' })];
    answers.push(cut, refusal(404, 'runUnknown'));
    const program = `
      from datetime import datetime, timezone
      cluster = conclave.connect()
      started = cluster.start("a", 1, id="r", labels={"customer": 4711})
      print(list(cluster.runs(labels={"customer": 4711, "b": "c"}, since=datetime(2027, 1, 4, tzinfo=timezone.utc))))
      started.delete()`;
    expect(await run(program, await twoNodes())).toEqual(['[]']);
    expect(asked.map(({ line, body }) => `${line} ${body}`.trim())).toEqual([
      'POST /flows/a/runs {"id":"r","input":1,"labels":{"customer":"4711"}}',
      'GET /runs?since=2027-01-04T00%3A00%3A00.000%2B00%3A00&label=customer%3D4711&label=b%3Dc',
      'GET /flows/a/runs/r?values=false',
      'DELETE /flows/a/runs/r?started_at=then',
      'DELETE /flows/a/runs/r?started_at=then',
    ]);
  });

  test('the methods use the routes of the API, and deploy sends the bundle of the command line', async () => {
    const folder = join(directory, 'team');
    await mkdir(folder);
    await writeFile(
      join(folder, 'agent.py'),
      '\ufeffimport conclave # é😀\u2028\r\nconclave.flow("a", a2a=True)(print)\r\n',
    );
    const page = (id: string, next: string | null) => json({ runs: [{ id }], next });
    answers = [json({ blob: 'b' }), json({}), page('r2', '5_r2'), page('r1', null), json({ result: 3 })];
    answers.push(json({}), json({}), json({ ended_at: 'then' }), json({}));
    const program = `
      cluster = conclave.connect()
      cluster.deploy("team/", replicas=5)
      print([run["id"] for run in cluster.runs("a", status=["failed", "queued"])], cluster.task("desk", [1], id="t"))
      cluster.reject("team-1:x", "too long")
      cluster.run("a", "r").send("a/b", 1, id="e")
      cluster.run("a", "r").retry()`;
    expect(await run(program, await twoNodes())).toEqual(["['r2', 'r1'] 3"]);
    expect(asked[0]?.body === (await packPythonFlows(folder))).toBe(true);
    expect(asked.slice(1).map(({ line, body }) => `${line} ${body}`.trim())).toEqual([
      'PUT /flows/team {"replicas":5,"code":{"blob":"b","runtime":"python3"},"flows":[{"name":"a","a2a":true}]}',
      'GET /runs?flow=a&status=failed%2Cqueued',
      'GET /runs?flow=a&status=failed%2Cqueued&before=5_r2',
      'POST /cluster/agents/desk/tasks {"id":"t","payload":[1],"ttl_ms":30000}',
      'POST /approvals/team-1%3Ax {"approved":false,"comment":"too long"}',
      'POST /flows/a/runs/r/events/a%2Fb {"id":"e","value":1}',
      'GET /flows/a/runs/r?values=false',
      'POST /flows/a/runs/r/retry {"ended_at":"then"}',
    ]);
  });

  test('connect without a token and without cryptography says how to get either', async () => {
    await openHome(join(directory, '.conclave', 'conclave')).makeSecrets();
    const program = `
      import sys; sys.modules["cryptography"] = None
      fails(lambda: conclave.connect("127.0.0.1:${await startNode()}"))`;
    expect(await run(program)).toEqual([expect.stringMatching(/"pip install cryptography", or .*CONCLAVE_TOKEN/)]);
    expect(asked).toEqual([]);
  });

  test('connect finds the nodes, the key and the certificate of "up", and sends nothing to an untrusted node', async (context) => {
    context.skip(!canSign, 'needs the package cryptography');
    const home = join(directory, '.conclave', 'conclave');
    const { tokenPublicKey } = await openHome(home).makeSecrets();
    const certificate = await makeSelfSigned(['127.0.0.1']);
    await openHome(home).writeCertificate(certificate);
    const adminPort = await startNode(certificate);
    await mkdir(join(home, 'nodes', 'node-1'), { recursive: true });
    await writeFile(
      join(home, 'nodes', 'node-1', 'process.json'),
      JSON.stringify({ number: 1, adminPort, https: true }),
    );
    answers = [json({ flows: [1] }), json({ flows: [2] })];
    const program = `
      print(conclave.connect().flows())
      elsewhere = lambda **trust: conclave.connect("https://127.0.0.1:${adminPort}", "secret", name="other", **trust)
      print(elsewhere(tls_fingerprint="${fingerprintOf(new X509Certificate(certificate.cert))}").flows())
      fails(elsewhere(tls_fingerprint="0" * 64).flows)
      fails(elsewhere().flows)
      fails(lambda: conclave.connect(name="other"))`;
    expect(await run(program)).toEqual([
      '[1]',
      '[2]',
      expect.stringMatching(/has another fingerprint.* Nothing was changed/),
      expect.stringMatching(/CERTIFICATE_VERIFY_FAILED.* Give tls_fingerprint=/),
      expect.stringContaining('There is no cluster "other"'),
    ]);
    expect(asked).toHaveLength(2);
    const key = await importSPKI(Buffer.from(tokenPublicKey).toString(), 'EdDSA');
    const token = asked[0]?.headers.authorization?.slice('Bearer '.length) ?? '';
    await jwtVerify(token, key, { issuer: 'conclave', audience: 'conclave-admin', typ: 'at+jwt' });
  });
});
