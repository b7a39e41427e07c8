import { expect, test } from 'vitest';
import { counter } from '../../../../sim/world/counter.ts';
import { deployment } from '../../cluster.ts';
import { Roaming, said, task } from './roaming.ts';

const agent = 'boxed';
const containerOf = (image: string) => ({ image, memoryMb: 64, cpus: 1, pids: 16 });

/** The agent leaves on `box:1`, and both sides then upgrade to `box:2`. At home, only h1 has `box:1`. */
function upgradedWhileAway(seed: string): Roaming {
  const nodes = [['container:box:1', 'container:box:2'], ['container:box:2']].map((capabilities) => ({
    hasStrategies: false,
    capabilities,
  }));
  const roaming = new Roaming(seed, {
    nodes: 1,
    homeNodes: 2,
    allow: { runtimes: ['container'] },
    programs: { boxed: counter },
    plan: { extensions: { nodes, deployments: [], everyMs: 1_000, engineDownAfterMs: 10_000 } },
  });
  const { home, site, sites } = roaming;
  home.result(deployment(agent, { agentType: 'boxed', container: containerOf('box:1'), capabilities: ['gpu'] }));
  home.result(task(agent, 1));
  expect(roaming.move('eu-1', agent)).toBe('ok');
  const upgrade = { agentType: 'boxed', container: containerOf('box:2'), settleMs: 100 };
  home.result({ type: 'upgrade', ...upgrade });
  home.result({ type: 'siteOrder', site: 'eu-1', order: { kind: 'upgrade', ...upgrade } });
  sites.poll(() => [home, site].every((at) => at.result({ type: 'agentType', agentType: 'boxed' }).version === 2));
  return roaming;
}

test('an agent that comes home on another image requires that image, and what its user asked for', () => {
  const roaming = upgradedWhileAway('other image');
  expect(roaming.move(undefined, agent)).toBe('ok');
  expect(roaming.view(agent)).toMatchObject({ version: 2, capabilities: ['gpu', 'container:box:2'] });
});

test('an agent comes home although no node takes the image on which it left', () => {
  const roaming = upgradedWhileAway('image gone');
  roaming.home.result({ type: 'drain', node: 'h1' });
  expect(roaming.move(undefined, agent)).toBe('ok');
  expect(said(roaming.home.ask(task(agent, 2)))).toBe('ok');
  expect([roaming.runsOn(agent), roaming.state(agent).counts]).toEqual([['h2'], { 1: 1, 2: 1 }]);
});
