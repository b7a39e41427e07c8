import { expect, test } from 'vitest';
import { whyMisaddressed } from '../../../node/features/sites/link/move-controller.ts';
import type { SiteMove } from '../../../node/features/sites/model.ts';
import type { ClusterState } from '../../../node/kernel/state/cluster-state.ts';

test.each([
  ['an older copy, as after a restore', true, {}, []],
  ['a sealed copy', false, { sealedFor: 1 }, []],
  ['an agent whose move has not ended', false, {}, [{}]],
  ['no record', false, undefined, []],
])("home has %s under the name of a site's agent, which is a namesake: %s", (_, isNamesake, record, moves) => {
  const state = {
    slices: {
      sites: {
        sites: { get: () => ({ status: { agents: [{ id: 'x' }] } }), ofAgent: () => undefined },
        moves: { openOf: () => moves },
      },
    },
    agents: new Map(record && [['x', record]]),
  } as unknown as ClusterState;
  expect(whyMisaddressed(state, { site: 'eu-1' } as SiteMove, ['x']) !== undefined).toBe(isNamesake);
});

test.each([
  ['us-1', true],
  ['eu-1', false],
])('an agent at eu-1 whose name at home means an agent at %s has a namesake: %s', (name, isNamesake) => {
  const state = {
    slices: {
      sites: {
        sites: { get: () => ({ status: { agents: [{ id: 'x' }] } }), ofAgent: () => ({ site: { name } }) },
        moves: { openOf: () => [] },
      },
    },
    agents: new Map(),
  } as unknown as ClusterState;
  expect(whyMisaddressed(state, { site: 'eu-1' } as SiteMove, ['x']) !== undefined).toBe(isNamesake);
});
