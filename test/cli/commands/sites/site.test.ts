import { describe, expect, it } from 'vitest';
import type { DirectiveView } from '../../../../node/features/sites/model.ts';
import { directiveView, homeView, siteView } from '../../../http/sites/site-answers.ts';
import { atNode } from '../../run.ts';

const here = atNode();
const asked = (type: string) => here.node.asked.filter((operation) => operation.type === type);
const answerWith = (intent: Partial<DirectiveView>, state: 'connected' | 'autonomous' = 'connected'): void => {
  here.node.answers.site = () => siteView({ state, intents: [directiveView(intent)] });
};

describe('remote sites', () => {
  it('sites and status say since when a site is autonomous', async () => {
    here.node.answers.sites = () => [siteView({ state: 'autonomous', load: undefined, via: undefined, pending: 2 })];
    expect((await here.conclave('sites')).out).toMatch(
      /eu-1 .*autonomous since 2026-01-02T03:04:05Z .*\?\/1 .*\?\/1 .* 2 /,
    );
    const status = {
      cluster: 'c1',
      mode: 'quorum' as const,
      self: 'n',
      leader: undefined,
      nodes: [],
      agents: [],
      index: 1,
    };
    here.node.answers.status = () => ({ ...status, home: homeView({ state: 'autonomous' }) });
    expect((await here.conclave('status')).out).toMatch(
      /site eu-1 of cluster c0 +autonomous since 2026-01-02T03:04:05Z/,
    );
  });

  it('deploy --at orders a group that it never shrinks, and prints its agents', async () => {
    const { code, out } = await here.conclave('deploy', 'worker', '--at', 'eu-1', '--resource', 'cpu=0.5');
    const order = {
      kind: 'deploy',
      group: 'worker',
      replicas: 1,
      ifReplicas: 0,
      constraints: { resources: { cpu: 500 } },
    };
    expect(asked('siteOrder')).toMatchObject([{ site: 'eu-1', order }]);
    expect(code).toBe(0);
    expect(out).toMatch(/applied[^]*worker-1 .*active .*edge-1/);
  });

  it('a refused intent fails with the reason as plain text, and one that waits does not fail', async () => {
    answerWith({ outcome: 'refused', reason: 'not\u001b[31m\ntoday' });
    const refused = await here.conclave('upgrade', 'worker', '--at', 'eu-1');
    expect([refused.code, refused.err]).toEqual([1, 'eu-1 refused it: not [31m today. Nothing was changed there.\n']);
    answerWith({ outcome: 'pending' }, 'autonomous');
    const waiting = await here.conclave('scale', 'worker', '3', '--at', 'eu-1');
    expect([waiting.code, waiting.out]).toEqual([0, expect.stringMatching(/autonomous since .* The intent waits/)]);
  });

  it.each([
    ['scale worker 0 --at eu-1', 'siteOrder'],
    ['delete worker --at eu-1', 'siteOrder'],
    ['site remove eu-1', 'siteRemove'],
  ])('%s needs --yes, since home loses states', async (line, type) => {
    here.node.answers.site = () => siteView({ state: 'autonomous' });
    expect([(await here.conclave(...line.split(' '))).code, asked(type).length]).toEqual([4, 0]);
    expect([(await here.conclave(...line.split(' '), '--yes')).code, asked(type).length]).toEqual([0, 1]);
  });

  it.each([
    ['scale worker 3', 1],
    ['scale unreported 3', 0],
    ['scale worker 0 --yes', undefined],
  ])('%s lets the site delete no agent without consent', async (line, ifReplicas) => {
    answerWith({ outcome: 'pending' }, 'autonomous');
    await here.conclave(...line.split(' '), '--at', 'eu-1');
    const orders = asked('siteOrder') as { order: { ifReplicas?: number } }[];
    expect(orders.map(({ order }) => order.ifReplicas)).toEqual([ifReplicas]);
  });

  it('scale --at needs --yes also for agents that may have started since the last report', async () => {
    const { status } = siteView();
    here.node.answers.site = () => siteView({ state: 'autonomous', status: status && { ...status, agents: [] } });
    expect((await here.conclave('scale', 'worker', '0', '--at', 'eu-1')).code).toBe(4);
  });

  it('site leave and site remove name the agents although the command was repeated after a lost answer', async () => {
    here.node.answers.homeLeave = () => ({ site: '', agents: [] });
    here.node.answers.siteRemove = ({ site }) => ({ site, agents: [] });
    expect.soft((await here.conclave('site', 'leave')).out).toMatch(/the site eu-1\. worker-1 goes on here/);
    expect.soft((await here.conclave('site', 'remove', 'eu-1', '--yes')).out).toMatch(/worker-1 goes on there/);
  });

  it('site address takes only addresses of links', async () => {
    expect((await here.conclave('site', 'address', 'ftp://home.example')).err).toMatch(/needs host:port/);
    await here.conclave('site', 'address', 'home.example:7100');
    expect(asked('homeAddresses')).toMatchObject([{ addresses: ['ws://home.example:7100'] }]);
  });

  it('site allow changes only what it names', async () => {
    const { out } = await here.conclave('site', 'allow', '--code', 'yes', '--types', 'none', '--resources', 'cpu=0.5');
    expect(asked('homeAllow')).toEqual([
      { type: 'homeAllow', allow: { code: true, types: [], resources: { cpu: 500 } } },
    ]);
    expect(out).toMatch(/--code yes[^]*--types none[^]*--agents 16[^]*--resources cpu=0.5/);
    expect((await here.conclave('site', 'allow', '--runtimes', 'vm')).code).toBe(2);
  });
});
