import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { RaftMessage } from '../../consensus/raft.ts';
import { Cluster } from './cluster.ts';
import { lend } from './reuse.ts';
import { elect, logOf, saidTo, settle, single, success } from './single.ts';

/** Small messages and windows, so that even few entries travel in several requests. */
const options = {
  heartbeatIntervalMs: 30,
  electionTimeoutMsMin: 150,
  electionTimeoutMsMax: 300,
  entriesPerMessageMax: 2,
  messagesInFlightMax: 4,
  committedPerOutputMax: 3,
  snapshotChunkBytes: 100,
  directLearnersMin: 1,
};

const acts = {
  propose: (cluster: Cluster, draw: number) => {
    for (const id of running(cluster)) {
      for (let count = 0; count <= draw % 4; count += 1) {
        cluster.on(id, (raft, now) => raft.propose(Buffer.from(`${id} ${now} ${count}`), now));
      }
    }
  },
  read: (cluster: Cluster) => {
    for (const id of running(cluster)) cluster.on(id, (raft, now) => raft.read(now));
  },
  wait: (cluster: Cluster, draw: number) => cluster.run(draw),
  compact: (cluster: Cluster, draw: number) => {
    for (const id of running(cluster)) cluster.compact(id, draw % 3);
  },
  /** Messages of any kind and age arrive a second time. */
  repeat: (cluster: Cluster, draw: number) => {
    const { length } = cluster.sent;
    for (let count = 1; count <= 8; count += 1) {
      const old = cluster.sent[(draw * 7919 * count) % Math.max(1, length)];
      if (old === undefined || !running(cluster).includes(old.to)) continue;
      cluster.on(old.to, (raft, now) => lend(old.message, (message) => raft.receive(old.from, message, now)));
    }
  },
  hangUp: (cluster: Cluster, draw: number) => {
    const ids = running(cluster);
    cluster.hangUp(ids[draw % ids.length] as string, 10);
  },
  /** A node restarts with what had reached its disk. */
  restart: (cluster: Cluster, draw: number) => {
    const ids = running(cluster);
    const id = ids[draw % ids.length] as string;
    cluster.crash(id);
    cluster.start(id);
  },
  handOver: (cluster: Cluster, draw: number) => {
    const ids = running(cluster);
    for (const id of ids) {
      cluster.on(id, (raft, now) => raft.transferLeadership(ids[draw % ids.length] as string, now));
    }
  },
};

type Step = [keyof typeof acts, number];

const weights: Record<Step[0], number> = {
  propose: 6,
  wait: 4,
  read: 1,
  compact: 2,
  repeat: 2,
  hangUp: 1,
  restart: 1,
  handOver: 1,
};

const lives = fc.record({
  seed: fc.nat(),
  /** Far more than the time between two messages, so that they overtake each other. */
  delayMsMax: fc.integer({ min: 2, max: 60 }),
  loss: fc.constantFrom(0, 0.05, 0.2),
  learners: fc.subarray(['x', 'y', 'z']),
  steps: fc.array(
    fc.oneof(
      ...Object.entries(weights).map(([act, weight]) => ({
        weight,
        arbitrary: fc.tuple(fc.constant(act as Step[0]), fc.nat(40)),
      })),
    ),
    { minLength: 1, maxLength: 12, size: 'max' },
  ),
});

function running(cluster: Cluster): string[] {
  return cluster.ids.filter((id) => cluster.isUp(id));
}

/** Whether the leader has committed everything, and every running member has applied it. */
function isSettled(cluster: Cluster): boolean {
  const nodes = running(cluster).map((id) => cluster.node(id));
  const leader = nodes.find((node) => node.readyToLead() && node.hearsQuorum(cluster.nowMs));
  if (leader === undefined || leader.commitIndex < leader.lastIndex) return false;
  const { voters, learners } = leader.configuration();
  const members = nodes.filter(({ id }) => voters.includes(id) || learners.includes(id));
  return members.every(({ id }) => cluster.applied(id).length === leader.lastIndex);
}

it('every accepted write is committed after reordered messages, with one of three voters down', async () => {
  await fc.assert(
    fc.property(lives, ({ seed, delayMsMax, loss, learners, steps }) => {
      const voters = ['a', 'b', 'c'];
      const cluster = new Cluster(seed, voters, options);
      for (const learner of learners) cluster.add(learner);
      const leader = cluster.leader();
      if (learners.length > 0) cluster.change({ voters, learners });
      cluster.crash(voters.find((id) => id !== leader) as string);
      cluster.faults = { loss, duplication: 0.1, delayMsMin: 0.1, delayMsMax, diskMsMax: 2 };
      for (const [act, draw] of steps) acts[act](cluster, draw);
      // No message is lost and no client writes any more; messages still overtake each other.
      cluster.faults = { ...cluster.faults, loss: 0 };
      expect(cluster.until(() => isSettled(cluster), 8_000)).toBe(true);
      cluster.compareLogs();
      // An earlier read or leadership transfer does not block the next one for ever.
      cluster.run(options.electionTimeoutMsMax);
      const last = cluster.leader();
      const read = cluster.on(last, (raft, now) => raft.read(now));
      const isRead = (): boolean => cluster.takeReads(last).some(({ read: { id } }) => read.ok && id === read.id);
      expect(cluster.until(isRead, 1_000)).toBe(true);
      cluster.commit('last', last);
    }),
    { numRuns: 150 },
  );
});

it('entries are sent again after a follower refused them because of reordered messages', () => {
  const raft = single('a', logOf(['a', 'b', 'c'], []), 1, { entriesPerMessageMax: 1 });
  raft.receive('b', success(elect(raft, ['b']), 'b', raft.lastIndex), raft.deadlineMs());
  settle(raft);
  for (const text of ['first', 'second']) raft.propose(Buffer.from(text), 0);
  const [first, second] = saidTo(settle(raft), 'b', 'appendRequest').filter(({ entries }) => entries.length > 0);
  const answer = { term: raft.term, conflictIndex: 0, conflictTerm: 0 };
  const taken = { ...answer, success: true, matchIndex: raft.lastIndex - 1, round: first?.round ?? 0 };
  const refused = {
    ...answer,
    success: false,
    matchIndex: 0,
    conflictIndex: raft.lastIndex - 1,
    round: second?.round ?? 0,
  };
  for (const body of [taken, refused]) raft.receive('b', { type: 'appendReply', body } satisfies RaftMessage, 0);
  expect(saidTo(settle(raft), 'b', 'appendRequest').at(-1)?.entries).toEqual(second?.entries);
});

it.each([310, 450, 580])('one leader stays and commits when every message takes %i ms', (delayMs) => {
  for (let seed = 1; seed <= 5; seed += 1) {
    const cluster = new Cluster(seed, ['a', 'b', 'c']);
    cluster.faults = { loss: 0, duplication: 0, delayMsMin: delayMs, delayMsMax: delayMs, diskMsMax: 1 };
    const leader = cluster.leader(600_000);
    const { term } = cluster.node(leader);
    expect(cluster.until(() => !cluster.node(leader).hearsQuorum(cluster.nowMs), 60_000)).toBe(false);
    cluster.commit('slow', leader, cluster.ids);
    expect(cluster.ids.map((id) => cluster.node(id).term)).toEqual([term, term, term]);
  }
});
