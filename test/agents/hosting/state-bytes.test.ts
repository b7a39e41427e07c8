import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { StateBytes } from '../../../node/agents/hosting/state-bytes.ts';
import { StoredState, stateIn } from '../../../node/agents/hosting/stored-state.ts';
import { changeBetween, fits } from '../../../node/agents/model/state-change.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { allKeys } from '../../../node/lib/rows/rows.ts';

const bytes = (...all: number[]): Uint8Array => Uint8Array.from(all);
const splices = fc.array(fc.record({ at: fc.nat(), removed: fc.nat(40), inserted: fc.uint8Array({ maxLength: 40 }) }), {
  maxLength: 30,
});

describe('the bytes of a state', () => {
  test('the bytes equal those of a plain array after any splices, in parts of the right size', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), fc.integer({ min: 1, max: 33 }), splices, (first, max, all) => {
        let plain = [...first];
        let state = StateBytes.of(first, max);
        for (const { at, removed: wanted, inserted } of all) {
          const offset = at % (plain.length + 1);
          const removed = Math.min(wanted, plain.length - offset);
          const before = state;
          state = state.splice({ previousLength: plain.length, offset, removed, inserted });
          expect([...before.bytes()]).toEqual(plain);
          plain = plain.toSpliced(offset, removed, ...inserted);
          expect([...state.bytes()]).toEqual(plain);
          expect(state.length).toBe(plain.length);
          expect(state.parts.every((part) => part.length > 0 && part.length <= max)).toBe(true);
          expect(state.parts.length).toBeLessThanOrEqual(Math.ceil((2 * plain.length) / max) + 1);
        }
      }),
      { numRuns: 200 },
    );
  });

  test('unchanged parts are shared, and the original buffers are not retained', () => {
    const given = new Uint8Array(1_000).map((_, i) => i);
    const state = StateBytes.of(given, 100);
    const after = state.splice({ previousLength: 1_000, offset: 550, removed: 1, inserted: bytes(1, 2) });
    const shared = after.parts.filter((part) => state.parts.includes(part)).length;
    expect(shared).toBe(state.parts.length - 1);
    given.fill(0);
    expect(state.bytes()[999]).toBe(999 % 256);
  });
});

describe('a change between two states', () => {
  test('a change leads from one state to the other, and is minimal at both ends', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60, max: 2 }), fc.uint8Array({ maxLength: 60, max: 2 }), (a, b) => {
        const change = changeBetween(a, b);
        if (change === undefined) return void expect(a).toEqual(b);
        expect(fits(change, a.length, 60)).toBe(true);
        expect(StateBytes.of(a, 16).splice(change).bytes()).toEqual(b);
        const { offset, removed, inserted } = change;
        if (removed === 0 || inserted.length === 0) return;
        expect(inserted[0]).not.toBe(a[offset]);
        expect(inserted.at(-1)).not.toBe(a[offset + removed - 1]);
      }),
      { numRuns: 2_000 },
    );
  });

  test('a change between unaligned views is the same', () => {
    const long = new Uint8Array(500).map((_, i) => i * 7);
    for (const shift of [0, 1, 2, 3]) {
      const a = new Uint8Array(shift + 500);
      a.set(long, shift);
      const b = long.slice();
      b[300] = 1;
      expect(changeBetween(a.subarray(shift), b)).toEqual({
        previousLength: 500,
        offset: 300,
        removed: 1,
        inserted: bytes(1),
      });
    }
  });

  test.each([
    ['of a state of another length', { previousLength: 9, offset: 0, removed: 0, inserted: bytes() }],
    ['behind the end', { previousLength: 10, offset: 11, removed: 0, inserted: bytes() }],
    ['that removes what is not there', { previousLength: 10, offset: 5, removed: 6, inserted: bytes() }],
    ['at no place', { previousLength: 10, offset: 0.5, removed: 0, inserted: bytes() }],
    ['before the beginning', { previousLength: 10, offset: -1, removed: 1, inserted: bytes() }],
    ['that removes less than nothing', { previousLength: 10, offset: 0, removed: -1, inserted: bytes() }],
    ['to more than there may be', { previousLength: 10, offset: 0, removed: 0, inserted: bytes(1, 2, 3) }],
  ])('a change %s is rejected', (_name, change) => expect(fits(change, 10, 12)).toBe(false));
});

describe('a state in rows', () => {
  const settings = { statePartBytes: 16, stateInlineBytes: 40, stateChangesMax: 4, stateChangesBytesMax: 60 };

  test('is read back after any changes, also by a host that goes on writing, and leaves no rows behind', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), splices, fc.nat(30), (first, all, movedAt) => {
        const rows = new Overlay();
        let stored = new StoredState(settings);
        let state = StateBytes.of(first, settings.statePartBytes);
        stored.write(rows, state, undefined);
        for (const [step, { at, removed, inserted }] of all.entries()) {
          if (step === movedAt) {
            stored = new StoredState(settings);
            state = stored.read(rows).next().value as StateBytes;
          }
          const offset = at % (state.length + 1);
          const change = {
            previousLength: state.length,
            offset,
            removed: Math.min(removed, state.length - offset),
            inserted,
          };
          state = state.splice(change);
          stored.write(rows, state, [change]);
          expect(stateIn(rows, settings).bytes()).toEqual(state.bytes());
        }
        stored.write(rows, StateBytes.of(bytes(1), 16), undefined);
        expect(rows.scan(allKeys).toArray()).toEqual([{ key: 's', value: bytes(1) }]);
      }),
      { numRuns: 300 },
    );
  });
});
