import { expect, test } from 'vitest';
import { drawConsensusPlan } from '../../../sim/consensus/plan.ts';
import { ConsensusSimulation } from '../../../sim/consensus/simulation.ts';
import { Footprints, lineAt } from '../../../sim/run/comparison.ts';
import { perform } from '../../../sim/run/job.ts';

test('a replay that differs shows the event of its own kind of simulation', async () => {
  const plan = drawConsensusPlan('1', { nodes: 3, minutes: 0.01, faults: [] });
  const simulation = new ConsensusSimulation(plan);
  const own = new Footprints();
  own.follow(simulation.world);
  simulation.verdict();
  const words = Int32Array.from(Footprints.decode(own.encode())).with(4, 0);
  const expected = { hash: 'another', footprints: Buffer.from(words.buffer).toString('base64') };
  const done = await perform({ type: 'run', plan, modules: {}, record: false, command: '', expected }, () => {});
  const line = lineAt(new ConsensusSimulation(plan), (again) => again.verdict(), 257);
  expect(line).toBeDefined();
  expect(done.type === 'run' && done.outcome.differs).toEqual({ afterStep: 256, untilStep: 320, line });
});
