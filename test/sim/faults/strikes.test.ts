import { expect, test } from 'vitest';
import { calmPlan, type Plan } from '../../../sim/faults/plan.ts';
import { readReplay, replayText } from '../../../sim/run/replay.ts';
import { drawPlan, Simulation } from '../../../sim/workloads/all.ts';

test('the last strike hits the healed cluster, which recovers although first messages are lost', () => {
  const lastStrike = { atMs: 0, kind: 'pause', lastsMs: 700, draw: 1 } as const;
  const plan = calmPlan('last', { nodes: 3, workload: { agents: 1, clients: 1 }, lastStrike, firstLossChance: 0.5 });
  const acts: string[] = [];
  const simulation = new Simulation(plan, { observers: [{ acted: ({ text }) => acts.push(text) }] });
  const lostTypes = new Set<string>();
  simulation.world.network.onFrame = (_from, _to, type, isLost) => {
    if (isLost && acts.at(-1) === 'goes on') lostTypes.add(type);
  };
  simulation.run();
  const since = acts.slice(acts.indexOf('everything heals'));
  expect(since).toEqual(expect.arrayContaining(['pause', 'goes on']));
  expect([...simulation.director.counts]).toEqual([['pause', 1]]);
  expect(lostTypes).toContain('hello');
});

test('a run with chosen faults has none after they end', () => {
  const plan = drawPlan('chosen', { faults: ['loss', 'pause'], everything: true });
  expect([plan.lastStrike, plan.firstLossChance]).toEqual([undefined, undefined]);
  expect(drawPlan('chosen', { everything: true }).lastStrike).toBeDefined();
});

test.each([{ lastStrike: { kind: 'meteor' } }, { firstLossChance: 'half' }])(
  'a replay file with %j is refused',
  (wrong) => {
    const plan = { ...calmPlan('damaged'), ...wrong } as Plan;
    const text = replayText({ version: '1', program: 'p', plan, modules: {}, hash: '', steps: 0, footprints: '' });
    expect(() => readReplay(text, { version: '1', hash: 'p' }, false)).toThrow(`damaged: plan.${Object.keys(wrong)}`);
  },
);
