import { describe, expect, test } from 'vitest';
import { LogAges } from '../../../node/agents/controllers/cluster-stability.ts';
import { moveCostsOf } from '../../../node/agents/controllers/rebalancer.ts';
import { type AgentRecord, ClusterState } from '../../../node/kernel/state/cluster-state.ts';

const placement = { epoch: 5, host: 'n1', boot: 1, holders: ['n1'] };

function costsOf(agents: Record<string, Partial<AgentRecord>>, busy: readonly string[] = []) {
  const state = new ClusterState();
  for (const [id, changes] of Object.entries(agents)) {
    const made = { id, type: 't', strategy: 'least_loaded', capabilities: [], holdersWanted: 1, created: 1 };
    state.agents.set(id, { ...made, placement, active: placement, reason: '', decision: undefined, ...changes });
  }
  const ages = { ageMs: (index: number) => 1_000 * (1_000 - index) };
  return moveCostsOf(state, ages, { isHeldBack: (agent) => busy.includes(agent) }, 600_000);
}

describe('the cost of a move', () => {
  test("the cost of a move is the agent's last pause, or the usual pause of others", () => {
    const of = costsOf({
      a: { lastMove: { index: 100, pauseMs: 400 } },
      b: { lastMove: { index: 200, pauseMs: 90 } },
      c: { lastMove: { index: 300, pauseMs: 3_600_000 } },
      new: {},
    });
    expect(of('a')).toEqual({ costS: 0.4, stays: undefined });
    expect(of('new')).toEqual({ costS: 0.4, stays: undefined });
    // The clock was changed.
    expect(of('c').costS).toBe(30);
  });

  test('the cost of a move is estimated if no pause was measured', () => {
    expect(costsOf({ a: {} })('a').costS).toBe(0.15);
  });
});

const branch = { id: 'b1', number: 1, base: { epoch: 5, sequence: 1, checksum: 1 }, sequence: 2, host: 'n1' };
const crashLoop = {
  epoch: 5,
  failures: 3,
  placements: 1,
  reason: '',
  retryInMs: 1,
} as unknown as AgentRecord['crashLoop'];
const near = (kind: 'type' | 'agent', to: string): Partial<AgentRecord> => ({
  constraints: { affinities: [{ kind, to, weight: 10 }] },
});

test.each<[what: string, why: RegExp, agent: Partial<AgentRecord>, other?: Partial<AgentRecord>]>([
  ['is being placed', /does not run yet/, { active: undefined }],
  ['fails again and again', /fails/, { crashLoop }],
  ['has a branch', /merged there/, { branches: [{ ...branch, keepers: [], sinceMs: 0, untilMs: 0, tasks: 0 }] }],
  ['others want to be with', /want to run with it/, {}, near('agent', 'a')],
  ['is of a type that others want to be with', /want to run with it/, { type: 'cache' }, near('type', 'cache')],
  ['is where its strategy wants it', /strategy, resource_optimal,/, { strategy: 'resource_optimal' }],
])('an agent that %s stays, with the reason', (_what, why, agent, other = {}) => {
  expect(costsOf({ a: agent, other })('a').stays?.why).toMatch(why);
});

test('an agent that was moved stays until its cool-down is over, unless it only left a drained node', () => {
  const of = costsOf({
    a: { lastMove: { index: 401 } },
    b: { lastMove: { index: 400 } },
    c: { lastMove: { index: 900, drained: true } },
  });
  const why = 'it was moved 10 min ago, and stays for another 1 s';
  expect(of('a').stays).toEqual({ why, counted: 'moved less than 10 min ago' });
  expect([of('b').stays, of('c').stays]).toEqual([undefined, undefined]);
});

test('an agent whose last move just failed stays, and so does an unknown agent', () => {
  const of = costsOf({ a: {}, b: {} }, ['a']);
  expect(['a', 'b', 'b>'].map((agent) => of(agent).stays?.why)).toEqual([
    expect.stringMatching(/last move failed/),
    undefined,
    expect.any(String),
  ]);
});

test('decisions are as old as this node has known them, and never older than they are', () => {
  const ages = new LogAges(10_000);
  expect(ages.of(1, 0)).toBe(0);
  for (let nowMs = 0; nowMs <= 40_000; nowMs += 5) ages.note(Math.floor(nowMs / 100), nowMs);
  expect(ages.of(401, 40_000)).toBe(0);
  for (const index of [400, 390, 350, 310]) {
    const ageMs = 40_000 - index * 100;
    expect(ages.of(index, 40_000)).toBeLessThanOrEqual(ageMs);
    expect(ages.of(index, 40_000)).toBeGreaterThan(ageMs - 25);
  }
  // Older than any requested time.
  expect(ages.of(2, 40_000)).toBeGreaterThan(10_000);
});

test('only agents with the default strategy are kept apart from others of their type', () => {
  const of = costsOf({ a: {}, b: { strategy: 'round_robin' }, c: { strategy: 'least_loaded=1' } });
  expect(['a', 'b', 'c'].filter((agent) => of(agent).mayCrowd)).toEqual(['b', 'c']);
});
