import { describe, expect, test } from 'vitest';
import { type TaskLimits, taskLimits } from '../../../node/agents/model/task.ts';
import { eventLevels } from '../../../node/kernel/model/event-codes.ts';
import { defaultSettings, type Settings, timeoutProfileNames } from '../../../node/kernel/model/settings.ts';
import type { WorldAct } from '../../../sim/engine/checker.ts';
import {
  type AmbientKind,
  ambientKinds,
  type FaultKind,
  faultKinds,
  faultNames,
  faults,
  type Strike,
} from '../../../sim/faults/catalog.ts';
import { calmPlan, kindsOf, type Plan } from '../../../sim/faults/plan.ts';
import { drawPlan, Simulation } from '../../../sim/workloads/all.ts';
import { LoweredLimits } from '../../../sim/world/oracle/lowered-limits.ts';

const allKinds = [...faultKinds, ...(Object.keys(ambientKinds) as AmbientKind[])];
const plans = (count: number, wishes = {}): Plan[] =>
  Array.from({ length: count }, (_, i) => drawPlan(`plan ${i}`, wishes));

describe('the plan of a run', () => {
  test('the same seed gives the same plan, and another seed another one', () => {
    expect(drawPlan('a')).toEqual(drawPlan('a'));
    expect(drawPlan('a')).not.toEqual({ ...drawPlan('b'), seed: 'a' });
  });

  test('a plan is plain JSON', () => {
    for (const plan of plans(20)) expect(JSON.parse(JSON.stringify(plan))).toEqual(plan);
  });

  test('over many seeds each kind of fault is on in some runs and off in others', () => {
    const kinds = plans(200, { minutes: 1 }).map((plan) => new Set(kindsOf(plan)));
    for (const kind of allKinds) {
      const on = kinds.filter((those) => those.has(kind)).length;
      expect(on, kind).toBeGreaterThan(30);
      expect(on, kind).toBeLessThan(150);
    }
  });

  test('plans have clusters, loads and starts of many forms', () => {
    const drawn = plans(200);
    const values = (of: (plan: Plan) => unknown) => new Set(drawn.map(of)).size;
    expect(values(({ nodes }) => nodes)).toBeGreaterThan(3);
    expect(values(({ workload }) => workload.holders)).toBeGreaterThan(3);
    expect(values(({ workload }) => workload.agents)).toBeGreaterThan(3);
    expect(values(({ startSpreadMs }) => startSpreadMs)).toBe(3);
    expect(values(({ faultsFromStart }) => faultsFromStart)).toBe(2);
  });

  test('a few short plans have a dozen nodes or more on one machine, unless the user wishes a long run', () => {
    const crowds = plans(500).filter(({ nodes }) => nodes >= 12);
    expect(crowds.length).toBeGreaterThan(0);
    expect(crowds.length).toBeLessThan(10);
    for (const { seed, nodes, processor, faultsMs } of crowds) {
      expect([processor?.nodes, faultsMs]).toEqual([nodes, 3_000]);
      expect(drawPlan(seed, { minutes: 0.3 })).toMatchObject({ nodes, faultsMs: 18_000 });
      expect(drawPlan(seed, { minutes: 1 }).nodes).toBeLessThan(12);
    }
  });

  test('nodes that know the cores of their machine are all on it', () => {
    const knowing = plans(100).filter(({ settings }) => settings?.machineCores !== undefined);
    expect(knowing.length).toBeGreaterThan(0);
    for (const { nodes, perMachine, processor, settings } of knowing)
      expect([perMachine, settings?.machineCores]).toEqual([nodes, processor?.cores]);
  });

  test("plans have every value of the settings in a node's environment", () => {
    const drawn = plans(300).map(({ settings }) => ({ ...defaultSettings, ...settings }));
    const values = (name: keyof Settings) => new Set(drawn.map((settings) => settings[name]));
    expect(values('votersMax')).toEqual(new Set([3, 4, 5, 6, 7]));
    expect(values('timeoutProfile')).toEqual(new Set(timeoutProfileNames));
    expect(values('webhookLevel')).toEqual(new Set([undefined, ...eventLevels]));
    for (const name of ['leaseReads', 'leaveTimeoutMs'] as const) expect(values(name).size).toBe(2);
    for (const flag of ['hasNames', 'isTraced', 'isKeyless'] as const)
      expect(plans(50).some((plan) => plan[flag])).toBe(true);
  });

  test("plans lower the limits on queues, but not for a user's own agents", () => {
    const lowered = (drawn: Plan[]) =>
      (Object.keys(taskLimits) as (keyof TaskLimits)[]).filter((limit) =>
        drawn.some(({ settings }) => new LoweredLimits(settings).isLowered(limit)),
      );
    expect(lowered(plans(100))).toEqual(expect.arrayContaining(['agentQueueMax', 'agentEntryMax']));
    expect(lowered(plans(100, { guests: { count: 1 } }))).toEqual([]);
  });

  test('faults strike in the order of time, each for as long as its kind may', () => {
    for (const { strikes, faultsMs } of plans(50)) {
      expect(strikes).toEqual(strikes.toSorted((a, b) => a.atMs - b.atMs));
      for (const { atMs, kind, lastsMs } of strikes) {
        expect(atMs).toBeGreaterThanOrEqual(0);
        expect(atMs).toBeLessThanOrEqual(faultsMs);
        expect(lastsMs).toBeGreaterThanOrEqual(faults[kind].lastsMsMin);
        expect(lastsMs).toBeLessThanOrEqual(faults[kind].lastsMsMax);
      }
    }
  });

  test('no fault destroys a cluster that is still being founded', () => {
    const harmless = new Set<FaultKind>(['crash', 'powerLoss', 'pause', 'partition', 'oneWay', 'reset', 'twoFounders']);
    const early = plans(200)
      .filter(({ faultsFromStart }) => faultsFromStart)
      .flatMap(({ strikes }) => strikes.filter(({ atMs }) => atMs < 9_000));
    expect(early.length).toBeGreaterThan(20);
    for (const { kind } of early) expect(harmless).toContain(kind);
  });
});

describe('options of the user', () => {
  test('the requested size and length are used', () => {
    expect(drawPlan('a', { nodes: 9, minutes: 2, workload: { agents: 17 } })).toMatchObject({
      nodes: 9,
      faultsMs: 120_000,
      workload: { agents: 17 },
    });
  });

  test('a choice of kinds excludes all others, and does not change when the chosen ones strike', () => {
    const wished = faultNames.get('partition') ?? [];
    for (const seed of ['a', 'b', 'c', 'd']) {
      const plan = drawPlan(seed, { faults: wished });
      for (const kind of kindsOf(plan)) expect(wished).toContain(kind);
      const whole = drawPlan(seed).strikes.filter(({ kind }) => wished.includes(kind));
      const isOfOperators = ({ variant }: Strike): boolean =>
        variant === 'missedDeletion' || variant === 'drainedTarget';
      expect(plan.strikes).toEqual(whole.map((one) => (isOfOperators(one) ? { ...one, variant: undefined } : one)));
    }
  });

  test('a request for everything has every kind, often', () => {
    for (const plan of plans(5, { everything: true, minutes: 5 })) {
      expect(new Set(kindsOf(plan))).toEqual(new Set(allKinds));
    }
  });
});

describe('one fault of a plan', () => {
  /** Kinds whose targets do not depend on which nodes happen to run. */
  const kinds: readonly FaultKind[] = ['partition', 'split', 'oneWay', 'isolate', 'reset', 'halfReset', 'slowLink'];
  const strikes = [...kinds, 'clockStep', 'clockRate', 'powerLoss'] as const;
  const plan = calmPlan('one strike less', {
    faultsMs: 20_000,
    workload: { agents: 1, clients: 1 },
    strikes: strikes.map((kind, i): Strike => ({ atMs: 500 + i * 2_000, kind, lastsMs: 900, draw: 1_000 + i })),
  });

  /** The effects of each fault on the nodes. */
  function victims(of: Plan): Map<number, string[]> {
    const said = new Map<number, string[]>();
    let beganMs = Number.POSITIVE_INFINITY;
    const acted = ({ kind, node, text }: WorldAct): void => {
      const strike = Math.floor((simulation.world.nowMs - beganMs - 499) / 2_000);
      if (kind !== 'phase' && strike >= 0) said.set(strike, [...(said.get(strike) ?? []), `${kind} ${node} ${text}`]);
    };
    const simulation = new Simulation(of, { observers: [{ acted }] });
    simulation.begin();
    beganMs = simulation.world.nowMs;
    simulation.world.runFor(of.faultsMs);
    return said;
  }

  test('a fault hits the same nodes in the same way when another one is left out', () => {
    const whole = victims(plan);
    expect([...whole.keys()]).toEqual(plan.strikes.map((_, i) => i));
    for (const left of [0, 4, 7]) {
      const rest = victims({ ...plan, strikes: plan.strikes.filter((_, i) => i !== left) });
      const expected = new Map(whole);
      expected.delete(left);
      expect(sayNothingOfBatches(rest)).toEqual(sayNothingOfBatches(expected));
    }
  });

  /** Whether a write was pending during the power loss depends on everything before. */
  const sayNothingOfBatches = (said: Map<number, string[]>): [number, string[]][] =>
    [...said].map(([strike, lines]) => [strike, lines.map((line) => line.replace(/, the batch.*/, ''))]);
});
