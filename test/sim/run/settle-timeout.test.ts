import { expect, test } from 'vitest';
import { timeoutProfiles } from '../../../node/kernel/model/settings.ts';
import { Cluster } from '../cluster.ts';

// Found by seed 37400082: the operator's profile outlasted the faults, and a series of slow moves was reported.
test('the time to settle follows the timeout profile that an operator has chosen', () => {
  const cluster = new Cluster('patience').begin();
  const { simulation } = cluster;
  const usualMs = simulation.settleTimeoutMs;
  cluster.ask(cluster.leader, { type: 'setTimeouts', profile: 'busy' });
  expect(simulation.settleTimeoutMs).toBe(usualMs * timeoutProfiles.busy.host);
  cluster.ask(cluster.leader, { type: 'setTimeouts', profile: 'lan' });
  expect(simulation.settleTimeoutMs).toBe(usualMs);
});
