import { describe, expect, it } from 'vitest';
import { completeOptions, defaultOptions } from '../../consensus/options.ts';
import type { Raft } from '../../consensus/raft.ts';
import { TimeoutScale } from '../../consensus/timeout-scale.ts';
import { append, elect, logOf, saidTo, settle, single, success, voteRequest } from './single.ts';

const abc = ['a', 'b', 'c'];
const last = logOf(abc, []).at(-1);
const { electionTimeoutMsMin, electionTimeoutMsMax, timeoutScaleMax, timeoutScaleFadeMs } = defaultOptions;
/** The first voter campaigns within this time after the minimum election timeout. */
const turnMs = 3 * defaultOptions.fastElectionStaggerMs;

/** Lets a follower hear its leader at each of these times, and returns how long it then waits for the next heartbeat. */
function timeoutScaleAfter(raft: Raft, ...heardMs: number[]): number {
  for (const atMs of heardMs) raft.receive('b', append(2, last, []), atMs);
  return raft.deadlineMs() - (heardMs.at(-1) ?? 0);
}

describe('timeoutScale', () => {
  it('a follower that ran late waits longer, and fades back to the configured timeout', () => {
    const raft = single('c', logOf(abc, []));
    expect(timeoutScaleAfter(raft, 50)).toBeLessThan(electionTimeoutMsMin + turnMs);
    raft.ranLate(350, 450);
    expect(timeoutScaleAfter(raft, 450)).toBeGreaterThan(2 * electionTimeoutMsMin);
    expect(timeoutScaleAfter(raft, 450 + timeoutScaleFadeMs)).toBeLessThan(electionTimeoutMsMin + turnMs);
  });

  it('the longest delay does not stretch the election timeout beyond its limit', () => {
    const raft = single('c', logOf(abc, []));
    raft.ranLate(500_000, 500_000);
    const waitsMs = timeoutScaleAfter(raft, 500_000);
    expect(waitsMs).toBeGreaterThanOrEqual(electionTimeoutMsMin * timeoutScaleMax);
    expect(waitsMs).toBeLessThanOrEqual(electionTimeoutMsMax * timeoutScaleMax);
  });

  it('heartbeats that the network delayed do not stretch the election timeout', () => {
    expect(timeoutScaleAfter(single('c', logOf(abc, [])), 50, 600, 650)).toBeLessThan(electionTimeoutMsMin + turnMs);
  });

  it('a voter that ran late does not delay the election of another node', () => {
    const raft = single('c', logOf(abc, []));
    raft.ranLate(500, 500);
    timeoutScaleAfter(raft, 500);
    const nowMs = 500 + electionTimeoutMsMin;
    raft.receive('a', voteRequest(3, last, { pre: true }), nowMs);
    expect(saidTo(settle(raft), 'a', 'voteReply')).toMatchObject([{ granted: true }]);
  });

  it('a leader that ran late reads the answers that arrived meanwhile before it steps down', () => {
    const lateMs = electionTimeoutMsMax + 100;
    const [hasty, patient] = [single('a', logOf(abc, [])), single('a', logOf(abc, []))];
    const beganMs = hasty.deadlineMs();
    for (const raft of [hasty, patient]) elect(raft, ['b'], beganMs);
    hasty.tick(beganMs + lateMs);
    patient.ranLate(lateMs, beganMs + lateMs);
    patient.tick(beganMs + lateMs);
    expect([hasty.role, patient.role]).toEqual(['follower', 'leader']);
  });

  it('a follower that ran late waits for the heartbeats that arrived meanwhile', () => {
    const raft = single('c', logOf(abc, []));
    timeoutScaleAfter(raft, 50);
    raft.ranLate(1_000, 1_100);
    raft.tick(1_100);
    expect([raft.role, raft.leader]).toEqual(['follower', 'b']);
  });

  it('a follower that is always late replaces a silent leader all the same', () => {
    const raft = single('c', logOf(abc, []));
    timeoutScaleAfter(raft, 50);
    const limitMs = 50 + electionTimeoutMsMax * timeoutScaleMax;
    for (let nowMs = 350; nowMs <= limitMs + 300 && raft.role === 'follower'; nowMs += 300) {
      raft.ranLate(250, nowMs);
      raft.tick(nowMs);
    }
    expect(raft.role).toBe('preCandidate');
  });

  it('a delay that is no time is refused', () => {
    const raft = single('c', logOf(abc, []));
    expect(() => raft.ranLate(Number.NaN, 10)).toThrow(RangeError);
    expect(() => raft.ranLate(-1, 10)).toThrow(RangeError);
    expect(() => raft.ranLate(1, Number.NaN)).toThrow(RangeError);
  });

  it('a timeout scale that fades within no time is refused', () => {
    expect(() => completeOptions({ timeoutScaleFadeMs: 0 })).toThrow(RangeError);
  });
});

describe('timeout scale in a large cluster', () => {
  /** The leader of three voters, which count as a large cluster or as a small one, with its first entry committed. */
  function leading(largeClusterAbove: number): { leader: Raft; nowMs: number } {
    const leader = single('a', logOf(abc, []), 1, { largeClusterAbove });
    const nowMs = leader.deadlineMs();
    const output = elect(leader, ['b'], nowMs);
    for (const voter of ['b', 'c']) leader.receive(voter, success(output, voter, 2), nowMs);
    settle(leader);
    return { leader, nowMs };
  }

  it.each([
    ['large', 2, true],
    ['small', 3, false],
  ])('voters wait longer for a leader that ran late only in a large cluster: a %s one', (_, above, waitsLonger) => {
    const { leader, nowMs } = leading(above);
    leader.ranLate(400, nowMs + 450);
    leader.tick(nowMs + 450);
    const [body] = saidTo(settle(leader), 'c', 'appendRequest');
    const voter = single('c', logOf(abc, []));
    if (body !== undefined) voter.receive('a', { type: 'appendRequest', body }, 0);
    expect(voter.leader).toBe('a');
    expect(voter.deadlineMs() > 3 * electionTimeoutMsMin).toBe(waitsLonger);
  });

  it.each([
    ['large', 2, timeoutScaleMax],
    ['small', 3, 1],
  ])(
    'a leader that expects load raises its timeout scale in advance only in a large cluster: a %s one',
    (_, above, factor) => {
      const { leader, nowMs } = leading(above);
      leader.expectLoad(nowMs);
      leader.tick(nowMs + defaultOptions.heartbeatIntervalMs);
      const [body] = saidTo(settle(leader), 'c', 'appendRequest');
      expect(body).toBeDefined();
      expect((body?.timeoutScalePercent ?? 100) / 100).toBeCloseTo(factor, 1);
    },
  );

  it.each([
    ['large', 2, [4, 8, 16, 16]],
    ['small', 3, [4, 4, 4, 4]],
  ])(
    'repeated delays double the factor only in a large cluster, and it fades as fast: a %s one',
    (_, above, factors) => {
      const voter = single('c', logOf(abc, []), 1, { largeClusterAbove: above });
      const factorAt = (nowMs: number, lateMs: number): number => {
        voter.ranLate(lateMs, nowMs);
        voter.tick(nowMs);
        return voter.timeoutScale;
      };
      expect(factors.map(() => factorAt(10_000, 10_000))).toEqual(factors);
      expect(factorAt(10_000 + timeoutScaleFadeMs, 0)).toBe(1);
    },
  );

  it('a voter waits no longer than its own limit, whatever the leader asks for', () => {
    const voter = single('c', logOf(abc, []));
    const heartbeat = append(2, last, []);
    Object.assign(heartbeat.body, { timeoutScalePercent: 1_000_000 });
    voter.receive('b', heartbeat, 0);
    expect(voter.deadlineMs()).toBeLessThanOrEqual(electionTimeoutMsMax * timeoutScaleMax);
  });

  it.each([
    ['is late', 400, 1],
    ['is on time', 0, 3],
  ])('a leader sends one request at a time to a voter only while it is late: it %s', (_, lateMs, requests) => {
    const { leader, nowMs } = leading(2);
    leader.ranLate(lateMs, nowMs);
    const sent = ['x', 'y', 'z'].flatMap((text) => {
      leader.propose(Buffer.from(text), nowMs);
      return saidTo(settle(leader), 'b', 'appendRequest');
    });
    expect(sent).toHaveLength(requests);
  });

  it('a leader that is late can hand over, although every answer reaches it late', () => {
    const { leader, nowMs } = leading(2);
    leader.ranLate(700, nowMs + 700);
    expect(leader.transferLeadership('b', nowMs + 700)).toBe(true);
  });

  it('entries wait no longer than the election timeout for the answer to a request that was lost', () => {
    const { leader, nowMs } = leading(2);
    const sentAt = (atMs: number): number => {
      leader.ranLate(500, atMs);
      leader.propose(Buffer.from('x'), atMs);
      return saidTo(settle(leader), 'b', 'appendRequest').length;
    };
    expect([nowMs, nowMs + 1_000, nowMs + electionTimeoutMsMax + 1].map(sentAt)).toEqual([1, 0, 1]);
  });

  it('the timeout scale that a voter took from its leader fades', () => {
    const voter = single('c', logOf(abc, []));
    const heartbeat = append(2, last, []);
    Object.assign(heartbeat.body, { timeoutScalePercent: 400 });
    voter.receive('b', heartbeat, 0);
    expect(timeoutScaleAfter(voter, timeoutScaleFadeMs)).toBeLessThan(electionTimeoutMsMin + turnMs);
  });

  it.each([
    ['every voter answers late: it waits longer', 600, 'leader'],
    ['only one slow disk delays its majority: it steps down', 0, 'follower'],
  ])('a leader that two of five voters do not hear, when %s', (_, quickerMs, role) => {
    const { heartbeatIntervalMs } = defaultOptions;
    const leader = single('a', logOf([...abc, 'd', 'e'], []), 1, { largeClusterAbove: 2 });
    const beganMs = leader.deadlineMs();
    const outputs = [elect(leader, ['b', 'c'], beganMs)];
    for (let beat = 1; beat <= 40 && leader.role === 'leader'; beat += 1) {
      const nowMs = beganMs + beat * heartbeatIntervalMs;
      leader.tick(nowMs);
      outputs.push(settle(leader));
      for (const [voter, lastMs] of Object.entries({ b: quickerMs, c: 2 * electionTimeoutMsMin })) {
        // The delay grows by a heartbeat at a time, so that the leader can measure it before its majority lapses.
        const asked = outputs[beat - Math.min(Math.floor(beat / 4), lastMs / heartbeatIntervalMs)];
        if (asked && saidTo(asked, voter, 'appendRequest').length > 0)
          leader.receive(voter, success(asked, voter, 2), nowMs);
      }
      settle(leader);
    }
    expect(leader.role).toBe(role);
  });

  /** The factor after these round trips, each with the time at which it ended. */
  function factorAfter(...roundTrips: [endMs: number, ms: number][]): number {
    const timeoutScale = new TimeoutScale(defaultOptions, () => true);
    for (const [endMs, ms] of roundTrips) timeoutScale.answeredAfter(ms, endMs);
    return timeoutScale.at(roundTrips.at(-1)?.[0] ?? 0);
  }

  it('round trips that are all long raise the timeout scale of a leader', () => {
    expect(factorAfter([400, 400], [600, 400])).toBeGreaterThan(3);
  });

  it("answers that an outage of the network held back raise no leader's timeout scale", () => {
    expect(factorAfter([0, 1], [1_700, 1_500], [1_700, 700], [1_700, 100], [1_801, 1], [2_001, 1])).toBe(1);
  });
});
