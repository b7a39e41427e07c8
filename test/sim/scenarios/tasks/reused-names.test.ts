import { expect, test } from 'vitest';
import type { Operation, Outcome, Results } from '../../../../node/kernel/interface/operation.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import type { Plan } from '../../../../sim/faults/plan.ts';
import { Restorer } from '../../../../sim/workloads/backup/restorer.ts';
import { rowsWith } from '../../../../sim/workloads/backup/saved-agent.ts';
import { Cluster, deployment } from '../../cluster.ts';

test('a node that learns late of a deletion gives a task to the agent that has the name now', () => {
  const cluster = new Cluster('reused name', {}, { agents: 1, clients: 0 }).begin();
  const { world, leader } = cluster;
  const entry = world.nodes.find((node) => node !== leader) ?? '';
  const agent = 'team-1';
  // No node has the capability, so the first agent of that name never gets a host.
  const { type: _, name: __, count: ___, ...spec } = deployment(agent, { capabilities: ['missing'] });
  expect(cluster.ask(leader, { type: 'setGroup', ...spec, group: 'team', replicas: 1 }).ok).toBe(true);
  world.runFor(500);
  world.drop([[leader, entry]], 'the entry node falls behind the log');
  expect(cluster.ask(leader, { type: 'deleteGroup', group: 'team' }).ok).toBe(true);
  world.runFor(100);
  expect(cluster.ask(leader, deployment(agent)).ok).toBe(true);
  const payload = toBytes('{"serial":1}');
  const asked = world.request(entry, { type: 'task', agent, task: 'first', payload, ttlMs: 10_000 });
  world.runFor(100);
  world.heal();
  world.runUntil(() => asked.state !== 'waiting', 15_000, 'the answer');
  expect(asked.outcome).toEqual({ ok: true, result: expect.anything() });
});

/** Sends the messages that a task names. Any other task becomes its state. */
const asker: Program = {
  start: (_context, state = toBytes('null')) => ({
    state,
    handle(payload) {
      const isSending = 'send' in JSON.parse(fromBytes(payload));
      return { ok: true, value: toBytes('null'), ...(isSending ? { state, outputs: payload } : { state: payload }) };
    },
  }),
};

test('a host that learns from a snapshot of a new agent with the same name gives it no reply of the old one', () => {
  const plan = { settings: { compactEntries: 2, keptEntries: 0 } };
  const cluster = new Cluster('reused name', plan, { agents: 1, clients: 0 }, { asker }).begin();
  const { world, leader } = cluster;
  const host = world.nodes.find((node) => node !== leader) ?? '';
  const constraints = { affinities: [{ kind: 'node' as const, to: host, weight: 100, required: true }] };
  const deploy = deployment('asker', { agentType: 'asker', source: 'simulated', constraints });
  cluster.ask(leader, deploy);
  world.runFor(1_000);
  let hasReply = false;
  world.watch({ decided: (_node, { task }) => void (hasReply ||= task.endsWith('-r')) });
  const payload = toBytes(JSON.stringify({ send: [{ to: 'nobody', task: 1, reply: 'for the old agent' }] }));
  world.request(host, { type: 'task', agent: 'asker', task: 'ask', payload, ttlMs: 5_000 });
  world.runUntil(() => hasReply, 5_000, 'the reply');
  world.drop(
    world.nodes.map((node) => [node, host] as const),
    'the host hears nothing',
  );
  expect(cluster.ask(leader, { type: 'delete', agent: 'asker', force: true }).ok).toBe(true);
  expect(cluster.ask(leader, deploy).ok).toBe(true);
  world.runFor(30);
  world.heal();
  world.runFor(2_000);
  expect(world.reports.get(host)?.map(({ kind }) => kind)).toContain('logPassedOver');
  const read = cluster.ask(leader, { type: 'state', agent: 'asker', ttlMs: 5_000 }) as Outcome<'state'>;
  expect(read.ok && fromBytes(read.result.state)).toBe('null');
});

const guest = 'guest';
const compacting = { compactEntries: 2, keptEntries: 0 };
const count = (task: string) =>
  ({ type: 'task', agent: guest, task, payload: toBytes('{"serial":1}'), ttlMs: 10_000 }) as const;

/** Deploys a counter. `replace` deletes it and deploys another one of its name, while a node hears nothing. */
function withGuest(plan: Partial<Plan> = {}) {
  const cluster = new Cluster('reused name', plan, { agents: 1, clients: 0 }).begin();
  const { world, leader } = cluster;
  function result<T extends Operation['type']>(operation: Operation & { type: T }): Results[T] {
    const outcome = cluster.ask(leader, operation) as Outcome<T>;
    if (!outcome.ok) throw world.failure(outcome.error.message);
    return outcome.result;
  }
  function replace(deaf: string, next = deployment(guest)): void {
    world.drop(
      world.nodes.map((node) => [node, deaf] as const),
      `${deaf} hears nothing`,
    );
    result({ type: 'delete', agent: guest, force: true });
    world.request(leader, next);
    world.runFor(100);
  }
  result(deployment(guest));
  world.runFor(1_000);
  const view = () => result({ type: 'agent', agent: guest });
  return { world, leader, host: cluster.hostOf(guest), result, replace, view };
}

test('a replica that missed a deletion does not offer the old state when the new agent loses its other replicas', () => {
  const { world, host, result, replace, view } = withGuest({ nodes: 7, settings: compacting });
  result(count('old'));
  const [stale = '', other = ''] = view().holders.filter((node) => node !== host);
  const constraints = { affinities: [{ kind: 'node' as const, to: host, weight: 100, required: false }] };
  replace(stale, deployment(guest, { constraints, strategy: 'affinity_based' }));
  expect(view()).toMatchObject({ status: 'active', holders: [host, stale, other] });
  for (const node of [host, other]) world.crash(node);
  world.heal();
  world.runFor(15_000);
  expect(world.reports.get(stale)?.map(({ kind }) => kind)).toContain('logPassedOver');
  expect(view()).toMatchObject({ status: 'recovering', stuck: { survivors: [] } });
});

test('a host that missed a deletion does not answer a task of the new agent with a result of the old one', () => {
  const { world, host, result, replace } = withGuest();
  result(count('first'));
  replace(host);
  const asked = world.request(host, count('first'));
  world.runFor(100);
  world.heal();
  world.runUntil(() => asked.state !== 'waiting', 15_000, 'the answer');
  // The node cannot tell which of the two agents has run the task, so the client may have to ask again.
  if (!asked.outcome?.ok) result(count('first'));
  expect(JSON.parse(fromBytes(result({ type: 'state', agent: guest, ttlMs: 5_000 }).state)).total).toBe(1);
});

test('a host that learns from a snapshot of a new agent with the same name shows no output of the old one', () => {
  const { world, leader, host, result, replace } = withGuest({ settings: compacting });
  const lines = () => result({ type: 'output', agent: guest, ttlMs: 5_000 }).lines;
  world.host(host).receive({ type: 'agentPrinted', agent: guest, atMs: 0, line: 'of the old agent' });
  expect(lines()).toHaveLength(1);
  const constraints = { affinities: [{ kind: 'node' as const, to: host, weight: 100, required: true }] };
  replace(host, deployment(guest, { constraints }));
  // Further entries move the placement into the snapshot.
  for (const name of ['one', 'two']) world.request(leader, deployment(name));
  world.runFor(100);
  world.heal();
  world.runFor(2_000);
  expect(world.reports.get(host)?.map(({ kind }) => kind)).toContain('logPassedOver');
  expect(lines()).toEqual([]);
});

test('a late answer of a deleted agent does not end a task of the new agent that has the same id', () => {
  const { world, leader, host, result, view } = withGuest();
  const entry = world.nodes.find((node) => node !== leader && !view().holders.includes(node)) ?? '';
  const task = { ...count('first'), contentHash: 1 };
  // The frames are held, and arrive when the cut heals.
  world.network.cut([[host, entry]], true);
  world.request(entry, { ...task, ttlMs: 50 });
  world.runFor(100);
  result({ type: 'delete', agent: guest, force: true });
  const constraints = { affinities: [{ kind: 'node' as const, to: leader, weight: 100, required: true }] };
  result(deployment(guest, { constraints }));
  world.runFor(50);
  world.drop([[entry, leader]], 'the first attempt is lost');
  const asked = world.request(entry, task);
  world.runFor(20);
  world.heal();
  world.runUntil(() => asked.state !== 'waiting', 15_000, 'the answer');
  expect(asked.outcome?.ok).toBe(true);
  expect(JSON.parse(fromBytes(result({ type: 'state', agent: guest, ttlMs: 5_000 }).state)).total).toBe(1);
});

test('a new agent whose first start fails does not wait as long as a deleted one that kept failing', () => {
  let failuresLeft = Number.POSITIVE_INFINITY;
  const fragile: Program = {
    start(context, state) {
      if (failuresLeft-- > 0) throw new Error('it cannot start');
      return asker.start(context, state);
    },
  };
  const cluster = new Cluster('reused name', { nodes: 3 }, { agents: 1, clients: 0 }, { fragile }).begin();
  const { world, leader } = cluster;
  const deploy = deployment(guest, { agentType: 'fragile', source: 'simulated' });
  cluster.ask(leader, deploy);
  world.runFor(10_000);
  expect(cluster.ask(leader, { type: 'delete', agent: guest }).ok).toBe(true);
  failuresLeft = 1;
  cluster.ask(leader, deploy);
  world.runFor(1_000);
  expect(cluster.ask(leader, { type: 'agent', agent: guest })).toMatchObject({ result: { status: 'active' } });
});

test('the first failure of an agent that replaces one in a crash loop is no crash loop', () => {
  const { world, result, view } = withGuest();
  const fail = (): void => {
    for (const { node, agent, epoch } of world.instances())
      if (agent === guest) world.host(node).failAgent(agent, epoch, 'it crashed');
    world.runFor(500);
  };
  for (let i = 0; i < 3; i++) fail();
  expect(view().status).toBe('crash_looping');
  const step = { epoch: 1, sequence: 0 };
  const state = toBytes('{"counts":{},"total":0}');
  new Restorer(world, world.random.fork('restorer')).running(
    {
      type: 'restoreAgents',
      id: 'backup',
      above: 0,
      replaces: result({ type: 'restoreStatus', name: guest, consistency: 'linearizable' }).agent?.created,
      code: { type: 'counter', version: 1, source: '' },
      agents: [{ name: guest, strategy: 'least_loaded', capabilities: [], holders: 3, step, formerly: [] }],
    },
    () => rowsWith(state),
    () => {},
  );
  world.runFor(1_000);
  expect(view().status).toBe('active');
  fail();
  expect(view().status).toBe('active');
});

test('a new agent that a host learns of from a snapshot shows no output of a preempted one of its name', () => {
  const { world, leader, host, result, replace, view } = withGuest({ settings: compacting });
  const affinities = [{ kind: 'node' as const, to: host, weight: 100, required: true }];
  const needsPort = { constraints: { affinities, ports: [80] } };
  const lines = () => result({ type: 'output', agent: guest, ttlMs: 5_000 }).lines;
  result({ type: 'delete', agent: guest, force: true });
  result(deployment(guest, { ...needsPort, priority: 1 }));
  world.runFor(500);
  world.host(host).receive({ type: 'agentPrinted', agent: guest, atMs: 0, line: 'of the old agent' });
  expect(lines()).toHaveLength(1);
  result(deployment('urgent', { ...needsPort, priority: 9, preempts: true }));
  world.runFor(500);
  expect(view().status).toBe('pending');
  replace(host, deployment(guest, { constraints: { affinities } }));
  // Further entries move the placement into the snapshot.
  for (const name of ['one', 'two']) world.request(leader, deployment(name));
  world.runFor(100);
  world.heal();
  world.runFor(2_000);
  expect(world.reports.get(host)?.map(({ kind }) => kind)).toContain('logPassedOver');
  expect(lines()).toEqual([]);
});

test('a late answer to a request from before a restart does not end a task of a new agent with the same id', () => {
  const { world, leader, host, result, view } = withGuest();
  const entry = world.nodes.find((node) => node !== leader && !view().holders.includes(node)) ?? '';
  const task = { ...count('first'), contentHash: 1 };
  const restart = (): void => {
    world.crash(entry);
    world.restart(entry);
    world.runFor(150);
    world.network.dial(entry, host);
    world.runUntil(() => world.network.isConnected(host, entry), 5_000, 'the new connection');
  };
  // Each of the two tasks is the first request of its process.
  restart();
  world.runFor(1_000);
  // The host cannot answer until one of the other replicas has the step.
  const toHolders = view().holders.flatMap((node) => (node === host ? [] : [[host, node] as const]));
  const slow = world.network.cut(toHolders, true);
  world.request(entry, task);
  world.runFor(10);
  restart();
  world.network.cut([[host, entry]], true);
  world.mend(slow);
  world.runFor(50);
  result({ type: 'delete', agent: guest });
  const constraints = { affinities: [{ kind: 'node' as const, to: leader, weight: 100, required: true }] };
  result(deployment(guest, { constraints }));
  world.runFor(50);
  world.drop([[entry, leader]], 'the first attempt is lost');
  const asked = world.request(entry, task);
  world.runFor(20);
  world.heal();
  world.runUntil(() => asked.state !== 'waiting', 15_000, 'the answer');
  expect(asked.outcome?.ok).toBe(true);
  expect(JSON.parse(fromBytes(result({ type: 'state', agent: guest, ttlMs: 5_000 }).state)).total).toBe(1);
});

/** Lists its tasks in its state. */
const recorder: Program = {
  start(_context, state = toBytes('[]')) {
    const tasks: unknown[] = JSON.parse(fromBytes(state));
    return {
      state,
      handle(payload) {
        tasks.push(JSON.parse(fromBytes(payload)));
        return { ok: true, value: toBytes('null'), state: toBytes(JSON.stringify(tasks)) };
      },
    };
  },
};

test.each([
  ['without a reply', {}],
  ['with a reply', { reply: 'first' }],
])('a message %s that found no receiver does not follow a later one after its sender crashes', (_, options) => {
  const cluster = new Cluster('dropped message', { nodes: 7 }, { agents: 1, clients: 0 }, { asker, recorder }).begin();
  const { world, leader } = cluster;
  cluster.ask(leader, deployment('asker', { agentType: 'asker', source: 'simulated' }));
  world.runFor(1_000);
  const host = cluster.hostOf('asker');
  const holders = cluster.simulation.ledger.agents.get('asker')?.active?.holders ?? [];
  expect(holders).not.toContain(leader);
  let isRefused = false;
  world.watch({
    // The refusal is recorded in the step of the reply, or in one without a task.
    sent(_node, _cluster, { type, body }) {
      isRefused ||= type === 'replicate' && body.agent === 'asker' && body.entries.some(({ sequence }) => sequence > 1);
    },
  });
  const send = [
    { to: guest, task: 1, ...options },
    { to: guest, task: 2 },
  ];
  const payload = toBytes(JSON.stringify({ send }));
  const asked = world.request(host, { type: 'task', agent: 'asker', task: 'ask', payload, ttlMs: 5_000 });
  world.runUntil(() => asked.state === 'answered', 5_000, 'that the messages are durable');
  world.drop(
    holders.flatMap((node) => (node === host ? [] : [[host, node] as const])),
    'the other holders do not learn that the message is settled',
  );
  world.runUntil(() => isRefused, 5_000, 'the refusal of the first message');
  // The second message must not reach the leader before the receiver exists.
  const held = world.network.cut([[host, leader]], true);
  const constraints = { affinities: [{ kind: 'node' as const, to: leader, weight: 100, required: true }] };
  cluster.ask(leader, deployment(guest, { agentType: 'recorder', source: 'simulated', constraints, holders: 1 }));
  world.mend(held);
  world.runFor(500);
  world.crash(host);
  world.heal();
  world.runFor(10_000);
  const read = cluster.ask(leader, { type: 'state', agent: guest, ttlMs: 5_000 }) as Outcome<'state'>;
  expect(read.ok && JSON.parse(fromBytes(read.result.state))).toEqual([1, 2]);
});

test('a message does not wait for the reply to an earlier one that found no receiver', () => {
  const cluster = new Cluster('busy sender', { nodes: 3 }, { agents: 1, clients: 0 }, { asker, recorder }).begin();
  const { world, leader } = cluster;
  cluster.ask(leader, deployment('asker', { agentType: 'asker', source: 'simulated' }));
  world.runFor(1_000);
  const host = cluster.hostOf('asker');
  let count = 0;
  const ask = (priority: number, send: object[], done?: () => void): void => {
    const payload = toBytes(JSON.stringify({ send }));
    world.request(
      host,
      { type: 'task', agent: 'asker', task: `ask-${count++}`, payload, ttlMs: 5_000, priority },
      done,
    );
  };
  const given: string[] = [];
  world.watch({ decided: (_node, { agent, task }) => void (task.startsWith('~m:') && given.push(agent)) });
  // These tasks are more urgent than the reply, which therefore does not run.
  const keepBusy = (): void => ask(6, [], keepBusy);
  for (let i = 0; i < 100; i++) keepBusy();
  ask(9, [{ to: guest, task: 1, reply: 'first' }]);
  world.runFor(300);
  cluster.ask(leader, deployment(guest, { agentType: 'recorder', source: 'simulated' }));
  ask(9, [{ to: guest, task: 2 }]);
  world.runUntil(() => given.length > 0, 2_000, 'the second message');
  expect(given).toEqual([guest]);
});

test('a name is free once a second deletion has found nothing, also if it came before the first was committed', () => {
  const cluster = new Cluster('deleted twice').begin();
  const { world, leader } = cluster;
  expect(cluster.ask(leader, deployment('twice'))).toMatchObject({ ok: true });
  world.request(leader, { type: 'delete', agent: 'twice' });
  const second = cluster.ask(leader, { type: 'delete', agent: 'twice' });
  expect(second).toMatchObject({ ok: false, error: { code: 'agentUnknown' } });
  expect(cluster.ask(leader, deployment('twice'))).toMatchObject({ ok: true });
});
