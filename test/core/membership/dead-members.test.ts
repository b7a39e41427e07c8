import { expect, test } from 'vitest';
import type { Decisions } from '../../../node/core/log/decisions.ts';
import { DeadMembers } from '../../../node/core/membership/dead-members.ts';
import type { Detector } from '../../../node/core/membership/detector.ts';
import type { Draft } from '../../../node/core/state-machine/command.ts';
import { nodeContext } from '../node-context.ts';
import { proposals } from '../proposals.ts';
import { ThreeHolders } from '../three-holders.ts';

test('a leader waits for the suspicion of another observer only while that observer answers', () => {
  const context = nodeContext();
  const proposed: Draft[] = [];
  const progress = new Map(['n2', 'n3'].map((node) => [node, { lastAckMs: 0 }]));
  const raft = {
    progress: () => progress,
    followersInDoubt: () => [...progress.keys()],
    patience: 1,
    sharedPatience: 1,
  };
  const decisions = { state: new ThreeHolders().state, raft, ...proposals((draft) => void proposed.push(draft)) };
  // Only the leader itself is known to suspect n3.
  const detector = {
    standIn: () => {},
    suspected: () => ['n3'],
    accusers: () => ['n1'],
    watches: () => true,
    isSuspect: () => true,
    watchersOf: () => [],
  };
  const dead = new DeadMembers(context, decisions as unknown as Decisions, detector as unknown as Detector, () => {});
  dead.tick();
  context.nowMs += context.settings.hostSilentMs;
  progress.set('n2', { lastAckMs: context.nowMs });
  dead.tick();
  expect(proposed).toEqual([]);
  context.nowMs += context.settings.hostSilentMs;
  dead.tick();
  expect(proposed).toMatchObject([{ kind: 'memberDead', node: 'n3', accusers: ['n1'] }]);
});
