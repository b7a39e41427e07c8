import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Configuration } from '../../../consensus/configuration.ts';
import { majorityOf } from '../../../consensus/quorum.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import type { Detector } from '../../../node/kernel/membership/detector.ts';
import {
  chooseFounders,
  type VoterView as LeaderPicture,
  nextVoterChange,
  type VoterCandidate,
  VoterChanges,
  type VoterRules,
  whyNoVoter,
} from '../../../node/kernel/membership/voter-changes.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';

/** The leader is n1. Of the founders n1, n2 and n3 the last one was lost before it became a member; n4 joined later. */
class Cluster {
  readonly state = new ClusterState();
  readonly refused: string[] = [];
  /** The time since n4's last reply to the leader. */
  readonly #answeredMs: number;
  readonly #context = { self: 'n1', nowMs: 0, settings: defaultSettings };
  #configuration: Configuration = { voters: ['n1', 'n2', 'n3'], learners: [] };

  constructor(answeredMs = 0) {
    this.#answeredMs = answeredMs;
    for (const node of ['n1', 'n2', 'n4']) {
      const profile = { name: node, addresses: [], site: 'a', capabilities: [], admin: '', agentsMax: 9 };
      this.#commit({ kind: 'memberJoin', node, boot: 1, start: node, profile });
    }
  }

  #commit(draft: Draft): void {
    this.state.index += 1;
    const applied = apply(this.state, { ...draft, atMs: 0 }, this.state.index);
    if (!applied.ok) this.refused.push(applied.error.message);
  }

  /** Advances the time until the leader proposes no more changes; every node but n3 replies. */
  settle(forMs: number): Configuration {
    const answering = (node: string) => ({
      matchIndex: this.state.index,
      lastAckMs: node === 'n3' ? -1e9 : this.#context.nowMs - (node === 'n4' ? this.#answeredMs : 0),
    });
    const raft = {
      configuration: () => this.#configuration,
      learnerReplyDelayMs: 0,
      progress: () => new Map(['n2', 'n3', 'n4'].map((node) => [node, answering(node)])),
      lastIndex: 10,
    };
    const log = {
      state: this.state,
      raft,
      isReady: () => true,
      proposeOnce: (_topic: string, _name: string, draft: Draft) => this.#commit(draft),
      changeConfiguration: (configuration: Configuration) => {
        this.#configuration = configuration;
      },
    };
    const detector = { isSuspect: () => false, accusers: () => [], suspected: () => [] };
    const changes = new VoterChanges(
      this.#context as unknown as Context,
      log as unknown as ReplicatedLog,
      detector as unknown as Detector,
      () => 0,
    );
    for (const end = this.#context.nowMs + forMs; this.#context.nowMs < end; this.#context.nowMs += 100) changes.tick();
    return this.#configuration;
  }
}

test('a founder that was lost before it became a member is replaced as a voter, in a few entries', () => {
  const cluster = new Cluster();
  const { voters } = cluster.settle(60_000);
  expect([...voters].sort()).toEqual(['n1', 'n2', 'n4']);
  expect(cluster.refused).toEqual([]);
  expect(cluster.state.index).toBeLessThan(10);
});

test('a learner behind a relay, which replies four times less often than a voter, becomes a voter', () => {
  const { voters } = new Cluster(400).settle(60_000);
  expect([...voters].sort()).toEqual(['n1', 'n2', 'n4']);
});

interface VoterView extends LeaderPicture {
  members: ReadonlyMap<string, VoterCandidate>;
}

const rules: VoterRules = { votersMax: 5, voterGraceMs: 5_000, voterSettleMs: 2_000, voterSwapPauseMs: 30_000 };

/** A healthy, long-standing member; `since` and the name follow from its number. */
function member(number: number, changes: Partial<VoterCandidate> = {}): VoterCandidate {
  return {
    node: `n${number}`,
    name: `node-${number}`,
    site: 'a',
    membership: 'alive',
    since: number,
    suspect: false,
    wasAccused: false,
    draining: false,
    answers: true,
    behind: 0,
    stableMs: 60_000,
    mayVote: true,
    deadMs: 0,
    silentMs: 0,
    ...changes,
  };
}

const dead = { membership: 'dead', answers: false, stableMs: 0, deadMs: 6_000 } as const;

/** `voters`: this number of the first members; n1 leads. */
function picture(members: VoterCandidate[], voters: number, calmMs = 60_000): VoterView {
  const nodes = members.map(({ node }) => node);
  const [self = ''] = nodes;
  return {
    self,
    voters: nodes.slice(0, voters),
    members: new Map(members.map((one) => [one.node, one])),
    eligible: Map.groupBy(nodes, (_, at) => members[at]?.site ?? ''),
    calmMs,
  };
}

const all = (count: number, changes: (number: number) => Partial<VoterCandidate> = () => ({})) =>
  Array.from({ length: count }, (_, at) => member(at + 1, changes(at + 1)));

describe('a learner becomes a voter', () => {
  test('a learner becomes a voter, with the reason, when there are too few', () => {
    expect(nextVoterChange(picture(all(4), 3), rules)).toEqual({
      node: 'n4',
      votes: true,
      reason: 'there were 3 of 5 voters',
    });
  });

  test.each([
    ['has not settled', { stableMs: 1_999 }, 'alive for 1 s only'],
    ['lacks entries', { behind: 120 }, 'still catching up, 120 entries behind'],
    ['has shown nothing', { behind: undefined }, 'has not reported its log yet'],
    ['does not answer', { answers: false }, 'does not answer the leader'],
    ['is suspected', { suspect: true }, 'suspected to be down'],
    ['is dead', { membership: 'dead', deadMs: 10 }, 'it is dead'],
    ['has left', { membership: 'left', deadMs: 10 }, 'it left'],
  ] as const)('a learner that %s does not become a voter', (_what, changes, why) => {
    const members = [...all(3), member(4, changes)];
    expect(nextVoterChange(picture(members, 3), rules)).toBeUndefined();
    expect(whyNoVoter(picture(members, 3), rules, 'n4')).toBe(why);
  });

  test('the site with the fewest voters comes first, then the longest-standing member, then the lowest id', () => {
    const sites = all(6, (n) => ({ site: ['a', 'a', 'b', 'b', 'c', 'c'][n - 1] ?? '' }));
    expect(nextVoterChange(picture(sites, 3), rules)?.node).toBe('n5');
    const ages = [...all(3), member(4, { since: 9 }), member(5, { since: 7 }), member(6, { since: 7 })];
    expect(nextVoterChange(picture(ages, 3), rules)?.node).toBe('n5');
  });

  test('a learner becomes a voter before an unresponsive voter is removed, even if others reach that one', () => {
    const members = all(6, (n) => (n === 3 ? { answers: false, silentMs: 5_000 } : {}));
    const first = picture(members, 5);
    expect(nextVoterChange(first, rules)).toEqual({ node: 'n6', votes: true, reason: 'voter node-3 does not answer' });
    const second = { ...first, voters: [...first.voters, 'n6'] };
    const reason = 'without an answer for more than 5 s';
    expect(nextVoterChange(second, rules)).toEqual({ node: 'n3', votes: false, reason });
    // The voter answers again in between, so only the surplus one is removed.
    const back = { ...second, members: picture(all(6), 6).members };
    expect(nextVoterChange(back, rules)?.votes).toBe(false);
    const patient = all(6, (n) => (n === 3 ? { answers: false, silentMs: 4_999 } : {}));
    expect(nextVoterChange(picture(patient, 5), rules)).toBeUndefined();
  });

  test('without a substitute the voter that died first is removed, since another may come back', () => {
    const died = (since: number) => ({ ...dead, since });
    const members = all(5, (n) => (n === 3 ? died(40) : n === 5 ? died(20) : {}));
    expect(nextVoterChange(picture(members, 5), rules)).toMatchObject({ node: 'n5', votes: false });
    const silent = all(5, (n) => (n === 3 ? { answers: false, silentMs: 9_000 } : n === 5 ? died(20) : {}));
    expect(nextVoterChange(picture(silent, 5), rules)).toMatchObject({ node: 'n5', votes: false });
  });

  test('a learner becomes a voter before the dead voter that it replaces is removed', () => {
    const members = all(6, (n) => (n === 3 ? dead : {}));
    const first = picture(members, 5);
    expect(nextVoterChange(first, rules)).toEqual({ node: 'n6', votes: true, reason: 'voter node-3 died' });
    const second = { ...first, voters: [...first.voters, 'n6'] };
    expect(nextVoterChange(second, rules)).toEqual({ node: 'n3', votes: false, reason: 'dead for more than 5 s' });
  });

  test('a dead voter is replaced only after the grace time', () => {
    const members = all(6, (n) => (n === 3 ? { ...dead, deadMs: 4_999 } : {}));
    expect(nextVoterChange(picture(members, 5), rules)).toBeUndefined();
  });

  test('no learner becomes a voter when there are enough', () => {
    expect(nextVoterChange(picture(all(7), 5), rules)).toBeUndefined();
    expect(whyNoVoter(picture(all(7), 5), rules, 'n6')).toBe('5 voters are enough');
  });
});

describe('a dead voter without a substitute', () => {
  test('a dead voter stays if its removal gains nothing', () => {
    expect(
      nextVoterChange(
        picture(
          all(5, (n) => (n === 2 ? dead : {})),
          5,
        ),
        rules,
      ),
    ).toBeUndefined();
    expect(
      nextVoterChange(
        picture(
          all(3, (n) => (n === 2 ? dead : {})),
          3,
        ),
        rules,
      ),
    ).toBeUndefined();
  });

  test('a dead voter is removed if that makes the majority smaller', () => {
    expect(
      nextVoterChange(
        picture(
          all(4, (n) => (n === 2 ? dead : {})),
          4,
        ),
        rules,
      )?.node,
    ).toBe('n2');
    expect(
      nextVoterChange(
        picture(
          all(5, (n) => (n < 4 && n > 1 ? dead : {})),
          5,
        ),
        rules,
      )?.node,
    ).toBe('n2');
  });

  test('a dead voter stays while the responding voters would not be a majority', () => {
    const members = all(4, (n) => (n === 2 ? dead : { answers: n === 1 }));
    expect(nextVoterChange(picture(members, 4), rules)).toBeUndefined();
  });

  test('a voter that answers after all stays', () => {
    const members = all(4, (n) => (n === 2 ? { ...dead, answers: true } : {}));
    expect(nextVoterChange(picture(members, 4), rules)).toBeUndefined();
  });
});

describe('voters over sites', () => {
  const crowded = () => all(6, (n) => ({ site: n === 6 ? 'b' : 'a' }));

  test('the spread over sites is evened out by adding a voter first', () => {
    const reason = 'site b had 0 of the voters, site a 5';
    const first = picture(crowded(), 5);
    expect(nextVoterChange(first, rules)).toEqual({ node: 'n6', votes: true, reason });
    const second = { ...first, voters: [...first.voters, 'n6'], calmMs: 0 };
    expect(nextVoterChange(second, rules)).toMatchObject({ node: 'n5', votes: false });
  });

  test('the spread is not changed soon after a change, while a voter is down, or without gain', () => {
    expect(nextVoterChange(picture(crowded(), 5, 29_999), rules)).toBeUndefined();
    const silent = crowded().map((one) => (one.node === 'n2' ? { ...one, answers: false } : one));
    expect(nextVoterChange(picture(silent, 5), rules)).toBeUndefined();
    const even = all(6, (n) => ({ site: n % 2 === 0 ? 'b' : 'a' }));
    expect(nextVoterChange(picture(even, 5), rules)).toBeUndefined();
  });

  test('the spread counts at the founding of a cluster, and the founder votes', () => {
    const siteOf = new Map([
      ['n1', 'a'],
      ['n2', 'a'],
      ['n3', 'a'],
      ['n4', 'b'],
      ['n5', 'c'],
    ]);
    expect(chooseFounders('n2', siteOf, 3)).toEqual(['n2', 'n4', 'n5']);
    expect(chooseFounders('n2', siteOf, 9)).toHaveLength(5);
  });
});

// ---- any start ----

const anyMember = fc.record({
  site: fc.constantFrom('a', 'b', 'c', 'd'),
  membership: fc.constantFrom('alive', 'alive', 'alive', 'alive', 'dead', 'left'),
  answers: fc.constantFrom(true, true, true, false),
  suspect: fc.constantFrom(false, false, false, false, true),
  behind: fc.constantFrom(0, 0, 0, 3, 120, undefined),
  stableMs: fc.constantFrom(60_000, 60_000, 60_000, 100),
  deadMs: fc.constantFrom(100, 6_000, 6_000),
  silentMs: fc.constantFrom(0, 300, 6_000),
  since: fc.nat({ max: 20 }),
});

const anyPicture = fc
  .tuple(fc.array(anyMember, { minLength: 1, maxLength: 14 }), fc.integer({ min: 1, max: 8 }))
  .map(([drawn, voters]) => {
    const members = drawn.map((changes, at) => {
      const alive = changes.membership === 'alive' || at === 0;
      const health = at === 0 ? { membership: 'alive' as const, answers: true, suspect: false, behind: 0 } : {};
      const own = { ...changes, ...health };
      const answers = own.answers && alive;
      const silentMs = alive && !answers ? own.silentMs : 0;
      return member(at + 1, { ...own, answers, deadMs: alive ? 0 : own.deadMs, silentMs });
    });
    return picture(members, Math.min(voters, members.length));
  });
const anyTarget = fc.constantFrom(3, 4, 5, 6, 7);

const answering = ({ voters, members }: VoterView): number =>
  voters.filter((voter) => members.get(voter)?.answers).length;
const hasMajority = (seen: VoterView): boolean => answering(seen) >= majorityOf(seen.voters.length);

/** Applies the decisions one by one while nothing else changes; calls `each` with the voters before and after. */
function settle(
  start: VoterView,
  target: VoterRules,
  each: (before: VoterView, after: VoterView) => void = () => {},
): VoterView {
  let now = start;
  for (let step = 0; step < 60; step++) {
    const change = nextVoterChange(now, target);
    if (change === undefined) return now;
    const { node, votes } = change;
    expect(now.voters.includes(node)).toBe(!votes);
    const after = { ...now, voters: votes ? [...now.voters, node] : now.voters.filter((voter) => voter !== node) };
    each(now, after);
    now = after;
  }
  throw new Error('the changes come to no end');
}

describe('voter changes from any start', () => {
  const check = async (judge: (start: VoterView, target: VoterRules) => void) =>
    await fc.assert(
      fc.property(anyPicture, anyTarget, (start, votersMax) => judge(start, { ...rules, votersMax })),
      { numRuns: 3_000 },
    );

  test('the changes end, each of one voter, and never exceed the target by more than one', async () => {
    await check((start, target) => {
      settle(start, target, (before, after) => {
        expect(Math.abs(after.voters.length - before.voters.length)).toBe(1);
        if (after.voters.length > before.voters.length) {
          expect(after.voters.length).toBeLessThanOrEqual(target.votersMax + 1);
        }
        expect(after.voters).toContain(start.self);
      });
    });
  });

  test('the responding voters are a majority after every step if they were before', async () => {
    await check((start, target) => {
      fc.pre(hasMajority(start));
      settle(start, target, (_before, after) => expect(hasMajority(after)).toBe(true));
    });
  });

  test('a lost voter is removed only if that costs no responding majority or gains something', async () => {
    await check((start, target) => {
      settle(start, target, (before, after) => {
        const gone = before.voters.find((voter) => !after.voters.includes(voter));
        if (gone === undefined || before.voters.length > target.votersMax) return;
        const isLost = (voter: string): boolean => {
          const one = before.members.get(voter);
          return one?.membership !== 'alive' || one.silentMs >= target.voterGraceMs;
        };
        expect(isLost(gone)).toBe(true);
        expect(before.voters.length % 2 === 0 || before.voters.filter(isLost).length > 1).toBe(true);
      });
    });
  });

  test('with enough stable members the target number votes, and no site could give a voter to another', async () => {
    await check((drawn, target) => {
      // Learners have any health, living voters are healthy, and dead ones have been dead for long.
      const members = new Map(
        [...drawn.members].map(([node, one]) => {
          if (!drawn.voters.includes(node)) return [node, one];
          const well = { answers: true, suspect: false, behind: 0, silentMs: 0 };
          return [node, one.membership === 'alive' ? { ...one, ...well } : { ...one, deadMs: 6_000 }];
        }),
      );
      const start = { ...drawn, members };
      fc.pre(hasMajority(start));
      const isFit = (one: VoterCandidate): boolean =>
        one.membership === 'alive' && !one.suspect && one.answers && (one.behind ?? 99) <= 16 && one.stableMs >= 2_000;
      const fit = [...members.values()].filter((one) => start.voters.includes(one.node) || isFit(one));
      const living = fit.filter(({ membership }) => membership === 'alive');
      fc.pre(living.length >= target.votersMax);
      const end = settle(start, target);
      expect(end.voters).toHaveLength(target.votersMax);
      const held = new Map<string, number>();
      for (const voter of end.voters) {
        expect(members.get(voter)?.membership).toBe('alive');
        const site = members.get(voter)?.site ?? '';
        held.set(site, (held.get(site) ?? 0) + 1);
      }
      const most = Math.max(...held.values());
      const free = living.filter((one) => !end.voters.includes(one.node) && isFit(one));
      for (const { site } of free) expect(most - (held.get(site) ?? 0)).toBeLessThan(2);
    });
  });
});

describe('a draining voter', () => {
  const drained = (count: number, ...which: number[]) => all(count, (n) => ({ draining: which.includes(n) }));

  test('a draining voter is removed after its replacement, and not chosen again', () => {
    const first = picture(drained(6, 3), 5);
    expect(nextVoterChange(first, rules)).toEqual({ node: 'n6', votes: true, reason: 'voter node-3 is drained' });
    const second = { ...first, voters: [...first.voters, 'n6'] };
    expect(nextVoterChange(second, rules)).toEqual({ node: 'n3', votes: false, reason: 'it is drained' });
    const third = { ...first, voters: second.voters.filter((voter) => voter !== 'n3') };
    expect(nextVoterChange(third, rules)).toBeUndefined();
    expect(whyNoVoter({ ...third, voters: third.voters.slice(1) }, rules, 'n3')).toBe('draining');
  });

  test('a draining voter keeps its vote without a replacement, unless its removal makes the majority smaller', () => {
    expect(nextVoterChange(picture(drained(3, 3), 3), rules)).toBeUndefined();
    for (const count of [2, 4]) {
      const change = { node: `n${count}`, votes: false, reason: 'it is drained' };
      expect(nextVoterChange(picture(drained(count, count), count), rules)).toEqual(change);
    }
  });

  test('several draining voters leave so that the remaining ones are a majority in the end', () => {
    const five = picture(drained(5, 3, 4, 5), 5);
    expect(nextVoterChange(five, rules)).toEqual({ node: 'n3', votes: false, reason: 'it is drained' });
    const four = { ...five, voters: five.voters.filter((voter) => voter !== 'n3') };
    expect(nextVoterChange(four, rules)).toEqual({ node: 'n4', votes: false, reason: 'it is drained' });
    const three = { ...four, voters: four.voters.filter((voter) => voter !== 'n4') };
    expect(nextVoterChange(three, rules)).toBeUndefined();
    // A member that has just joined becomes a voter in a moment.
    const spare = drained(6, 4, 5).map((one) => (one.node === 'n6' ? { ...one, stableMs: 0 } : one));
    expect(nextVoterChange(picture(spare, 5), rules)).toBeUndefined();
  });

  test('a draining voter is replaced even if all voters drain, and keeps its vote while nobody could take it', () => {
    const members = (ready: boolean) =>
      drained(6, 1, 2, 3, 4, 5).map((one) => (one.node === 'n6' && !ready ? { ...one, stableMs: 0 } : one));
    expect(nextVoterChange(picture(members(false), 5), rules)).toBeUndefined();
    const two = drained(3, 1, 2).map((one) => (one.node === 'n3' ? { ...one, stableMs: 0 } : one));
    expect(nextVoterChange(picture(two, 2), rules)).toBeUndefined();
    const first = picture(members(true), 5);
    expect(nextVoterChange(first, rules)).toMatchObject({ node: 'n6', votes: true });
    const second = { ...first, voters: [...first.voters, 'n6'] };
    expect(nextVoterChange(second, rules)).toMatchObject({ node: 'n2', votes: false });
    expect(nextVoterChange(picture(drained(5, 1, 2, 3, 4, 5), 5), rules)).toBeUndefined();
  });

  test('a draining voter waits while another does not answer, and as leader until it has handed over', () => {
    const members = drained(6, 3).map((one) => (one.node === 'n2' ? { ...one, answers: false } : one));
    expect(nextVoterChange(picture(members, 5), rules)).toBeUndefined();
    expect(nextVoterChange(picture(drained(6, 1), 6), rules)).toBeUndefined();
    expect(nextVoterChange(picture(drained(2, 1, 2), 2), rules)).toBeUndefined();
  });
});
