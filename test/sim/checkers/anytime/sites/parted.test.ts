import { describe, expect, test } from 'vitest';
import { Parted } from '../../../../../sim/checkers/anytime/sites/parted.ts';
import { report } from '../../planted.ts';

/** An operator has asked home to remove eu-1, and both logs have that in entry 5. */
function removed() {
  const checker = new Parted();
  const clusters = { home: checker.at('home'), 'eu-1': checker.at('eu-1') };
  const logs = (cluster: keyof typeof clusters, index: number, kind: string, details = {}, text = kind): void =>
    clusters[cluster].reported?.('n1', report(index, kind, { site: 'eu-1', ...details }, text));
  clusters.home.asked?.('h1', 'q', { type: 'siteRemove', site: 'eu-1' });
  logs('home', 5, 'siteRemoved');
  logs('eu-1', 5, 'homeLeft');
  return { checker, logs };
}

describe('anytime-parted', () => {
  test('a late report of an earlier entry, the end of a move and the dealings of another site pass', () => {
    const { checker, logs } = removed();
    logs('home', 4, 'siteEvent');
    logs('home', 6, 'siteMoveAborted');
    logs('home', 7, 'siteEvent', { site: 'us-1' });
    expect([[...checker.atHome], [...checker.atSites]]).toEqual([[['eu-1', 'removed']], ['eu-1']]);
  });

  test.each([
    ['home', 'siteConnected', {}],
    ['home', 'siteMoveCommitted', {}],
    ['home', 'intentAccepted', { intentId: 'x' }],
    ['eu-1', 'groupSet', { intentId: 'x' }],
  ] as const)('an entry of %s after the parting is found: %s', (cluster, kind, details) => {
    expect(() => removed().logs(cluster, 6, kind, details)).toThrow(`${cluster} parted in entry 5, yet entry 6 says`);
  });

  test('a move to the site that is done without its confirmation is found', () => {
    const { checker, logs } = removed();
    logs('home', 6, 'siteMoveEnded', { agent: 'a', move: 2, direction: 'out', phase: 'done' });
    logs('home', 1, 'intentApplied', {}, 'eu-1 applied intent 1 (run a)');
    expect(() => checker.finish()).toThrow('the site has not confirmed');
    logs('home', 4, 'intentApplied', {}, 'eu-1 applied intent 3 (run a)');
    expect(() => checker.finish()).not.toThrow();
  });

  test('a parting that no operator asked for is found', () => {
    const { logs } = removed();
    expect(() => logs('home', 6, 'siteRemoved', { site: 'us-1' })).toThrow('no operator asked');
    expect(() => logs('home', 7, 'siteLeft', {}, 'the site eu-1 has left')).toThrow('no operator asked');
  });
});
