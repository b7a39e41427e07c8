import { describe, expect, test } from 'vitest';
import type { Effect } from '../../../node/kernel/interface/effect.ts';
import { stateAfter } from '../../state-after.ts';
import { jsonProgram } from '../json-program.ts';
import { scriptedWorld, typesAt } from '../scripted-node.ts';

const bytes = (text: string) => new TextEncoder().encode(text);

describe('agents of a world', () => {
  const add = jsonProgram(0, (state, payload) => {
    if (payload === 'fail') throw new Error('not that');
    return { state: state + Number(payload), value: 'added' };
  });
  const start: Effect = { type: 'startAgent', agent: 'a', agentType: 'add', epoch: 4, source: '', state: bytes('10') };
  const run = (task: string, payload: string, deadlineMs = 1e9): Effect => ({
    type: 'runTask',
    agent: 'a',
    epoch: 4,
    task,
    deadlineMs,
    payload: bytes(payload),
  });

  test('an instance starts from its checkpoint and runs its tasks one after the other', () => {
    const { world, seen } = scriptedWorld(
      (event, _at, init) => {
        if (event.type === 'agentStarted') return [run('t1', '5'), run('t2', '"fail"'), run('t3', '1')];
        return event.type === 'wake' && init.id === 'n1' ? [start] : [];
      },
      { programs: { add } },
    );
    world.run(500);
    expect(world.instances()).toEqual([{ node: 'n1', agent: 'a', epoch: 4 }]);
    const decoder = new TextDecoder();
    let state: Uint8Array = bytes('10');
    const said = seen.flatMap(({ event }) => {
      if (event.type === 'agentStarted') return [`started ${decoder.decode(event.state)}`];
      if (event.type !== 'taskRan') return [];
      state = stateAfter(state, event.state);
      return [`${event.task} ${event.ok} ${decoder.decode(event.value)} ${decoder.decode(state)}`];
    });
    expect(said).toEqual([
      'started 10',
      't1 true "added" 15',
      't2 false {"reason":"not that"} 15',
      't3 true "added" 16',
    ]);
  });

  test('the result of a task sometimes passes the return of an expired task before it', () => {
    const pairs = Array.from({ length: 20 }, (_, at) => [run(`late${at}`, '1', 0), run(`t${at}`, '1')]);
    const { world, seen } = scriptedWorld(
      (event, _at, init) => {
        if (event.type === 'agentStarted') return [run('first', '1'), ...pairs.flat()];
        return event.type === 'wake' && init.id === 'n1' ? [start] : [];
      },
      { programs: { add } },
    );
    world.run(2_000);
    const order = seen.flatMap(({ event }) => {
      if (event.type === 'tasksReturned') return event.tasks;
      return event.type === 'taskRan' ? [event.task] : [];
    });
    expect(order).toHaveLength(41);
    const passed = pairs.map((_, at) => order.indexOf(`t${at}`) < order.indexOf(`late${at}`));
    expect(new Set(passed)).toEqual(new Set([true, false]));
  });

  test('a stopped instance is silent, a crashed one is reported, and all die with their node', () => {
    const { world, seen } = scriptedWorld(
      (event, _at, init) => {
        if (init.id === 'n2') return event.type === 'wake' ? [start] : [];
        if (event.type === 'wake') return [start, run('t1', '1'), { type: 'stopAgent', agent: 'a', epoch: 4 }];
        return event.type === 'request' ? [{ ...start, agentType: 'unheard' } as Effect] : [];
      },
      { programs: { add } },
    );
    world.run(500);
    expect(typesAt(seen, 'n1')).toEqual(['wake']);
    world.request('n1', { type: 'status' });
    world.host('n2').failAgent('a', 4, 'boom');
    world.run(600);
    expect(typesAt(seen, 'n1').at(-1)).toBe('agentFailed');
    expect(typesAt(seen, 'n2').at(-1)).toBe('agentFailed');
    world.crash('n2');
    world.restart('n2');
    world.run(601);
    expect(world.instances()).toEqual([{ node: 'n2', agent: 'a', epoch: 4 }]);
    world.crash('n2');
    expect(world.instances()).toEqual([]);
  });

  test('an instance that throws is lost with its state, and its node gets the reason', () => {
    const start: Effect = { type: 'startAgent', agent: 'a', agentType: 'add', epoch: 4, source: '', state: undefined };
    const broken = {
      state: bytes('0'),
      handle: () => {
        throw new Error('out of its mind');
      },
    };
    const { world, seen } = scriptedWorld(
      (event, _at, init) => {
        if (event.type === 'agentStarted') return [run('t1', '1'), run('t2', '1')];
        return event.type === 'wake' && init.id === 'n1' ? [start] : [];
      },
      { programs: { add: { start: () => broken } } },
    );
    world.run(500);
    expect(world.instances()).toEqual([]);
    const failed = seen.flatMap(({ event }) => (event.type === 'agentFailed' ? [event.reason] : []));
    expect(failed).toEqual(['out of its mind']);
    expect(typesAt(seen, 'n1')).not.toContain('taskRan');
  });

  test('an instance learns of a cancellation during the task, and its progress precedes its answer', () => {
    const heard: boolean[] = [];
    const teller = {
      state: bytes('0'),
      handle(payload: Uint8Array, cancelled = false) {
        heard.push(cancelled);
        return { ok: true, value: payload, state: bytes('0'), progress: cancelled ? [] : [bytes('1'), bytes('2')] };
      },
    };
    const cancel = (epoch: number, task: string): Effect => ({ type: 'cancelTask', agent: 'a', epoch, task });
    const many = 20;
    const next = (at: number): Effect[] => {
      if (at === many) return [run('last', '0'), cancel(3, 'last'), cancel(4, 'another')];
      return at < many ? [run(`t${at}`, '0'), cancel(4, `t${at}`)] : [];
    };
    let done = 0;
    const { world, seen } = scriptedWorld(
      (event, _at, init) => {
        if (event.type === 'agentStarted') return next(0);
        if (event.type === 'taskRan') return next(++done);
        return event.type === 'wake' && init.id === 'n1' ? [start] : [];
      },
      { programs: { add: { start: () => teller } } },
    );
    world.run(500);
    // Some are cancelled before the code reaches them, which is the other way to learn of it.
    const hearing = heard.filter((cancelled) => cancelled).length;
    expect(hearing).toBeGreaterThan(0);
    expect(hearing).toBeLessThan(many);
    expect(heard.at(-1)).toBe(false);
    expect(typesAt(seen, 'n1').slice(-4)).toEqual(['taskRan', 'taskProgress', 'taskProgress', 'taskRan']);
  });

  test('faults of agents end when the node is healed', () => {
    const { world, seen } = scriptedWorld(
      (event, at, init) => {
        if (event.type === 'wake') return [start];
        return event.type === 'request' ? [run(init.id, '1', at.nowMs + 3_000)] : [];
      },
      { programs: { add }, runner: { runMsMin: 10, runMsMax: 10 } },
    );
    world.run(1_000);
    const { runner } = world.host('n1');
    runner?.hang('a', 4);
    runner?.slow('a', 4, 50);
    runner?.calm();
    world.request('n1', { type: 'status' });
    world.run(1_100);
    expect(typesAt(seen, 'n1').at(-1)).toBe('taskRan');
  });

  test('a hanging instance fails at the end of its time for a task, and a slow one answers late', () => {
    const { world, seen } = scriptedWorld(
      (event, at, init) => {
        if (event.type === 'wake') return [start];
        return event.type === 'request' ? [run(init.id, '1', at.nowMs + 3_000)] : [];
      },
      { programs: { add }, runner: { runMsMin: 10, runMsMax: 10, taskTimeoutMs: 5_000 } },
    );
    world.run(1_000);
    world.host('n1').runner?.hang('a', 4);
    world.host('n2').runner?.slow('a', 4, 50);
    for (const node of world.nodes) world.request(node, { type: 'status' });
    world.run(1_499);
    expect(world.instances().map(({ task }) => task)).toEqual(['n1', 'n2']);
    world.run(1_500);
    expect(typesAt(seen, 'n2').at(-1)).toBe('taskRan');
    world.run(5_999);
    expect(typesAt(seen, 'n1').at(-1)).toBe('request');
    world.run(6_000);
    expect(seen.at(-1)?.event).toMatchObject({
      type: 'agentFailed',
      reason: expect.stringContaining('within 5000 ms'),
    });
  });

  test('a task may run until a later deadline, is then asked to give up, and has a grace time', () => {
    const ttlMs = 3_000;
    const askedMs = 1_000;
    const { world, seen } = scriptedWorld(
      (event, at, { id }) => {
        if (event.type === 'wake') return [start];
        return event.type === 'request' ? [run(id === 'n1' ? '~t:own' : id, '1', at.nowMs + ttlMs)] : [];
      },
      { programs: { add }, nodes: 20, runner: { runMsMin: 1, runMsMax: 1, taskTimeoutMs: 1_000, taskGraceMs: 500 } },
    );
    world.run(askedMs);
    const taskMs: Record<string, number> = { n1: 1_500, n2: 1_500, n3: 1e9 };
    for (const node of world.nodes) {
      world.host(node).runner?.slow('a', 4, taskMs[node] ?? 3_200);
      world.request(node, { type: 'status' });
    }
    world.run(10_000);
    const ends = new Map<string, string>();
    for (const { node, atMs, event } of seen) {
      const tookMs = Math.round(atMs - askedMs);
      if (event.type === 'taskRan') ends.set(node, `${event.ok} after ${tookMs} ms`);
      if (event.type === 'agentFailed') ends.set(node, `${event.reason} after ${tookMs} ms`);
    }
    const [own, done, never, ...late] = world.nodes.map((node) => ends.get(node));
    // This task has no deadline.
    expect(own).toMatch(
      /^it did not answer task ~t:own within 1000 ms, the time that a task has, .* within 500 ms after 1500 ms$|^false after 1000 ms$/,
    );
    expect(done).toBe('true after 1500 ms');
    expect([
      never === 'false after 3000 ms',
      never?.endsWith('nor, when it was asked to give up, within 500 ms after 3500 ms'),
    ]).toContain(true);
    expect(new Set(late)).toEqual(new Set(['false after 3000 ms', 'true after 3200 ms']));
  });
});
