import { expect, test } from 'vitest';
import { keepVersionNumber } from '../../../node/core/controllers/kept-versions.ts';
import type { Draft } from '../../../node/core/state-machine/command.ts';
import { Log } from '../state-machine/rollout-log.ts';

/**
 * A leader whose type has the present code v2, and keeps v1. `raises` proposes a deployment behind `proposed`, and says
 * whether that raises the version of the log.
 */
function leader(...proposed: Draft[]) {
  const log = new Log();
  log.deploy('v2', ['d']);
  const raises = (source: string | undefined): boolean => {
    const draft = { kind: 'groupSet', agentType: 't', source } as Draft;
    const features: string[] = [];
    const logUpgrade = { raiseUnasked: (feature: string) => void features.push(feature) };
    keepVersionNumber({ state: log.state, proposedDrafts: () => proposed.values() }, logUpgrade, draft);
    proposed.push(draft);
    return features.length > 0;
  };
  return { log, raises };
}

test.each([
  [[undefined, 'v2', 'v2'], -1],
  [['v3', 'v3'], -1],
  [['v1'], 0],
  [['v3', 'v2'], 1],
  [['v3', 'v4', 'v3'], 2],
])('of the deployments %j that are under way, the first to raise the log is at %i', (sources, at) => {
  expect(sources.findIndex(leader().raises)).toBe(at);
});

test('code that a proposed restore adds counts as kept', () => {
  const restore = { kind: 'agentsRestore', code: { type: 't', source: 'v3' } } as Draft;
  expect(leader(restore).raises('v3')).toBe(true);
});

test('during a rollout, a deployment raises the log only behind the end of the rollout', () => {
  const leaders = [leader(), leader({ kind: 'rolloutEnd', type: 't', since: 1 })];
  for (const { log } of leaders) log.begin('v3');
  expect(leaders.map(({ raises }) => raises('v1'))).toEqual([false, true]);
});
