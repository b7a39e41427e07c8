import { describe, expect, test } from 'vitest';
import type { Assignment } from '../../../node/agents/hosting/assignment.ts';
import { Instance } from '../../../node/agents/hosting/instance.ts';
import { spaces } from '../../../node/agents/model/row-spaces.ts';
import { changeBetween } from '../../../node/agents/model/state-change.ts';
import { kindOf } from '../../../node/agents/model/task.ts';
import type { ReplicaStore } from '../../../node/agents/replication/replica-store.ts';
import { ResultTable } from '../../../node/agents/tasks/result-table.ts';
import { type Context } from '../../../node/kernel/interface/context.ts';
import type { Effect, EffectOf } from '../../../node/kernel/interface/effect.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { MessageOf, NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { nodeContext } from '../../kernel/node-context.ts';
import { emptyReplicas, instanceEvents, seed } from './instance-parts.ts';

const bytes = (value: unknown): Uint8Array => toBytes(JSON.stringify(value));

/** An instance on n1 with real replicas on other nodes, whose messages arrive when `settle` is called. */
class Stage {
  readonly answers: { task: string; value: string; refusal: string }[] = [];
  readonly copied: number[] = [];
  readonly given: string[] = [];
  /** All effects of n1, in order. */
  readonly wanted: Effect[] = [];
  readonly #nodes = new Map<NodeId, { context: Context; replicaStore: ReplicaStore }>();
  /** Disconnected replicas. */
  readonly deaf = new Set<NodeId>();
  readonly instance: Instance;
  total = 0;

  readonly first: Assignment;

  constructor(first: Assignment = assignment()) {
    this.first = first;
    const { context, replicaStore } = this.node('n1');
    const events = instanceEvents({
      copied: (_agent, epoch) => void this.copied.push(epoch),
      relinquish: (_agent, _epoch, reason) => void this.given.push(reason),
      answer: ({ task }, { value, refusal }) =>
        void this.answers.push({ task, value: fromBytes(value), refusal: refusal ?? '' }),
    });
    this.instance = new Instance(context, replicaStore, first, events);
  }

  node(id: NodeId) {
    let known = this.#nodes.get(id);
    if (known === undefined) {
      const context = nodeContext({ self: id, start: id });
      known = { context, replicaStore: emptyReplicas(context) };
      this.#nodes.set(id, known);
    }
    return known;
  }

  /** Completes writes and delivers messages until none is left. */
  settle(): void {
    for (let isQuiet = false; !isQuiet;) {
      isQuiet = true;
      for (const [id, { context }] of this.#nodes) {
        context.out.runCompletions();
        for (const effect of context.out.take()) {
          isQuiet = false;
          if (id === 'n1') this.wanted.push(effect);
          if (effect.type === 'persist') context.out.persisted(effect.id);
          if (effect.type === 'send' && !this.deaf.has(effect.to)) this.#deliver(id, effect);
        }
      }
    }
  }

  #deliver(from: NodeId, { to, message }: EffectOf<'send'>): void {
    const { replicaStore, context } = this.node(to);
    const { instance } = this;
    const back = (answer: MessageOf<'replicated'>) =>
      context.out.sendUrgent(from, { type: 'replicated', body: answer });
    if (message.type === 'replicate') replicaStore.replicate(message.body, back);
    if (message.type === 'seal') {
      const { agent, epoch, has } = message.body;
      replicaStore.seal(agent, epoch, has, (sealed) => context.out.sendUrgent(from, { type: 'sealed', body: sealed }));
    }
    if (message.type === 'confirm')
      context.out.sendUrgent(from, { type: 'confirmed', body: replicaStore.confirm(message.body) });
    if (message.type === 'confirmed') instance.onConfirmed(from, message.body);
    if (message.type === 'replicated') instance.onReplicated(from, message.body);
    if (message.type === 'sealed') instance.recovery?.onSealed(from, message.body);
  }

  /** The new agent answers, in its first epoch. */
  begin(): this {
    this.instance.begin();
    this.settle();
    this.instance.onStarted(bytes(0));
    this.settle();
    this.activate();
    return this;
  }

  activate(): void {
    const { epoch } = this.instance.assignment;
    if (!this.copied.includes(epoch)) throw new Error(`epoch ${epoch} is not copied`);
    this.instance.onActive();
    this.settle();
  }

  submit(task: string): void {
    const rest = { key: '', retry: '', progress: false, kind: kindOf('t'), priority: 5, deadlineMs: 1e9, origin: 'n1' };
    this.instance.submit({ task, payload: bytes(1), ...rest });
    this.settle();
  }

  /** The code completes a task. */
  run(task: string): void {
    const before = bytes(this.total);
    this.total += 1;
    const update = changeBetween(before, bytes(this.total));
    this.instance.onRan({ task, ok: true, value: bytes(this.total), update, outputs: undefined });
  }

  kinds(...types: Effect['type'][]): string[] {
    const of = this.wanted.filter(({ type }) => types.includes(type));
    return of.map((effect) => ('epoch' in effect ? `${effect.type} ${effect.epoch}` : effect.type));
  }

  /** The receivers of an epoch's state, and the step that each message continues. */
  sent(epoch: number): string[] {
    return this.wanted.flatMap((effect) => {
      if (effect.type !== 'send' || effect.message.type !== 'replicate' || effect.message.body.epoch !== epoch)
        return [];
      const previous = effect.message.body.entries[0]?.previous;
      return [`${effect.to} ${previous === undefined ? 'all' : `since ${previous.sequence}`}`];
    });
  }

  /** The agent's state on a replica. */
  kept(id: NodeId) {
    const { epoch = 0, sequence = 0 } = this.node(id).replicaStore.stepOf('a') ?? {};
    return { epoch, sequence };
  }
}

function assignment(of: Partial<Assignment> = {}): Assignment {
  const fixed = { agent: 'a', agentType: 't', source: 's', created: 1, planned: false };
  return { ...fixed, epoch: 3, holders: ['n1', 'n2', 'n3'], previousReplicas: undefined, ...of };
}

const next = (of: Partial<Assignment> = {}): Assignment =>
  assignment({ epoch: 5, holders: ['n1', 'n2', 'n4'], previousReplicas: ['n1', 'n2', 'n3'], ...of });

const runtime = ['startAgent', 'stopAgent', 'renewAgent', 'runTask'] as const;

describe('an agent whose replicas change', () => {
  test('running code continues in the new epoch, and its tasks begin in that epoch', () => {
    const stage = new Stage().begin();
    stage.submit('t1');
    stage.run('t1');
    stage.settle();
    expect(stage.instance.changeReplicas(next())).toBe(true);
    stage.submit('t2');
    expect(stage.answers.map(({ task }) => task)).toEqual(['t1']);
    stage.settle();
    stage.activate();
    expect(stage.kinds(...runtime)).toEqual(['startAgent 3', 'runTask 3', 'renewAgent 5', 'runTask 5']);
    stage.run('t2');
    stage.settle();
    expect(stage.answers.map(({ task, value }) => `${task} ${value}`)).toEqual(['t1 1', 't2 2']);
    expect(stage.kept('n4')).toEqual({ epoch: 5, sequence: 2 });
    stage.instance.end();
    stage.settle();
    expect(stage.kinds('stopAgent')).toEqual(['stopAgent 5']);
  });

  test('a replica that stays gets only what it lacks', () => {
    const stage = new Stage().begin();
    stage.submit('t1');
    stage.run('t1');
    stage.settle();
    stage.deaf.add('n2');
    stage.submit('t2');
    stage.run('t2');
    stage.settle();
    stage.deaf.delete('n2');
    stage.instance.changeReplicas(next());
    stage.settle();
    expect(stage.sent(5)).toContain('n2 since 1');
    expect(stage.sent(5).at(-1)).toBe('n4 all');
  });

  test('a replica that does not answer gets the same step again, never the whole state', () => {
    const stage = new Stage().begin();
    stage.submit('t1');
    stage.run('t1');
    stage.settle();
    const before = stage.sent(3).length;
    stage.deaf.add('n2');
    for (const task of ['t2', 't3']) {
      stage.submit(task);
      stage.run(task);
      stage.settle();
      stage.node('n1').context.nowMs += defaultSettings.holderRetryMs;
      stage.instance.tick();
      stage.settle();
    }
    const toDeaf = stage
      .sent(3)
      .slice(before)
      .filter((text) => text.startsWith('n2'));
    expect(toDeaf.length).toBeGreaterThan(2);
    expect(new Set(toDeaf)).toEqual(new Set(['n2 since 1']));
    stage.deaf.delete('n2');
    stage.node('n1').context.nowMs += defaultSettings.holderRetryMs;
    stage.instance.tick();
    stage.settle();
    expect(stage.kept('n2')).toEqual({ epoch: 3, sequence: 3 });
  });

  test('the running task continues, and its result belongs to the new epoch', () => {
    const stage = new Stage().begin();
    stage.submit('t1');
    stage.instance.changeReplicas(next());
    stage.settle();
    stage.activate();
    expect(stage.answers).toEqual([]);
    expect(stage.instance.runner.isOf(3)).toBe(true);
    stage.run('t1');
    stage.settle();
    expect(stage.answers).toEqual([{ task: 't1', value: '1', refusal: '' }]);
    expect(stage.kinds('runTask')).toEqual(['runTask 3']);
    expect(stage.kept('n2')).toEqual({ epoch: 5, sequence: 1 });
  });

  test('a task that ends between the seal and the new epoch is acknowledged only in the active epoch', () => {
    const stage = new Stage().begin();
    stage.submit('t1');
    stage.deaf.add('n2').add('n3');
    stage.instance.changeReplicas(next());
    stage.settle();
    stage.run('t1');
    stage.settle();
    expect(stage.kept('n1')).toEqual({ epoch: 3, sequence: 0 });
    stage.deaf.clear();
    stage.node('n1').context.nowMs += defaultSettings.holderRetryMs;
    stage.instance.tick();
    stage.settle();
    expect(stage.kept('n4')).toEqual({ epoch: 5, sequence: 1 });
    expect(stage.answers).toEqual([]);
    stage.activate();
    expect(stage.answers).toEqual([{ task: 't1', value: '1', refusal: '' }]);
  });

  test('the instance and replicas of the older epoch ignore each other', () => {
    const stage = new Stage().begin();
    stage.submit('t1');
    stage.submit('t2');
    // Its own disk and the others confirm the first step after the next epoch has begun, while the second is still
    // unsent.
    stage.run('t1');
    stage.run('t2');
    stage.instance.changeReplicas(next());
    stage.settle();
    stage.activate();
    expect(stage.instance.hasEnded).toBe(false);
    expect(stage.answers.map(({ task, value }) => `${task} ${value}`)).toEqual(['t1 1', 't2 2']);
  });

  test('a repeated task is answered in the new epoch, although others waited for a confirmation of the old one', () => {
    const stage = new Stage().begin();
    for (const task of ['t1', 't2', 't3']) {
      stage.submit(task);
      stage.run(task);
      stage.settle();
    }
    // The confirmation for t1 gets no answer, and that for t2 begins when it fails.
    stage.deaf.add('n2').add('n3');
    stage.submit('t1');
    stage.submit('t2');
    stage.deaf.clear();
    stage.instance.changeReplicas(next());
    stage.settle();
    stage.activate();
    stage.answers.length = 0;
    stage.submit('t3');
    expect(stage.answers).toEqual([{ task: 't3', value: '3', refusal: '' }]);
  });

  test('a second change of replicas before the end of the first continues from the newest epoch', () => {
    const stage = new Stage().begin();
    stage.submit('t1');
    stage.instance.changeReplicas(next());
    expect(stage.instance.changeReplicas(next({ epoch: 6, holders: ['n1', 'n4', 'n5'] }))).toBe(true);
    stage.settle();
    expect(stage.instance.changeReplicas(next({ epoch: 8, holders: ['n1', 'n3', 'n5'] }))).toBe(true);
    stage.run('t1');
    stage.settle();
    stage.activate();
    expect(stage.kinds(...runtime)).toEqual(['startAgent 3', 'runTask 3', 'renewAgent 6', 'renewAgent 8']);
    expect(stage.copied).not.toContain(5);
    expect(stage.answers).toEqual([{ task: 't1', value: '1', refusal: '' }]);
  });

  test("the agent restarts from the replicas' state if a later epoch wrote elsewhere", () => {
    const stage = new Stage().begin();
    stage.submit('t1');
    // n3 was the host in epoch 4, which this node did not learn.
    for (const id of ['n2', 'n3']) {
      const { context, replicaStore } = stage.node(id);
      seed(replicaStore, { epoch: 4, sequence: 1 }, (rows) => {
        rows.put(spaces.state, bytes(1));
        new ResultTable(context, rows).add({ task: 't1', ok: true, value: bytes(1), sequence: 1, valueDropped: false });
      });
    }
    stage.settle();
    expect(stage.instance.changeReplicas(next())).toBe(true);
    stage.submit('t2');
    stage.settle();
    expect(stage.kinds(...runtime)).toEqual(['startAgent 3', 'runTask 3', 'stopAgent 3', 'startAgent 5']);
    // The former instance is silent.
    expect(stage.instance.runner.isOf(3)).toBe(false);
    stage.instance.onStarted(bytes(0));
    stage.settle();
    stage.activate();
    // The task was done in epoch 4 and is not repeated.
    expect(stage.answers).toEqual([{ task: 't1', value: '1', refusal: '' }]);
  });

  /** The host is at step 2 when it seals n3, which has another history of the same epoch, up to `sequence`. */
  function withStrayReplica(sequence: number): Stage {
    const stage = new Stage().begin();
    stage.submit('t1');
    stage.run('t1');
    stage.settle();
    stage.submit('t2');
    stage.run('t2');
    stage.deaf.add('n2').add('n3');
    stage.settle();
    const wrong = emptyReplicas(stage.node('n3').context);
    Object.assign(stage.node('n3'), { replicaStore: wrong });
    seed(wrong, { epoch: 3, sequence }, (rows) => rows.put(spaces.state, bytes('another')));
    stage.settle();
    stage.deaf.delete('n3');
    stage.instance.changeReplicas(next({ holders: ['n1', 'n3', 'n4'] }));
    stage.settle();
    return stage;
  }

  test('the agent restarts if a replica has a step unknown to the host', () => {
    const stage = withStrayReplica(7);
    expect(stage.kinds('renewAgent')).toEqual([]);
    expect(stage.kinds('startAgent').at(-1)).toBe('startAgent 5');
  });

  test.each([1, 2])("a replica with other rows at the host's step %i gets the host's", (sequence) => {
    const stage = withStrayReplica(sequence);
    expect(stage.kinds('renewAgent')).toEqual(['renewAgent 5']);
    expect(stage.kept('n3')).toEqual({ epoch: 5, sequence: 2 });
    expect(stage.node('n3').replicaStore.get('a')?.get(spaces.state)).toEqual(bytes(2));
  });

  test('the agent restarts and repeats its task if the code ends before the replicas are sealed', () => {
    const stage = new Stage().begin();
    stage.submit('t1');
    stage.instance.changeReplicas(next());
    stage.instance.onFailed('it crashed');
    expect(stage.kinds('startAgent')).toEqual(['startAgent 3']);
    stage.settle();
    expect(stage.kinds(...runtime)).toEqual(['startAgent 3', 'runTask 3', 'startAgent 5']);
    stage.instance.onStarted(bytes(0));
    stage.settle();
    stage.activate();
    expect(stage.kinds('runTask')).toEqual(['runTask 3', 'runTask 5']);
    stage.run('t1');
    stage.settle();
    expect(stage.answers).toEqual([{ task: 't1', value: '1', refusal: '' }]);
  });

  test('another instance takes over if the running one cannot continue', () => {
    const other = next({ version: 2 });
    expect(new Stage().begin().instance.changeReplicas(other)).toBe(false);
    expect(new Stage().begin().instance.changeReplicas(next({ source: 'other' }))).toBe(false);
    expect(new Stage().begin().instance.changeReplicas(next({ created: 4 }))).toBe(false);
    const starting = new Stage();
    starting.instance.begin();
    expect(starting.instance.changeReplicas(next())).toBe(false);
    const failed = new Stage().begin();
    failed.instance.onFailed('it crashed');
    expect(failed.instance.changeReplicas(next())).toBe(false);
    const suspended = new Stage().begin();
    suspended.instance.suspend();
    expect(suspended.instance.changeReplicas(next())).toBe(false);
  });
});

test('an instance that has ended does not send the offers that it had deferred', () => {
  const stage = new Stage();
  stage.instance.begin();
  stage.instance.onStarted(new Uint8Array(defaultSettings.stateChunkBytes + 1));
  stage.instance.end();
  const { context, replicaStore } = stage.node('n1');
  // The local replica answers meanwhile, which must not lead to new offers either.
  for (let turn = 0; turn < 3; turn++) {
    context.nowMs += 1;
    replicaStore.tick();
    stage.settle();
  }
  expect(stage.wanted.flatMap((effect) => (effect.type === 'send' ? [effect.message.type] : []))).toEqual([]);
});
