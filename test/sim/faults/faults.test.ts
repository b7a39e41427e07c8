import { describe, expect, test } from 'vitest';
import { ambientKinds, type FaultKind, faultKinds, faultNames, faults } from '../../../sim/faults/catalog.ts';
import { calmPlan, type Plan } from '../../../sim/faults/plan.ts';
import { Marks } from '../../../sim/marks/marks.ts';
import { drawPlan, Simulation } from '../../../sim/workloads/all.ts';
import { Stage } from './stage.ts';

/** How a fault of each kind shows while it lasts; a mapped type, so that none is forgotten. */
const signs: { [K in FaultKind]: (stage: Stage) => boolean } = {
  partition: (stage) => stage.groups() === 2,
  split: (stage) => stage.groups() >= 3,
  oneWay: (stage) => stage.cuts().length === 1,
  isolate: (stage) => stage.cuts().length === 4,
  disown: (stage) => stage.cuts().length === 6,
  unplug: (stage) => stage.groups() === 2 && stage.disconnections().length === 4,
  reset: (stage) => stage.disconnections().length === 2 && stage.cuts().length === 0,
  halfReset: (stage) => stage.disconnections().length === 1,
  slowLink: (stage) => stage.cuts().length === 0 && stage.slowestFrameMs() >= 10,
  throttle: (stage) => stage.cuts().length === 0 && stage.slowestFrameMs() >= 2,
  crash: (stage) => stage.states('off') === 1 && stage.disconnections().length === 4,
  powerLoss: (stage) => stage.states('off') === 1 && stage.disconnections().length === 0,
  blackout: (stage) => stage.states('off') >= 1,
  // Each node of this world is alone on its machine.
  machineLoss: (stage) => stage.states('off') === 1 && stage.disconnections().length === 0,
  restartWave: (stage) => new Set(stage.ended).size === 5 && stage.states('off') <= 1,
  pause: (stage) => stage.states('paused') === 1,
  suspend: (stage) =>
    stage.states('paused') === 1 && stage.acts.some(({ text }) => text.includes('clock stands still')),
  slowNode: ({ world }) => world.nodes.some((node) => world.host(node).serviceMs >= 2),
  slowDisk: ({ world }) => world.nodes.some((node) => world.host(node).disk.slowness >= 5),
  slowHost: ({ world }) => world.nodes.some((node) => world.host(node).disk.slowness >= 20),
  diskError: (stage) => stage.exits(74, 'the disk: error'),
  diskFull: (stage) => stage.exits(74, 'the disk: full'),
  diskHangs: ({ world }) =>
    world.nodes.some((node) => world.host(node).disk.trouble === 'hung' && world.host(node).effectsWaiting > 10),
  bitRot: (stage) => stage.exits(65, 'not what was written') && stage.world.gone.size === 1,
  lostWrites: (stage) => stage.exits(65, '') && stage.world.gone.size === 1,
  mixedStore: (stage) => stage.exits(65, '') && stage.world.gone.size === 1,
  wipe: ({ world }) => world.gone.size === 1 && world.nodes.includes('n6'),
  clockStep: (stage) => stage.wallClocksOff() === 1,
  clockRate: ({ world }) => world.nodes.some((node) => world.host(node).clock.rate !== 1),
  agentCrash: (stage) => stage.failed('it crashed') === 1,
  agentMemory: (stage) => stage.failed('128 MB of memory') === 1,
  agentHang: (stage) => stage.failed('did not answer') === 1,
  agentSlow: (stage) => stage.slowestTaskMs() >= 100,
  agentLong: (stage) => stage.slowestTaskMs() >= 500 || stage.failed('did not answer') === 1,
  noRoom: ({ world }) => world.nodes.some((node) => world.host(node).runner?.isFull),
  crashLoop: (stage) => stage.failed('it crashed again') >= 3,
  deploy: (stage) => stage.asked('deploy'),
  declare: (stage) => stage.asked('setGroup'),
  regroup: (stage) => stage.asked('setGroup') && (stage.asked('scaleGroup') || stage.asked('deleteGroup')),
  remove: (stage) => stage.asked('delete'),
  migrate: (stage) => stage.asked('migrate'),
  upgrade: (stage) => stage.asked('upgrade'),
  evacuate: (stage) => stage.asked('drain') && stage.asked('undrain'),
  lead: (stage) => stage.asked('lead'),
  timeouts: (stage) => stage.asked('setTimeouts'),
  drain: (stage) => stage.exits(0, 'asked to'),
  holdersLost: (stage) => stage.cuts().length > 0,
  splitAgain: (stage) => stage.cuts().length > 0,
  outgrow: (stage) => stage.cuts().length > 0,
  twoFounders: (stage) => stage.cuts().length > 0,
  outrun: (stage) => stage.cuts().length > 0,
  lateSwitch: (stage) => stage.asked('migrate'),
  missedMoves: (stage) => stage.cuts().length > 0,
  acceptLoss: (stage) => stage.asked('agent'),
  // Whether the copy replaces the disk depends on what the others know: see `old-disk.test.ts`.
  olderCopy: (stage) => stage.states('paused') === 1 || stage.acts.some(({ text }) => text.includes('copied')),
  scale: ({ world }) => world.nodes.length === 6,
  atVote: (stage) => stage.isStruckAt('vote'),
  atTerm: (stage) => stage.isStruckAt('term'),
  atVoterChange: (stage) => stage.isStruckAt('voter change'),
  atSnapshot: (stage) => stage.isStruckAt('snapshot'),
  atPlacement: (stage) => stage.isStruckAt('placement'),
  atSeal: (stage) => stage.isStruckAt('seal'),
  atCopy: (stage) => stage.isStruckAt('copy'),
  // What follows is in `damaged-rows.test.ts`.
  damagedPage: ({ world }) => world.nodes.some((node) => world.host(node).disk.damagedTables.has('counter')),
  lostRows: ({ world }) => world.nodes.some((node) => world.host(node).disk.damagedTables.has('counter')),
  laggingReplica: (stage) => stage.acts.some(({ text }) => text.includes('falls behind')),
  atSwitchOver: (stage) => stage.isStruckAt('switch-over'),
  atMerge: (stage) => stage.acts.some(({ text }) => text === 'struck at a merge'),
  atRareStep: (stage) => stage.acts.some(({ text }) => text === 'struck at a rare step'),
  atDeletion: (stage) => stage.isStruckAt('deletion'),
  lateActivation: (stage) =>
    ['held back', 'mended'].every((what) => stage.acts.some(({ text }) => text.includes(what))),
  overtakenActivation: (stage) =>
    ['is placed again', 'mended'].every((what) => stage.acts.some(({ text }) => text.includes(what))),
};

describe('every kind of fault', () => {
  test.each(faultKinds)('%s strikes where it should, is reported, and is undone in time', (kind) => {
    const stage = new Stage(`fault ${kind}`);
    const { world, director } = stage;
    expect(stage.lasting()).toEqual([]);
    director.strike({ kind, lastsMs: 2_500, draw: 5, atMs: 0 });
    let isSeen = signs[kind](stage);
    for (let turn = 0; turn < 420; turn++) {
      // Some end soon.
      world.runFor(turn < 20 ? 1 : 50);
      isSeen = isSeen || signs[kind](stage);
    }
    expect(isSeen).toBe(true);
    expect([...director.counts]).toEqual([[kind, 1]]);
    expect(stage.acts.filter((act) => act.kind === 'fault').length).toBeGreaterThan(0);
    expect(stage.lasting()).toEqual([]);
  });
});

describe('a run with faults of every kind', () => {
  test('all faults strike, and afterwards every machine runs and reaches every other one', () => {
    const { lastStrike: _none, ...drawn } = drawPlan('everything', { everything: true, minutes: 1.5, nodes: 5 });
    // The test is about the faults. A flood, and copies in parts of a few bytes, would take most of its time.
    const plan: Plan = {
      ...drawn,
      settings: {
        ...drawn.settings,
        statePartBytes: 1_024,
        stateChunkBytes: 1_024,
        copyPieceBytes: 4_096,
      },
      workload: { ...drawn.workload, clients: 3 },
    };
    delete plan.tallies?.flood;
    const simulation = new Simulation(plan);
    const { world, director } = simulation;
    simulation.begin();
    world.runFor(plan.faultsMs);
    expect(new Set(director.counts.keys())).toEqual(new Set(faultKinds));
    simulation.healMajority();
    const strikes = [...director.counts.values()];
    simulation.healAll();
    expect([...director.counts.values()]).toEqual(strikes);
    expect(world.running).toEqual(world.nodes);
    for (const one of world.nodes) {
      const { disk, serviceMs } = world.host(one);
      expect([disk.trouble, disk.slowness, serviceMs]).toEqual([undefined, 1, 0]);
      for (const other of world.nodes) expect(world.network.reaches(one, other)).toBe(true);
    }
    simulation.judge();
  });

  test('faults end when the run says so: none strikes, and none is undone later', () => {
    const stage = new Stage('the end');
    const { world, director } = stage;
    director.begin([
      { atMs: 100, kind: 'pause', lastsMs: 1_000, draw: 1 },
      { atMs: 500, kind: 'crash', lastsMs: 1_000, draw: 2 },
    ]);
    world.runFor(200);
    director.end();
    world.runFor(5_000);
    expect([...director.counts.keys()]).toEqual(['pause']);
    expect([stage.states('paused'), stage.states('off')]).toEqual([1, 0]);
  });
});

describe('the names of faults', () => {
  const all = { ...faults, ...ambientKinds };
  const kinds = Object.keys(all) as (keyof typeof all)[];

  test('every kind of fault has a description of its own', () => {
    const words = kinds.map((kind) => all[kind].what);
    for (const what of words) expect(what).toMatch(/^[a-z].{15,}[^.]$/);
    expect(new Set(words).size).toBe(kinds.length);
  });

  test('a group stands for its kinds, and every other name for itself', () => {
    const groups = new Set<string>(kinds.map((kind) => all[kind].group));
    for (const group of groups) {
      expect(faultNames.get(group)).toEqual(kinds.filter((kind) => all[kind].group === group));
    }
    for (const kind of kinds) {
      expect(faultNames.get(kind)).toContain(kind);
      if (!groups.has(kind)) expect(faultNames.get(kind)).toEqual([kind]);
    }
    expect(new Set(faultNames.keys())).toEqual(new Set([...groups, ...kinds]));
  });

  test('a kind with the name of a group belongs to it', () => {
    for (const kind of kinds) if (kinds.some((other) => all[other].group === kind)) expect(all[kind].group).toBe(kind);
  });
});

test('a rollout of a version whose tasks hang is rolled back for that reason', () => {
  const strikes = [{ atMs: 0, kind: 'upgrade', lastsMs: 200, draw: 1, variant: 'hangingTasks' } as const];
  const workload = { agents: 1, clients: 2, ttlMs: 500 };
  const simulation = new Simulation(calmPlan('hangs', { faultsMs: 12_000, taskTimeoutMs: 1_000, workload, strikes }));
  const marks = new Marks(simulation.world);
  simulation.world.watch(marks);
  simulation.run();
  expect(marks.hit.get('rolled-back-as-its-tasks-had-no-end')).toBe(1);
});

test('a sender that is moved repeats a message which its receiver has begun and cannot answer yet', () => {
  const strikes = [{ atMs: 0, kind: 'migrate', lastsMs: 200, draw: 1, variant: 'repeatedMessage' } as const];
  const workload = { agents: 4, clients: 4, holders: 2, sendChance: 1 };
  const simulation = new Simulation(calmPlan('repeats', { faultsMs: 4_000, workload, strikes }));
  const unanswered = new Set<string>();
  const askers = new Map<string, string>();
  let repeats = 0;
  simulation.world.watch({
    began: (_node, _agent, task) => void unanswered.add(task),
    sent: (node, _cluster, { type, body }) => {
      if (type === 'taskAnswer') unanswered.delete(body.task);
      if (type !== 'taskAsk' || !body.task.startsWith('~m:')) return;
      if (unanswered.has(body.task) && askers.get(body.task) !== node) repeats += 1;
      askers.set(body.task, node);
    },
  });
  simulation.run();
  expect(repeats).toBeGreaterThan(0);
});

test('a power loss stops every node on the machine, and no other', () => {
  for (let draw = 0; draw < 5; draw++) {
    const { world, director } = new Simulation(calmPlan(`machine ${draw}`, { nodes: 5, perMachine: 2 }));
    world.runFor(3_000);
    director.strike({ kind: 'machineLoss', lastsMs: 2_000, draw, atMs: 0 });
    world.runFor(1);
    const off = world.nodes.filter((node) => world.host(node).state === 'off');
    expect(['n1 n2', 'n3 n4', 'n5']).toContain(off.join(' '));
    world.runFor(3_000);
    expect(world.running).toHaveLength(5);
  }
});
