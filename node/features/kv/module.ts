import { Type } from 'typebox';
import { type ConclaveError, defineError, defineErrors, errors } from '../../kernel/model/errors.ts';
import { clusterEvent } from '../../kernel/model/event-codes.ts';
import type { Module } from '../../kernel/module.ts';
import { defineOperation, defineRecords } from '../../kernel/operation.ts';
import type { Slice } from '../../kernel/registry.ts';
import { bytes, flag, list, number, optional, text, where, whole } from '../../kernel/schema.ts';
import { type Applied, accepted, erasing, rejected } from '../../kernel/state/applied.ts';
import { type KvCommand, kvCodec } from './codec.ts';

export const kvLimits = {
  kvKeysMax: 10_000,
  /** Characters of all keys plus bytes of all values. */
  kvBytesMax: 16 * 1024 * 1024,
  keyLengthMax: 256,
  valueBytesMax: 64 * 1024,
  /** Keys in one page of a list. */
  pageMax: 1_000,
};

const quotas = { kvKeysMax: kvLimits.kvKeysMax, kvBytesMax: kvLimits.kvBytesMax };
export type KvQuotas = typeof quotas;

export const kvErrors = defineErrors({
  keyUnknown: defineError<{ key: string }>(
    404,
    'there is no such key',
    (d) => `There is no key "${d.key}". Nothing was changed. "conclave kv list" lists the keys.`,
  ),
  keyChanged: defineError<{ key: string; ifIndex: number; index: number }>(
    412,
    'the key was last changed at another index than the request says',
    (d) =>
      `Key "${d.key}" ${d.index === 0 ? 'does not exist' : `was last changed at index ${d.index}`}, ` +
      `${d.ifIndex === 0 ? 'and it should not exist' : `not at ${d.ifIndex}`}. Nothing was changed. Read it again and decide again.`,
  ),
  kvFull: defineError<{ what: string; max: number }>(
    409,
    'the key-value space has its maximum number of keys or bytes',
    (d) => `The key-value space is full: at most ${d.max} ${d.what}. Nothing was changed. Delete some keys first.`,
  ),
});

/** A value, with the log index of its last change. Entries are replaced and never changed. */
interface Entry {
  value: Uint8Array;
  index: number;
}

const bytesOf = (key: string, entry: Pick<Entry, 'value'> | undefined): number =>
  entry === undefined ? 0 : key.length + entry.value.byteLength;

/** The keys and values that users store in the cluster. */
class KvSpace implements Slice {
  readonly byKey = new Map<string, Entry>();
  /** What counts towards `kvBytesMax`. */
  bytes = 0;
  readonly #quotas: KvQuotas;

  constructor(lowered: Partial<KvQuotas>) {
    this.#quotas = { ...quotas, ...lowered };
  }

  /** Sets a key, or returns why there is no space for the value. */
  put(key: string, value: Uint8Array, index: number): ConclaveError | undefined {
    const { valueBytesMax: bytesMax } = kvLimits;
    const { kvKeysMax, kvBytesMax } = this.#quotas;
    const known = this.byKey.get(key);
    if (value.byteLength > bytesMax) return errors.bodyTooLarge({ what: 'value', bytesMax });
    if (known === undefined && this.byKey.size >= kvKeysMax) return kvErrors.kvFull({ what: 'keys', max: kvKeysMax });
    const growth = bytesOf(key, { value }) - bytesOf(key, known);
    // A change that needs no more space is accepted even at the limit.
    if (growth > 0 && this.bytes + growth > kvBytesMax) return kvErrors.kvFull({ what: 'bytes', max: kvBytesMax });
    this.#set(key, value, index);
    return undefined;
  }

  #set(key: string, value: Uint8Array, index: number): void {
    this.bytes += bytesOf(key, { value }) - bytesOf(key, this.byKey.get(key));
    // `value` may be a view of a whole message or snapshot, which would stay in memory.
    this.byKey.set(key, { value: value.slice(), index });
  }

  delete(key: string): boolean {
    this.bytes -= bytesOf(key, this.byKey.get(key));
    return this.byKey.delete(key);
  }

  encode(blocks: Uint8Array[]): [key: string, index: number, valueBytes: number][] {
    return Array.from(this.byKey, ([key, { index, value }]) => {
      blocks.push(value);
      return [key, index, value.byteLength];
    });
  }

  load(stored: ReturnType<KvSpace['encode']> | undefined, nextBlock: (length: number) => Uint8Array): void {
    this.byKey.clear();
    this.bytes = 0;
    for (const [key, index, valueBytes] of stored ?? []) this.#set(key, nextBlock(valueBytes), index);
  }
}

/** No part of a key is empty or begins with a dot, since URL normalization would change such a key on the way. */
const keyPattern = /^[A-Za-z0-9_][A-Za-z0-9._:-]*(?:\/[A-Za-z0-9_][A-Za-z0-9._:-]*)*$/;
const isShort = ({ length }: string): boolean => length <= kvLimits.keyLengthMax;
const key = where(
  text(),
  (given) => isShort(given) && keyPattern.test(given),
  `1 to ${kvLimits.keyLengthMax} letters, digits and "._:-/", ` +
    'of which each part between slashes begins with a letter, a digit or "_"',
);
const value = bytes(kvLimits.valueBytesMax);
const ifIndex = optional(
  whole(
    'writes only if the key was last changed at this log index; 0: only if there is no such key. The details of `keyChanged` have the present `index`',
  ),
);

export const kvUrl = '/api/v1/kv';
export const afterBreak =
  'With an `Idempotency-Key`, the request may be sent again after a broken connection or a 504.';

const operations = {
  kvList: defineOperation({
    kind: 'query',
    isUrgent: true,
    input: {
      prefix: where(text('only keys that begin with this'), isShort),
      after: optional(where(text('only keys after this one: the `next` of the previous answer'), isShort)),
    },
    output: Type.Object({
      keys: list(
        Type.Object({ key: text(), index: number('log index of the last change'), bytes: number() }),
        'at most 1,000, in order',
      ),
      next: optional(text('more keys follow: ask again with this as `after`')),
    }),
    route: {
      method: 'GET',
      url: kvUrl,
      summary: 'Lists keys',
      query: ['prefix', 'after', 'consistency'],
      defaults: { prefix: '' },
    },
  }),
  kvGet: defineOperation({
    kind: 'query',
    isUrgent: true,
    input: { key },
    output: Type.Object({ key: text(), value, index: number() }),
  }),
  kvPut: defineOperation({
    isNewWork: true,
    kind: 'command',
    isUrgent: true,
    input: { key, value, ifIndex },
    output: Type.Object({ key: text(), index: number('log index of the change') }),
  }),
  kvDelete: defineOperation({
    kind: 'command',
    isUrgent: true,
    input: { key, ifIndex },
    output: Type.Object({ key: text(), index: number(), deleted: flag('`false`: there was no such key') }),
    route: {
      method: 'DELETE',
      url: `${kvUrl}/*`,
      summary: 'Deletes a key',
      description: afterBreak,
      errors: ['keyChanged'],
      path: ['key'],
      query: ['ifIndex'],
    },
  }),
};

const declared = {
  name: 'kv',
  title: 'Keys and values',
  isHighVolume: true as const,
  quotas,
  state: (lowered: Partial<KvQuotas>) => new KvSpace(lowered),
  errors: kvErrors,
  events: { kvChanged: clusterEvent('info', "a key was written or deleted; not in the nodes' logs") },
  records: defineRecords({ value: { key, value, index: whole() } }),
  operations,
};

function whyConditionFails({ byKey }: KvSpace, { key, ifIndex }: KvCommand): ConclaveError | undefined {
  const index = byKey.get(key)?.index ?? 0;
  return ifIndex === undefined || ifIndex === index ? undefined : kvErrors.keyChanged({ key, ifIndex, index });
}

/** Small values that operators and programs share, in the replicated log. Events never carry a value. */
export const kv: Module<typeof declared, KvCommand> = {
  ...declared,
  codec: kvCodec,

  apply: {
    kvPut(space, command, index): Applied {
      const { key, value } = command;
      const replaces = space.byKey.has(key);
      const error = whyConditionFails(space, command) ?? space.put(key, value, index);
      if (error) return rejected(error);
      const changed = accepted('kvChanged', `${key} set`, { key, bytes: value.byteLength });
      return replaces ? erasing(changed) : changed;
    },
    kvDelete(space, command): Applied {
      const { key } = command;
      const error = whyConditionFails(space, command) ?? (space.delete(key) ? undefined : kvErrors.keyUnknown({ key }));
      return error ? rejected(error) : erasing(accepted('kvChanged', `${key} deleted`, { key }));
    },
  },

  backup: {
    isInHeader: true,
    noun: 'key',
    save: ({ byKey }) => byKey.entries().map(([key, { value, index }]) => ({ kind: 'value', key, value, index })),
    restore: (space, { key, value, index }) => (space.byKey.has(key) ? undefined : space.put(key, value, index)),
  },

  start: ({ state: { byKey } }) => ({
    handle: {
      kvList({ prefix, after }) {
        const isMeant = (key: string): boolean => key.startsWith(prefix) && (after === undefined || key > after);
        // Without arguments, `sort` compares characters, which gives the same order on every machine.
        const found = [...byKey.keys().filter(isMeant)].sort();
        const keys = found.slice(0, kvLimits.pageMax).map((key) => {
          const { index, value } = byKey.get(key) as Entry;
          return { key, index, bytes: value.byteLength };
        });
        return { keys, ...(found.length > keys.length && { next: keys.at(-1)?.key }) };
      },
      kvGet({ key }) {
        const entry = byKey.get(key);
        return entry === undefined ? kvErrors.keyUnknown({ key }) : { key, ...entry };
      },
      kvPut: ({ key, value, ifIndex }, { propose }) =>
        propose({ kind: 'kvPut', key, value, ifIndex }, (index) => ({ key, index })),
      kvDelete: ({ key, ifIndex }, { propose }) =>
        propose(
          { kind: 'kvDelete', key, ifIndex },
          (index) => ({ key, index, deleted: true }),
          ({ code }) => (code === 'keyUnknown' ? { key, index: 0, deleted: false } : undefined),
        ),
    },
  }),
};
