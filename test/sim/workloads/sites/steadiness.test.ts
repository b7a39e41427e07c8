import { expect, test } from 'vitest';
import { watchLinks } from '../../../../sim/workloads/sites/broken-wan.ts';
import { Sites } from '../../sites.ts';

test('a new link is found, unless the former one ended at a broken node', () => {
  const sites = new Sites('steady links', { sites: 1, nodes: 1 }).begin();
  const check = watchLinks(sites.all, [sites.site().simulation]);
  sites.runFor(1_000);
  expect(check).not.toThrow();
  sites.wan().reset();
  sites.runFor(1_000);
  expect(check).toThrow('eu-1 has opened a new link');
  sites.all.majorities.set(sites.all.home, []);
  expect(check).not.toThrow();
});
