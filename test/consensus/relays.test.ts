import { describe, expect, it, test } from 'vitest';
import { encodeConfiguration } from '../../consensus/configuration.ts';
import { defaultOptions } from '../../consensus/options.ts';
import { Progress } from '../../consensus/progress.ts';
import { entryKinds, type RaftMessage } from '../../consensus/raft.ts';
import { RelayGroup } from '../../consensus/relay-group.ts';
import { directLearners } from '../../consensus/relays.ts';
import { Cluster } from './cluster.ts';
import { append, logOf, saidTo, settle, single, success } from './single.ts';

const voters = ['v1', 'v2', 'v3', 'v4', 'v5'];
const named = (count: number): string[] =>
  Array.from({ length: count }, (_, i) => `x${String(i + 1).padStart(3, '0')}`);

/** Five voters and this number of learners, all up to date. */
function large(seed: number, count: number): { cluster: Cluster; learners: string[]; leader: string } {
  const cluster = new Cluster(seed, voters);
  const learners = named(count);
  const leader = cluster.leader();
  for (const id of learners) cluster.add(id);
  expect(cluster.change({ voters, learners }, leader).ok).toBe(true);
  cluster.commit('begin', leader, learners);
  // After a few heartbeats most learners have relays.
  cluster.run(1_000);
  cluster.takeSent();
  return { cluster, learners, leader };
}

/** The nodes that have passed on requests of the leader since the last look at the messages. */
const relaysIn = (cluster: Cluster, leader: string): string[] =>
  cluster
    .takeSent()
    .flatMap(({ from, message }) => (from !== leader && message.type === 'appendRequest' ? [from] : []));

describe('200 learners behind 5 voters', () => {
  it('learners get entries through relays, and the leader sends to a few', () => {
    const { cluster, learners, leader } = large(1, 200);
    cluster.commit('an entry for all', leader, learners);
    const carriers = cluster
      .takeSent()
      .filter(({ message }) => message.type === 'appendRequest' && message.body.entries.length > 0);
    const fromLeader = new Set(carriers.filter(({ from }) => from === leader).map(({ to }) => to));
    expect(fromLeader.size).toBeLessThanOrEqual(
      voters.length - 1 + directLearners(200, defaultOptions.directLearnersMin),
    );
    const relays = new Set(carriers.filter(({ from }) => from !== leader).map(({ from }) => from));
    expect(relays.size).toBeGreaterThanOrEqual(10);
    for (const relay of relays) {
      const served = new Set(carriers.filter(({ from }) => from === relay).map(({ to }) => to));
      expect(served.size).toBeLessThanOrEqual(directLearners(200, defaultOptions.directLearnersMin));
    }
    const rounds = carriers.filter(({ to }) => learners.includes(to)).length;
    expect(rounds).toBeLessThan(2 * learners.length);
  });

  it('learners that the leader does not serve share a few relays, because each relay reports to the leader', () => {
    const { cluster, leader } = large(4, 35);
    cluster.run(1_000);
    const reports = cluster.takeSent().filter(({ to, message }) => to === leader && message.type === 'relayReport');
    expect(new Set(reports.map(({ from }) => from)).size).toBe(5);
  });

  it('learners reply to every third heartbeat of a leader that is late, and keep their relays and their leader', () => {
    const { cluster, learners, leader } = large(5, 35);
    const countIn3s = () => {
      cluster.run(3_000);
      const sent = cluster.takeSent();
      const count = (type: string, isWanted: (one: (typeof sent)[number]) => boolean): number =>
        sent.filter((one) => one.message.type === type && isWanted(one)).length;
      return {
        heartbeats: count('appendRequest', ({ to }) => learners.includes(to)),
        direct: count('appendRequest', ({ from }) => from === leader),
        ofVoters: count('appendReply', ({ from }) => voters.includes(from)),
        ofLearners: count('appendReply', ({ from }) => learners.includes(from)),
      };
    };
    const usual = countIn3s();
    cluster.node(leader).expectLoad(cluster.nowMs);
    countIn3s();
    expect(countIn3s()).toEqual({ ...usual, ofLearners: usual.ofLearners / 3 });
    cluster.commit('an entry for all', leader, learners);
  });

  it('learners are not all served by the leader when the first relays are down', () => {
    const { cluster, learners, leader } = large(3, 200);
    for (const id of learners.slice(0, 16)) cluster.crash(id);
    cluster.run(3_000);
    cluster.takeSent();
    cluster.commit('an entry for the others', leader, learners.slice(16));
    const carriers = cluster
      .takeSent()
      .filter(
        ({ from, message }) => from === leader && message.type === 'appendRequest' && message.body.entries.length > 0,
      );
    expect(new Set(carriers.map(({ to }) => to)).size).toBeLessThanOrEqual(
      voters.length - 1 + directLearners(200, defaultOptions.directLearnersMin) + 16,
    );
  });

  it('learners know whether the leader is alive, and the leader knows whether they are', () => {
    const { cluster, learners, leader } = large(2, 200);
    cluster.run(1_000);
    for (const id of learners) expect(cluster.node(id).hearsQuorum(cluster.nowMs), id).toBe(true);
    const { nowMs } = cluster;
    for (const [id, { lastAckMs, matchIndex }] of cluster.node(leader).progress()) {
      expect(nowMs - lastAckMs, id).toBeLessThan(1_000);
      expect(matchIndex, id).toBe(cluster.node(leader).lastIndex);
    }
    // A small part of what the leader would send without relays.
    cluster.takeSent();
    cluster.run(1_000);
    const said = cluster.takeSent().filter(({ from }) => from === leader).length;
    expect(said).toBeLessThan(20 * 50);
    cluster.crash(leader);
    cluster.run(100);
    for (const id of learners) expect(cluster.node(id).leader).not.toBe('');
    cluster.run(1_500);
    const next = cluster.leader();
    expect(next).not.toBe(leader);
    cluster.commit('the next leader reaches them as well', next, learners);
  });

  it('neither the leader nor its relays name a healthy learner while nothing changes', () => {
    const { cluster, leader } = large(2, 60);
    cluster.run(1_000);
    cluster.takeSent();
    cluster.run(3_000);
    const lists = cluster
      .takeSent()
      .flatMap(({ message: { type, body } }) => (type === 'relay' || type === 'relayReport' ? [body.children] : []));
    expect(lists.length).toBeGreaterThan(100);
    expect(lists.flat()).toEqual([]);
    const served = voters.length - 1 + directLearners(60, defaultOptions.directLearnersMin);
    expect(cluster.node(leader).followersInDoubt(1_000, cluster.nowMs)).toHaveLength(served);
  });

  it.each([1, 2, 3])('a dead learner never counts as answering, though messages get lost and overtake (%i)', (seed) => {
    const { cluster, learners, leader } = large(seed, 30);
    cluster.faults = { ...cluster.faults, loss: 0.03, duplication: 0.2, delayMsMax: 60 };
    const crashedMs = new Map<string, number>();
    for (const victim of learners.filter((_, at) => at % 3 === seed % 3)) {
      cluster.crash(victim);
      crashedMs.set(victim, cluster.nowMs);
      cluster.run(330);
      const raft = cluster.node(leader);
      const inDoubt = raft.followersInDoubt(300, cluster.nowMs);
      for (const [id, atMs] of crashedMs) {
        // The age in a report leaves out the report's own way.
        expect(raft.progress().get(id)?.lastAckMs, id).toBeLessThanOrEqual(atMs + 60);
        if (id !== victim) expect(inDoubt).toContain(id);
      }
    }
  });

  it('learners keep their relays although replies take 120 ms, as between sites', () => {
    const { cluster, learners, leader } = large(1, 40);
    cluster.faults = { ...cluster.faults, delayMsMin: 55, delayMsMax: 65 };
    cluster.run(2_000);
    cluster.takeSent();
    cluster.run(2_000);
    const carriers = cluster.takeSent().filter(({ message }) => message.type === 'appendRequest');
    const direct = new Set(carriers.filter(({ from }) => from === leader).map(({ to }) => to));
    expect(direct.size).toBe(voters.length - 1 + directLearners(learners.length, defaultOptions.directLearnersMin));
  });

  it('learners get another relay when theirs dies', () => {
    const { cluster, learners, leader } = large(3, 60);
    const [relay] = cluster.node(leader).configuration().learners as [string];
    cluster.crash(relay);
    cluster.commit(
      'goes around it',
      leader,
      learners.filter((id) => id !== relay),
    );
    cluster.run(1_000);
    cluster.start(relay);
    cluster.commit('and it is back', leader, learners);
  });

  it('learners get another relay when theirs cannot reach them', () => {
    const { cluster, learners, leader } = large(4, 60);
    const [relay] = cluster.node(leader).configuration().learners as [string];
    for (const id of learners) cluster.cut(relay, id);
    cluster.commit('goes around it', leader, learners);
  });

  it('learners behind restarting relays learn of every leader and commit', () => {
    const { cluster, learners, leader } = large(5, 40);
    for (let turn = 0; turn < 6; turn += 1) {
      const victim = learners[turn * 3] as string;
      cluster.crash(victim);
      cluster.commit(`without ${victim}`, cluster.leader());
      if (turn === 3) cluster.on(leader, (raft, now) => raft.transferLeadership('v1' === leader ? 'v2' : 'v1', now));
      cluster.run(200);
      cluster.start(victim);
    }
    cluster.commit('all', cluster.leader(), learners);
    cluster.compareLogs();
  });

  it('learners get the log from the leader until they know the relay', () => {
    const learners = named(4);
    // One entry per round trip: new learners need several heartbeats to catch up.
    const cluster = new Cluster(5, voters, { directLearnersMin: 2, entriesPerMessageMax: 1, bytesInFlightMax: 1 });
    const leader = cluster.leader();
    for (let n = 0; n < 80; n += 1) cluster.commit(`before ${n}`, leader);
    for (const id of learners) cluster.add(id);
    cluster.change({ voters, learners }, leader);
    const relayed = new Set<string>();
    const areRelayed = cluster.until(() => {
      for (const { to, message } of cluster.takeSent()) {
        if (message.type !== 'relay') continue;
        for (const child of message.body.children) {
          relayed.add(child);
          expect(cluster.node(child).configuration().learners).toContain(to);
        }
      }
      return relayed.size === 2;
    });
    expect(areRelayed).toBe(true);
    cluster.commit('for all', leader, learners);
  });

  it('learners get a snapshot through a relay', () => {
    const { cluster, learners, leader } = large(6, 40);
    const last = learners.at(-1) as string;
    cluster.crash(last);
    for (let n = 0; n < 10; n += 1) cluster.commit(`before ${n}`, leader);
    for (const id of [leader, ...learners.slice(0, -1)]) cluster.compact(id, 0);
    cluster.start(last);
    cluster.commit('after', leader, learners);
  });
});

describe('messages of a relay', () => {
  const log = logOf(['a', 'b', 'c'], [1]);
  const passedOn = (term: number, from: string, ageMs: number): RaftMessage => {
    const message = append(term, log.at(-1), [], 2) as Extract<RaftMessage, { type: 'appendRequest' }>;
    return { ...message, body: { ...message.body, leader: from, ageMs } };
  };

  it('voters ignore relays', () => {
    const raft = single('a', log);
    raft.receive('b', passedOn(2, 'c', 0), 5);
    expect([raft.term, raft.leader]).toEqual([1, '']);
  });

  it('only members can be relays', () => {
    const raft = single('x', log);
    raft.receive('stranger', passedOn(2, 'c', 0), 5);
    expect(raft.leader).toBe('');
    raft.receive('b', passedOn(2, 'c', 0), 5);
    expect([raft.term, raft.leader, raft.commitIndex]).toEqual([2, 'c', 2]);
    expect(saidTo(settle(raft), 'b', 'appendReply')).toMatchObject([{ success: true, matchIndex: 2 }]);
  });

  it("a relayed leader is no fresher than the relay's last contact with it", () => {
    const raft = single('x', log);
    raft.receive('b', passedOn(2, 'c', 1_000), 5_000);
    expect(raft.ageMs(5_000)).toBe(1_000);
    expect(raft.hearsQuorum(5_100)).toBe(true);
    expect(raft.hearsQuorum(5_300)).toBe(false);
  });

  test('a relay forwards only committed entries', () => {
    const raft = single('x', log);
    raft.receive('a', append(2, log.at(-1), [], 2), 1);
    raft.receive('a', { type: 'relay', body: { term: 2, children: ['y'], serial: 1 } }, 1);
    // The learner has everything committed, so it gets the next entries as soon as they may be relayed.
    raft.receive('y', success(settle(raft), 'y', 2), 2);
    const entry = { index: 3, term: 2, kind: 1, data: Buffer.from('new') };
    raft.receive('a', append(2, log.at(-1), [entry], 2), 100);
    const said = saidTo(settle(raft), 'y', 'appendRequest');
    expect(said.length).toBeGreaterThan(0);
    for (const { commitIndex, entries, leader } of said) expect([commitIndex, entries, leader]).toEqual([2, [], 'a']);
    raft.receive('a', append(2, entry, [], 3), 200);
    const then = saidTo(settle(raft), 'y', 'appendRequest');
    expect(then.flatMap(({ entries }) => entries)).toEqual([entry]);
  });

  test('a relay without contact to its leader is silent, and stops when another node leads', () => {
    const raft = single('x', log);
    raft.receive('a', append(2, log.at(-1), [], 2), 1);
    raft.receive('a', { type: 'relay', body: { term: 2, children: ['y'], serial: 1 } }, 1);
    settle(raft);
    raft.tick(5_000);
    expect(saidTo(settle(raft), 'y', 'appendRequest')).toEqual([]);
    raft.receive('b', append(3, log.at(-1), [], 2), 5_001);
    expect(saidTo(settle(raft), 'y', 'appendRequest')).toEqual([]);
  });

  test('a relay that became a voter and stands for election relays nothing', () => {
    const raft = single('x', log);
    raft.receive('a', append(2, log.at(-1), [], 2), 1);
    raft.receive('a', { type: 'relay', body: { term: 2, children: ['y'], serial: 1 } }, 1);
    const data = encodeConfiguration({ voters: ['a', 'b', 'c', 'x'], learners: ['y'] });
    raft.receive('a', append(2, log.at(-1), [{ index: 3, term: 2, kind: entryKinds.configuration, data }], 2), 2);
    settle(raft);
    raft.tick(raft.deadlineMs());
    expect(raft.role).toBe('preCandidate');
    expect(saidTo(settle(raft), 'y', 'appendRequest')).toEqual([]);
  });

  test('a relay reports the learners that keep pace as one', () => {
    const reportFor = (serial: number) => {
      const raft = single('x', log);
      raft.receive('a', append(2, log.at(-1), [], 2), 1);
      raft.receive('a', { type: 'relay', body: { term: 2, children: ['y'], serial } }, 1);
      raft.receive('y', success(settle(raft), 'y', 2), 2);
      raft.receive('a', append(2, log.at(-1), [], 2), 201);
      return saidTo(settle(raft), 'a', 'relayReport');
    };
    const progress = { matchIndex: 2, ageMs: 200 };
    expect(reportFor(4)).toEqual([{ term: 2, children: [], rest: { serial: 4, ...progress } }]);
  });

  test('only the leader assigns relays', () => {
    const raft = single('x', log);
    raft.receive('a', append(2, log.at(-1), [], 2), 1);
    raft.receive('b', { type: 'relay', body: { term: 2, children: ['y'], serial: 1 } }, 1);
    raft.receive('a', append(2, log.at(-1), [], 2), 100);
    expect(saidTo(settle(raft), 'y', 'appendRequest')).toEqual([]);
  });
});

describe("the leader's record of a relay's learners", () => {
  const limits = { messagesInFlightMax: 1, bytesInFlightMax: 1, heartbeatsInFlightMax: 1 };
  const addTo = (group: RelayGroup, id: string): Progress => {
    const progress = Object.assign(new Progress(1, 0, limits), { relay: 'r' });
    group.add(id, progress);
    return progress;
  };
  const summary = (serial: number) => ({ term: 1, children: [], rest: { serial, matchIndex: 1, ageMs: 0 } });

  test('a summary counts only for the learners of its assignment, also when it is late', () => {
    const group = new RelayGroup();
    const x = addTo(group, 'x');
    group.assignment(1, false);
    const y = addTo(group, 'y');
    group.assignment(2, false);
    group.reported('r', summary(1), 100);
    expect([x.lastAckMs, y.lastAckMs]).toEqual([100, 0]);
    group.reported('r', summary(2), 200);
    group.reported('r', summary(1), 300);
    expect([x.lastAckMs, y.lastAckMs]).toEqual([200, 200]);
    expect(group.assignment(3, true)).toEqual({ serial: 2, children: [] });
  });
});

test('learners of a lost relay get no snapshot for entries that they got after its last report', () => {
  const { cluster, learners, leader } = large(1, 12);
  cluster.run(cluster.node(leader).deadlineMs() - cluster.nowMs + 10);
  const [relay = ''] = relaysIn(cluster, leader);
  cluster.commit('unreported', leader, learners);
  cluster.compact(leader, 0);
  cluster.hangUp(relay);
  cluster.takeSent();
  cluster.commit('after the loss', leader, learners);
  expect(cluster.takeSent().filter(({ message }) => message.type === 'snapshotChunk')).toEqual([]);
});

test('a relay repeats its probe as soon as the connection to a learner is open', () => {
  const { cluster, learners, leader } = large(1, 12);
  cluster.run(defaultOptions.heartbeatIntervalMs);
  const [relay = ''] = relaysIn(cluster, leader);
  const receiversAfter = (hint: 'peerLost' | 'peerConnected'): string[] => {
    for (const learner of learners) cluster.on(relay, (raft, now) => raft[hint](learner, now));
    return cluster.takeSent().map(({ to }) => to);
  };
  const probed = receiversAfter('peerLost');
  expect(probed).not.toEqual([]);
  expect(receiversAfter('peerConnected')).toEqual(probed);
});
