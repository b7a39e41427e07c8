import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import type { RemoteTarget } from '../../../../node/agents/model/placement-target.ts';
import { AddressGuard } from '../../../../node/features/registrants/host/address-guard.ts';
import { GuardedClient } from '../../../../node/features/registrants/host/guarded-client.ts';
import { createRemoteRunner } from '../../../../node/features/registrants/host/remote-runner.ts';
import { bytes, RunnerStage } from '../../../host/runner-stage.ts';
import { storeContract } from '../../../host/store-contract.ts';
import { findPython } from '../../../python.ts';
import { exampleFolder, PythonRegistrant, testedProgram } from './python-registrant.ts';

type Registered = RemoteTarget['registrant'];

const python = findPython();
const stages: RunnerStage[] = [];
const servers: Server[] = [];

/** The runner of one node. */
function host(networks = ['127.0.0.1']): RunnerStage {
  const client = new GuardedClient(new AddressGuard({ networks, nodeEndpoints: () => [] }));
  const limits = { lineBytesMax: 1024 * 1024 };
  stages.push(new RunnerStage((onReport) => createRemoteRunner({ client, onReport, limits })));
  return stages.at(-1) as RunnerStage;
}

async function listen(serve: RequestListener): Promise<string> {
  const server = createServer(serve).listen(0, '127.0.0.1');
  servers.push(server);
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function order(
  stage: RunnerStage,
  registrant: Registered,
  agent: string,
  { epoch = 1, type = 'tally', sum = -1 } = {},
) {
  const state = sum < 0 ? undefined : bytes({ sum });
  const target = { registrant, config: '{"start":10}' };
  stage.runner.start({ agent, agentType: type, epoch, source: '', remote: true, target, state });
}

function start(...how: Parameters<typeof order>) {
  order(...how);
  return how[0].first('started', ({ agent }) => agent === how[2]);
}

afterEach(() => Promise.all(stages.splice(0).map(({ runner }) => runner.stopAll())));
afterAll(() => {
  for (const server of servers) server.close().closeAllConnections();
});

test('the example has the same class Agent as that for processes', () => {
  const read = (folder: string): string => readFileSync(`${folder}/conclave_agent.py`, 'utf8');
  expect(read(exampleFolder)).toBe(read(`${exampleFolder}/../trading-python`));
});

describe.skipIf(python === undefined).each([
  ['HTTP', []],
  ['WebSocket', ['--websocket']],
])('the runtime remote over %s, where there is python3', (_transport, options) => {
  let program: PythonRegistrant;
  let registrant: Registered;

  beforeAll(async () => {
    const registered = Promise.withResolvers<Registered>();
    const cluster = await listen(async (request, response) => {
      registered.resolve({ ...((await json(request)) as Registered), id: 'one-7', protocol: 'conclave' });
      response.end('{"id":"one-7"}');
    });
    const all = ['--nodes', cluster, '--name', 'one', ...options];
    program = new PythonRegistrant(python?.program ?? '', ['-c', testedProgram], 'token', all);
    registrant = await registered.promise;
  });

  afterAll(() => program.end());

  describe('the store', () => {
    // The registrant refuses an epoch that it has served.
    let keepers = 0;
    storeContract({
      create: () => host(),
      code: () => ({ source: '', remote: true, target: { registrant }, epoch: ++keepers }),
      hasVersions: false,
    });
  });

  test('agents in one registrant have states of their own, and a refused task changes nothing', async () => {
    const stage = host();
    expect(await start(stage, registrant, 'a')).toMatchObject({ state: '{"sum":10}' });
    await start(stage, registrant, 'b', { sum: 5 });
    expect(await stage.run('a', 't1', { add: 7, refuse: 'no' })).toMatchObject({ ok: false, state: '{"sum":10}' });
    expect(await stage.run('a', 't2', { add: 1 })).toMatchObject({ value: 11, state: '{"sum":11}' });
    const echo = 'ü'.repeat(70_000);
    expect(await stage.run('b', 't3', { echo })).toMatchObject({ value: echo, state: '{"sum":5}' });
    const { outputs } = await stage.run('b', 't4', { send: 'a' });
    expect(outputs).toMatchObject({ send: [{ to: 'a' }], timers: [{ name: 'later' }] });
  });

  test('a task reports its progress while it runs, and hears that it is cancelled', async () => {
    const stage = host();
    await start(stage, registrant, 'slow');
    const ran = stage.run('slow', 't', { add: 1, wait: true });
    expect(await stage.first('progress')).toMatchObject({ task: 't', value: 'waiting' });
    stage.runner.cancel('slow', 1, 't');
    expect(await ran).toMatchObject({ ok: false, state: '{"sum":10}' });
  });

  test('an old host neither runs a task nor starts the agent again once a later epoch is there', async () => {
    const [old, next] = [host(), host()];
    await start(old, registrant, 'moved');
    await old.run('moved', 't1', { add: 1 });
    await start(next, registrant, 'moved', { epoch: 2, sum: 11 });
    old.runner.run('moved', 1, 't2', bytes({ add: 100 }));
    expect(await old.failure('moved')).toMatchObject({ innocent: true });
    order(old, registrant, 'moved', { sum: 0 });
    expect(await old.first('failed', ({ innocent }) => !innocent)).toMatchObject({
      reason: expect.stringMatching(/409|later session/),
    });
    await old.runner.stopAll();
    expect(await next.run('moved', 't3', { add: 1 }, 2)).toMatchObject({ value: 12 });
  });

  test('the registrant refuses calls without its secret, and types that it does not have', async () => {
    const stage = host();
    order(stage, { ...registrant, secret: undefined }, 'unsigned');
    order(stage, { ...registrant, secret: 'the secret of somebody else' }, 'forged');
    order(stage, registrant, 'other', { type: 'other' });
    expect((await stage.failure('unsigned')).reason).toMatch(/401|signature/);
    expect((await stage.failure('forged')).reason).toMatch(/401|signature/);
    expect((await stage.failure('other')).reason).toMatch(/404|this type/);
  });

  test('a node does not call a registrant outside its networks', async () => {
    const stage = host(['127.0.0.2']);
    order(stage, registrant, 'outside');
    expect((await stage.failure('outside')).reason).toContain('outside the networks');
  });
});

test.each([
  ['no answer', '', 'it ended the call without an answer'],
  ['no JSON-RPC', '<html>', 'unexpected message'],
  ['two answers', '{}\n{}\n', 'it sent more after its answer'],
  ['an endless line', 'x'.repeat(2 * 1024 * 1024), 'a line of more than 1 MB'],
])('a registrant that sends %s fails the start', async (_what, body, reason) => {
  const url = await listen((_request, response) => response.end(body));
  const stage = host();
  order(stage, { id: 'odd-1', name: 'odd', url, protocol: 'conclave', capabilities: [] }, 'a');
  expect(await stage.failure('a')).toMatchObject({ reason: expect.stringContaining(reason), innocent: false });
});
