import { expect, test } from 'vitest';
import type { Effect } from '../../../node/core/interface/effect.ts';
import type { Results } from '../../../node/core/interface/operation.ts';
import { toBytes } from '../../../node/core/primitives/text.ts';
import { calmPlan } from '../../../sim/faults/plan.ts';
import { Marks } from '../../../sim/marks/marks.ts';
import { Disaster } from '../../../sim/run/disaster/disaster.ts';
import { Simulation, settleWithinMs } from '../../../sim/run/simulation.ts';

/** Runs only the disaster. `change` stands between the nodes and their effects. */
function run(change: (effect: Effect, isRecovered: boolean) => Effect = (effect) => effect): Marks {
  const simulation = new Simulation(
    calmPlan('disaster', { nodes: 3, workload: { agents: 2, clients: 0, holders: 3 } }),
  );
  const { world } = simulation;
  const marks = new Marks(world);
  world.watch(marks);
  simulation.aroundNode = (init, create) => {
    const node = create(init);
    return { handle: (event, at) => node.handle(event, at).map((effect) => change(effect, world.gone.size > 0)) };
  };
  simulation.begin();
  new Disaster(simulation, { faultsMs: 500, acceptsOlderState: false }, settleWithinMs / 10).run();
  return marks;
}

test('one of three nodes is recovered, and its agents continue once the operator accepts their loss', () => {
  expect([...run().hit.keys()]).toContain('agent-waits-after-a-recovery');
});

test('an agent that lacks acknowledged tasks after the recovery is a violation', () => {
  const forgetting = (effect: Effect, isRecovered: boolean): Effect => {
    if (!isRecovered || effect.type !== 'reply' || !effect.outcome.ok || !('state' in effect.outcome.result))
      return effect;
    const result = { ...(effect.outcome.result as Results['state']), state: toBytes('{"counts":{}}') };
    return { ...effect, outcome: { ok: true, result } };
  };
  expect(() => run(forgetting)).toThrow(/lacks \d+ acknowledged serials/);
});
