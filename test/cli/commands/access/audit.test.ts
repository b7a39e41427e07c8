import { expect, test } from 'vitest';
import { tokenWith } from '../../../fixtures/tokens.ts';
import { atNode } from '../../run.ts';

const here = atNode();

test('audit passes its filters on, and prints who asked and the next page', async () => {
  const token = await tokenWith({ role: 'admin', sub: 'bot' });
  const deploy = (name: string, headers = {}) =>
    here.node.send('POST', '/api/v1/cluster/agents/deploy', { agent_type: 'counter', name }, headers);
  const asBot = (id: string) => ({ authorization: `Bearer ${token}`, 'x-request-id': id });
  for (const name of ['a-1', 'a-2', 'a-3', 'a-4']) await deploy(name, asBot(`job-${name}`));
  await deploy('a-5');
  const { entries } = await here.cluster.call('GET', '/audit');
  const indexOf = (name: string) => entries.find(({ text }: { text: string }) => text.startsWith(name)).index;
  const filters = ['--by', 'bot', '--before', `${indexOf('a-4')}`, '--limit', '2'];
  const { out } = await here.conclave('audit', ...filters);
  expect(out).toMatch(/job-a-2.*\n.*\d\d:\d\d:\d\d.*bot .*127\.0\.0\.1 at node-1.*job-a-3.*a-3 deployed/);
  expect(out).toContain(`add --before ${indexOf('a-2')}.`);
  expect((await here.conclave('audit', '--by', 'operator')).out).not.toContain('job-');
  expect((await here.conclave('audit', 'a-1')).out.match(/a-\d deployed/g)).toEqual(['a-1 deployed']);
  expect((await here.conclave('audit', 'a-1&b')).out).not.toContain('deployed');
});

test('audit says what the trail of an upgraded cluster lacks, and prints no control characters', async () => {
  const requester = { name: 'bot\u001b[2J', tokenId: '', address: '', node: '', requestId: '' };
  const entries = [
    { index: 9, atMs: 0, kind: 'agentDeleted', text: 'a deleted', requester },
    { index: 7, atMs: 0, kind: 'agentsCreated', text: 'a deployed' },
  ];
  here.node.intercepts.audit = () => ({ entries, gapThrough: 3 });
  expect((await here.conclave('audit')).out).toMatch(
    /unknown.*a deployed.*\n.*bot \[2J[^]*\nChanges up to index 3 may be missing/,
  );
});
