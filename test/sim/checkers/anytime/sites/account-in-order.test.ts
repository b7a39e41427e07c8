import { describe, expect, test } from 'vitest';
import { AccountInOrder } from '../../../../../sim/checkers/anytime/sites/account-in-order.ts';
import { report } from '../../planted.ts';

/** The site has placed a and b. Home reports events as [number, agent], and then the run ends. */
function judge(...events: [number, string][]): void {
  told(events).checker.finish();
}

function told(events: [number, string][]) {
  const checker = new AccountInOrder();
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

  test('the account of a site that has parted may end early, but has no gap', () => {
    const differenceOf = (event: [number, string]): string | undefined => {
      const { checker, home } = told([event]);
      home.reported?.('h1', report(9, 'siteRemoved', { site: 'eu-1' }));
      return checker.difference;
    };
    expect(differenceOf([1, 'a'])).toBeUndefined();
    expect(differenceOf([1, 'b'])).toContain('home has not got entry 1 of eu-1');
  });

  test("home is owed the end of a rollout, unless the type is the owner's", () => {
    const checker = new AccountInOrder();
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
