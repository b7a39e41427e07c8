import { describe, expect, test } from 'vitest';
import type { EffectOf } from '../../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../../node/kernel/interface/event.ts';
import type { StatusView } from '../../../../node/kernel/interface/views.ts';
import { type KeyRing, ringOfFile } from '../../../../node/kernel/model/keys.ts';
import { AsInvited, Entitled, ShutOut, SoundKeys } from '../../../../sim/workloads/access/checkers.ts';
import { forgedTask } from '../../../../sim/workloads/access/rogue-nodes.ts';
import { type Holdings, joinKeys } from '../../../../sim/world/credentials.ts';
import { joined, message, placed, report, votersAre } from '../../invariants/planted.ts';

describe('anytime-as-invited', () => {
  /** An invitation for one node that may not vote, good until 101 ms. n4 and n5 have shown its secret, n6 another one. */
  function invited(): AsInvited {
    const checker = new AsInvited();
    const invitation = { id: 'i', secretHash: 's', uses: 1, site: 'eu', mayVote: false, invitedBy: 'operator' };
    checker.asked('n1', 'q', { type: 'invite', invitation, validMs: 100 });
    checker.reported('n1', report(1, 'invitationCreated', { id: 'i' }));
    for (const [node, secretHash] of Object.entries({ n4: 's', n5: 's', n6: 'x' }))
      checker.asked('n1', 'q', { type: 'redeemInvitation', id: 'i', secretHash, node, name: node });
    return checker;
  }

  const redeemed = (index: number, node: string, atMs = 100) => ({
    ...report(index, 'invitationRedeemed', { id: 'i', node }),
    atMs,
  });

  test.each([
    ['beyond its 1 uses', [redeemed(2, 'n4'), joined(3, 'n4'), redeemed(2, 'n4')], redeemed(4, 'n5')],
    ['after the end', [], redeemed(2, 'n4', 101)],
    ['after the end', [report(2, 'invitationWithdrawn', { id: 'i' })], redeemed(3, 'n4')],
    ['without the secret', [], redeemed(2, 'n6')],
    ['did not admit it', [redeemed(2, 'n4')], joined(3, 'n5')],
    ['makes n4 a voter', [redeemed(2, 'n4'), votersAre(3, 'n1')], votersAre(4, 'n1', 'n4')],
  ])('an entry is a violation: %s', (what, right, wrong) => {
    const checker = invited();
    for (const one of right) checker.reported('n1', one);
    expect(() => checker.reported('n1', wrong)).toThrow(what);
  });

  test('a newcomer on another site is a violation', () => {
    const result = { nodes: [{ id: 'n4', site: 'us', labels: {} }] } as StatusView;
    expect(() => invited().answered('n1', 'q', { type: 'status' }, { ok: true, result })).toThrow('lists n4 on us');
  });
});

describe('anytime-entitled', () => {
  const holdings: Record<string, Partial<Holdings>> = {
    n1: { joinKeys: [joinKeys.first] },
    keyed: { joinKeys: [joinKeys.first] },
    heir: { host: 'n1' },
    intruder: { intruder: {} },
  };

  /** Feeds the checker these entries, after the founder n1 has joined. */
  function after(...entries: [kind: string, node: string][]): Entitled {
    const checker = new Entitled((node) => ({ joinKeys: [], host: node, ...holdings[node] }));
    checker.reported('n1', votersAre(1, 'n1'));
    checker.reported('n1', joined(2, 'n1'));
    for (const [at, [kind, node]] of entries.entries())
      checker.reported('n1', report(3 + at, kind, { node, key: node }));
    return checker;
  }

  const joins = (node: string): [string, string] => ['memberJoined', node];

  test('an invitation, the join key, or a dead former id entitles a node', () => {
    const entitled = () =>
      after(['invitationRedeemed', 'guest'], joins('guest'), joins('keyed'), ['memberDead', 'n1'], joins('heir'));
    expect(entitled).not.toThrow();
  });

  test.each<[string, () => void]>([
    ['admits intruder, which has no invitation', () => after(joins('intruder'))],
    ['admits keyed, which has no invitation', () => after(['keyRotated', 'join'], joins('keyed'))],
    ['beside n1', () => after(joins('heir'))],
    ['has the later id heir', () => after(['memberDead', 'n1'], joins('heir'), joins('n1'))],
    ['was removed as n1', () => after(['memberRemoved', 'n1'], joins('heir'))],
    ['sends appendRequest to the intruder', () => after().sent('n1', 'c', message('appendRequest'), 'intruder')],
  ])('a violation: %s', (what, plant) => {
    expect(plant).toThrow(what);
  });
});

describe('anytime-shut-out', () => {
  /** n1 has applied the removal of n3 at index 5. */
  function afterRemoval(): ShutOut {
    const checker = new ShutOut();
    checker.reported('n1', report(5, 'memberRemoved', { node: 'n3' }));
    return checker;
  }

  const probe = message('probe');
  const status = { nodes: [{ id: 'n3', removed: true, load: {} }] } as StatusView;

  test('earlier entries may name a removed node, and a process that does not know yet may talk to it', () => {
    const checker = afterRemoval();
    checker.reported('n2', votersAre(3, 'n1', 'n2', 'n3'));
    checker.sent('n2', 'c', probe, 'n3');
    checker.ended('n1');
    checker.sent('n1', 'c', probe, 'n3');
  });

  test.each<[string, (checker: ShutOut) => void]>([
    ['has n3 as node', (checker) => checker.reported('n1', joined(6, 'n3'))],
    ['has n3 as voters', (checker) => checker.reported('n1', votersAre(6, 'n1', 'n3'))],
    ['has n3 as holders', (checker) => checker.reported('n1', placed(6, 'a', 'n1', 6, ['n1', 'n3']))],
    ['n1 sends probe to n3', (checker) => checker.sent('n1', 'c', probe, 'n3')],
    ['n1 dials n3', (checker) => checker.did('n1', { type: 'dial', node: 'n3', addresses: [] })],
    ['n1 runs a task', (checker) => checker.decided('n1', { task: forgedTask } as EffectOf<'runTask'>)],
    ['has a load report', (checker) => checker.answered('n1', 'q', { type: 'status' }, { ok: true, result: status })],
  ])('a violation after a removal: %s', (what, plant) => {
    expect(() => plant(afterRemoval())).toThrow(what);
  });
});

describe('anytime-sound-keys', () => {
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
});
