import { expect, test } from 'vitest';
import { calmPlan, type Plan } from '../../../../sim/faults/plan.ts';
import { readReplay, replayText } from '../../../../sim/run/replay.ts';
import { shrink } from '../../../../sim/run/shrink.ts';
import { drawPlan, workloads } from '../../../../sim/workloads/all.ts';
import { BrokenWan, watchLeaders } from '../../../../sim/workloads/sites/broken-wan.ts';
import { drawSitesPlan, leftOutWithSites } from '../../../../sim/workloads/sites/plan.ts';
import { wanBreaks } from '../../../../sim/workloads/sites/settings.ts';
import { SitesSimulation } from '../../../../sim/workloads/sites/simulation.ts';
import { Sites } from '../../sites.ts';

const seeds = Array.from({ length: 300 }, (_, at) => String(at));
/** No move begins during the faults, so both roamers are at home when the WAN breaks. */
const times = { intentEveryMs: 500, allowanceEveryMs: 500, moveEveryMs: 1e8, taskEveryMs: 500 };
const flags = { leavesMinority: true, hasBuiltinType: true, movesBuiltinType: true } as const;
const plan = calmPlan('broken line', {
  nodes: 1,
  workload: { agents: 1, clients: 0 },
  remoteSites: { nodes: [1, 1], ...times, ...flags, brokenLine: { site: 1, how: 'down' }, strikes: [] },
});

test('plans with sites have every part of ordinary plans that is not left out, and every way to break a WAN', () => {
  const plans = seeds.map((seed) => drawSitesPlan(seed, { minutes: 0.01 }));
  const partsOf = (all: Plan[]): string[] => [...new Set(all.flatMap((each) => Object.keys(each)))];
  const ordinary = partsOf(seeds.map((seed) => drawPlan(seed, { nodes: 3, minutes: 0.01 })));
  expect([...partsOf(plans), ...leftOutWithSites]).toEqual(expect.arrayContaining(ordinary));
  expect(partsOf(plans)).toEqual(expect.arrayContaining(['mixedSettings', 'isKeyless', 'isTraced', 'extensions']));
  expect(partsOf(plans)).toEqual(expect.arrayContaining(['picky', 'backups', 'tallies', 'upgrades']));
  expect(new Set(plans.map(({ workload }) => workload.holders)).size).toBe(5);
  expect(new Set(plans.flatMap(({ remoteSites }) => remoteSites?.brokenLine?.how ?? []))).toEqual(new Set(wanBreaks));
  expect(plans.some(({ remoteSites }) => remoteSites?.movesBuiltinType)).toBe(true);
});

test('agents of a built-in type move over one WAN while the other stays broken, and its directives wait', () => {
  const simulation = new SitesSimulation(plan, workloads);
  let refusals = 0;
  simulation.world.watch({
    answered(_node, _request, operation) {
      if (operation.type === 'task' && operation.task === 'refused') refusals += 1;
    },
  });
  expect(simulation.verdict().violation).toBeUndefined();
  expect(refusals).toBe(2);
  expect(simulation.events.get('siteAutonomous')).toBe(1);
  expect(simulation.events.get('siteMoveCommitted')).toBe(4);
  expect(simulation.all.home.ledger.agents.get('roamer-1')?.type).toBe('trading');
  expect(simulation.all.site('us-1').cluster.ledger.agents.has('us-1-late-1')).toBe(true);
});

test('a home that does not show a broken WAN is found', () => {
  const sites = new Sites('not shown', { sites: 1, nodes: 1 }).begin();
  const broken = new BrokenWan(sites.all, plan, { site: 0, how: 'both' });
  broken.heal();
  expect(() => broken.expectRefusals()).toThrow('h1 does not show eu-1 as autonomous');
});

test('an election without a reason is found', () => {
  const sites = new Sites('election', { sites: 1, homeNodes: 1 }).begin();
  const check = watchLeaders(sites.all);
  expect(check).not.toThrow();
  sites.site().world.crash(sites.site().leader);
  sites.runFor(3_000);
  expect(check).toThrow('eu-1 went from term');
});

test('a broken WAN is checked in a replay file, and dropped from a plan that fails without it', () => {
  const text = replayText({ version: '1', program: 'p', plan, modules: {}, hash: '', steps: 0, footprints: '' });
  const read = (file: string) => readReplay(file, { version: '1', hash: 'p' }, false);
  expect(read(text).plan).toEqual(plan);
  expect(() => read(text.replace('"down"', '"sideways"'))).toThrow('It is damaged: plan.remoteSites');
  const { remoteSites } = shrink(plan, () => true, { runsMax: 50, mayGoOn: () => true }).plan;
  expect(remoteSites).toEqual({ nodes: [1, 1], ...times, strikes: [] });
});
