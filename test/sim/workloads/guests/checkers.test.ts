import { expect, test } from 'vitest';
import type { TaskResult } from '../../../../node/kernel/wire/message.ts';
import type { Observer } from '../../../../sim/engine/checker.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { Replayed } from '../../../../sim/workloads/guests/checkers.ts';
import { Guests, type GuestTask } from '../../../../sim/workloads/guests/guests.ts';
import { bytes, changeOf, putReplica, putStep, resultOf } from '../../invariants/planted.ts';
import { jsonProgram } from '../../json-program.ts';
import { scriptedWorld } from '../../scripted-node.ts';

/** Adds numbers, and refuses everything else. */
const adder = jsonProgram(0, (sum, number) => {
  if (typeof number !== 'number') throw new Error('no number');
  return { state: sum + number, value: sum + number };
});

/** An agent with the tasks 1, "x" and 2: its results, its state, and its client's answer to the last one. */
interface History {
  results: TaskResult[];
  state: string;
  told?: string;
  /** The refusals that runners reported, by task. */
  refusals?: Record<string, string>;
}

const result = (task: string, sequence: number, value: string, ok = true, valueDropped = false): TaskResult =>
  resultOf(task, sequence, { value: bytes(value), ok, valueDropped });

const right: History = {
  results: [result('t1', 1, '1'), result('t2', 2, '{"reason":"no number"}', false), result('t3', 3, '3')],
  state: '3',
  told: '3',
  refusals: { t2: '{"reason":"no number"}' },
};

function judge({ results, state, told, refusals = {} }: History, program: Program = adder): Replayed {
  const { world } = scriptedWorld((event, _at, { id }) => {
    if (event.type !== 'wake') return [];
    // n1 has an older state: the newest counts.
    const step = id === 'n1' ? putStep('adder', 1, 1, { state: '1' }) : putStep('adder', 2, 3, { state });
    const writes = [putReplica('adder', 1, 0, 0), step];
    return [{ type: 'persist', id: 1, writes }];
  });
  world.run(1_000);
  const guests = new Guests(world, { type: 'adder', count: 1, tasks: [1, 'x', 2] });
  const sent = (payload: string, value?: string): GuestTask => ({
    payload: bytes(payload),
    sentMs: 0,
    attempts: 1,
    answered: { atMs: 1, ok: value !== undefined, value: value === undefined ? undefined : bytes(value) },
  });
  guests.sentTasks.set(
    'adder',
    new Map([
      ['t1', sent('1')],
      ['t2', sent('"x"')],
      ['t3', sent('2', told)],
    ]),
  );
  const checker = new Replayed(world, guests, program);
  checker.replicaChanged('n2', changeOf('adder', 2, 2, 3, { results }));
  const observer: Observer = checker;
  for (const [task, value] of Object.entries(refusals)) {
    const ran = { agent: 'adder', epoch: 1, task, ok: false, value: bytes(value), state: undefined };
    observer.happened?.('n1', { type: 'taskRan', ...ran });
  }
  checker.finish();
  return checker;
}

const instead = (sequence: number, other: TaskResult): TaskResult[] =>
  right.results.map((each, at) => (at + 1 === sequence ? other : each));

test('answers and a state that the code alone also gives are accepted', () => {
  expect([...judge(right).notCompared]).toEqual([]);
});

test('an answer that is no longer kept is accepted, unless its client got another one', () => {
  const dropped = { ...right, results: instead(3, result('t3', 3, '', true, true)) };
  expect([...judge(dropped).notCompared]).toEqual([]);
  expect(() => judge({ ...dropped, told: '4' })).toThrow('its client was told: 4');
});

test.each<[string, History, string]>([
  [
    'an answer that the code does not give',
    { ...right, results: instead(1, result('t1', 1, '9')) },
    'alone: 1, kept: 9',
  ],
  ['a client who was told something else', { ...right, told: '4' }, 'its client was told: 4, kept: 3'],
  ['a state that the code does not come to', { ...right, state: '4' }, 'adder came to 4, alone it comes to 3'],
  [
    'a task that nobody sent',
    { ...right, results: instead(3, result('t9', 3, '3')) },
    'adder did t9, which nobody sent',
  ],
])('a violation: %s', (_what, history, message) => {
  expect(() => judge(history)).toThrow(message);
});

test('code that uses time or randomness is not compared, and the verdict says so', () => {
  const dice: Program = {
    start: (context, state) => {
      const instance = adder.start(context, state);
      return { state: instance.state, handle: (payload) => (context.random(), instance.handle(payload)) };
    },
  };
  expect(judge({ ...right, state: '4' }, dice).notCompared.get('adder')).toBe('it uses time or chance');
});

/** The history in which the last task, which the code alone does, was refused. */
function refusedLast(value: string, reported: string | undefined, cancelled = false): History {
  const last = { task: 't3', sequence: 3, ok: false, value: bytes(value), valueDropped: false };
  const results = instead(3, { ...last, ...(cancelled && { cancelled }) });
  return { results, state: '1', refusals: reported === undefined ? {} : { t3: reported } };
}

const reason = '{"reason":"no table"}';
const lateReason = '{"reason":"no table","late":true}';

test('a violation: the code refused a task that it does alone', () => {
  expect(() => judge(refusedLast(reason, reason))).toThrow('adder refused t3 (no table), alone it answers 3');
});

test.each<[string, History]>([
  ['the node refused', refusedLast(reason, undefined)],
  ['the node refused after the code of a replaced host had', refusedLast('{"reason":"too large"}', reason)],
  ['was cancelled', refusedLast(reason, reason, true)],
  ['ran out of time', refusedLast(lateReason, lateReason)],
])('a task that %s need not be refused alone', (_what, history) => {
  expect([...judge(history).notCompared]).toEqual([]);
});

test('code that refuses by time or randomness is not compared', () => {
  const dice: Program = {
    start: (context) => jsonProgram(0, () => ({ state: context.random(), value: 0 })).start(context, undefined),
  };
  const results = right.results.map((_, at) => result(`t${at + 1}`, at + 1, reason, false));
  const { notCompared } = judge({ results, state: '0', refusals: { t1: reason } }, dice);
  expect(notCompared.get('adder')).toBe('it uses time or chance');
});

test('code that refuses by its epoch is asked in the epoch of the refusal', () => {
  const fencing: Program = {
    start(context, state) {
      const instance = adder.start(context, state);
      let { epoch } = context;
      const handle = (payload: Uint8Array) => instance.handle(epoch > 0 ? bytes('"stale"') : payload);
      return { state: instance.state, handle, renew: (next) => void (epoch = next) };
    },
  };
  expect([...judge(refusedLast(reason, reason), fencing).notCompared]).toEqual([]);
});

test('code that crashes after a refusal goes on from its state, as on a node', () => {
  const fragile: Program = {
    start(context, state) {
      const instance = adder.start(context, state);
      let isLost = false;
      const handle = (payload: Uint8Array) => {
        if (isLost) throw new Error('it has crashed');
        const answer = instance.handle(payload);
        isLost = !answer.ok;
        return answer;
      };
      return { state: instance.state, handle };
    },
  };
  expect([...judge(right, fragile).notCompared]).toEqual([]);
});

test('an agent whose state is on no disk is not compared, and the verdict says so', () => {
  const { world } = scriptedWorld(() => []);
  const checker = new Replayed(world, new Guests(world, { type: 'adder', count: 1, tasks: [1] }), adder);
  checker.finish();
  expect(checker.notCompared.get('adder')).toBe('no disk has its state');
});
