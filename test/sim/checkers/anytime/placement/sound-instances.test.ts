import { expect, test } from 'vitest';
import type { Effect } from '../../../../../node/kernel/interface/effect.ts';
import type { Declared, Offered } from '../../../../../sim/agents/picky.ts';
import { SoundInstances } from '../../../../../sim/checkers/anytime/placement/sound-instances.ts';
import { created, eligibilityOf, ledgerOf } from '../../planted.ts';

/** Starts a branch of agent a beside its own instance and a branch of b. Both agents have the same declaration. */
function start(declared: Partial<Declared>, offered: Partial<Offered>): void {
  const eligibility = eligibilityOf(ledgerOf(created(1, 'a', 'b')), { a: declared, b: declared }, () => offered);
  const checker = new SoundInstances(eligibility, () => [{ agent: 'a' }, { agent: 'a~x' }, { agent: 'b~y' }]);
  checker.did('n1', { type: 'startAgent', agent: 'a~x', agentType: 'counter' } as Effect);
}

const to = (kind: 'label' | 'site' | 'node', target: string, weight = 1): Partial<Declared> => ({
  affinities: [{ kind, to: target, weight, required: true }],
});

test.each<[string, Partial<Offered>, Partial<Declared>, Partial<Declared>]>([
  ['has given port 80 to another one', {}, {}, { ports: [80] }],
  ['has 2 of cpu, and 4 are taken', { capacity: { cpu: 2 } }, { resources: { cpu: 1 } }, { resources: { cpu: 2 } }],
  ['has 0 of licence', {}, { resources: { memory: 1 } }, { resources: { licence: 1 } }],
  ['has 2 agents of type counter, at most 1', {}, { perNodeMax: 2 }, { perNodeMax: 1 }],
  ['has the taint gpu=a', { taints: ['gpu=a'] }, { tolerations: ['gpu'] }, { tolerations: ['gp'] }],
  ['has the taint gpu=b', { taints: ['gpu=b'] }, { tolerations: ['gpu=b'] }, { tolerations: ['gpu=a'] }],
  ['breaks the affinity to label disk=ssd', { labels: ['disk=hdd'] }, to('label', 'disk'), to('label', 'disk=ssd')],
  ['breaks the anti-affinity to site s', {}, to('site', 's'), to('site', 's', -1)],
  ['breaks the affinity to node n2', {}, to('node', 'n1'), to('node', 'n2')],
])('a violation: the node %s', (wrong, offered, fitting, unfitting) => {
  start(fitting, offered);
  expect(() => start(unfitting, offered)).toThrow(`n1 starts a~x beside b, but ${wrong}`);
});

test('a start on a node that is dedicated to other types is a violation', () => {
  start({}, { dedicated: ['db', 'counter'] });
  expect(() => start({}, { dedicated: ['db'] })).toThrow('is dedicated to db');
});
