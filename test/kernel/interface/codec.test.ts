import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { decode, encode, frameBytesMax, wireVersion } from '../../../node/kernel/interface/codec.ts';
import { ConclaveError } from '../../../node/kernel/model/errors.ts';
import type { Message } from '../../../node/kernel/wire/message.ts';
import { Envelope } from '../../../node/kernel/wire/messages.ts';

const probe: Message = { type: 'probe', body: { sequence: 7 } };
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

describe('the wire codec', () => {
  test('the codec transfers a message with its cluster', () => {
    const previous = { epoch: 12, sequence: 2, checksum: 5 };
    const message: Message = {
      type: 'replicate',
      body: {
        agent: 'trading-1',
        epoch: 12,
        round: 2,
        entries: [{ epoch: 12, sequence: 3, checksum: 7, previous, writes: bytes('rows') }],
        committed: previous,
      },
    };
    expect(decode(encode('c.1', message))).toEqual({ cluster: 'c.1', message });
  });

  test('the codec rejects another version, an empty envelope and two messages at once', () => {
    const bad = [
      Envelope.encode({ version: wireVersion + 1, cluster: '', message: probe }),
      Envelope.encode({ version: wireVersion, cluster: '' }),
      // Of two consecutive messages the fields are merged into one.
      Buffer.concat([
        encode('', probe),
        Envelope.encode({ message: { type: 'digest', body: { hash: 1, groups: new Uint8Array() } } }),
      ]),
      Envelope.encode({
        version: wireVersion,
        cluster: '',
        message: { type: 'hello', body: { boot: 1, known: [], wants: false, incarnation: 0 } },
      }),
    ];
    for (const frame of bad) expect(() => decode(frame)).toThrow(/A message was dropped.*State unchanged/);
  });

  test('the codec rejects an oversized frame before it decodes it, and creates none', () => {
    expect(() => decode(new Uint8Array(frameBytesMax + 1))).toThrow(/at most/);
    const taskAsk = { task: 't', agent: 'a', ttlMs: 1, priority: 5, key: '', retry: '', progress: false };
    const large: Message = {
      type: 'taskAsk',
      body: { ...taskAsk, payload: new Uint8Array(frameBytesMax) },
    };
    expect(() => encode('', large)).toThrow(/was not sent/);
  });

  test('the codec rejects a repeated field with too many entries', () => {
    const entry = { index: 1, term: 1, kind: 1, data: new Uint8Array(0) };
    const request = { term: 1, previousIndex: 0, previousTerm: 0, commitIndex: 0, round: 1, leader: '', ageMs: 0 };
    const encoded = (count: number) =>
      encode('', { type: 'appendRequest', body: { ...request, entries: Array(count).fill(entry) } });
    expect(decode(encoded(1_024)).message.type).toBe('appendRequest');
    expect(() => decode(encoded(1_025))).toThrow(/too many/);
  });

  test('the codec rejects names that are too long', () => {
    expect(() => decode(encode('x'.repeat(200), probe))).toThrow(/characters/);
  });

  test.each(['forward', 'answer'] as const)(
    'the codec limits the texts of a routed %s like those of a direct one',
    (type) => {
      const [request, bytes] = ['x'.repeat(2_000), new Uint8Array()];
      const body = { request, operation: bytes, session: '', serial: 0, lowest: 0, ok: true, body: bytes };
      for (const message of [
        { type, body },
        { type: 'routed', body: { target: 'n1', [type]: body } },
      ] as Message[])
        expect(() => encode('c', message)).toThrow(/request has 2000 characters/);
    },
  );

  test('the codec answers arbitrary bytes with an error from the table', async () => {
    const frame = encode('c', probe);
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), fc.nat(frame.length), (noise, cut) => {
        for (const input of [noise, new Uint8Array([...frame.subarray(0, cut), ...noise])]) {
          try {
            decode(input);
          } catch (error) {
            expect(error).toBeInstanceOf(ConclaveError);
          }
        }
      }),
      { numRuns: 2_000 },
    );
  });
});
