import { describe, expect, it } from 'vitest';
import { networkKeyFile, newNetworkKey } from '../../../../node/host/network/key-files.ts';
import { atNode } from '../../../cli/run.ts';
import { tokenWith } from '../../../fixtures/tokens.ts';

describe('invitations', () => {
  const here = atNode({ networkKey: networkKeyFile(newNetworkKey()) });

  it('invitations lists them, and withdraws only the one that is named', async () => {
    for (const _ of [1, 2]) expect((await here.conclave('invite')).code).toBe(0);
    const listed = async () => (await here.cluster.call('GET', '/invitations')).invitations;
    const [{ id }] = await listed();
    expect((await here.conclave('invitations')).out).toMatch(
      new RegExp(`${id} .* open .* 0 of 1 .* [\\d-]+T\\d\\d:\\d\\dZ .* operator`),
    );
    await here.conclave('invitations', '--withdraw', id);
    expect(await listed()).toMatchObject([{ id, status: 'withdrawn' }, { status: 'open' }]);
    const unknown = await here.conclave('invitations', '--withdraw', 'i2');
    expect(unknown).toMatchObject({ code: 1, err: expect.stringContaining('knows no invitation i2') });
  });
});

describe('the removal of a node', () => {
  const here = atNode();

  it('nodes remove is forced only with --force, and a refusal says what to do', async () => {
    await here.cluster.add({}, {});
    for (const name of ['a', 'b', 'c']) await here.cluster.deploy(name, { holders: 1, on: 3 });
    await here.cluster.pass(5_000);
    await here.cluster.lose(3);
    const refused = await here.conclave('nodes', 'remove', 'node-3');
    expect(refused).toMatchObject({ code: 1, err: expect.stringMatching(/a, b, c .*"conclave drain node-3"/) });
    expect((await here.conclave('nodes', 'remove', 'node-3', '--force')).out).toContain('is removed for good');
    const removed = (await here.cluster.events()).find(({ kind }) => kind === 'memberRemoved');
    expect(JSON.stringify(removed)).toContain('operator');
  });
});

describe('the audit trail', () => {
  const here = atNode();

  it('audit passes its filters on, and prints who asked and the next page', async () => {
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

  it('audit says what the trail of an upgraded cluster lacks, and prints no control characters', async () => {
    const requester = { name: 'bot\u001b[2J', tokenId: '', address: '', node: '', requestId: '' };
    const entries = [
      { index: 9, atMs: 0, kind: 'agentDeleted', text: 'a deleted', requester },
      { index: 7, atMs: 0, kind: 'agentsCreated', text: 'a deployed' },
    ];
    here.node.intercepts.audit = () => ({ entries, gapThrough: 3, archivedThrough: 0 });
    expect((await here.conclave('audit')).out).toMatch(
      /unknown.*a deployed.*\n.*bot \[2J[^]*\nChanges up to index 3 may be missing/,
    );
  });
});
