import { expect, test } from 'vitest';
import { Marks } from '../../../../sim/marks/marks.ts';
import { marksOfSites } from '../../../../sim/marks/sites.ts';
import { readReplay, replayText } from '../../../../sim/run/replay.ts';
import { runPlan, workloads } from '../../../../sim/workloads/all.ts';
import { drawSitesPlan } from '../../../../sim/workloads/sites/plan.ts';
import { SitesSimulation } from '../../../../sim/workloads/sites/simulation.ts';

test('a run with sites has directives, tasks and moves, and its replay file repeats it', () => {
  const drawn = drawSitesPlan('replayed', { nodes: 1, minutes: 0.05, faults: [] });
  const strikes = [{ atMs: 1_500, kind: 'atMoveStep', lastsMs: 300, draw: 1 }];
  const times = { intentEveryMs: 500, allowanceEveryMs: 60_000, moveEveryMs: 200, taskEveryMs: 500 };
  const plan = { ...drawn, remoteSites: { nodes: [1, 1], ...times, strikes } };
  const { ok, hash, steps, counts } = runPlan(plan);
  expect(ok).toBe(true);
  for (const what of ['intents', 'moves', 'acknowledged', 'faults']) expect(counts[what], what).toBeGreaterThan(0);
  const text = replayText({ version: '1', program: 'p', plan, modules: {}, hash, steps, footprints: '' });
  const read = (file: string) => readReplay(file, { version: '1', hash: 'p' }, false);
  expect(runPlan(read(text).plan).hash).toBe(hash);
  expect(() => read(text.replace('atMoveStep', 'meteor'))).toThrow('It is damaged: plan.remoteSites');
});

test('a run keeps all guarantees when home removes a site in a move, and then has other addresses', () => {
  const drawn = drawSitesPlan('parted', { nodes: 1, minutes: 0.05, faults: [] });
  const strikes = ['keysRead', 'siteRemove', 'homeAddresses'].map((kind, at) => ({
    atMs: 1_000 * at,
    kind,
    lastsMs: 300,
    draw: at,
  }));
  const times = { intentEveryMs: 500, allowanceEveryMs: 60_000, moveEveryMs: 200, taskEveryMs: 500 };
  const plan = { ...drawn, remoteSites: { nodes: [1, 1], ...times, strikes } };
  const simulation = new SitesSimulation(plan, workloads);
  expect(simulation.verdict().violation).toBeUndefined();
  expect(simulation.events.get('siteRemoved')).toBe(1);
});

test('a built-in type is deployed and agents move both ways while a node of home stays broken', () => {
  const drawn = drawSitesPlan('minority', { nodes: 3, minutes: 0, faults: [] });
  const times = { intentEveryMs: 500, allowanceEveryMs: 500, moveEveryMs: 500, taskEveryMs: 500 };
  const flags = { leavesMinority: true, hasBuiltinType: true } as const;
  // With fewer replicas, the broken node could strand an agent.
  const workload = { ...drawn.workload, holders: 3 };
  const plan = { ...drawn, workload, remoteSites: { nodes: [1, 1], ...times, ...flags, strikes: [] } };
  const simulation = new SitesSimulation(plan, workloads);
  expect(simulation.verdict().violation).toBeUndefined();
  expect(simulation.events.get('siteMoveCommitted')).toBe(4);
  expect(simulation.all.site('eu-1').cluster.ledger.agents.has('eu-1-late-1')).toBe(true);
});

test.each([
  ['a full site', { tight: { cluster: 1, agentsMax: 4 } }],
  ['a cluster without a suitable node', { roamerNeeds: { capabilities: ['npu'] } }],
])('a move to %s is aborted, and succeeds when there is capacity again', (_, scarcity) => {
  const drawn = drawSitesPlan('room', { nodes: 1, minutes: 0, faults: [] });
  const times = { intentEveryMs: 500, allowanceEveryMs: 500, moveEveryMs: 500, taskEveryMs: 500 };
  const settings = { ...drawn.settings, migrationTimeoutMs: 3_000 };
  const plan = { ...drawn, settings, remoteSites: { nodes: [1, 1], ...times, strikes: [], ...scarcity } };
  const simulation = new SitesSimulation(plan, workloads);
  const { violation, hash, steps } = simulation.verdict();
  expect(violation).toBeUndefined();
  expect(simulation.events.get('siteMoveAborted')).toBe(1);
  expect(simulation.events.get('siteMoveCommitted')).toBeGreaterThan(0);
  const text = replayText({ version: '1', program: 'p', plan, modules: {}, hash, steps, footprints: '' });
  const read = (file: string) => readReplay(file, { version: '1', hash: 'p' }, false);
  expect(read(text).plan).toEqual(plan);
  expect(() => read(text.replace(/"(cluster|capabilities)"/, '"other"'))).toThrow('It is damaged: plan.remoteSites');
});

test('a burst of large tasks makes a receipt late, and keys are used across moves', () => {
  const drawn = drawSitesPlan('burst', { nodes: 1, minutes: 0.04, faults: [] });
  const times = { intentEveryMs: 60_000, allowanceEveryMs: 60_000, moveEveryMs: 200, taskEveryMs: 500 };
  const plan = { ...drawn, remoteSites: { nodes: [1, 1], ...times, strikes: [], burstBytesPerMs: 80, keyChance: 1 } };
  const simulation = new SitesSimulation(plan, workloads);
  const marks = new Marks(simulation.world, marksOfSites);
  simulation.world.watch(marks);
  expect(simulation.verdict().violation).toBeUndefined();
  expect([...marks.hit.keys()]).toEqual(expect.arrayContaining(['large-call', 'receipt-late', 'key-across-a-move']));
});

test('every seed has a take-over on request, also with chosen faults', () => {
  const lostIn = (seed: string) => drawSitesPlan(seed, { faults: [], takeOver: true }).remoteSites?.takeOver?.lost;
  expect(new Set([...'12345678'].map(lostIn))).toEqual(new Set(['home', 'site']));
});

test.each(['home', 'site'] as const)('a restored cluster takes over from a lost %s', (lost) => {
  const drawn = drawSitesPlan('take-over', { nodes: 1, minutes: 0, faults: [] });
  const times = { intentEveryMs: 500, allowanceEveryMs: 60_000, moveEveryMs: 200, taskEveryMs: 500 };
  const takeOver = { lost, nodes: 1, goesOnMs: 500 };
  const plan = { ...drawn, remoteSites: { nodes: [1, 1], ...times, strikes: [], takeOver } };
  const simulation = new SitesSimulation(plan, workloads);
  const { violation, hash, steps } = simulation.verdict();
  expect(violation).toBeUndefined();
  expect(simulation.all.clusters.filter(({ world }) => world.nodes.length === 0)).toHaveLength(1);
  const text = replayText({ version: '1', program: 'p', plan, modules: {}, hash, steps, footprints: '' });
  const read = (file: string) => readReplay(file, { version: '1', hash: 'p' }, false);
  expect(read(text).plan).toEqual(plan);
  expect(() => read(text.replace(`"lost": "${lost}"`, '"lost": "all"'))).toThrow('It is damaged: plan.remoteSites');
});

test.each(['home', 'site'] as const)(
  'a %s that has lost its majority is recovered, and works with the others',
  (lost) => {
    const drawn = drawSitesPlan('recovery', { nodes: lost === 'home' ? 3 : 1, minutes: 0, faults: [] });
    const times = { intentEveryMs: 500, allowanceEveryMs: 60_000, moveEveryMs: 200, taskEveryMs: 500 };
    const takeOver = { lost, nodes: 1, goesOnMs: 500, isRecovered: true } as const;
    const remoteSites = { nodes: [lost === 'site' ? 3 : 1, 1], ...times, strikes: [], takeOver };
    const plan = { ...drawn, workload: { ...drawn.workload, holders: 3 }, remoteSites };
    const simulation = new SitesSimulation(plan, workloads);
    expect(simulation.verdict().violation).toBeUndefined();
    expect(simulation.all.clusters.map(({ world }) => world.gone.size)).toEqual(
      lost === 'home' ? [2, 0, 0] : [0, 2, 0],
    );
  },
);

test('the counts of a run have the faults of its later phases, and no log index that an arriving agent skips', () => {
  const plan = drawSitesPlan('5', { minutes: 0.05, faults: [], takeOver: true });
  const { counts, steps } = runPlan(plan);
  expect(counts['faults']).toBeGreaterThan(0);
  expect(counts['decisions']).toBeLessThan(steps);
});
