import { describe, expect, test } from 'vitest';
import { type AgentModule, defineAgent } from '../../node/host/agent-api/agent.ts';
import { AgentCrashed, AgentFailed, TaskRefused, testAgent } from '../../node/host/tested-agent.ts';

type Task = { add: number; large?: number; until?: 'cancelled' | 'never'; tell?: unknown[] };

const counter = defineAgent<{ total: number; epochs: number[] }, Task, number | string>({
  init: ({ epoch }) => ({ total: 0, epochs: [epoch] }),
  async handle(state, { add, large = 0, until, tell = [] }, { signal, progress, epoch }) {
    state.total += add;
    if (!state.epochs.includes(epoch)) state.epochs.push(epoch);
    if (add < 0) throw new RangeError('add must not be below 0');
    for (const one of tell) progress(one);
    if (until !== undefined) {
      await new Promise<void>((done) => signal.addEventListener('abort', () => until === 'cancelled' && done()));
    }
    return { state, result: large > 0 ? 'x'.repeat(large) : state.total };
  },
});

/** Its state is a map, stored as bytes. */
const map = (restore: AgentModule<Map<string, number>, string, number>['restore']) =>
  defineAgent<Map<string, number>, string, number>({
    init: () => new Map(),
    handle(state, name) {
      state.set(name, (state.get(name) ?? 0) + 1);
      return { state, result: state.size };
    },
    checkpoint: (state) => new TextEncoder().encode(JSON.stringify([...state])),
    ...(restore && { restore }),
  });

const entriesOf = (bytes: Uint8Array) => JSON.parse(new TextDecoder().decode(bytes)) as [string, number][];

describe('an agent in memory', () => {
  test('the agent answers a task with its result, its state and earlier progress', async () => {
    const agent = await testAgent(counter);
    expect(await agent.state()).toEqual({ total: 0, epochs: [1] });
    expect(await agent.task({ add: 2, tell: [1, { half: true }] })).toEqual({
      result: 2,
      state: { total: 2, epochs: [1] },
      progress: [1, { half: true }],
      send: [],
      timers: [],
    });
    expect(new TextDecoder().decode(agent.checkpoint)).toBe('{"total":2,"epochs":[1]}');
  });

  test('the agent knows its name, and continues from a given checkpoint', async () => {
    const checkpoint = new TextEncoder().encode('{"total":40,"epochs":[]}');
    const agent = await testAgent(counter, { checkpoint, agent: 'clicks', epoch: 9 });
    expect((await agent.task({ add: 2 })).state).toEqual({ total: 42, epochs: [9] });
  });

  test('the agent does one task at a time, in order', async () => {
    const agent = await testAgent(counter);
    const results = await Promise.all([1, 2, 3].map((add) => agent.task({ add })));
    expect(results.map(({ result }) => result)).toEqual([1, 3, 6]);
  });

  test('a refused task has the reason that its caller would get, and leaves the state unchanged', async () => {
    const agent = await testAgent(counter);
    await agent.task({ add: 5 });
    const refused = agent.task({ add: -1 });
    await expect(refused).rejects.toThrow(TaskRefused);
    await expect(refused).rejects.toThrow('add must not be below 0');
    await expect(refused, 'the place in the code').rejects.toMatchObject({ cause: { stack: expect.any(String) } });
    expect((await agent.task({ add: 1 })).result).toBe(6);
  });

  test('a result that no node could keep is refused, and the agent continues', async () => {
    const agent = await testAgent(counter);
    await expect(agent.task({ add: 1, large: 16 * 1024 * 1024 })).rejects.toThrow(/result is 16777218 bytes/);
    await expect(agent.task({ add: 1, tell: ['x'.repeat(16 * 1024 * 1024)] })).rejects.toThrow(
      /the task is 1\d+ bytes/,
    );
    expect((await agent.task({ add: 1 })).result).toBe(1);
    expect((await agent.task({ add: 1, large: 70_000 })).result).toHaveLength(70_000);
  });

  test('a crash during a task leaves no trace, and waiting tasks run on a new instance', async () => {
    const agent = await testAgent(counter);
    await agent.task({ add: 1 });
    const lost = agent.task({ add: 10, until: 'never' });
    const behind = agent.task({ add: 100 });
    const [outcome] = await Promise.allSettled([lost, agent.recover()]);
    expect(outcome).toMatchObject({ status: 'rejected', reason: expect.any(AgentCrashed) });
    expect((await behind).result).toBe(101);
  });

  test('a moved agent starts in a new epoch after its tasks', async () => {
    const agent = await testAgent(counter);
    const [first] = await Promise.all([agent.task({ add: 1 }), agent.move()]);
    expect(first.state.epochs).toEqual([1]);
    expect(agent.epoch).toBe(2);
    expect((await agent.task({ add: 1 })).state).toEqual({ total: 2, epochs: [1, 2] });
    await agent.recover();
    expect([agent.epoch, await agent.state()]).toEqual([2, { total: 2, epochs: [1, 2] }]);
  });

  test('a cancelled task is told', async () => {
    const agent = await testAgent(counter);
    const answer = agent.task({ add: 3, until: 'cancelled' });
    agent.cancel();
    expect((await answer).result).toBe(3);
  });

  test('a cancellation or a crash hits the task that it was requested for, even if others come before', async () => {
    const agent = await testAgent(counter);
    const moved = agent.move();
    const answer = agent.task({ add: 3, until: 'cancelled' });
    agent.cancel();
    expect((await answer).state).toEqual({ total: 3, epochs: [1, 2] });
    await moved;
    const lost = agent.task({ add: 1 });
    const [outcome] = await Promise.allSettled([lost, agent.recover()]);
    expect(outcome).toMatchObject({ reason: expect.any(AgentCrashed) });
    expect((await agent.task({ add: 1 })).result).toBe(4);
  });

  test('the agent may keep its state as bytes', async () => {
    const agent = await testAgent(map((bytes) => new Map(entriesOf(bytes))));
    await agent.task('a');
    await agent.task('a');
    await agent.recover();
    expect((await agent.task('b')).state).toEqual(
      new Map([
        ['a', 2],
        ['b', 1],
      ]),
    );
  });
});

test('messages and timers are returned with the result', async () => {
  const sender = defineAgent<null, string, null>({
    init: () => null,
    handle: (state, to) => ({
      state,
      result: null,
      send: [{ to, task: { credit: 5 } }],
      timers: [{ name: 'close', afterMs: 60_000, task: { close: true } }],
    }),
  });
  const agent = await testAgent(sender);
  const { send, timers } = await agent.task('ledger');
  expect(send).toEqual([{ to: 'ledger', task: { credit: 5 } }]);
  expect(timers).toEqual([{ name: 'close', afterMs: 60_000, task: { close: true } }]);
  await expect(agent.task('no name!')).rejects.toThrow(TaskRefused);
});

describe('an agent whose code is upgraded', () => {
  const total = defineAgent<{ total: number }, { add: number }, number>({
    init: () => ({ total: 0 }),
    handle: ({ total: before }, { add }) => ({ state: { total: before + add }, result: before + add }),
  });
  interface Cents {
    cents: number;
  }
  const cents = (more: Partial<AgentModule<Cents, { add: number }, number>>) =>
    defineAgent<Cents, { add: number }, number>({
      init: () => ({ cents: 0 }),
      handle: (state, { add }) => ({ state: { cents: state.cents + add * 100 }, result: state.cents / 100 + add }),
      migrate: ({ total: before }: { total: number }) => ({ cents: before * 100 }),
      ...more,
    });

  test('the upgraded agent continues from the old state in a new epoch, and could return', async () => {
    const before = await testAgent(total);
    await before.task({ add: 4 });
    const seen: unknown[] = [];
    const after = await before.upgrade(
      cents({
        rollback(state, versions) {
          seen.push(state, versions);
          return { total: state.cents / 100 };
        },
      }),
    );
    expect([await after.state(), after.epoch]).toEqual([{ cents: 400 }, 2]);
    expect(seen).toEqual([{ cents: 400 }, { from: 2, to: 1 }]);
    expect((await after.task({ add: 1 })).result).toBe(5);
    await after.recover();
    expect(await after.state()).toEqual({ cents: 500 });
  });

  test('an upgrade fails for the same reasons as a rollout', async () => {
    const before = await testAgent(total);
    const throwing = (): never => {
      throw new Error('not that');
    };
    await expect(before.upgrade(cents({ migrate: throwing }))).rejects.toThrow(
      'its state cannot be migrated: not that',
    );
    await expect(before.upgrade(cents({ rollback: throwing }))).rejects.toThrow('there is no way back: not that');
    await expect(before.upgrade(cents({ rollback: () => () => {} }))).rejects.toThrow(
      /no way back: .* is not plain JSON/,
    );
    // The agent continues with its present version.
    expect((await before.task({ add: 1 })).result).toBe(1);
  });

  test('an upgrade passes bytes if the agent keeps bytes', async () => {
    const before = await testAgent(map((bytes) => new Map(entriesOf(bytes))));
    await before.task('a');
    const after = await before.upgrade(
      defineAgent<{ names: string[] }, string, number>({
        init: () => ({ names: [] }),
        handle: (state) => ({ state, result: state.names.length }),
        checkpoint: (state) => new TextEncoder().encode(state.names.join()),
        restore: (bytes) => ({ names: new TextDecoder().decode(bytes).split(',') }),
        migrate: (bytes: Uint8Array) => ({ names: entriesOf(bytes).map(([name]) => name) }),
        rollback: ({ names }) => new TextEncoder().encode(JSON.stringify(names.map((name) => [name, 1]))),
      }),
    );
    expect(await after.state()).toEqual({ names: ['a'] });
  });
});

describe('a branch of an agent in memory', () => {
  const orders = defineAgent<{ total: number; by: string[] }, number, number>({
    init: () => ({ total: 0, by: [] }),
    handle(state, add, { taskId }) {
      state.total += add;
      state.by.push(taskId);
      return { state, result: state.total };
    },
    merge(base, ours, theirs, { both, branch }) {
      if (theirs.total > 100) throw new RangeError('too much');
      const theirOwn = theirs.by.slice(base.by.length).filter((id) => !both.includes(id));
      return { total: ours.total + theirs.total - base.total - 7 * both.length, by: [...ours.by, ...theirOwn, branch] };
    },
  });

  test('a branch continues from the split, and is merged with the ids of common tasks', async () => {
    const agent = await testAgent(orders);
    await agent.task(1);
    const branch = await agent.branch();
    await Promise.all([agent.task(10), agent.task(7, { id: 'same' }), branch.task(20), branch.task(7, { id: 'same' })]);
    const by = ['task-1', 'task-2', 'same', 'branch-1-task-1', 'branch-1'];
    expect(await agent.merge(branch)).toEqual({ total: 38, by });
    expect((await agent.task(1)).result).toBe(39);
  });

  test('a merge is refused where a cluster would keep a fork', async () => {
    const agent = await testAgent(orders);
    const branch = await agent.branch();
    await Promise.all([agent.task(1), branch.task(101)]);
    await expect(agent.merge(branch)).rejects.toThrow(new TaskRefused('too much'));
    expect(await agent.state()).toEqual({ total: 1, by: ['task-1'] });
    const upgraded = await agent.upgrade(orders);
    await expect(upgraded.merge(branch)).rejects.toThrow(/another version/);
    await expect(agent.merge(agent)).rejects.toThrow('merge takes what branch() gave');
  });

  test('no merge function is needed if only one side did tasks', async () => {
    const agent = await testAgent(counter);
    const idle = await agent.branch();
    const busy = await agent.branch();
    const inner = await busy.branch();
    await inner.task({ add: 2 });
    expect(await busy.merge(inner)).toMatchObject({ total: 2 });
    expect(await agent.merge(busy)).toMatchObject({ total: 2 });
    expect((await agent.task({ add: 1 })).result).toBe(3);
    expect(await agent.merge(idle)).toMatchObject({ total: 3 });
    await idle.task({ add: 1 });
    await expect(agent.merge(idle)).rejects.toThrow(/no merge function/);
  });
});

describe('mistakes that the test kit reports', () => {
  test('a checkpoint that forgets something is reported', async () => {
    const agent = await testAgent(map((bytes) => new Map(entriesOf(bytes).slice(0, 1))));
    await agent.task('a');
    const failed = agent.task('b');
    await expect(failed).rejects.toThrow(AgentFailed);
    await expect(failed).rejects.toThrow(/changes when it is restored: .*\["b",1\].* became .*\["a",1\]/);
  });

  test('an agent that cannot start or be restored is reported', async () => {
    const noDesk = { ...counter, init: () => Promise.reject(new Error('no desk')) };
    await expect(testAgent(noDesk)).rejects.toThrow('init failed: no desk');
    const lost = map(() => {
      throw new Error('what was it');
    });
    await expect(testAgent(lost)).rejects.toThrow('its state cannot be restored: what was it');
  });
});
