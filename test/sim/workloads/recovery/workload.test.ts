import { expect, test } from 'vitest';
import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import type { Results } from '../../../../node/kernel/interface/operation.ts';
import { errors } from '../../../../node/kernel/model/errors.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { settleWithinMs } from '../../../../sim/harness/run.ts';
import { Marks } from '../../../../sim/marks/marks.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';
import { firstSerial } from '../../../../sim/workloads/recovery/load.ts';
import { LostHistory, Promises } from '../../../../sim/workloads/recovery/promises.ts';
import { Disaster } from '../../../../sim/workloads/recovery/workload.ts';
import { Ledger } from '../../../../sim/world/oracle/ledger.ts';
import { World } from '../../../../sim/world/world.ts';

/** Runs only the disaster. `change` stands between the nodes and their effects. */
function run(change: (effect: Effect, world: World) => Effect = (effect) => effect, losesMinority = false): Marks {
  const simulation = new Simulation(
    calmPlan('disaster', { nodes: 3, workload: { agents: 2, clients: 0, holders: 3 } }),
  );
  const { world } = simulation;
  const marks = new Marks(world);
  world.watch(marks);
  simulation.aroundNode = (init, create) => {
    const node = create(init);
    return { handle: (event, at) => node.handle(event, at).map((effect) => change(effect, world)) };
  };
  simulation.begin();
  new Disaster(simulation, { faultsMs: 500, acceptsOlderState: false, losesMinority }, settleWithinMs / 10).run();
  return marks;
}

test('one of three nodes is recovered, and its agents continue once the operator accepts their loss', () => {
  expect([...run().hit.keys()]).toContain('agent-waits-after-a-recovery');
});

test('an agent that lacks acknowledged tasks after the recovery is a violation', () => {
  const forgetting = (effect: Effect, { gone }: World): Effect => {
    const isRecovered = gone.size > 0;
    if (!isRecovered || effect.type !== 'reply' || !effect.outcome.ok || !('state' in effect.outcome.result))
      return effect;
    const result = { ...(effect.outcome.result as Results['state']), state: toBytes('{"counts":{}}') };
    return { ...effect, outcome: { ok: true, result } };
  };
  expect(() => run(forgetting)).toThrow(/lacks \d+ acknowledged serials/);
});

test('a recovered cluster that acknowledges tasks only while it has all its nodes is a violation', () => {
  const needingAll = (effect: Effect, { gone, nodes, network, running }: World): Effect => {
    const isWhole = nodes.every((from) => running.includes(from) && nodes.every((to) => network.reaches(from, to)));
    if (gone.size === 0 || isWhole || effect.type !== 'reply' || !effect.outcome.ok) return effect;
    return 'task' in effect.outcome.result
      ? { ...effect, outcome: { ok: false, error: errors.notLeader({ leader: '' }) } }
      : effect;
  };
  expect(() => run(needingAll)).not.toThrow();
  expect(() => run(needingAll, true)).toThrow(/a majority is healed, but .* acknowledges a task/);
});

test('a new cluster that begins below an index which only the lost nodes had reached is a violation', () => {
  const world = new World({ seed: 'lost epochs', nodes: 1, expect: 1 });
  const history = new LostHistory(new Ledger());
  history.applied.set('n1', 10).set('n2', 500);
  const remains = { history, best: 'n1', survivors: ['n1'], counters: [], acceptsOlderState: false };
  const recoverAt = (index: number) => () =>
    new Promises(world, remains).reported('n1', { index, atMs: 0, kind: 'clusterRecovered', text: '', details: {} });
  expect(recoverAt(500)).toThrow('the lost one had reached 500');
  expect(recoverAt(501)).not.toThrow();
});

test('a message may arrive twice only if its task ran in two epochs, and never three times', () => {
  const serial = firstSerial + 2;
  const payload = toBytes(JSON.stringify({ send: { to: 'receiver', serial } }));
  const problemWith = (epochs: number[], arrivals: number): string | undefined => {
    const world = new World({ seed: 'sent again', nodes: 1, expect: 1 });
    const history = new LostHistory(new Ledger());
    const task = `task-${firstSerial + 1}`;
    for (const epoch of epochs)
      history.decided('n1', { type: 'runTask', agent: 'sender', epoch, task, payload, deadlineMs: Infinity });
    const remains = { history, best: 'n1', survivors: ['n1'], counters: [], acceptsOlderState: true };
    return new Promises(world, remains).whatIsWrongWith('receiver', { [serial]: arrivals });
  };
  expect(problemWith([5, 9], 2)).toBeUndefined();
  expect(problemWith([5, 9], 3)).toBe(`receiver counted serial ${serial} 3 times`);
  expect(problemWith([5, 5], 2)).toBe(`receiver counted serial ${serial} 2 times`);
});
