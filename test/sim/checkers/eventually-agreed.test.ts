import { describe, expect, test } from 'vitest';
import { type Picture, whatIsOpen } from '../../../sim/checkers/eventually-agreed.ts';
import { siteView } from '../../http/sites/site-answers.ts';

const [agent = ''] = siteView().status?.agents.map(({ id }) => id) ?? [];
const home = { name: 'home', logged: ['counter'], running: ['counter'] };
const site = { name: 'eu-1', logged: ['counter', agent], running: ['counter', agent] };
const agreed: Picture = { clusters: [home, site], wanted: [agent], underWay: [], views: [siteView()] };

describe('eventually-agreed', () => {
  test('nothing is open when home shows a site as it is', () => {
    expect(whatIsOpen(agreed)).toBeUndefined();
  });

  test('an excused agent need not run', () => {
    const clusters = [home, { ...site, running: ['counter'] }];
    expect(whatIsOpen({ ...agreed, clusters })).toContain('runs at []');
    expect(whatIsOpen({ ...agreed, clusters, excused: [agent] })).toBeUndefined();
  });

  test.each<[Partial<Picture>, string]>([
    [{ underWay: ['intent x has no outcome'] }, 'intent x has no outcome'],
    [{ wanted: ['lost'] }, 'lost is in the log of []'],
    [{ clusters: [{ ...home, logged: [agent] }, site] }, 'is in the log of [home, eu-1]'],
    [{ clusters: [{ ...home, running: [agent] }, site] }, 'runs at [home, eu-1]'],
    [{ views: [siteView({ state: 'autonomous' })] }, 'home has eu-1 as autonomous'],
    [{ views: [] }, 'home has eu-1 as unknown'],
    [{ parted: new Map([['eu-1', 'removed']]) }, 'home has eu-1 as connected'],
    [{ views: [siteView({ status: undefined })] }, 'home sees [] at eu-1'],
  ])('case %# is open', (changes, what) => {
    expect(whatIsOpen({ ...agreed, ...changes })).toContain(what);
  });
});
