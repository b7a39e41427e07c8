import { expect, test } from 'vitest';
import { KeptVersions } from '../../../node/core/controllers/kept-versions.ts';
import { Log } from '../state-machine/rollout-log.ts';

/** A leader whose type has the present code v2, and keeps v1. `raises` says whether a deployment raises the log. */
function leader(isRolloutProposed = false) {
  const log = new Log();
  log.deploy('v2', ['d']);
  let count = 0;
  const versions = new KeptVersions(
    { state: log.state, isProposed: () => isRolloutProposed },
    { raiseUnasked: () => void count++ },
  );
  const raises = (source: string | undefined): boolean => {
    const before = count;
    versions.expect('t', source, 'deployed');
    return count > before;
  };
  return { log, versions, raises };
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

test('code that a restore is adding counts as kept, until the restore has its result', () => {
  const [adding, refused] = [leader(), leader()];
  adding.versions.expect('t', 'v3', 'added');
  refused.versions.expect('t', 'v3', 'added')();
  expect([adding.raises('v3'), refused.raises('v3')]).toEqual([true, false]);
});

test.each([true, false])('during a rollout, the present code raises the log if the end may be proposed: %s', (may) => {
  const { log, raises } = leader(may);
  log.begin('v3');
  expect(raises('v2')).toBe(may);
});
