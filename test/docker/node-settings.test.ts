import { expect, it, onTestFinished, vi } from 'vitest';
import { growthVariables, timeoutsForSize } from '../../docker/node-settings.ts';

it('only new nodes that are no founders announce the size of their cluster', () => {
  expect(growthVariables(0, 9)).toEqual({ CONCLAVE_GROWS_TO: '9' });
  expect([growthVariables(0), growthVariables(5, 40)]).toEqual([{}, {}]);
});

it('a cluster with more than 25 nodes on a core gets longer timeouts, unless the user has chosen some', () => {
  const notices = new Set<string>();
  expect([timeoutsForSize(50, 2, notices), notices.size]).toEqual([{}, 0]);
  expect([timeoutsForSize(51, 2, notices), notices.size]).toEqual([{ CONCLAVE_TIMEOUTS: 'busy' }, 1]);
  vi.stubEnv('CONCLAVE_TIMEOUTS', 'lan');
  onTestFinished(() => void vi.unstubAllEnvs());
  expect([timeoutsForSize(100, 2, notices), notices.size]).toEqual([{}, 1]);
});
