import { expect, test } from 'vitest';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { DeadMembers } from '../../../node/kernel/membership/dead-members.ts';
import type { Detector } from '../../../node/kernel/membership/detector.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Command, Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { nodeContext } from '../node-context.ts';
import { proposals } from '../proposals.ts';
import { ThreeReplicas } from '../three-replicas.ts';

/** The leader n1 of three nodes, which suspects n3. `watchers`: those of n3 in a large cluster. */
function stage(watchers: string[] = []) {
  const context = nodeContext();
  const proposed: Draft[] = [];
  const progress = new Map(['n2', 'n3'].map((node) => [node, { lastAckMs: 0 }]));
  const raft = {
    progress: () => progress,
    followersInDoubt: () => [...progress.keys()],
    patience: 1,
    sharedTimeoutScale: 1,
    learnerReplyDelayMs: 0,
  };
  const log = { state: new ThreeReplicas().state, raft, ...proposals((draft) => void proposed.push(draft)) };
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
  const dead = new DeadMembers(context, log as unknown as ReplicatedLog, detector as unknown as Detector, () => {});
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

const profile = { name: 'node-3', addresses: [], site: '', capabilities: [], admin: '', agentsMax: 1 };

/** A log that the test writes entry by entry. */
function makeLog() {
  const state = new ClusterState();
  let index = 0;
  const write = (draft: Draft) => {
    index += 1;
    state.index = index;
    return apply(state, { ...draft, atMs: index } as Command, index);
  };
  const join = (boot: number) => write({ kind: 'memberJoin', node: 'n3', boot, start: `s${boot}`, profile });
  const die = (boot: number) => write({ kind: 'memberDead', node: 'n3', boot, accusers: [] });
  const end = (start: string, reason = 'its disk is full') =>
    write({ kind: 'nodeEnded', node: 'n3', start, code: 74, reason, endedMs: 5 });
  return { state, join, die, end, exit: () => state.members.get('n3')?.exit };
}

test('an exit reason that arrives after the node restarted changes nothing', () => {
  const { join, die, end, exit } = makeLog();
  join(1);
  die(1);
  join(2);
  expect(end('s1').ok).toBe(false);
  expect(end('').ok).toBe(false);
  expect(exit()).toBeUndefined();
});

test('an exit reason is dropped when the node is back, and reported once however many nodes forward it', () => {
  const { join, end, exit } = makeLog();
  join(1);
  expect([end('s1').ok, end('s1').ok]).toEqual([true, false]);
  expect(exit()).toEqual({ code: 74, reason: 'its disk is full', endedMs: 5 });
  join(2);
  expect(exit()).toBeUndefined();
});

test('the exit reason of a start that was never admitted is kept while no other start runs', () => {
  const { join, die, end, exit } = makeLog();
  join(1);
  end('s1');
  die(1);
  end('', 'its data directory is an old copy');
  expect(exit()?.reason).toBe('its data directory is an old copy');
});

test('snapshots keep exit reasons, and their bytes do not depend on the order of arrival', () => {
  const first = makeLog();
  first.join(1);
  first.end('s1');
  const copy = new ClusterState();
  loadState(copy, encodeState(first.state));
  expect(copy.members.get('n3')?.exit?.reason).toBe('its disk is full');
  const drain = { since: 9, deadlineMs: undefined, overdue: false, done: false, stopping: false, kept: [] };
  for (const state of [first.state, copy]) Object.assign(state.members.get('n3') ?? {}, { drain });
  expect(encodeState(copy)).toEqual(encodeState(first.state));
});
