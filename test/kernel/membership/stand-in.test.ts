import { expect, test } from 'vitest';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import { Detector } from '../../../node/kernel/membership/detector.ts';
import type { Peers } from '../../../node/kernel/membership/peers.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';

test('a leader with a raised timeout scale suspects hundreds of silent nodes without watchers after two timeouts of a probe', () => {
  const members = Array.from({ length: 1_000 }, (_, at) => `n${1_000 + at}`);
  const [self = ''] = members;
  const silent = members.slice(300, 700);
  const context = { self, profile: { name: self }, nowMs: 0, random: () => 0, settings: defaultSettings };
  const peers = { isConnected: () => false, canReach: () => true };
  const timeoutScale = 4;
  const events = {
    accusationsChanged() {},
    voters: () => [self],
    leader: () => self,
    nameOf: String,
    timeoutScale: () => timeoutScale,
  };
  Object.assign(context, { out: new Outbox() });
  const detector = new Detector(context as unknown as Context, peers as unknown as Peers, events);
  detector.watch(new Map(members.map((node) => [node, 1])));
  detector.standIn(new Set(silent));
  for (const timeouts of [1, 2]) {
    context.nowMs = timeouts * timeoutScale * defaultSettings.probeTimeoutMs;
    detector.tick();
  }
  expect(silent.filter((node) => !detector.isSuspect(node))).toEqual([]);
});
