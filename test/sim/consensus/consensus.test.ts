import { describe, expect, test } from 'vitest';
import { ConsensusNode } from '../../../sim/consensus/node.ts';
import { drawConsensusPlan } from '../../../sim/consensus/plan.ts';
import { ConsensusSimulation, runConsensusSeed } from '../../../sim/consensus/simulation.ts';
import type { SimNode } from '../../../sim/world/host.ts';

describe('consensus alone', () => {
  test.each(['2', '3', '4', '5', '6'])(
    'all guarantees hold through faults, and the cluster recovers after them (%s)',
    (seed) => {
      const { ok, counts, violation } = runConsensusSeed(seed, { minutes: 0.3 });
      expect(ok, violation?.what).toBe(true);
      expect(counts['acknowledged']).toBeGreaterThan(10);
    },
  );

  test('the same seed gives the same run', () => {
    const wishes = { nodes: 3, minutes: 0.1 };
    expect(runConsensusSeed('twice', wishes).hash).toBe(runConsensusSeed('twice', wishes).hash);
  });

  test('work takes processor time if the nodes share a machine', () => {
    const processor = { cores: 1, slowness: 1, nodes: 5 };
    const { world } = new ConsensusSimulation({ ...drawConsensusPlan('shared', { nodes: 5, faults: [] }), processor });
    world.runUntil(() => world.processorWaitMs > 0, 10_000, 'that work waits for the core');
    expect(world.processorWaitMs).toBeGreaterThan(0);
  });

  test('votes that are sent before they are on disk are detected', () => {
    const plan = drawConsensusPlan('planted', { nodes: 3, minutes: 0.2 });
    const hasty = (node: ConsensusNode): SimNode => ({
      handle: (event, at) =>
        node.handle(event, at).map((effect) => (effect.type === 'send' ? { ...effect, urgent: true } : effect)),
    });
    const simulation = new ConsensusSimulation(plan, (...given) => hasty(new ConsensusNode(...given)));
    const { ok, violation } = simulation.verdict();
    expect(ok).toBe(false);
    expect(violation).toMatchObject({ checker: 'anytime-durable-before-said', crash: false });
  });
});
