import { expect, test } from 'vitest';
import { atNode } from '../../run.ts';

const here = atNode();

test('audit passes its filters on, and prints who asked, the next page and a gap', async () => {
  const requester = { name: 'bot\u001b[2J', tokenId: '', address: '10.0.0.9', node: 'node-2', requestId: 'job-7' };
  const entries = [
    { index: 9, atMs: 60_000, kind: 'agentDeleted', text: 'a&b deleted', requester },
    { index: 7, atMs: 0, kind: 'agentsCreated', text: 'a&b deployed' },
  ];
  here.node.answers.audit = () => ({ entries, next: 7, gapThrough: 3 });
  const { out } = await here.conclave('audit', 'a&b', '--by', 'bot', '--before', '12', '--limit', '2');
  expect(here.node.asked).toEqual([
    { type: 'audit', filter: { text: 'a&b', token: 'bot', before: 12 }, limit: 2, consistency: 'leader' },
  ]);
  expect(out).toMatch(/unknown.*\n.*00:01:00.*bot \[2J.*10\.0\.0\.9 at node-2.*job-7.*a&b deleted/);
  expect(out).toMatch(/add --before 7\.\nChanges up to index 3 may be missing/);
});
