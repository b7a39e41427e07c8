import { expect, test } from 'vitest';
import type { Event } from '../../../../../node/kernel/interface/event.ts';
import { type KeyRing, ringOfFile } from '../../../../../node/kernel/model/keys.ts';
import { SoundKeys } from '../../../../../sim/checkers/anytime/access/sound-keys.ts';

const key = (generation: number) => ({ generation, key: `network-key-${generation};`, revision: 0, madeMs: 0 });
const ring = (generations: number[], behind: string[] = []): KeyRing => ({
  ...ringOfFile(),
  index: 9,
  network: generations.map(key),
  behind,
});

/** Both members have the first key on their disks. */
function begin() {
  const checker = new SoundKeys({ onDisk: () => ring([1]), hasChanged: true });
  const report = (index: number, kind: string, details: Record<string, unknown>, text = '') =>
    checker.reported('n1', { index, atMs: 0, kind, text, details });
  const keep = (kept: KeyRing) => checker.did('n1', { type: 'keepKeys', ring: kept, members: [] });
  report(1, 'memberJoined', { node: 'n1' });
  report(2, 'memberJoined', { node: 'n2' });
  return { checker, report, keep };
}

test('a member needs a key that the newest ring accepts from it', () => {
  begin().keep(ring([1, 2], ['n1', 'n2']));
  expect(() => begin().keep(ring([1, 2], ['n1']))).toThrow('n2 has the generations 1 and is locked out');
  expect(() => begin().keep(ring([2], ['n1', 'n2']))).toThrow('n1 has the generations 1 and is locked out');
});

test('only a retirement by an operator may lock a member out, and the retired key stays out', () => {
  const retired = (effect: string) => {
    const scene = begin();
    scene.report(3, 'keysRetired', { key: 'network', generation: 2 }, `the network keys are retired: ${effect}`);
    return scene;
  };
  retired('no node connects with them').keep(ring([2]));
  expect(() => retired('every member has the newest').keep(ring([2]))).toThrow('is locked out');
  expect(() => retired('no node connects with them').keep(ring([1, 2]))).toThrow('keeps the retired generation 1');
});

test('a removal must be followed by a key that the removed node never receives', () => {
  const { checker, report, keep } = begin();
  report(3, 'memberRemoved', { node: 'n2' });
  expect(() => checker.finish()).toThrow('n2 was removed and still has the network key');
  report(4, 'keyRotated', { key: 'network', generation: 2 });
  keep(ring([1, 2], ['n1']));
  checker.finish();
  const message = { type: 'appendRequest', body: { entries: [{ data: new TextEncoder().encode(key(2).key) }] } };
  const event = { type: 'message', from: 'n1', cluster: 'a', message } as Event;
  checker.happened('n1', event);
  expect(() => checker.happened('n2', event)).toThrow('n2 was removed at 3 and has received the network key of 4');
});

test('a network key in an event is a violation', () => {
  expect(() => begin().report(3, 'keyRotated', {}, key(2).key)).toThrow('shows a network key');
});
