import { expect, test } from 'vitest';
import { standalone } from '../../../node/agents/model/federation.ts';
import { taskLimits } from '../../../node/agents/model/task.ts';
import { SitesState } from '../../../node/features/sites/state.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { type ConclaveError, errors, toErrorBody } from '../../../node/kernel/model/errors.ts';
import { defaultSettings, limits } from '../../../node/kernel/model/settings.ts';
import { encodeOperation, encodeOutcome } from '../../../node/kernel/rpc/codec.ts';
import type { MessageOf } from '../../../node/kernel/wire/message.ts';
import { RpcNode } from './rpc-node.ts';

const remove: Operation = { type: 'delete', agent: 'x' };
const within = (_span: unknown, work: () => void): void => work();
const memberState = () => ({
  slices: { sites: new SitesState() },
  federation: standalone,

  sessionOf: () => '7',
  sessions: { isDone: () => false },
});

/** An entry node that leads, is a member, and gets these refusals, one for each try. */
function entryNodeThatMeets(refusals: ConclaveError[]) {
  const context = { self: 'n1', start: 's', nowMs: 0, settings: defaultSettings, out: {} };
  const serials: number[] = [];
  const parts = {
    context,
    log: { mayLead: () => true, within, leader: 'n1', state: memberState() },
    peers: { canReach: () => true },

    command(_: Operation, { serial }: { serial: number }, done: (outcome: Outcome) => void) {
      serials.push(serial);
      const error = refusals.shift();
      if (error !== undefined) done({ ok: false, error: toErrorBody(error) });
    },
  };
  const requests = new RpcNode(parts);
  const codes: string[] = [];
  requests.rpc.ask(remove, (outcome) => void codes.push(outcome.ok ? 'ok' : outcome.error.code));
  const passUntil = (nowMs: number): void => {
    for (; context.nowMs < nowMs; context.nowMs += 100) requests.tick();
  };
  return { codes, serials, passUntil };
}

const full = errors.backlogFull({ what: 'decisions', max: 1 });

test('a command that found no capacity on its first attempt has failed', () => {
  expect(entryNodeThatMeets([full]).codes).toEqual(['backlogFull']);
});

test('a command that found no capacity on a later attempt may have taken effect by an earlier one', () => {
  const entryNode = entryNodeThatMeets([errors.leaderUnknown({}), full]);
  entryNode.passUntil(defaultSettings.operationTimeoutMs / 2);
  expect(entryNode.codes).toEqual([]);
  entryNode.passUntil(defaultSettings.operationTimeoutMs + 200);
  expect(entryNode.codes).toEqual(['outcomeUnknown']);
  expect(entryNode.serials.length).toBeGreaterThan(1);
  expect(new Set(entryNode.serials)).toEqual(new Set([1]));
});

test('thousands of tasks with one key behind a slow one do not block other requests', () => {
  const depth = { now: 0, most: 0 };
  const parts = {
    context: { self: 'n1', start: 's', nowMs: 0, settings: defaultSettings, out: {} },
    log: {
      mayLead: () => true,
      within,
      leader: 'n1',
      state: {
        slices: { sites: new SitesState() },
        federation: standalone,

        agents: new Map(['slow', 'idle'].map((id) => [id, { placement: { host: 'n1' } }])),
      },
    },

    peers: { canReach: () => true },
    submitHere({ agent, task }: MessageOf<'taskAsk'>): void {
      if (task === 't0') return;
      depth.now += 1;
      depth.most = Math.max(depth.most, depth.now);
      answer(agent, task);
      depth.now -= 1;
    },
  };
  const answer = (agent: string, task: string): void =>
    requests.host.tasks.onAnswer('n1', { agent, task, ok: true, value: new Uint8Array(), refusal: '' });
  const requests = new RpcNode(parts);
  const codes = new Map<string, number>();
  const ask = (agent: string, task: string): void =>
    requests.rpc.ask({ type: 'task', agent, task, payload: new Uint8Array(), ttlMs: 60_000, key: 'one' }, (outcome) => {
      const code = outcome.ok ? 'ok' : outcome.error.code;
      codes.set(`${agent} ${code}`, (codes.get(`${agent} ${code}`) ?? 0) + 1);
    });
  for (let i = 0; i < 5_000; i++) ask('slow', `t${i}`);
  ask('idle', 't');
  expect([...codes]).toEqual([
    ['slow backlogFull', 5_000 - taskLimits.agentEntryMax],
    ['idle ok', 1],
  ]);
  // The tasks behind it are already done, and are answered one after the other, not recursively.
  answer('slow', 't0');
  expect(codes.get('slow ok')).toBe(taskLimits.agentEntryMax);
  expect(depth.most).toBe(1);
});

test('the result of a forwarded task does not wait for this disk, that of a command does', () => {
  const sent: string[] = [];
  const out = {
    send: (to: string) => void sent.push(`behind writes to ${to}`),
    sendUrgent: (to: string) => void sent.push(`at once to ${to}`),
  };
  const refused: Outcome = { ok: false, error: toErrorBody(full) };
  const parts = {
    context: { self: 'n1', start: 's', nowMs: 0, settings: defaultSettings, out },
    log: {
      mayLead: () => true,
      within,
      leader: 'n1',
      state: {
        slices: { sites: new SitesState() },
        federation: standalone,

        agents: new Map([['a', { placement: { host: 'n1' } }]]),
      },
    },

    submitHere: ({ agent, task }: MessageOf<'taskAsk'>) =>
      requests.host.tasks.onAnswer('n1', { agent, task, ok: true, value: new Uint8Array(), refusal: '' }),

    command: (_command: Operation, _by: unknown, done: (outcome: Outcome) => void) => done(refused),
  };
  const requests = new RpcNode(parts);
  const task: Operation = { type: 'task', agent: 'a', task: 't', payload: new Uint8Array(), ttlMs: 1_000 };
  const passOn = (operation: Operation, serial: number): void =>
    requests.rpc.server.onForward('n2', {
      request: 'r',
      operation: encodeOperation(operation),
      session: '7',
      serial,
      lowest: 0,
    });
  passOn(task, 0);
  passOn(remove, 1);
  expect(sent).toEqual(['at once to n2', 'behind writes to n2']);
});

test('two starts of a node with the same number use different ids for forwarded requests', () => {
  const named: string[] = [];
  for (const start of ['s1', 's2']) {
    const out = { sendUrgent: (_to: string, { body }: { body: { request: string } }) => void named.push(body.request) };
    const parts = {
      context: { self: 'n1', boot: 2, start, nowMs: 0, settings: defaultSettings, out },
      log: {
        mayLead: () => false,
        leader: 'n2',
        state: { slices: { sites: new SitesState() }, federation: standalone, agents: new Map() },
      },

      peers: { canReach: () => true },
    };
    const requests = new RpcNode(parts);
    requests.rpc.ask({ type: 'task', agent: 'a', task: start, payload: new Uint8Array(), ttlMs: 1_000 }, () => {});
  }
  expect(new Set(named).size).toBe(2);
});

test('a leader reports an unknown agent only after a majority has confirmed its leadership', () => {
  const reads: ((leads: boolean) => void)[] = [];
  const context = { self: 'n1', start: 's', nowMs: 0, settings: defaultSettings, out: { cluster: 'c.1' } };
  const parts = {
    context,
    log: {
      mayLead: () => true,
      within,
      leader: 'n1',
      state: { slices: { sites: new SitesState() }, federation: standalone, agents: new Map() },
      read: (done: (leads: boolean) => void) => void reads.push(done),
    },

    peers: { canReach: () => true },
  };
  const requests = new RpcNode(parts);
  const codes: string[] = [];
  const operation: Operation = { type: 'task', agent: 'a', task: 't', payload: new Uint8Array(), ttlMs: 60_000 };
  requests.rpc.ask(operation, (outcome) => void codes.push(outcome.ok ? 'ok' : outcome.error.code));
  const confirm = (leads: boolean): void => reads.splice(0).forEach((done) => void done(leads));
  // Another node leads now and may have created the agent.
  confirm(false);
  expect(codes).toEqual([]);
  context.nowMs += defaultSettings.retryIntervalMs;
  requests.tick();
  expect([reads.length, codes]).toEqual([1, []]);
  confirm(true);
  expect(codes).toEqual(['agentUnknown']);
});

test('a command whose message to the leader was lost is sent again within two seconds, then ever more rarely', () => {
  const sentMs: number[] = [];
  const out = { sendUrgent: () => void sentMs.push(context.nowMs) };
  const context = { self: 'n1', start: 's', nowMs: 0, settings: defaultSettings, out };
  const parts = {
    context,
    log: { mayLead: () => false, leader: 'n2', state: memberState() },
    peers: { canReach: () => true },
  };
  const requests = new RpcNode(parts);
  requests.rpc.ask(remove, () => {});
  for (; context.nowMs < defaultSettings.operationTimeoutMs; context.nowMs += 100) requests.tick();
  expect(sentMs).toEqual([0, 1_200, 3_600, 8_400, 13_400]);
});

test('an earlier attempt of a task does not run if it arrives after the request was refused for an unknown agent', () => {
  const sent: string[] = [];
  const send = (to: string, { type }: { type: string }): void => void sent.push(`${type} to ${to}`);
  const agents = new Map<string, unknown>();
  const parts = {
    context: { self: 'n1', start: 's', nowMs: 0, settings: defaultSettings, out: { sendUrgent: send } },
    log: {
      mayLead: () => true,
      leader: 'n1',
      state: {
        slices: { sites: new SitesState() },
        federation: standalone,

        agents,
        stands: () => true,
      },
      read: (done: (leads: boolean) => void) => done(true),
    },

    peers: { canReach: () => true },
  };
  const requests = new RpcNode(parts);
  const forward = (more: { sentBeforeMs?: number }): void => {
    const task = { agent: 'a', task: 't', payload: new Uint8Array(), ttlMs: 60_000, ...more };
    const operation = encodeOperation({ type: 'task', ...task });
    requests.rpc.server.onForward('entry', { request: 'e-1', operation, session: '', serial: 0, lowest: 0 });
  };
  forward({ sentBeforeMs: 400 });
  agents.set('a', { placement: { host: 'host' } });
  forward({});
  forward({ sentBeforeMs: 100 });
  expect(sent).toEqual(['answer to entry']);
  // The entry node tries again, so it has missed the refusal.
  forward({ sentBeforeMs: 1_200 });
  expect(sent).toEqual(['answer to entry', 'taskAsk to host']);
});

test('tasks and other requests have separate limits, and an answered request frees its place', () => {
  const context = { self: 'n1', start: 's', nowMs: 0, settings: defaultSettings, out: { sendUrgent: () => {} } };
  const log = { mayLead: () => false, leader: 'n2', state: {} };
  const { rpc } = new RpcNode({ context, log, peers: { canReach: () => true } });
  const codes: string[] = [];
  const ask = (operation: Operation) =>
    rpc.ask(operation, (outcome) => codes.push(outcome.ok ? 'ok' : outcome.error.code));
  const task = (id: string) => ask({ type: 'task', agent: 'a', task: id, payload: new Uint8Array(), ttlMs: 1_000 });
  task('before');
  for (let i = 0; i <= limits.forwardsPendingMax; i++) ask({ type: 'groups' });
  task('after');
  expect(codes).toEqual(['backlogFull']);
  rpc.onAnswer('n2', { request: 's-2', ok: true, body: encodeOutcome({ ok: true, result: [] }) });
  for (let i = 0; i < 2; i++) ask({ type: 'groups' });
  expect(codes).toEqual(['backlogFull', 'ok', 'backlogFull']);
});
