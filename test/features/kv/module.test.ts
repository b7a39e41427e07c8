import { describe, expect, it } from 'vitest';
import type { Serial } from '../../../consensus/sessions.ts';
import { kv, kvLimits } from '../../../node/features/kv/module.ts';
import { ConclaveError } from '../../../node/kernel/model/errors.ts';
import type { Kernel } from '../../../node/kernel/module.ts';
import { decodeOperation, encodeOperation, readOperation } from '../../../node/kernel/rpc/codec.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { applyOnce } from '../../../node/kernel/state/apply-once.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import { type Command, type Draft, decodeCommand, encodeCommand, joinsIn } from '../../../node/kernel/state/command.ts';
import { modules } from '../../../node/modules.ts';

const bytes = (text: string) => new TextEncoder().encode(text);
const consistency = 'leader' as const;

/** A state, and its answers to commands in order: the index of each that took effect, else the error code. */
class Space {
  readonly state = new ClusterState(modules);
  readonly slice = this.state.of(kv);
  readonly #handle = kv.start({ state: this.slice } as Kernel<ReturnType<typeof kv.state>>).handle;
  index = 0;

  do(draft: Draft): number | string {
    this.index += 1;
    const command = decodeCommand(encodeCommand({ ...draft, atMs: 7 } as Command, modules), modules);
    const { result } = applyOnce(this.state, command, this.index);
    return result.ok ? result.index : result.error.code;
  }

  put = (key: string, value: string | Uint8Array, more: { ifIndex?: number; by?: Serial } = {}) =>
    this.do({ kind: 'kvPut', key, value: typeof value === 'string' ? bytes(value) : value, ...more });
  delete = (key: string, more: { ifIndex?: number; by?: Serial } = {}) => this.do({ kind: 'kvDelete', key, ...more });
  get = (key: string) => this.#handle.kvGet({ key });
  list(prefix: string, after?: string) {
    const listed = this.#handle.kvList({ prefix, after });
    if (listed instanceof ConclaveError) throw listed;
    return listed;
  }
}

describe('the key-value space', () => {
  it('the space keeps the last value of each key with the index of its change, until it is deleted', () => {
    const space = new Space();
    expect([space.put('a', 'one'), space.put('b', ''), space.put('a', 'two')]).toEqual([1, 2, 3]);
    expect(space.get('a')).toEqual({ key: 'a', value: bytes('two'), index: 3 });
    expect(space.get('b')).toMatchObject({ value: bytes(''), index: 2 });
    expect([space.delete('a'), space.delete('a')]).toEqual([4, 'keyUnknown']);
    expect(space.get('a')).toMatchObject({ code: 'keyUnknown' });
    expect([space.slice.byKey.size, space.slice.bytes]).toEqual([1, 1]);
  });

  it('a stored value does not retain the message that it came in', () => {
    const space = new Space();
    const message = encodeCommand({ kind: 'kvPut', key: 'a', value: bytes('one'), atMs: 0 }, modules);
    apply(space.state, decodeCommand(message, modules), 1);
    message.fill(0);
    expect(space.get('a')).toMatchObject({ value: bytes('one') });
  });

  it('an event reports a change without its value', () => {
    const applied = apply(new ClusterState(modules), { kind: 'kvPut', key: 'a', value: bytes('secret'), atMs: 0 }, 1);
    expect(applied).toEqual({
      ok: true,
      kind: 'kvChanged',
      text: 'a set',
      details: { key: 'a', bytes: 6 },
      agents: [],
    });
  });

  it('a conditional write needs the key in the expected state', () => {
    const space = new Space();
    expect(space.put('a', 'x', { ifIndex: 5 })).toBe('keyChanged');
    expect(space.put('a', 'x', { ifIndex: 0 })).toBe(2);
    expect(space.put('a', 'y', { ifIndex: 0 })).toBe('keyChanged');
    expect(space.put('a', 'y', { ifIndex: 2 })).toBe(4);
    expect(space.delete('a', { ifIndex: 2 })).toBe('keyChanged');
    expect(space.get('a')).toMatchObject({ value: bytes('y'), index: 4 });
    expect(space.delete('a', { ifIndex: 4 })).toBe(6);
  });

  it('a repeated write takes effect once', () => {
    const space = new Space();
    space.state.sessions.open('7', 0);
    const by = (serial: number, lowest = 1): Serial => ({ session: '7', serial, lowest });
    expect(space.put('a', 'one', { by: by(1) })).toBe(1);
    expect(space.put('a', 'two')).toBe(2);
    // Both tries of the first command get the same answer, and the second one changes nothing.
    expect(space.put('a', 'one', { by: by(1) })).toBe(1);
    expect(space.get('a')).toMatchObject({ value: bytes('two'), index: 2 });
    expect(space.put('a', 'x', { by: by(2), ifIndex: 9 })).toBe('keyChanged');
    expect(space.put('a', 'x', { by: by(2), ifIndex: 2 })).toBe('keyChanged');
    // The client has moved on, so delayed tries of the command have no effect any more.
    expect(space.delete('b', { by: by(4, 4) })).toBe('keyUnknown');
    expect(space.put('a', 'x', { by: by(3) })).toBe('outcomeUnknown');
    expect(space.put('a', 'x', { by: { ...by(5), session: '8' } })).toBe('outcomeUnknown');
    expect(space.get('a')).toMatchObject({ value: bytes('two'), index: 2 });
  });

  it('keys are listed by prefix, in order and by pages', () => {
    const space = new Space();
    for (let i = 0; i < 1_500; i++) space.put(`p/${String(i).padStart(4, '0')}`, 'x');
    space.put('q', 'xyz');
    const first = space.list('p/');
    expect([first?.keys.length, first?.keys[0]?.key, first?.next]).toEqual([1_000, 'p/0000', 'p/0999']);
    const second = space.list('p/', first?.next);
    expect([second?.keys.length, second?.keys[0]?.key, second?.next]).toEqual([500, 'p/1000', undefined]);
    expect(space.list('q')).toEqual({ keys: [{ key: 'q', index: 1_501, bytes: 3 }] });
    expect(space.list('r')).toEqual({ keys: [] });
  });
});

describe('limits of the key-value space', () => {
  it('the number of keys is limited', () => {
    const space = new Space();
    for (let i = 0; i < kvLimits.kvKeysMax; i++) space.put(`k${i}`, '');
    expect(space.put('one-more', '')).toBe('kvFull');
    expect(space.put('k1', 'changed')).toBeTypeOf('number');
    space.delete('k2');
    expect(space.put('one-more', '')).toBeTypeOf('number');
  });

  it('the bytes of all keys and values are limited, and counted correctly through every change', () => {
    const space = new Space();
    const large = new Uint8Array(kvLimits.valueBytesMax);
    let written = 0;
    while (typeof space.put(`k${written}`, large) === 'number') written += 1;
    expect(written).toBe(Math.floor(kvLimits.kvBytesMax / (large.byteLength + 4)));
    expect(space.slice.bytes).toBeLessThanOrEqual(kvLimits.kvBytesMax);
    expect(space.put('k0', 'small')).toBeTypeOf('number');
    expect(space.put('another', large.subarray(0, 1_000))).toBeTypeOf('number');
    for (const key of space.slice.byKey.keys()) space.delete(key);
    expect(space.slice.bytes).toBe(0);
  });

  it('the bytes of one value are limited', () => {
    expect(new Space().put('a', new Uint8Array(kvLimits.valueBytesMax + 1))).toBe('bodyTooLarge');
  });
});

describe('commands of the key-value space', () => {
  it('a command is read from the log as it was written', () => {
    const value = Uint8Array.of(0, 255, 10, 123);
    const commands: Command[] = [
      { kind: 'kvPut', key: 'a/b', value, atMs: 1_764_000_000_123 },
      { kind: 'kvPut', key: 'a', value: new Uint8Array(0), ifIndex: 0, atMs: 0.5 },
      { kind: 'kvPut', key: 'a', value, by: { session: '40', serial: 9_007_199_254_740_991, lowest: 1 }, atMs: 1 },
      { kind: 'kvDelete', key: 'a', ifIndex: 12, by: { session: '7', serial: 3, lowest: 2 }, atMs: 1 },
      { kind: 'kvDelete', key: 'a', atMs: 1 },
    ];
    for (const command of commands) expect(decodeCommand(encodeCommand(command, modules), modules)).toEqual(command);
    const large = { kind: 'kvPut' as const, key: 'key', value: new Uint8Array(200), atMs: 1 };
    expect(encodeCommand(large, modules).byteLength).toBe(200 + 15);
  });

  it('a truncated command or one of an unknown form is refused', () => {
    const whole = encodeCommand({ kind: 'kvPut', key: 'abc', value: bytes('v'), ifIndex: 1, atMs: 1 }, modules);
    for (let end = 1; end < whole.byteLength - 1; end++) {
      expect(() => decodeCommand(whole.subarray(0, end), modules)).toThrow(/rejected the change/);
    }
    expect(() => decodeCommand(Uint8Array.of(9, 9), modules)).toThrow(/unreadable/);
  });

  it('a command is not mistaken for a joined member', () => {
    const data = encodeCommand({ kind: 'kvPut', key: 'a', value: bytes('memberJoin'), atMs: 1 }, modules);
    expect(joinsIn([{ index: 1, term: 1, kind: 1, data }], modules)).toEqual([]);
  });
});

describe('operations on the key-value space', () => {
  it('an operation travels between nodes as bytes', () => {
    const put = { type: 'kvPut' as const, key: 'a', value: new Uint8Array(200), ifIndex: 3 };
    expect(decodeOperation(encodeOperation(put, modules), modules)).toEqual(put);
    expect(encodeOperation(put, modules).byteLength).toBeLessThan(240);
    const others = [
      { type: 'kvDelete' as const, key: 'a' },
      { type: 'kvGet' as const, key: 'a', consistency },
      { type: 'kvList' as const, prefix: '', consistency },
    ];
    for (const operation of others)
      expect(readOperation(encodeOperation(operation, modules), modules)).toEqual(operation);
    expect(readOperation(Uint8Array.of(1, 0, 0), modules)).toBeTypeOf('string');
  });

  it('an operation accepts only keys of letters, digits and a few signs', () => {
    const value = new Uint8Array(0);
    const good = ['a', '_a', 'A/b.c:d-e/_f', 'x'.repeat(256)];
    const bad = ['', '/a', 'a/', 'a//b', '.', 'a/../b', 'a/.b', 'a b', 'ä', 'a?b', 'a%2f', 'x'.repeat(257)];
    expect(good.filter((key) => modules.validate({ type: 'kvPut', key, value }) !== undefined)).toEqual([]);
    expect(bad.filter((key) => modules.validate({ type: 'kvPut', key, value }) === undefined)).toEqual([]);
    expect(modules.validate({ type: 'kvPut', key: 'a', value, ifIndex: -1 })).toMatch(/ifIndex/);
    expect(modules.validate({ type: 'kvGet', key: 'a', consistency: 'none' as never })).toMatch(/consistency/);
  });
});
