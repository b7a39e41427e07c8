import { expect, test } from 'vitest';
import { commandTaskId } from '../../../../node/agents/model/task.ts';
import { readMailPage } from '../../../../node/agents/tasks/mail-view.ts';
import { declarationsOf } from '../../../../node/features/backup/restore/restore-plan.ts';
import { orphanKeptMs } from '../../../../node/features/hub/module.ts';
import {
  type InboxCommand,
  type InboxQuery,
  inboxOf,
  type QueryResults,
} from '../../../../node/features/hub/protocol.ts';
import type { Operation, Outcome, Results } from '../../../../node/kernel/interface/operation.ts';
import { fromBytes, noBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import type { Plan } from '../../../../sim/faults/plan.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { backupOf } from '../../../../sim/workloads/backup/backup-operator.ts';
import { Restorer, type Taken, takeBackup } from '../../../../sim/workloads/backup/restorer.ts';
import { Cluster, deployment, settleWithinMs } from '../../cluster.ts';

const lossy = { lossChance: 0.03, reorderChance: 0.03, strayChance: 0.1, strayMsMax: 300 };
const startMs = Date.UTC(2026, 0, 1);

/** Sends the messages that a task names, and keeps every other task in its state. */
const asker: Program = {
  start(_context, first = toBytes('[]')) {
    let state = first;
    return {
      state,
      handle(payload) {
        const task = JSON.parse(fromBytes(payload)) as object;
        if ('send' in task) return { ok: true, value: toBytes('null'), state, outputs: payload };
        state = toBytes(JSON.stringify([...JSON.parse(fromBytes(state)), task]));
        return { ok: true, value: toBytes('null'), state };
      },
    };
  },
};

/** A cluster with the production code of inboxes, and the requests that the API makes of them. */
class Hub {
  readonly cluster: Cluster;
  #requests = 0;

  constructor(seed: string, parts: Partial<Plan>) {
    const plan = { nodes: 4, clockOffsetMsMax: 0, ...parts };
    const programs = { asker };
    this.cluster = new Cluster(seed, plan, { agents: 1 }, programs).begin();
    this.cluster.workload.stop();
    const access = { networks: ['10.0.0.0/8'], probe: () => ({ afterMs: 1 }) };
    for (const node of this.cluster.world.nodes) this.cluster.world.host(node).allowRegistrants(access);
  }

  /** Asks one running node after the other until one succeeds. */
  ask<T extends Operation['type']>(operation: Extract<Operation, { type: T }>): Results[T] {
    const { world } = this.cluster;
    let outcome: Outcome | undefined;
    for (let attempts = 0; attempts < 20 && outcome?.ok !== true; attempts++) {
      const running = world.nodes.filter((node) => world.host(node).state === 'running');
      outcome = this.cluster.ask(running[this.#requests++ % running.length] ?? '', operation);
      if (!outcome.ok) world.runFor(200);
    }
    if (outcome?.ok !== true) throw world.failure(JSON.stringify(outcome));
    return outcome.result as Results[T];
  }

  register(name: string): string {
    const url = `http://10.0.0.7/${name}`;
    const said = { name, url, capabilities: [], resources: {}, metadata: {}, leaseMs: 600_000 };
    const registration = { ...said, protocol: 'conclave', source: 'registered' } as const;
    return this.ask({ type: 'register', registration, owner: name }).id;
  }

  command(container: string, command: InboxCommand): unknown {
    const task = { agent: inboxOf(container), task: commandTaskId(`${this.#requests}`), ttlMs: 10_000 };
    return JSON.parse(fromBytes(this.ask({ type: 'task', ...task, payload: toBytes(JSON.stringify(command)) }).value));
  }

  send(from: string, to: string, payload: number): unknown {
    const id = `${startMs}-${payload}`;
    const message = { id, from: { container: from }, priority: 'normal', expiresMs: startMs + 600_000 } as const;
    const copies = [{ to: inboxOf(to), content: { payload } }];
    return this.command(from, {
      kind: 'send',
      sender: inboxOf(from),
      attempt: 'first',
      message,
      by: from,
      digest: '',
      copies,
    });
  }

  query<const Q extends InboxQuery>(container: string, query: Q): QueryResults[Q['kind']] {
    const question = JSON.stringify(query);
    return JSON.parse(fromBytes(this.ask({ type: 'query', agent: inboxOf(container), question, ttlMs: 10_000 })));
  }

  read(container: string): QueryResults['summary'] {
    return this.query(container, { kind: 'summary' });
  }
}

test.each([1, 2])('each message and answer arrives once and in order while hosts die, seed %i', (seed) => {
  const hub = new Hub(`hub ${seed}`, { network: lossy });
  const { cluster } = hub;
  const [anna, bert] = [hub.register('anna'), hub.register('bert')];
  const numbers = [0, 1, 2, 3, 4, 5];
  const failing = (container: string, work: () => void): void => {
    hub.read(container);
    const host = hub.ask({ type: 'agent', agent: inboxOf(container), consistency: 'leader' }).host ?? '';
    work();
    cluster.world.crash(host);
    work();
    cluster.world.restart(host);
    awaitSettled(cluster.world, [...cluster.agents, inboxOf(anna), inboxOf(bert)], settleWithinMs);
  };
  // Each message is sent before and after the crash.
  for (const number of numbers) failing(number % 2 === 0 ? anna : bert, () => void hub.send(anna, bert, number));
  while (hub.read(bert).waiting < numbers.length) cluster.world.runFor(100);
  const waiting = hub.query(bert, { kind: 'waiting', limit: 100 }).first;
  expect(waiting.map(({ message }) => message.content)).toEqual(numbers.map((payload) => ({ payload })));

  failing(bert, () => {
    for (const { receipt, message } of waiting)
      hub.command(bert, { kind: 'answer', receipt, content: message.content });
  });
  const sent = waiting.map(({ message: { id } }) =>
    hub.query(anna, { kind: 'sent', id, sender: inboxOf(anna), waitMs: 10_000 }),
  );
  expect(sent.map((one) => one?.receivers[0]?.answer)).toEqual(
    numbers.map((payload) => ({ ok: true, content: { payload } })),
  );

  for (const node of cluster.world.nodes) cluster.world.crash(node);
  for (const node of cluster.world.nodes) cluster.world.restart(node);
  expect(hub.send(anna, bert, 0)).toEqual({ by: anna, digest: '' });
  expect(hub.read(bert)).toMatchObject({ waiting: 0, counts: { routed: 6, received: 6 } });
});

/** Has an agent send numbers to a container in one step. `meanwhile` gets the inbox's name. Returns what the inbox lists. */
function stream(hub: Hub, numbers: number[], meanwhile: (inbox: string) => void): unknown[] {
  const bert = hub.register('bert');
  hub.read(bert);
  hub.ask(deployment('asker', { agentType: 'asker', source: 'simulated' }));
  const payload = toBytes(JSON.stringify({ send: numbers.map((task) => ({ to: { container: bert }, task })) }));
  hub.ask({ type: 'task', agent: 'asker', task: 'stream', payload, ttlMs: 10_000 });
  meanwhile(inboxOf(bert));
  while (hub.read(bert).waiting < numbers.length) hub.cluster.world.runFor(100);
  const { first } = hub.query(bert, { kind: 'waiting', limit: 1_000 });
  return first.map(({ message: { content } }) => 'payload' in content && content.payload);
}

const hundred = Array.from({ length: 100 }, (_, at) => at);

test('the messages of one sender share the rounds of replication of an inbox', () => {
  const hub = new Hub('hub pipeline', {});
  const rounds = new Set<number>();
  const listed = stream(hub, hundred, (inbox) =>
    hub.cluster.world.watch({
      queued(_node, effect) {
        if (effect.type !== 'send' || effect.message.type !== 'replicate') return;
        if (effect.message.body.agent === inbox) rounds.add(effect.message.body.round);
      },
    }),
  );
  expect(listed).toEqual(hundred);
  expect(rounds.size).toBeLessThan(hundred.length / 2);
});

test.each([1, 2, 3])('pipelined messages keep their order when frames are lost and a host dies, seed %i', (seed) => {
  const hub = new Hub(`hub pipeline ${seed}`, { network: { ...lossy, lossChance: 0.05, reorderChance: 0.2 } });
  const { cluster } = hub;
  const listed = stream(hub, hundred, (inbox) => {
    cluster.world.runFor(50);
    cluster.world.crash(cluster.hostOf(seed === 1 ? 'asker' : inbox));
  });
  expect(listed).toEqual(hundred);
});

test.each([
  { isAnswered: true, reply: { ok: true, result: 'done' } },
  { isAnswered: false, reply: { ok: false, error: { code: 'deadlineExceeded' } } },
])('an agent gets one reply although the acknowledgement of the inbox is lost, answered: $isAnswered', (expected) => {
  const hub = new Hub('hub one reply', {});
  const { cluster } = hub;
  const { world } = cluster;
  const bert = hub.register('bert');
  hub.read(bert);
  hub.ask(deployment('asker', { agentType: 'asker', source: 'simulated' }));
  const replies = () => JSON.parse(fromBytes(hub.ask({ type: 'state', agent: 'asker', ttlMs: 10_000 }).state));
  expect(replies()).toEqual([]);
  const lost = [[cluster.hostOf(inboxOf(bert)), cluster.hostOf('asker')]] as const;
  const send = [{ to: { container: bert }, task: 'work', reply: 1, ttlMs: 1_000 }];
  hub.ask({ type: 'task', agent: 'asker', task: 'ask', payload: toBytes(JSON.stringify({ send })), ttlMs: 10_000 });
  world.drop(lost, 'the acknowledgement is lost');
  world.runFor(200);
  world.heal();
  if (expected.isAnswered) hub.command(bert, { kind: 'answer', receipt: 1, content: { payload: 'done' } });
  world.runFor(5_000);
  expect(replies()).toMatchObject([{ reply: 1, ...expected.reply }]);
});

test('a reader that waits is answered when a message arrives, also on its next host', () => {
  const hub = new Hub('hub waits', {});
  const { world } = hub.cluster;
  const [anna, bert] = [hub.register('anna'), hub.register('bert')];
  hub.read(bert);
  const host = hub.cluster.hostOf(inboxOf(bert));
  const entry = world.nodes.find((node) => node !== host) ?? '';
  const question = JSON.stringify({ kind: 'waiting', limit: 1, waitMs: 60_000 });
  const wait = world.request(entry, { type: 'query', agent: inboxOf(bert), question, ttlMs: 60_000 });
  world.runFor(5_000);
  expect(wait.state).toBe('waiting');
  world.crash(host);
  hub.send(anna, bert, 1);
  world.runUntil(() => wait.outcome?.ok === true, 10_000, 'the end of the wait');
});

test('an inbox outlives its container by the longest TTL, and none is made for an unknown container', () => {
  const hub = new Hub('hub orphans', { nodes: 1 });
  const { world } = hub.cluster;
  const [anna, bert] = [hub.register('anna'), hub.register('bert')];
  const inboxes = () => hub.ask({ type: 'inboxes' }).inboxes.map(({ agent }) => agent);
  hub.send(anna, bert, 1);
  const subscribers = () => hub.ask({ type: 'agents', topic: 'news' }).map(({ id }) => id);
  hub.ask({ type: 'setTopics', agent: inboxOf(anna), topics: ['news'] });
  expect(subscribers()).toEqual([inboxOf(anna)]);
  hub.ask({ type: 'deregister', registrant: anna, owner: 'anna' });
  expect(subscribers()).toEqual([]);
  world.runFor(orphanKeptMs - 1_000);
  expect(inboxes()).toEqual([inboxOf(anna), inboxOf(bert)]);
  world.runFor(62_000);
  expect(inboxes()).toEqual([inboxOf(bert)]);
  const outcome = hub.cluster.ask(world.nodes[0] ?? '', { type: 'state', agent: inboxOf(anna), ttlMs: 10_000 });
  expect(outcome).toMatchObject({ error: { code: 'agentUnknown' } });
});

test("the inbox of a container that has left is kept until an agent's message in it has expired", () => {
  const hub = new Hub('hub orphan with a message', { nodes: 1 });
  const { world } = hub.cluster;
  const anna = hub.register('anna');
  hub.ask(deployment('asker', { agentType: 'asker', source: 'simulated' }));
  const send = [{ to: { container: anna }, task: 1, reply: 1, ttlMs: orphanKeptMs + 120_000 }];
  hub.ask({ type: 'task', agent: 'asker', task: 'ask', payload: toBytes(JSON.stringify({ send })), ttlMs: 5_000 });
  hub.query(anna, { kind: 'waiting', limit: 1, waitMs: 10_000 });
  hub.ask({ type: 'deregister', registrant: anna, owner: 'anna' });
  world.runFor(orphanKeptMs + 180_000);
  const { state } = hub.ask({ type: 'state', agent: 'asker', ttlMs: 5_000 });
  expect(JSON.parse(fromBytes(state))).toMatchObject([{ reply: 1, error: { code: 'deadlineExceeded' } }]);
  expect(hub.ask({ type: 'inboxes' }).inboxes).toEqual([]);
});

test("an agent's message that expires in an inbox is a dead letter of the agent, whose retry reaches the container", () => {
  const hub = new Hub('hub dead letter', { nodes: 1 });
  const { world } = hub.cluster;
  const anna = hub.register('anna');
  hub.ask(deployment('asker', { agentType: 'asker', source: 'simulated' }));
  const asked = { agent: 'asker', ttlMs: 5_000 };
  const message = { to: { container: anna }, ttlMs: 3_000 };
  const send = [
    { ...message, task: 'told' },
    { ...message, task: 'asked', reply: 1 },
  ];
  hub.ask({ type: 'task', ...asked, task: 'ask', payload: toBytes(JSON.stringify({ send })) });
  world.runFor(6_000);
  expect(hub.read(anna).counts).toMatchObject({ routed: 2, expired: 2 });
  const deadLetters = () => readMailPage(hub.ask({ type: 'mailbox', ...asked }).page).deadLetters;
  expect(deadLetters()).toMatchObject([{ task: 'told' }, { task: 'asked', reply: 1 }]);
  for (const { id } of deadLetters()) hub.ask({ type: 'task', ...asked, task: id, payload: noBytes, retry: 'wish' });
  world.runFor(1_000);
  const { first } = hub.query(anna, { kind: 'waiting', limit: 9 });
  expect(first.map(({ message }) => message.content)).toEqual([{ payload: 'told' }, { payload: 'asked' }]);
  for (const { receipt } of first) hub.command(anna, { kind: 'answer', receipt, content: { payload: 'yes' } });
  world.runFor(1_000);
  const heard = JSON.parse(fromBytes(hub.ask({ type: 'state', ...asked }).state));
  expect(heard).toMatchObject([{ error: { code: 'deadlineExceeded' } }, { reply: 1, result: 'yes' }]);
  expect(deadLetters()).toEqual([]);
});

test('an inbox is kept while its restore is not finished, and for the full time afterwards', () => {
  const old = new Hub('hub backup', { nodes: 1 });
  const [anna, bert] = [old.register('anna'), old.register('bert')];
  old.send(anna, bert, 1);
  old.cluster.world.runFor(2_000);
  const taken: Taken[] = [];
  takeBackup(old.cluster.world, 'n1', (one) => taken.push(one));
  old.cluster.world.runUntil(() => taken.length > 0, 30_000, 'the backup');
  if (!taken[0]?.ok) throw new Error(JSON.stringify(taken));
  const backup = backupOf(taken[0].backup);
  const { id } = backup.source;

  const cluster = new Cluster('hub restore', { nodes: 1 });
  const { world } = cluster;
  awaitSettled(world, [], settleWithinMs);
  // The checkpoints arrive, and the end of the restore comes much later.
  cluster.ask('n1', { type: 'restoreBegin', source: backup.source });
  const restorer = new Restorer(world, world.random.fork('restorer'));
  for (const declaration of declarationsOf(backup)) {
    const ends: unknown[] = [];
    const checkpointOf = (agent: string) => backup.checkpoints.get(agent)?.rows;
    restorer.agents(declaration, checkpointOf, (error) => ends.push(error));
    world.runUntil(() => ends.length > 0, 30_000, 'the checkpoints');
    expect(ends).toEqual([undefined]);
  }
  world.runFor(orphanKeptMs + 62_000);
  expect(cluster.ask('n1', { type: 'restoreEnd', id }).ok).toBe(true);
  expect(cluster.ask('n1', { type: 'restoreResume', id }).ok).toBe(true);
  const inboxes = () => cluster.ask('n1', { type: 'inboxes' });
  const both = { result: { inboxes: [{ agent: inboxOf(anna) }, { agent: inboxOf(bert) }] } };
  expect(inboxes()).toMatchObject(both);
  world.runFor(orphanKeptMs - 1_000);
  expect(inboxes()).toMatchObject(both);
  world.runFor(62_000);
  expect(inboxes()).toMatchObject({ result: { inboxes: [] } });
});

test('a call to a node is served at most once, although messages are lost or doubled and the node restarts', () => {
  const { cluster } = new Hub('hub calls', { network: { ...lossy, lossChance: 0.1, strayChance: 0.3 } });
  const { world } = cluster;
  const [entry = '', target = ''] = world.nodes;
  const served: string[] = [];
  world.watch({ did: (_node, effect) => void (effect.type === 'serveCall' && served.push(effect.call.url)) });
  const ask = (number: number) => {
    const call = { method: 'POST', url: `/${number}`, headers: {}, body: toBytes(`${number}`), address: '' } as const;
    return world.request(entry, { type: 'nodeCall', node: target, call, ttlMs: 5_000 });
  };
  const asked = Array.from({ length: 60 }, (_, number) => ask(number));
  world.runFor(1_000);
  const cutShort = ask(60);
  world.runUntil(() => served.includes('/60') || cutShort.state !== 'waiting', 10_000, 'the last call');
  world.crash(target);
  world.restart(target);
  world.runFor(6_000);
  expect(new Set(served).size).toBe(served.length);
  expect(cutShort.outcome).toMatchObject({ error: { code: 'outcomeUnknown' } });
  const answers = asked.map(({ outcome }) => outcome as Outcome<'nodeCall'>);
  for (const [number, answer] of answers.entries())
    if (answer.ok) expect(fromBytes(answer.result.body)).toBe(`${number}`);
  expect(new Set(answers.map(({ ok }) => ok))).toEqual(new Set([true, false]));
});

test('a message expires in time while its inbox always has tasks waiting', () => {
  const hub = new Hub('hub busy', { nodes: 1 });
  const { world } = hub.cluster;
  const [node = ''] = world.nodes;
  const anna = hub.register('anna');
  hub.read(anna);
  hub.ask(deployment('asker', { agentType: 'asker', source: 'simulated' }));
  const payload = toBytes(JSON.stringify({ send: [{ to: { container: 'anna' }, task: 1, reply: 1, ttlMs: 100 }] }));
  hub.ask({ type: 'task', agent: 'asker', task: 'ask', payload, ttlMs: 5_000 });
  let count = 0;
  const command = toBytes(JSON.stringify({ kind: 'answer', receipt: 0, content: { payload: 0 } }));
  const keepBusy = (): void => {
    const task = { agent: inboxOf(anna), task: commandTaskId(`busy-${count++}`), payload: command, ttlMs: 5_000 };
    world.request(node, { type: 'task', ...task }, () => world.timeline.after(0, keepBusy));
  };
  for (let client = 0; client < 200; client++) keepBusy();
  world.runFor(500);
  const { state } = hub.ask({ type: 'state', agent: 'asker', ttlMs: 5_000 });
  expect(JSON.parse(fromBytes(state))).toMatchObject([{ reply: 1, error: { code: 'deadlineExceeded' } }]);
});
