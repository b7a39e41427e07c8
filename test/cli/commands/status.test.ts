import { expect, test } from 'vitest';
import { nodesTable } from '../../../node/cli/commands/status.ts';
import { nodeJson } from '../../../node/http/json/views.ts';
import { nodeView } from '../../fixtures/views.ts';

test('nodes shows the health of the nodes, and why one is degraded', () => {
  const health = { score: 40, degradedSinceMs: 0, reason: 'its disk takes 280 ms' };
  const text = nodesTable([nodeView(1), nodeView(2, { health }), nodeView(3, { health: undefined })].map(nodeJson));
  expect(text).toMatch(/health/);
  expect(text.split('\n').at(-1)).toMatch(
    /node-2 is degraded since 1970-01-01T00:00:00.000Z and gets no new agents: its disk takes 280 ms/,
  );
});
