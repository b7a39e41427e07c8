import { describe, expect, test } from 'vitest';
import type { Event } from '../../../../node/kernel/interface/event.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { Cluster, deployment } from '../../cluster.ts';

/** Sends the messages that a task names, never ends the task "hang", and crashes in the task "crash". */
const sender: Program = {
  start: (_context, state = toBytes('null')) => ({
    state,
    hangs: (payload) => fromBytes(payload) === '"hang"',
    handle(payload) {
      if (fromBytes(payload) === '"crash"') throw new Error('it crashed');
      const outputs = fromBytes(payload).startsWith('{"send"') ? payload : undefined;
      return { ok: true, value: toBytes('null'), state, outputs };
    },
  }),
};

const agent = 'team-2';
const { type: _, name: __, count: ___, ...spec } = deployment('', { agentType: 'sender', source: 'simulated' });
const team = { type: 'setGroup', ...spec, group: 'team', replicas: 2 } as const;

/** A group of two senders, and the agent `nowhere`, which no node can run, so that messages to it stay undelivered. */
class Scene {
  readonly cluster: Cluster;
  /** Drops the events for which it returns true. */
  isLost: (event: Event, node: string) => boolean = () => false;
  #tasks = 0;

  constructor(seed: string, settings = {}) {
    this.cluster = new Cluster(seed, { nodes: 5, settings }, { agents: 1, clients: 0 }, { sender });
    this.cluster.loseEvents((event, node) => this.isLost(event, node));
    this.cluster.begin();
    this.ask(team);
    this.ask({ ...team, group: 'nowhere', replicas: 1, capabilities: ['missing'] });
    this.world.runFor(1_000);
  }

  get world() {
    return this.cluster.world;
  }

  get exists(): boolean {
    return this.cluster.simulation.ledger.agents.has(agent);
  }

  /** A node that neither leads nor runs the agent. */
  get bystander(): string {
    const busy = [this.cluster.leader, this.cluster.hostOf(agent)];
    return this.world.running.find((node) => !busy.includes(node)) ?? '';
  }

  ask(operation: Operation): Outcome {
    return this.cluster.ask(this.cluster.leader, operation);
  }

  task(payload: unknown): Operation {
    return { type: 'task', agent, task: `t${++this.#tasks}`, payload: toBytes(JSON.stringify(payload)), ttlMs: 20_000 };
  }

  sendToNowhere(): void {
    this.ask(this.task({ send: [{ to: 'nowhere-1', task: 1 }] }));
  }

  /** Sends a deletion, and runs until the log has closed the agent. */
  beginDeletion(entry: string) {
    let isClosed = false;
    this.world.watch({ reported: (_node, { kind }) => void (isClosed ||= kind === 'deletionBegun') });
    const asked = this.world.request(entry, { type: 'delete', agent });
    this.world.runUntil(() => isClosed, 5_000, 'the closure');
    return asked;
  }
}

const refusal = (lost: string) => ({ error: { code: 'workUnfinished', details: { lost } } });

describe('the guard of deletions', () => {
  test.each<Extract<Operation, { type: 'delete' | 'setGroup' | 'scaleGroup' | 'deleteGroup' }>>([
    { type: 'delete', agent },
    { type: 'scaleGroup', group: 'team', replicas: 1 },
    { ...team, replicas: 1 },
    { type: 'deleteGroup', group: 'team' },
    { type: 'delete', agent: 'team-1', along: [agent] },
  ])('refuses $type while a message is undelivered, unless it is forced', (operation) => {
    const scene = new Scene('paths');
    scene.sendToNowhere();
    expect(scene.ask(operation)).toMatchObject(refusal('1 undelivered message'));
    expect(scene.ask({ type: 'group', group: 'team', consistency: 'leader' })).toMatchObject({
      result: { replicas: 2, active: 2 },
    });
    expect(scene.ask(scene.task(1)).ok).toBe(true);
    expect(scene.ask({ ...operation, force: true }).ok).toBe(true);
  });

  test('lets a message on its way arrive, and then deletes without a question', () => {
    const scene = new Scene('drain');
    const arrived: string[] = [];
    scene.world.watch({ began: (_node, receiver) => void arrived.push(receiver) });
    scene.ask(scene.task({ send: [{ to: 'team-1', task: 1 }] }));
    expect(scene.ask({ type: 'scaleGroup', group: 'team', replicas: 1 }).ok).toBe(true);
    scene.world.runUntil(() => !scene.exists, 1_000, 'the deletion');
    expect(arrived).toContain('team-1');
  });

  test('decides within a short timeout of requests', () => {
    const scene = new Scene('short', { operationTimeoutMs: 2_000 });
    scene.sendToNowhere();
    expect(scene.ask({ type: 'delete', agent })).toMatchObject(refusal('1 undelivered message'));
  });

  test('names a task that is still running', () => {
    const scene = new Scene('running');
    scene.world.request(scene.bystander, scene.task('hang'));
    scene.world.runFor(100);
    expect(scene.ask({ type: 'delete', agent })).toMatchObject(refusal('1 unfinished task'));
  });

  test('names a dead-lettered task until an operator has cancelled it', () => {
    const scene = new Scene('dead letter');
    expect(scene.ask(scene.task('crash'))).toMatchObject({ error: { code: 'taskSetAside' } });
    expect(scene.ask(scene.task(1)).ok).toBe(true);
    expect(scene.ask({ type: 'delete', agent })).toMatchObject(refusal('1 unfinished task'));
    expect(scene.ask({ type: 'taskCancel', agent, task: 't1', ttlMs: 5_000 }).ok).toBe(true);
    expect(scene.ask({ type: 'delete', agent }).ok).toBe(true);
  });

  test('asks a host once, even if the question overtakes the closure', () => {
    const scene = new Scene('overtaken');
    const { world, cluster } = scene;
    const host = scene.bystander;
    scene.ask(deployment('late', { constraints: { affinities: [on(host)] } }));
    world.runFor(500);
    let questions = 0;
    scene.isLost = (event, node) => {
      if (node !== host || event.type !== 'message') return false;
      if (event.message.type === 'forward') questions += 1;
      return event.message.type === 'appendRequest' && questions === 0;
    };
    expect(cluster.ask(cluster.leader, { type: 'delete', agent: 'late' }).ok).toBe(true);
    expect(questions).toBe(1);
  });

  test('admits no task between the report and the deletion', () => {
    const scene = new Scene('race');
    const { world, bystander } = scene;
    const host = scene.cluster.hostOf(agent);
    const deletion = world.request(bystander, { type: 'delete', agent });
    // Each of these would leave a message behind. One that is acknowledged has to stop the deletion.
    const tasks = [];
    world.runUntil(
      () => world.reports.get(host)?.some(({ kind }) => kind === 'deletionBegun') === true,
      1_000,
      'closure',
    );
    while (scene.exists && deletion.state === 'waiting') {
      tasks.push(world.request(host, scene.task({ send: [{ to: 'nowhere-1', task: 1 }] })));
      world.runFor(0.2);
    }
    world.runFor(2_000);
    expect(deletion.outcome?.ok).toBe(true);
    expect(tasks.length).toBeGreaterThan(0);
    expect(tasks.filter(({ outcome }) => outcome?.ok)).toEqual([]);
  });

  test('takes the report of the next host if the host dies', () => {
    const scene = new Scene('host');
    scene.sendToNowhere();
    const host = scene.cluster.hostOf(agent);
    const deletion = scene.beginDeletion(scene.bystander);
    scene.world.crash(host, 'noticed');
    scene.world.runUntil(() => deletion.state !== 'waiting', 20_000, 'the answer');
    expect(deletion.outcome).toMatchObject(refusal('1 undelivered message'));
  });

  test('leaves no agent closed if the leader and the client die', () => {
    const scene = new Scene('leader');
    scene.sendToNowhere();
    const { world, cluster } = scene;
    const { leader } = cluster;
    const entry = scene.bystander;
    scene.beginDeletion(leader);
    world.crash(leader, 'noticed');
    expect(cluster.ask(entry, scene.task(1)).ok).toBe(true);
  });

  test('counts a host that cannot report as a loss, and an agent that never ran as none', () => {
    const scene = new Scene('silent');
    scene.ask(deployment('lone', { holders: 1, constraints: { affinities: [on(scene.bystander)] } }));
    scene.world.runFor(500);
    scene.world.crash(scene.cluster.hostOf('lone'), 'noticed');
    const lost = 'the unknown work of lone, which did not answer';
    expect(scene.ask({ type: 'delete', agent: 'lone' })).toMatchObject(refusal(lost));
    expect(scene.ask({ type: 'delete', agent: 'lone', force: true }).ok).toBe(true);
    expect(scene.ask({ type: 'unfinishedWork', agent: 'nowhere-1', ttlMs: 1_000 }).ok).toBe(true);
    expect(scene.ask({ type: 'deleteGroup', group: 'nowhere' }).ok).toBe(true);
  });

  test('keeps an agent that joined the group during the review, until it is reviewed as well', () => {
    const scene = new Scene('grown');
    const { world, cluster } = scene;
    // The review of team-2 takes as long as its message does, which expires.
    scene.ask(scene.task({ send: [{ to: 'nowhere-1', task: 1, ttlMs: 1_500 }] }));
    const deletion = world.request(cluster.leader, { type: 'deleteGroup', group: 'team' });
    world.runFor(100);
    scene.ask({ type: 'scaleGroup', group: 'team', replicas: 3 });
    world.runUntil(() => cluster.simulation.ledger.agents.has('team-3'), 1_000, 'the third agent');
    expect(
      scene.ask({ ...scene.task({ send: [{ to: 'nowhere-1', task: 1 }] }), agent: 'team-3' } as Operation).ok,
    ).toBe(true);
    world.runUntil(() => deletion.state !== 'waiting', 20_000, 'the answer');
    expect(deletion.outcome).toMatchObject(refusal('1 undelivered message'));
  });
});

const on = (to: string) => ({ kind: 'node' as const, to, weight: 100, required: true });
