import { describe, expect, test } from 'vitest';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import { inspect, recover } from '../../../../sim/workloads/recovery/command.ts';
import type { Place } from '../../sites.ts';
import { Roaming, roamer, said, task } from './roaming.ts';

/**
 * Cuts a follower of `place` off, moves the roamer to the site, and recovers `place` from that follower alone. The
 * follower is cut off when home's log reaches the given phase of the move.
 */
function recoverFromLaggard(roaming: Roaming, place: Place, phase: 'copying' | 'switching'): void {
  const { home, site, sites } = roaming;
  const { world } = place;
  const survivor = world.nodes.find((node) => node !== place.leader && !roaming.runsOn().includes(node)) as string;
  home.world.watch({
    reported(node, { details }) {
      if (details['phase'] === phase && (place !== home || node === survivor))
        world.timeline.after(0, () => world.partition([[survivor]]));
    },
  });
  home.world.request(home.leader, { type: 'siteMove', agent: roamer, site: 'eu-1' });
  sites.runUntil(() => roaming.phases.at(-1) === 'done');

  // The checkers know only one history of each cluster.
  for (const each of [home, site]) each.world.dismissObservers();
  for (const node of world.nodes) world.crash(node, 'silent');
  world.heal();
  sites.runFor(10_000);
  recover(world, inspect(world, [survivor]).command ?? [], true);
  world.restart(survivor);
}

const sidesOf = (roaming: Roaming): string[] => roaming.runsOn().map((node) => (node[0] === 'h' ? 'home' : 'site'));

describe('a cluster that is recovered after the loss of its majority', () => {
  test('home links to its site again, and ends a move whose commit has survived', () => {
    const roaming = new Roaming('committed');
    roaming.progress(2);
    recoverFromLaggard(roaming, roaming.home, 'switching');
    roaming.sites.poll(() => said(roaming.home.ask(task(roamer, 1))) === 'ok');
    expect(sidesOf(roaming)).toEqual(['site']);
    expect(roaming.miscounted()).toEqual([]);
  });

  test('home runs a second copy if the commit is lost, and the operator can drop the one at the site', () => {
    const roaming = new Roaming('lost commit');
    const { home, sites } = roaming;
    recoverFromLaggard(roaming, home, 'copying');
    // If the survivor knows of the order to the site, only the move's time limit ends it.
    sites.runUntil(() => sidesOf(roaming).length === 2, 2 * defaultSettings.migrationTimeoutMs);
    // The order is refused until home has ended the move that it takes for aborted.
    const order = { kind: 'delete', name: roamer, isAgent: true } as const;
    sites.poll(() => home.ask({ type: 'siteOrder', site: 'eu-1', order }).ok);
    sites.runUntil(() => sidesOf(roaming).length === 1);
    expect(sidesOf(roaming)).toEqual(['home']);
  });

  test('a site whose copy is sealed again gives it back to home', () => {
    const roaming = new Roaming('sealed again');
    roaming.progress(2);
    recoverFromLaggard(roaming, roaming.site, 'switching');
    roaming.sites.poll(() => roaming.site.ask({ type: 'agent', agent: roamer }).ok);
    expect(roaming.view(roamer, roaming.site).sealed).toBeDefined();
    roaming.sites.poll(() => roaming.move(undefined) === 'ok');
    roaming.sites.runUntil(() => sidesOf(roaming).join() === 'home');
    expect(roaming.miscounted()).toEqual([]);
  });
});
