import { expect, test } from 'vitest';
import { Roaming } from './roaming.ts';

test('home reads the last step of an idle agent when it is sealed, not with a tick', () => {
  const roaming = new Roaming('sealing', { plan: { disk: { stallChance: 0 } } });
  const { home, sites, phases } = roaming;
  const times = Array.from({ length: 10 }, (_, at) => {
    const agent = `mover-${at}`;
    roaming.deploy(agent);
    phases.length = 0;
    roaming.send({ type: 'siteMove', agent, site: 'eu-1', wait: false });
    sites.runUntil(() => phases.includes('sealing'));
    const tookMs = home.world.runUntil(() => phases.includes('copying'), 10_000);
    sites.runUntil(() => phases.includes('done'));
    return Math.round(tookMs);
  });
  expect(times.filter((ms) => ms > 50)).toEqual([]);
});
