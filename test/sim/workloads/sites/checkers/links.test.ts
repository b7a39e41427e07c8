import { describe, expect, test } from 'vitest';
import {
  DirectiveOnce,
  Parted,
  SitesApart,
  StatusReportsInOrder,
} from '../../../../../sim/workloads/sites/checkers/links.ts';
import { bytes, report } from '../../../invariants/planted.ts';

describe('anytime-intent-once', () => {
  /** Home has accepted the directives x and y for eu-1, in this order. An operator knows of x. */
  function accepted() {
    const checker = new DirectiveOnce();
    const clusters = { home: checker.at('home'), 'eu-1': checker.at('eu-1'), 'us-1': checker.at('us-1') };
    const logs = (cluster: keyof typeof clusters, index: number, kind: string, intentId?: string): void =>
      clusters[cluster].reported?.('n1', report(index, kind, { site: 'eu-1', intentId }, 'intent 1: scale red to 2'));
    const tells = (id: string): void =>
      clusters.home.answered?.(
        'h1',
        'q',
        { type: 'siteOrder' } as never,
        { ok: true, result: { intent: { id } } } as never,
      );
    logs('home', 1, 'intentAccepted', 'x');
    logs('home', 2, 'intentAccepted', 'y');
    tells('x');
    logs('eu-1', 10, 'groupSet', 'x');
    return { checker, logs, tells };
  }

  describe('anytime-intent-once', () => {
    test('directives that take effect once and in order pass', () => {
      const { checker, logs, tells } = accepted();
      logs('eu-1', 11, 'intentRefused', 'y');
      logs('home', 3, 'intentApplied', 'x');
      expect(checker.pending).toEqual(['y']);
      tells('y');
      expect(() => checker.finish()).not.toThrow();
    });

    test.each([
      ['eu-1', 11, 'groupSet', 'x', 'both carry out intent x'],
      ['eu-1', 9, 'groupSet', 'y', 'out of order'],
      ['us-1', 11, 'groupSet', 'y', 'is for eu-1, and us-1 carried it out'],
      ['home', 3, 'intentRefused', 'x', 'eu-1 applied intent x, and home has it as refused'],
    ] as const)('entry of %s at %i (%s, %s) is found: %s', (cluster, index, kind, id, what) => {
      expect(() => accepted().logs(cluster, index, kind, id)).toThrow(what);
    });

    test('a request to delete an agent of a site explains one directive', () => {
      const checker = new DirectiveOnce();
      const [home, site] = [checker.at('home'), checker.at('eu-1')];
      const deletes = (index: number, intentId: string): void => {
        home.reported?.('h1', report(index, 'intentAccepted', { site: 'eu-1', intentId }, 'intent 1: delete twin'));
        site.reported?.('a1', report(index, 'agentDeleted', { intentId }));
      };
      home.asked?.('h1', 'q', { type: 'delete', agent: 'twin' });
      deletes(1, 'x');
      expect(() => checker.finish()).not.toThrow();
      deletes(2, 'y');
      expect(() => checker.finish()).toThrow('no operator was told of intent y');
    });

    test('a parting drops the directives that wait, but excuses no outcome that the site never had', () => {
      const { checker, logs } = accepted();
      logs('home', 5, 'siteRemoved');
      expect(checker.pending).toEqual([]);
      expect(() => checker.finish()).not.toThrow();
      logs('home', 4, 'intentApplied', 'y');
      expect(() => checker.finish()).toThrow('no site carried out intent y');
    });

    test('a directive that was skipped, and one that a repeated request made, are found at the end', () => {
      const { checker, logs } = accepted();
      expect(() => checker.finish()).toThrow('no site carried out intent y');
      logs('eu-1', 11, 'groupSet', 'y');
      expect(() => checker.finish()).toThrow('a repeated request made a second one');
    });
  });
});

describe('anytime-account-in-order', () => {
  /** The site has placed a and b. Home reports events as [number, agent], and then the run ends. */
  function judge(...events: [number, string][]): void {
    told(events).checker.finish();
  }

  function told(events: [number, string][]) {
    const checker = new StatusReportsInOrder();
    const [home, site] = [checker.at('home'), checker.at('eu-1')];
    for (const [at, agent] of ['a', 'counter', 'b'].entries())
      site.reported?.('a1', report(at + 1, 'agentPlaced', { agent }, `${agent} placed`));
    for (const [at, [number, agent]] of events.entries()) {
      const details = { site: 'eu-1', number, event: 'agentPlaced', agents: [agent] };
      home.reported?.('h1', report(at + 1, 'siteEvent', details, `at eu-1: ${agent} placed`));
    }
    return { checker, home };
  }

  describe('anytime-account-in-order', () => {
    test("the events about home's agents pass in their order", () => {
      expect(() => judge([1, 'a'], [2, 'b'])).not.toThrow();
    });

    test('a number that comes twice or too late is found', () => {
      expect(() => judge([1, 'a'], [1, 'a'])).toThrow('event 1 of eu-1 in entry 1, and event 1 in entry 2');
      expect(() => judge([2, 'b'], [1, 'a'])).toThrow('event 2 of eu-1 in entry 1, and event 1 in entry 2');
    });

    test('an event that is missing, swapped or repeated under right numbers is found', () => {
      expect(() => judge([1, 'a'])).toThrow('home has not got entry 3 of eu-1');
      expect(() => judge([1, 'b'], [2, 'a'])).toThrow('home has not got entry 1 of eu-1');
      expect(() => judge([1, 'a'], [2, 'b'], [3, 'b'])).toThrow('which that log does not have there');
    });

    test('the status report of a site that has parted may end early, but has no gap', () => {
      const differenceOf = (event: [number, string]): string | undefined => {
        const { checker, home } = told([event]);
        home.reported?.('h1', report(9, 'siteRemoved', { site: 'eu-1' }));
        return checker.difference;
      };
      expect(differenceOf([1, 'a'])).toBeUndefined();
      expect(differenceOf([1, 'b'])).toContain('home has not got entry 1 of eu-1');
    });

    test("home is owed the end of a rollout, unless the type is the owner's", () => {
      const checker = new StatusReportsInOrder();
      const site = checker.at('eu-1');
      site.reported?.('a1', report(1, 'rolloutEnded', { type: 'counter' }));
      site.reported?.('a1', report(2, 'rolloutBegun', { type: 'crew', intentId: 'i1' }));
      expect(checker.difference).toBeUndefined();
      site.reported?.('a1', report(3, 'rolloutEnded', { type: 'crew' }));
      expect(checker.difference).toContain('home has not got entry 3 of eu-1');
    });

    test("an event about the owner's agent is found", () => {
      expect(() => judge([1, 'counter'])).toThrow("home learns of the owner's agent");
    });
  });
});

describe('anytime-parted', () => {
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
});

describe('anytime-sites-apart', () => {
  test('anytime-sites-apart finds a frame that names another site, and accepts one that names its own', () => {
    const site = new SitesApart(['eu-1', 'us-1']).at('eu-1');
    const receives = (text: string) => () =>
      site.happened?.('a1', { type: 'linkFrame', link: 'l', bytes: bytes(text) });
    expect(receives('{"group":"eu-1-red"}')).not.toThrow();
    expect(receives('{"send":{"to":"us-1-envoy-1"}}')).not.toThrow();
    expect(receives('{"group":"us-1-red"}')).toThrow('a1 of eu-1 got a frame about us-1');
  });
});
