import { describe, expect, test } from 'vitest';
import { IntentOnce } from '../../../../../sim/checkers/anytime/sites/intent-once.ts';
import { report } from '../../planted.ts';

/** Home has accepted the intents x and y for eu-1, in this order. An operator knows of x. */
function accepted() {
  const checker = new IntentOnce();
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
  test('intents that take effect once and in order pass', () => {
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

  test('a request to delete an agent of a site explains one intent', () => {
    const checker = new IntentOnce();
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

  test('a parting drops the intents that wait, but excuses no outcome that the site never had', () => {
    const { checker, logs } = accepted();
    logs('home', 5, 'siteRemoved');
    expect(checker.pending).toEqual([]);
    expect(() => checker.finish()).not.toThrow();
    logs('home', 4, 'intentApplied', 'y');
    expect(() => checker.finish()).toThrow('no site carried out intent y');
  });

  test('an intent that was skipped, and one that a repeated request made, are found at the end', () => {
    const { checker, logs } = accepted();
    expect(() => checker.finish()).toThrow('no site carried out intent y');
    logs('eu-1', 11, 'groupSet', 'y');
    expect(() => checker.finish()).toThrow('a repeated request made a second one');
  });
});
