import { expect, test } from 'vitest';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import { Detector } from '../../../node/kernel/membership/detector.ts';
import type { Peers } from '../../../node/kernel/membership/peers.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { nodeContext } from '../node-context.ts';

/** A detector that watches these nodes, and is connected to all of them or to none. */
function watching(context: object, nodes: readonly string[], isConnected: boolean, leader: string): Detector {
  const peers = {
    isConnected: () => isConnected,
    canReach: () => isConnected,
  } as unknown as Peers;
  const detector = new Detector(context as unknown as Context, peers, {
    accusationsChanged: () => {},
    nameOf: (node) => node,
    timeoutScale: () => 1,
    voters: () => [],
    leader: () => leader,
  });
  detector.watch(new Map(nodes.map((node) => [node, 1])));
  return detector;
}

const nodes = Array.from({ length: 20 }, (_, i) => `m${String(i).padStart(2, '0')}`);

/** The view of one node in a cluster of twenty. */
function detectorOf(self: string): Detector {
  const context = {
    self,
    profile: { name: self },
    boot: 1,
    nowMs: 0,
    wallMs: 0,
    settings: defaultSettings,
    out: new Outbox(),
  };
  return watching(context, nodes, false, '');
}

test('in a large cluster each node watches its neighbours on the ring, and others in place of silent ones', () => {
  const alive = ['m00', 'm07', 'm14'];
  for (const self of alive) {
    const detector = detectorOf(self);
    const watched = (): string[] => nodes.filter((node) => detector.watches(node));
    expect(watched()).toHaveLength(defaultSettings.watchersMax);
    for (const node of nodes) if (!alive.includes(node)) detector.onDisconnected(node);
    expect(watched()).toHaveLength(nodes.length - 1);
    expect(watched().filter((node) => detector.isSuspect(node))).toHaveLength(nodes.length - alive.length);
    for (const node of watched()) detector.onHeard(node);
    expect(watched()).toHaveLength(defaultSettings.watchersMax);
  }
});

test('the leader of a large cluster watches silent members that are watched by silent ones', () => {
  const detector = detectorOf('m00');
  const watched = (): string[] => nodes.filter((node) => detector.watches(node));
  const usual = watched();
  // The two nodes on each side of m12 watch it.
  for (const others of [[], ['m09', 'm15']]) {
    detector.standIn(new Set(['m12', ...others]));
    expect(watched()).toEqual(usual);
  }
  detector.standIn(new Set(['m11', 'm12']));
  expect(watched()).toEqual([...usual, 'm11', 'm12'].sort());
  detector.standIn(new Set());
  expect(watched()).toEqual(usual);
});

test('in a large cluster a suspicion goes to those that act on it, and by gossip only to a leader out of reach', () => {
  const out = new Outbox();
  const context = { self: 'm00', profile: { name: 'm00' }, boot: 1, nowMs: 0, settings: defaultSettings, out };
  let leader = 'm10';
  const isConnected = (node: string): boolean => node !== 'm12';
  const peers = { isConnected, canReach: isConnected } as unknown as Peers;
  const detector = new Detector(context as unknown as Context, peers, {
    accusationsChanged: () => {},
    nameOf: (node) => node,
    timeoutScale: () => 1,
    voters: () => ['m00', 'm10', 'm11', 'm12'],
    leader: () => leader,
  });
  detector.watch(new Map(nodes.map((node) => [node, 1])));
  const rumorsAbout = (node: string): { told: string[]; published: number } => {
    detector.onDisconnected(node);
    const rumors = out.take().filter((effect) => 'message' in effect && effect.message.type === 'rumor');
    const told = rumors.flatMap((effect) => (effect.type === 'send' ? [effect.to] : []));
    return { told: told.sort(), published: rumors.filter(({ type }) => type === 'publish').length };
  };
  const otherWatchers = ['m01', 'm03', 'm04'];
  expect(rumorsAbout('m02')).toEqual({ told: [...otherWatchers, 'm02', 'm10', 'm11'].sort(), published: 0 });
  leader = 'm12';
  expect(rumorsAbout('m01').published).toBe(1);
  // Where many nodes suspect each other, gossip about that has a limit, and there is none without a leader.
  expect(rumorsAbout('m18').published).toBe(0);
  context.nowMs = 60_000;
  leader = '';
  expect(rumorsAbout('m19').published).toBe(0);
});

test('a suspicion that lasts is gossiped although the leader seems to be in reach, and so is its end', () => {
  const out = new Outbox();
  const context = {
    self: 'm00',
    profile: { name: 'm00' },
    boot: 1,
    nowMs: 0,
    settings: defaultSettings,
    out,
    random: () => 0,
  };
  const detector = watching(context, nodes, true, 'm10');
  const gossipedUntil = (ms: number): unknown[] => {
    for (; context.nowMs < ms; context.nowMs += 100) detector.tick();
    return out.take().flatMap((effect) => (effect.type === 'publish' ? [effect.message.body] : []));
  };
  detector.onDisconnected('m02');
  expect(gossipedUntil(1_500)).toEqual([]);
  expect(gossipedUntil(2_500)).toMatchObject([{ subject: 'm02', suspect: true }]);
  detector.onHeard('m02');
  expect(gossipedUntil(2_600)).toMatchObject([{ subject: 'm02', suspect: false }]);
});

test.each([
  { isConnected: false, repeated: [{ suspect: false, incarnation: 4 }] },
  { isConnected: true, repeated: [] },
])('a refutation is repeated by gossip for an accuser without a connection: %o', ({ isConnected, repeated }) => {
  const out = new Outbox();
  const context = { self: 'm00', profile: { name: 'm00' }, boot: 1, nowMs: 0, settings: defaultSettings, out };
  const detector = watching(context, nodes.slice(0, 3), isConnected, 'm01');
  const answersTo = (incarnation: number): unknown[] => {
    detector.onRumor({ accuser: 'm02', subject: 'm00', boot: 1, incarnation, suspect: true, ttlMs: 5_000 });
    return out.take().flatMap((effect) => ('message' in effect ? [effect.message.body] : []));
  };
  answersTo(3);
  expect(answersTo(0)).toMatchObject(repeated);
});

test('a new member in a large cluster has time to connect before it is probed', () => {
  const out = new Outbox();
  const context = { self: 'm00', profile: { name: 'm00' }, boot: 1, nowMs: 0, settings: defaultSettings, out };
  const peers = { isConnected: () => false, canReach: () => true } as unknown as Peers;
  const detector = new Detector(context as unknown as Context, peers, {
    accusationsChanged: () => {},
    nameOf: (node) => node,
    timeoutScale: () => 1,
    voters: () => [],
    leader: () => '',
  });
  detector.watch(new Map(nodes.map((node) => [node, 1])));
  // The log says that the member joined, which clears earlier suspicions.
  for (const node of nodes) detector.clearSuspicion(node);
  const probesUntil = (ms: number): number => {
    for (; context.nowMs < ms; context.nowMs += 100) detector.tick();
    return out.take().filter((effect) => 'message' in effect && effect.message.type === 'probe').length;
  };
  expect(probesUntil(1_000)).toBe(0);
  expect(probesUntil(3_000)).toBeGreaterThan(0);
});

test('a node that missed a refutation repeats its suspicion as soon as it learns the new incarnation', () => {
  const out = new Outbox();
  const sent: unknown[] = [];
  out.sendUrgent = (to, { body }) => void (to === 'a' && sent.push(body));
  const context = { self: 'b', profile: { name: 'b' }, boot: 1, nowMs: 0, wallMs: 0, settings: defaultSettings, out };
  const detector = watching(context, ['a', 'b', 'c'], true, 'a');
  detector.onDisconnected('c');
  const leaders = { accuser: 'a', subject: 'c', boot: 1, incarnation: 1, suspect: true, ttlMs: 5_000 };
  detector.onRumor(leaders);
  detector.onRumor(leaders);
  expect(sent).toMatchObject([0, 1].map((incarnation) => ({ accuser: 'b', subject: 'c', suspect: true, incarnation })));
});

test('a suspected node is probed once more for each refutation that comes over its connection', () => {
  const context = nodeContext({ self: 'b' });
  const detector = watching(context, ['a', 'b', 'c'], true, 'a');
  const probesAfter = (receive: 'onRumor' | 'onDirectRumor', incarnation: number): number => {
    detector[receive]({ accuser: 'c', subject: 'c', boot: 1, incarnation, suspect: false, ttlMs: 5_000 });
    return context.out.take().filter((effect) => 'message' in effect && effect.message.type === 'probe').length;
  };
  expect(probesAfter('onDirectRumor', 1)).toBe(0);
  detector.onDisconnected('c');
  expect([probesAfter('onRumor', 2), probesAfter('onDirectRumor', 3), probesAfter('onDirectRumor', 3)]).toEqual([
    0, 1, 0,
  ]);
  expect(detector.isSuspect('c')).toBe(true);
});

test.each([false, true])(
  'a neighbour without a connection is suspected unless the cluster is overloaded (%s)',
  (isOverloaded) => {
    const context = nodeContext({ self: 'm00' });
    const peers = { isConnected: (node: string) => node !== 'm01', canReach: () => true, isOverloaded };
    const detector = new Detector(context, peers as unknown as Peers, {
      accusationsChanged: () => {},
      nameOf: (node) => node,
      timeoutScale: () => (isOverloaded ? 3 : 1.25),
      voters: () => [],
      leader: () => '',
    });
    detector.watch(new Map(nodes.map((node) => [node, 1])));
    for (; context.nowMs < 60_000; context.nowMs += 100) {
      detector.tick();
      detector.onProbeAck('m02', { sequence: 0, subject: 'm01', reachable: true });
    }
    expect(detector.isSuspect('m01')).toBe(!isOverloaded);
  },
);
