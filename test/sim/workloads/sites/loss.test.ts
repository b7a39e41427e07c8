import { expect, test } from 'vitest';
import type { PlanAsked } from '../../../../node/agents/model/plan.ts';
import { Sites } from '../../sites.ts';

test("the plan for a site's loss fills home, then another site, and says why an agent has no place", () => {
  // Each cluster's only node takes four agents, and has its own counter.
  const sites = new Sites('loss', { nodes: 1, plan: { agentsMax: 4 } }).begin();
  const { home } = sites;
  const spec = { agentType: 'envoy', source: 'simulated', strategy: 'least_loaded', holders: 1 };
  const deploy = (group: string, replicas: number, capabilities: string[]) =>
    home.result({ type: 'siteOrder', site: 'eu-1', order: { kind: 'deploy', ...spec, group, replicas, capabilities } });
  deploy('plain', 3, []);
  deploy('picky', 1, ['quantum']);
  home.result({ type: 'deploy', ...spec, name: 'local', count: 2, capabilities: [] });
  sites.site('us-1').result({ type: 'homeAllow', allow: { agentsMax: 1 } });
  sites.runFor(3_000);
  const ask = (asked: Partial<PlanAsked>) =>
    ({
      type: 'plan',
      consistency: 'leader',
      asked: { kind: 'lose', nodes: [], sites: [], ...asked } as PlanAsked,
    }) as const;

  const plan = home.result(ask({ remoteSite: 'eu-1' }));
  const fates = new Map(
    plan.remoteSite?.agents.map(({ agent, node, site, reason }) => [agent, node ?? site ?? reason]),
  );
  expect([fates.get('plain-1'), fates.get('plain-2')]).toEqual(['h1', 'us-1']);
  expect(fates.get('plain-3')).toMatch(/^at home no node can take it.*; at us-1 its owner does not allow more than 1/);
  expect(plan.unplaced.map(({ agent }) => agent)).toEqual(['plain-3', 'picky-1']);
  expect(plan.nodes).toMatchObject([{ before: { agents: 3 }, after: { agents: 4 } }]);

  sites.site('us-1').result({ type: 'homeAllow', allow: { agentsMax: 9 } });
  sites.wan('eu-1').cut();
  home.result({ type: 'siteOrder', site: 'eu-1', order: { kind: 'delete', name: 'plain' } });
  sites.runFor(6_000);
  // No failure domain has this name, so it means the remote site.
  const later = home.result(ask({ sites: ['eu-1'] }));
  expect(later.remoteSite).toMatchObject({ intentsPending: 1, cutSinceMs: expect.any(Number) });
  expect(later.unplaced).toMatchObject([{ reason: expect.stringMatching(/quantum.*; at us-1 no node has quantum$/) }]);
  expect(home.ask(ask({ remoteSite: 'mars' }))).toMatchObject({ error: { code: 'remoteSiteUnknown' } });
});
