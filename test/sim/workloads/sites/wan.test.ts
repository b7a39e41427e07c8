import { describe, expect, test } from 'vitest';
import type { Wan } from '../../../../sim/workloads/sites/wan.ts';
import { Sites } from '../../sites.ts';

/** A home and a site of one node each, with the events that their ends of the WAN get. */
function watched(seed: string) {
  const sites = new Sites(seed, { sites: 1, nodes: 1 }).begin();
  const seen: string[] = [];
  for (const { name, world } of sites.all.clusters)
    world.watch({ happened: (_node, { type }) => void (type.startsWith('link') && seen.push(`${name} ${type}`)) });
  /** The kinds of events in the next time. */
  const during = (forMs: number): string[] => {
    seen.length = 0;
    sites.runFor(forMs);
    return [...new Set(seen)].sort();
  };
  return { sites, wan: sites.wan(), during };
}

describe('the simulated WAN between a site and its home', () => {
  test.each([
    ['both', []],
    ['up', ['eu-1 linkFrame']],
    ['down', ['home linkFrame']],
  ] as const)('a cut of the direction %s holds its frames until it heals', (direction, passing) => {
    const { wan, during } = watched('cut');
    const repair = wan.cut(direction);
    expect(during(2_500)).toEqual(passing);
    repair();
    expect(during(1)).toContain(direction === 'down' ? 'eu-1 linkFrame' : 'home linkFrame');
  });

  test.each<[string, (wan: Wan) => unknown, string[]]>([
    ['a reset tells both ends', (wan) => wan.reset(), ['eu-1 linkClosed', 'home linkClosed']],
    ['a reset may tell only home', (wan) => wan.reset('home'), ['home linkClosed']],
    ['silence tells neither end', (wan) => wan.silence(), []],
  ])('%s, and the site opens another link', (_name, strike, told) => {
    const { wan, during } = watched('reset');
    strike(wan);
    expect(during(50)).toEqual(told);
    expect(during(7_000)).toEqual(expect.arrayContaining(['eu-1 linkOpened', 'home linkAccepted']));
  });

  test('a WAN that refuses fails every dial', () => {
    const { wan, during } = watched('refuse');
    wan.refuse();
    during(50);
    expect(during(5_000)).toEqual(['eu-1 linkClosed']);
  });

  test('a dial does not wait for a node of home that is paused', () => {
    const sites = new Sites('paused', { sites: 1, nodes: 3 }).begin();
    const wan = sites.wan();
    const { world } = sites.home;
    const paused = world.nodes.find((node) => node !== sites.home.leader) ?? '';
    world.pause(paused);
    // Three dials begin at all three addresses.
    for (let dial = 0; dial < 3; dial++) {
      wan.reset();
      sites.runFor(1_000);
      expect(wan.homeNode).toBeDefined();
    }
  });

  test('a killed process closes its link, and a machine without power does not', () => {
    const { sites, during } = watched('ends');
    sites.home.world.crash('h1');
    expect(during(50)).toContain('eu-1 linkClosed');
    sites.home.world.restart('h1');
    expect(during(8_000)).toContain('eu-1 linkOpened');
    sites.home.world.crash('h1', 'silent');
    expect(during(3_000)).not.toContain('eu-1 linkClosed');
  });
});
