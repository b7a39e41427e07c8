import { describe, expect, test } from 'vitest';
import { KnownSteps, ReplicaBoard } from '../../../node/agents/controllers/replica-board.ts';
import { AgentTable } from '../../../node/agents/registry/agent-table.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { AgentRecord, ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { ReplicaStep } from '../../../node/kernel/wire/message.ts';

const epoch = 7;
const sequence = 20;

/** The board, and an agent whose host sent these reports; nodes in `away` are unreachable. */
function boardOf(holders: Partial<ReplicaStep>[], away: string[] = [], from = 'n1', stands = true) {
  const nodes = holders.map((_, i) => `n${i + 1}`);
  const placement = { epoch, host: 'n1', boot: 1, holders: nodes };
  const decision = stands ? { node: 'n1' } : { node: undefined };
  const agent = { id: 'a', placement, active: placement, decision } as unknown as AgentRecord;
  const context = { nowMs: 1_000 } as Context;
  const known = { agents: new AgentTable().set('a', agent), members: new Map(), stands: () => stands };
  const state = known as unknown as ClusterState;
  const board = new ReplicaBoard(context, state, {
    isReachable: (node) => !away.includes(node),
    hasStopped: (node) => away.includes(node),
    replicaBytesMax: () => 0,
    roomBytes: () => Number.POSITIVE_INFINITY,
  });
  const step = { known: true, epoch, sequence, ageMs: 5, keepsPace: true };
  const told = holders.map((holder, i) => ({ node: nodes[i] as string, ...step, ...holder }));
  board.onReport(from, { agents: [{ agent: 'a', epoch, sequence, sealing: false, holders: told }] });
  context.nowMs = 1_400;
  return { board, agent };
}

function failures(...told: Parameters<typeof boardOf>) {
  const { board, agent } = boardOf(...told);
  return board.failures(agent);
}

const late = { sequence: 3, keepsPace: false };

describe('failures that an agent tolerates', () => {
  test.each<[string, Partial<ReplicaStep>[], string[], number, number, string]>([
    ['all of three', [{}, {}, {}], [], 1, 1, 'all 3 holders have everything: can take 1 failure now'],
    [
      'one is behind',
      [{}, {}, late],
      [],
      1,
      0,
      '1 of 3 holders is catching up: can take 0 failures now, 1 with a pause',
    ],
    [
      'one is a step behind',
      [{}, {}, { sequence: 19 }],
      [],
      1,
      1,
      'all 3 holders have everything: can take 1 failure now',
    ],
    ['one is away', [{}, {}, {}], ['n3'], 0, 0, '1 of 3 holders is out of reach: can take 0 failures now'],
    ['all of five', [{}, {}, {}, {}, {}], [], 2, 2, 'all 5 holders have everything: can take 2 failures now'],
    [
      'five, three behind',
      [{}, {}, {}, late, late],
      [],
      2,
      0,
      '2 of 5 holders are catching up: can take 0 failures now, 2 with a pause',
    ],
    [
      'five, one with it all',
      [{}, late, late, late, late],
      [],
      0,
      0,
      '4 of 5 holders are catching up: can take 0 failures now',
    ],
    [
      'one has no room',
      [{}, late, { ...late, isFull: true }],
      [],
      0,
      0,
      '1 of 3 holders is without room for its state, 1 of 3 holders is catching up: can take 0 failures now',
    ],
    ['only one', [{}], [], 0, 0, 'its only holder has everything: can take 0 failures now'],
    ['both of two', [{}, {}], [], 1, 0, 'all 2 holders have everything: can take 0 failures now, 1 with a pause'],
    ['one of two is away', [{}, {}], ['n2'], 0, 0, '1 of 2 holders is out of reach: can take 0 failures now'],
    [
      'all of four',
      [{}, {}, {}, {}],
      [],
      2,
      1,
      'all 4 holders have everything: can take 1 failure now, 2 with a pause',
    ],
    ['two of three away', [{}, {}, {}], ['n2', 'n3'], 0, 0, '2 of 3 holders are out of reach: can take 0 failures now'],
  ])('%s', (_name, holders, away, disks, unreachable, text) => {
    expect(failures(holders, away)).toMatchObject({ disks, unreachable, text, ageMs: 400 });
  });

  test('only the host of an agent reports how many failures the agent tolerates', () => {
    expect(failures([{}, {}, {}], [], 'n2')).toBeUndefined();
  });
});

describe('replicas that lag behind', () => {
  const lacking = (...told: Parameters<typeof boardOf>) => {
    const { board, agent } = boardOf(...told);
    return board.lacking(agent).map(({ node, isFull }) => (isFull ? `${node} full` : node));
  };

  test('replicas count as incomplete when they are behind, not while the next step is in flight', () => {
    expect(lacking([{}, { sequence: 19 }, { keepsPace: false }])).toEqual([]);
    expect(lacking([{}, late, { ...late, isFull: true }])).toEqual(['n2', 'n3 full']);
    // A new agent has acknowledged nothing, and its replicas lack even the first state.
    expect(lacking([{}, { known: false, keepsPace: false }])).toEqual(['n2']);
  });

  test('all replicas count as incomplete until the host has reported', () => {
    expect(lacking([{}, {}, {}], [], 'n2')).toEqual(['n1', 'n2', 'n3']);
    // Its host has restarted, and no node can take the agent, so nobody will report this.
    expect(lacking([{}, {}, {}], [], 'n2', false)).toEqual([]);
  });
});

/** The host n1 of an agent, which reports from time to time; n1 is unreachable from `missed` on. */
function steps(said: [atMs: number, number: number | undefined, sequence?: number][], missed: number) {
  const context = { nowMs: 0 } as Context;
  const placement = { epoch: 7, host: 'n1', boot: 1, holders: ['n1'] };
  const agents = new AgentTable().set('a', { id: 'a', placement } as AgentRecord);
  const state = { agents, members: new Map([['n1', {}]]) } as unknown as ClusterState;
  const known = new KnownSteps(context, state);
  for (const [atMs, number, sequence] of said) {
    context.nowMs = atMs;
    const step = sequence === undefined ? [] : [{ agent: 'a', epoch: 7, sequence, sealing: false, holders: [] }];
    known.onReport('n1', { agents: step, ...(number !== undefined && { number }) }, step);
    known.look(() => true);
  }
  context.nowMs = missed;
  known.look(() => false);
  context.nowMs = missed + 60_000;
  known.look(() => false);
  return known.of('a', 7);
}

describe('the newest step that is known to have been acknowledged', () => {
  test("the acknowledged step is current while its host's reports are consecutive", () => {
    const said: [number, number, number?][] = [
      [1_000, 1, 4],
      [2_000, 2, 9],
      [3_000, 3],
      [4_000, 4],
    ];
    expect(steps(said, 4_700)).toEqual({ epoch: 7, sequence: 9, ageMs: 700, idleMs: 2_000 });
  });

  test('the acknowledged step counts as old while a report is missing', () => {
    const lost: [number, number, number?][] = [
      [1_000, 1, 4],
      [3_000, 3],
    ];
    expect(steps(lost, 3_500)).toEqual({ epoch: 7, sequence: 4, ageMs: 2_500, idleMs: 0 });
    expect(steps([...lost, [4_000, 4, 4], [5_000, 5]], 5_500)).toMatchObject({ ageMs: 500, idleMs: 4_000 });
  });

  test('the acknowledged step counts as old if its host does not number its reports', () => {
    const said: [number, undefined, number?][] = [
      [1_000, undefined, 4],
      [3_000, undefined],
    ];
    expect(steps(said, 3_500)).toMatchObject({ sequence: 4, ageMs: 2_500 });
  });

  test('the acknowledged step of one epoch is unknown in another', () => {
    const context = { nowMs: 0 } as Context;
    const state = { agents: new AgentTable(), members: new Map() } as unknown as ClusterState;
    expect(new KnownSteps(context, state).of('a', 7)).toBeUndefined();
  });
});

test('a target that refused a state counts as full for states as large, until it reports other room or for a minute', () => {
  const placement = { epoch, host: 'n1', boot: 1, holders: ['n1'] };
  const agents = new AgentTable();
  const state = { agents, members: new Map(), alive: () => [{ node: 'n1' }, { node: 'n2' }], stands: () => true };
  const context = { nowMs: 0, settings: defaultSettings } as Context;
  let roomBytes = 1e9;
  const nodes = {
    isReachable: () => true,
    hasStopped: () => false,
    replicaBytesMax: () => 0,
    roomBytes: () => roomBytes,
  };
  const board = new ReplicaBoard(context, state as unknown as ClusterState, nodes);
  const all = [2, 3, 4].map((chunks) => {
    const agent = { id: `a${chunks}`, placement, active: placement } as unknown as AgentRecord;
    agents.set(agent.id, agent);
    const stateBytes = chunks * defaultSettings.stateChunkBytes;
    board.onReport('n1', { agents: [{ agent: agent.id, epoch, sequence, sealing: false, holders: [], stateBytes }] });
    return agent;
  });
  const barred = (): string[] => all.filter((agent) => board.withoutCapacity(agent).has('n2')).map(({ id }) => id);
  board.onTargetFull('n2', 3 * defaultSettings.stateChunkBytes);
  expect(barred()).toEqual(['a3', 'a4']);
  roomBytes += 1;
  expect(barred()).toEqual([]);
  board.onTargetFull('n2', 4 * defaultSettings.stateChunkBytes);
  board.look();
  expect(barred()).toEqual(['a4']);
  context.nowMs = 60_000;
  board.look();
  expect(barred()).toEqual([]);
});
