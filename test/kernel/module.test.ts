import { Type } from 'typebox';
import { describe, expect, expectTypeOf, test } from 'vitest';
import { kv } from '../../node/features/kv/module.ts';
import { tokens } from '../../node/features/tokens/module.ts';
import type { Operation, Outcome } from '../../node/kernel/interface/operation.ts';
import { errors } from '../../node/kernel/model/errors.ts';
import { type Declared, type Kernel, type Module, RunningModules } from '../../node/kernel/module.ts';
import { defineOperation } from '../../node/kernel/operation.ts';
import { type AnyModule, Registry } from '../../node/kernel/registry.ts';
import { bytes, Id, optional, whole } from '../../node/kernel/schema.ts';
import { ClusterState } from '../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../node/kernel/state/state-snapshot.ts';

const start = () => ({ handle: {} });
const output = Type.Object({});
const call = defineOperation({ kind: 'call', input: {}, output });

describe('a list of modules', () => {
  test.each<[string, Partial<AnyModule>]>([
    ['kv', { name: 'kv', state: tokens.state }],
    ['kvPut', { operations: { kvPut: call } }],
    ['keyUnknown', { errors: kv.errors }],
    ['internal', { errors: { internal: errors.internal } }],
    ['kvChanged', { events: kv.events }],
  ])('refuses a second declaration of %s', (name, part) => {
    expect(() => new Registry([kv, { name: 'other', start, ...part }])).toThrow(`"${name}" is declared twice`);
  });
});

test('the compiler refuses a command with a field of the envelope', () => {
  expectTypeOf<Module<Declared, { kind: 'write'; author: string }>>().toBeObject();
  // @ts-expect-error: `by` is reserved
  expectTypeOf<Module<Declared, { kind: 'write'; by: string }>>().toBeObject();
  // @ts-expect-error: `atMs` is reserved
  expectTypeOf<Module<Declared, { kind: 'write' } | { kind: 'schedule'; atMs: number }>>().toBeObject();
  // @ts-expect-error: `cleared` is reserved
  expectTypeOf<Module<Declared, { kind: 'write'; cleared?: boolean }>>().toBeObject();
  // @ts-expect-error: `format` is reserved
  expectTypeOf<Module<Declared, { kind: 'write'; format: 'json' }>>().toBeObject();
});

describe('slices in a snapshot', () => {
  const second = { name: 'second', state: kv.state, start };
  const filled = new ClusterState(new Registry([kv, second]));
  filled.index = 7;
  filled.of(kv).put('a', Uint8Array.of(1, 2), 3);
  filled.of(second).put('b', Uint8Array.of(9), 4);

  test('get their own blocks, also in a release that lists its modules in another order', () => {
    const copy = new ClusterState(new Registry([second, kv]));
    loadState(copy, encodeState(filled));
    expect(copy.of(kv).byKey).toEqual(filled.of(kv).byKey);
    expect(copy.of(second).byKey).toEqual(filled.of(second).byKey);
  });

  test('are emptied in place by a snapshot that lacks them', () => {
    const state = new ClusterState(new Registry([kv, second]));
    const slice = state.of(second);
    slice.put('b', Uint8Array.of(9), 4);
    loadState(state, encodeState(new ClusterState(new Registry([kv]))));
    expect([slice.byKey.size, slice.bytes]).toEqual([0, 0]);
  });

  test('are never dropped by a release that lacks their module', () => {
    const state = new ClusterState(new Registry([kv]));
    expect(() => loadState(state, encodeState(filled))).toThrow('"second"');
    expect([state.index, state.of(kv).byKey.size]).toEqual([0, 0]);
  });
});

test('the check of an operation names the first wrong field with its rule', () => {
  const { check } = defineOperation({ kind: 'query', input: { id: Id, data: bytes(2), n: optional(whole()) }, output });
  const right = { id: 'a', data: new Uint8Array(2) };
  expect([check(right), check({ ...right, n: undefined, consistency: 'stale' })]).toEqual([undefined, undefined]);
  expect(check({})).toMatch(/^id: 1 to 128 letters/);
  expect(check({ ...right, data: new Uint8Array(3) })).toBe('data: at most 2 bytes');
  expect(check({ ...right, data: [1] })).toBe('data: at most 2 bytes');
  expect(check({ ...right, n: 1.5 })).toBe('n');
  expect(check({ ...right, consistency: 'none' })).toBe('consistency');
  for (const key of [undefined, null, 7, {}]) expect(kv.operations.kvGet.check({ key })).toMatch(/^key: /);
});

test("the refusal by a command's handler is logged under the command's serial number", () => {
  const error = errors.commandInvalid({ reason: 'no' });
  const state = new ClusterState(
    new Registry([{ name: 'strict', start: () => ({ handle: { change: () => error } }) }]),
  );
  const proposed: Draft[] = [];
  const outcomes: Outcome[] = [];
  const log = { state, propose: (draft: Draft) => void proposed.push(draft) };
  const by = { session: '1', serial: 2, lowest: 1 };
  const running = new RunningModules();
  running.start({ log } as unknown as Kernel);
  running.command({ type: 'change' } as unknown as Operation, by, (outcome) => outcomes.push(outcome));
  expect(proposed).toMatchObject([{ kind: 'outcome', error: { code: 'commandInvalid' }, by }]);
  expect(outcomes).toEqual([]);
});
