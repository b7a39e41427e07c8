import { expect, test } from 'vitest';
import type { Decisions } from '../../../node/kernel/log/decisions.ts';
import { DeadMembers } from '../../../node/kernel/membership/dead-members.ts';
import type { Detector } from '../../../node/kernel/membership/detector.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { nodeContext } from '../node-context.ts';
import { proposals } from '../proposals.ts';
import { ThreeHolders } from '../three-holders.ts';

/** The leader n1 of three nodes, which suspects n3. `watchers`: those of n3 in a large cluster. */
function stage(watchers: string[] = []) {
  const context = nodeContext();
  const proposed: Draft[] = [];
  const progress = new Map(['n2', 'n3'].map((node) => [node, { lastAckMs: 0 }]));
  const raft = {
    progress: () => progress,
    followersInDoubt: () => [...progress.keys()],
    patience: 1,
    sharedPatience: 1,
    learnerReplyDelayMs: 0,
  };
  const decisions = { state: new ThreeHolders().state, raft, ...proposals((draft) => void proposed.push(draft)) };
  // Only the leader itself is known to suspect n3.
  const detector = {
    standIn: () => {},
    suspected: () => ['n3'],
    accusers: () => ['n1'],
    watches: () => true,
    isSuspect: () => true,
    watchersOf: () => watchers,
    hasClosed: () => false,
  };
  const dead = new DeadMembers(context, decisions as unknown as Decisions, detector as unknown as Detector, () => {});
  return { context, progress, proposed, dead };
}

test('a leader waits for the suspicion of another observer only while that observer answers', () => {
  const { context, progress, proposed, dead } = stage();
  dead.tick();
  context.nowMs += context.settings.hostSilentMs;
  progress.set('n2', { lastAckMs: context.nowMs });
  dead.tick();
  expect(proposed).toEqual([]);
  context.nowMs += context.settings.hostSilentMs;
  dead.tick();
  expect(proposed).toMatchObject([{ kind: 'memberDead', node: 'n3', accusers: ['n1'] }]);
});

test('the leader of a large cluster does not wait for the suspicion of a member that does not watch the node', () => {
  const { context, progress, proposed, dead } = stage(['n1']);
  dead.tick();
  context.nowMs += context.settings.hostSilentMs;
  progress.set('n2', { lastAckMs: context.nowMs });
  dead.tick();
  expect(proposed).toMatchObject([{ kind: 'memberDead', node: 'n3', accusers: ['n1'] }]);
});
