import { describe, expect, it } from 'vitest';
import type { MovePhase } from '../../../../node/features/sites/model.ts';
import type { AgentView } from '../../../../node/kernel/interface/views.ts';
import { atNode } from '../../../cli/run.ts';
import { joinSite, loseSite } from '../../../fixtures/remote-site.ts';
import { agentView } from '../../../fixtures/views.ts';

const here = atNode({ agents: ['a'] });
const moving = (phase: MovePhase, reason?: string, more: Partial<AgentView> = {}): AgentView =>
  agentView('a', { siteMove: { id: 9, site: 'eu-1', direction: 'out', phase, sinceMs: 0, reason }, ...more });

describe('agents at remote sites', () => {
  it('migrate takes a site or home as the target, and only one target', async () => {
    await joinSite(here.cluster);
    const out = await here.conclave('migrate', 'a', '--at', 'eu-1', '--wait');
    expect(out.out).toContain('a has moved to eu-1');
    // The command may see the agent run at home before the site has confirmed the end of the move.
    const back = await here.conclave('migrate', 'a', '--home', '--wait');
    expect(back).toMatchObject({
      code: 0,
      out: expect.stringMatching(/a has moved home from eu-1|a belongs to home now/),
    });
    await expect.poll(async () => (await here.conclave('agent', 'a')).out).toContain('a has moved home from eu-1');
    expect((await here.conclave('migrate', 'a', 'node-2', '--home')).code).toBe(2);
  });

  it('migrate --wait tells the phases, and exits with 1 when the move is aborted', async () => {
    here.node.intercepts.siteMove = () => ({ agent: moving('copying') });
    here.node.intercepts.agent = () => moving('aborting', 'the line to the site is cut');
    const { code, err } = await here.conclave('migrate', 'a', '--at', 'eu-1', '--wait');
    expect(code).toBe(1);
    expect(err).toMatch(/a is sealed, and eu-1 gets its state.*aborted: the line to the site is cut/s);
  });

  it('agent says what an operator can do with a sealed copy whose site is gone', async () => {
    here.node.intercepts.agent = () => moving('unknown', 'the site was removed', { sealed: { isOrphaned: true } });
    expect((await here.conclave('agent', 'a')).out).toMatch(/sealed.*conclave migrate a --cancel.*conclave delete a/s);
  });

  it('migrate --cancel asks to run a sealed copy only if its move could no longer end before', async () => {
    here.node.intercepts.agent = () => moving('switching', undefined, { sealed: { isOrphaned: false } });
    await here.conclave('migrate', 'a', '--cancel');
    here.node.intercepts.agent = () => moving('unknown', 'the site was removed', { sealed: { isOrphaned: true } });
    await here.conclave('migrate', 'a', '--cancel');
    expect(here.node.askedFor('cancelMigration').map(({ unseal }) => unseal)).toEqual([false, true]);
  });

  it('task does not retry when the connection is cut, which would hide that the task may have run', async () => {
    const site = await joinSite(here.cluster);
    await here.conclave('migrate', 'a', '--at', 'eu-1', '--wait');
    const running = here.conclave('task', 'a', '{"hang":true}');
    await expect.poll(async () => (await here.cluster.call('GET', '/agents/a/tasks')).running).not.toBeNull();
    await loseSite(here.cluster, site);
    const { err } = await running;
    expect(err).toMatch(/cut since [\d-]+T[\d:]+Z.*may take effect/);
    expect(here.node.askedFor('task')).toHaveLength(1);
  });
});
