import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import protobuf from 'protobufjs';
import { describe, expect, test } from 'vitest';
import * as messages from '../../node/kernel/wire/messages.ts';

interface Codec {
  encode(message: object): Uint8Array;
  decode(bytes: Uint8Array): object;
}

interface Field {
  name: string;
  type: string;
  isMessage: boolean;
  isRepeated: boolean;
  isOptional: boolean;
}

const wire = join(import.meta.dirname, '..', '..', 'node', 'kernel', 'wire');
const proto = join(wire, 'messages.proto');
const { parse } = (await import(new URL('../../scripts/wire.js', import.meta.url).href)) as {
  parse(text: string): { name: string; fields: Field[]; choice?: { name: string; fields: Field[] } }[];
};
const all = parse(readFileSync(proto, 'utf8'));
const ours = messages as unknown as Record<string, Codec>;

const values: Record<string, fc.Arbitrary<unknown>> = {
  uint32: fc.oneof(fc.nat(300), fc.nat(2 ** 31 - 1)),
  uint64: fc.oneof(fc.nat(300), fc.maxSafeNat()),
  bool: fc.boolean(),
  double: fc.double({ noNaN: true }),
  string: fc.string({ unit: 'grapheme', maxLength: 200 }),
  bytes: fc.uint8Array({ maxLength: 200 }),
};

/** Any message of a type, nested up to `depth`. */
function anyOf(name: string, depth = 3): fc.Arbitrary<object> {
  const { fields, choice } = all.find((message) => message.name === name) as (typeof all)[number];
  const required = fields.filter(({ isOptional }) => !isOptional).map((field) => field.name);
  const known = fields.filter(({ isMessage, isRepeated }) => depth > 0 || !isMessage || isRepeated);
  const valueOf = ({ type, isMessage, isRepeated }: Field): fc.Arbitrary<unknown> => {
    if (isMessage && depth === 0) return fc.constant([]);
    const one = isMessage ? anyOf(type, depth - 1) : (values[type] as fc.Arbitrary<unknown>);
    return isRepeated ? fc.array(one, { maxLength: 4 }) : one;
  };
  const parts = known.map((field): [string, fc.Arbitrary<unknown>] => [field.name, valueOf(field)]);
  if (choice !== undefined) {
    const one = choice.fields.map((field) => fc.record({ type: fc.constant(field.name), body: valueOf(field) }));
    parts.push([choice.name, fc.oneof(...one)]);
  }
  return fc.record(Object.fromEntries(parts), { requiredKeys: required });
}

const defaults: Record<string, unknown> = { uint32: 0, uint64: 0, bool: false, double: 0, string: '' };
const isDefault = (value: unknown, type: string): boolean =>
  value === undefined || value === defaults[type] || (type === 'bytes' && (value as Uint8Array).length === 0);

/**
 * The same as plain values, in the form of the other implementation: a `oneof` field has its own name. That one writes
 * every value that it is given, so defaults are left out.
 */
function plain(name: string, message: object): object {
  const { fields, choice } = all.find((one) => one.name === name) as (typeof all)[number];
  const given = message as Record<string, unknown>;
  const result: Record<string, unknown> = {};
  for (const { name: key, type, isMessage, isRepeated, isOptional } of fields) {
    const each = (value: unknown): unknown =>
      isMessage ? plain(type, value as object) : value instanceof Uint8Array ? [...value] : value;
    if (isRepeated) result[key] = ((given[key] ?? []) as unknown[]).map(each);
    else if (isOptional ? given[key] !== undefined : !isDefault(given[key], type)) result[key] = each(given[key]);
  }
  const chosen = given[choice?.name ?? ''] as { type: string; body: object } | undefined;
  const field = choice?.fields.find((one) => one.name === chosen?.type);
  if (chosen && field) result[chosen.type] = field.isMessage ? plain(field.type, chosen.body) : chosen.body;
  return result;
}

describe('the wire and disk format', () => {
  const { root } = protobuf.parse(readFileSync(proto, 'utf8'));

  test.each(all.map(({ name }) => name))('%s is read and written like by another implementation', async (name) => {
    const [our, their] = [ours[name] as Codec, root.lookupType(name)];
    await fc.assert(
      fc.property(anyOf(name, 3), (message) => {
        const bytes = their.encode(plain(name, message)).finish();
        expect(Buffer.from(our.encode(message)).equals(bytes)).toBe(true);
        const read = their.toObject(their.decode(bytes), { longs: Number, arrays: true, bytes: Array });
        expect(plain(name, our.decode(bytes))).toEqual(read);
      }),
      { numRuns: 40 },
    );
  });
});

test('truncated bytes are refused', () => {
  const { Profile } = messages;
  const bytes = Profile.encode({ name: 'n1', site: 'eu', capabilities: ['gpu'] });
  expect(Profile.decode(bytes)).toMatchObject({ name: 'n1', site: 'eu', capabilities: ['gpu'] });
  expect(() => Profile.decode(bytes.subarray(0, -1))).toThrow(RangeError);
});

test('earlier output stays unchanged, however much is written later', () => {
  const { TaskResult } = messages;
  const results = Array.from({ length: 2_000 }, (_, sequence) => ({
    sequence,
    task: `t${sequence}`,
    value: new Uint8Array((sequence * 37) % 5_000).fill(sequence),
  }));
  const written = results.map((result) => TaskResult.encode(result));
  for (const [at, bytes] of written.entries()) expect(TaskResult.decode(bytes)).toMatchObject(results[at] as object);
});

test('a small value does not retain the buffer that it was read from', () => {
  const { TaskResult } = messages;
  const bytes = TaskResult.encode({ sequence: 1, task: 't', value: new Uint8Array([1, 2, 3]) });
  for (const came of [bytes, Buffer.from(bytes)]) {
    const { value } = TaskResult.decode(came);
    expect([value, value.buffer.byteLength]).toEqual([new Uint8Array([1, 2, 3]), 3]);
  }
});

test('texts are read as they were written, whatever was read before', async () => {
  const { Profile } = messages;
  // "Aa" and "BB" have the same hash, so these texts compete for the slots of recent texts.
  const alike = fc.string({ unit: fc.constantFrom('Aa', 'BB', '\0'), maxLength: 3 });
  const text = fc.oneof(
    alike,
    fc.string({ minLength: 60, maxLength: 140, size: 'max' }),
    fc.string({ unit: 'grapheme' }),
  );
  const property = fc.property(fc.array(text), (capabilities) => {
    expect(Profile.decode(Profile.encode({ capabilities })).capabilities).toEqual(capabilities);
  });
  await fc.assert(property, { seed: 1, numRuns: 300 });
});

test('an entry does not retain the larger ones that it came with', () => {
  const { Replicate } = messages;
  const sent = [5_000, 120_000].map((bytes) => ({ epoch: 1, sequence: 1, checksum: 0, writes: new Uint8Array(bytes) }));
  const { entries } = Replicate.decode(Replicate.encode({ entries: sent }));
  expect(entries[0]?.writes.buffer.byteLength).toBe(5_000);
});
