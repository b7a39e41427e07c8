import { beforeEach, describe, expect, it } from 'vitest';
import { atNode, run } from '../../../cli/run.ts';
import type { MemoryCluster } from '../../../fixtures/memory-cluster.ts';
import { joinSite, loseSite } from '../../../fixtures/remote-site.ts';
import { freePorts } from '../../../ports.ts';

const here = atNode();
let site: MemoryCluster;
beforeEach(async () => {
  site = await joinSite(here.cluster);
});

const conclave = (line: string) => here.conclave(...line.split(' '));
const atSite = (line: string) => run([site.node().url], ...line.split(' '));
const cut = () => loseSite(here.cluster, site);

/** Deploys the group `worker` at the site, and waits until home knows its agent. */
async function deployWorker(options = '') {
  const deployed = await conclave(`deploy counter --as worker --at eu-1${options}`);
  await expect.poll(() => here.cluster.call('GET', '/sites/eu-1')).toMatchObject({ agents: [{ status: 'active' }] });
  return deployed;
}

describe('remote sites', () => {
  it('sites says since when a site is autonomous', async () => {
    await deployWorker();
    await cut();
    for (const replicas of [2, 3]) await conclave(`scale worker ${replicas} --at eu-1 --yes`);
    expect((await conclave('sites')).out).toMatch(/eu-1 .*autonomous since [\d-]+T[\d:]+Z .*\?\/1 .*\?\/1 .* 2 /);
  });

  it('status at a site says since when it is autonomous', async () => {
    const { cluster } = await here.cluster.call('GET', '/status');
    await here.node.kill();
    await site.until(async () => (await site.call('GET', '/home')).state === 'autonomous');
    expect((await atSite('status')).out).toMatch(new RegExp(`site eu-1 of cluster ${cluster} +autonomous since \\d`));
  });

  it('deploy --at orders a group that it never shrinks, and prints its agents', async () => {
    const { code, out } = await deployWorker(' --resource cpu=0.5');
    expect(here.node.askedFor('siteOrder')).toMatchObject([{ order: { ifReplicas: 0 } }]);
    expect((await site.call('GET', '/groups')).groups).toMatchObject([
      { replicas: 1, constraints: { resources: { cpu: 0.5 } } },
    ]);
    expect(code).toBe(0);
    expect(out).toMatch(/applied[^]*worker-1 .*active .*edge-1/);
  });

  it('a refused directive fails with the reason as plain text, and one that waits does not fail', async () => {
    await deployWorker();
    here.node.intercepts.site = async (_, real) => {
      const view = await real();
      const refusal = { outcome: 'refused', reason: 'not\u001b[31m\ntoday' } as const;
      return { ...view, intents: view.intents.map((intent) => ({ ...intent, ...refusal })) };
    };
    const refused = await conclave('scale worker 2 --at eu-1');
    expect([refused.code, refused.err]).toEqual([1, 'eu-1 refused it: not [31m today. Nothing was changed there.\n']);
    here.node.intercepts = {};
    await cut();
    const waiting = await conclave('scale worker 3 --at eu-1');
    expect([waiting.code, waiting.out]).toEqual([0, expect.stringMatching(/autonomous since .* The intent waits/)]);
  });

  it('a command needs --yes if home loses states by it', async () => {
    await deployWorker();
    await cut();
    const changes = () => here.node.asked.filter(({ type }) => type === 'siteOrder' || type === 'siteRemove').length;
    for (const line of ['scale worker 0 --at eu-1', 'delete worker --at eu-1', 'site remove eu-1']) {
      const before = changes();
      expect([(await conclave(line)).code, changes()], line).toEqual([4, before]);
      expect([(await conclave(`${line} --yes`)).code, changes()], line).toEqual([0, before + 1]);
    }
  });

  it('scale lets the site delete no agent without consent', async () => {
    await deployWorker();
    await cut();
    for (const words of ['worker 3', 'unreported 3', 'worker 0 --yes']) await conclave(`scale ${words} --at eu-1`);
    const orders = here.node.askedFor('siteOrder').slice(1) as { order: { ifReplicas?: number } }[];
    expect(orders.map(({ order }) => order.ifReplicas)).toEqual([1, 0, undefined]);
  });

  it('scale --at needs --yes also for agents that may have started since the last report', async () => {
    await deployWorker();
    await cut();
    here.node.intercepts.site = async (_, real) => {
      const view = await real();
      return { ...view, status: view.status && { ...view.status, agents: [] } };
    };
    expect((await conclave('scale worker 0 --at eu-1')).code).toBe(4);
  });

  it('site leave and site remove name the agents although the command was repeated after a lost answer', async () => {
    await deployWorker();
    site.node().intercepts.homeLeave = () => ({ site: '', agents: [] });
    here.node.intercepts.siteRemove = (asked) => ({ site: asked.site, agents: [] });
    expect.soft((await atSite('site leave')).out).toMatch(/the site eu-1\. worker-1 goes on here/);
    expect.soft((await conclave('site remove eu-1 --yes')).out).toMatch(/worker-1 goes on there/);
  });

  it('site address takes only addresses of links', async () => {
    const address = `127.0.0.1:${await freePorts()}`;
    expect((await atSite(`site address ftp://${address}`)).err).toMatch(/needs host:port/);
    await atSite(`site address ${address}`);
    expect(site.node().askedFor('homeAddresses')).toMatchObject([{ addresses: [`ws://${address}`] }]);
  });

  it('site allow changes only what it names', async () => {
    const { out } = await atSite('site allow --types none --resources cpu=0.5');
    expect(out).toMatch(/--code yes[^]*--types none[^]*--agents 16[^]*--resources cpu=0.5/);
    expect((await atSite('site allow --code no')).out).toMatch(/--code no[^]*--types none[^]*--resources cpu=0.5/);
    expect((await atSite('site allow --runtimes vm')).code).toBe(2);
  });
});
