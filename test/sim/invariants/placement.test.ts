import { describe, expect, test } from 'vitest';
import type { Effect, EffectOf } from '../../../node/kernel/interface/effect.ts';
import { MovedOnce, SoundInstances, SoundPlacement } from '../../../sim/invariants/placement.ts';
import type { Declared, Needs, Offered } from '../../../sim/world/needs.ts';
import { Ledger } from '../../../sim/world/oracle/ledger.ts';
import { activated, created, eligibilityOf, joined, ledgerOf, placed, report } from './planted.ts';

describe('anytime-sound-placement', () => {
  type Report = EffectOf<'report'>['report'];

  const needs: { [agent: string]: Partial<Needs> } = {
    c: { capabilities: ['gpu>=2'] },
    d: { resources: { memory: 600 }, ports: [80] },
    e: { resources: { memory: 600 } },
    f: { ports: [80] },
    near: { affinities: [{ kind: 'agent', to: 'a', weight: 1, required: true }] },
    far: { affinities: [{ kind: 'type', to: 'counter', weight: -1, required: true }] },
  };

  /**
   * n1 to n3 are members. There are agents a and b, c with requirements, and some that need memory or a port. Each node
   * takes two agents; only n3 has a GPU that is new enough.
   */
  function watching() {
    const ledger = new Ledger();
    const checker = new SoundPlacement(
      ledger,
      eligibilityOf(ledger, needs, (node) => ({ agentsMax: 2, capabilities: node === 'n3' ? ['gpu=2'] : ['gpu=1'] })),
    );
    const tell = (...reports: Report[]): void => {
      for (const one of reports) {
        ledger.reported('n1', one);
        checker.reported('n1', one);
      }
    };
    tell(joined(1, 'n1'), joined(2, 'n2'), joined(3, 'n3'), created(4, 'a', 'b', 'c', 'd', 'e', 'f', 'near', 'far'));
    return { tell, checker };
  }

  test('placements on living, suitable nodes with capacity and distinct living replicas are accepted', () => {
    const { tell } = watching();
    tell(placed(5, 'a', 'n3', 5, ['n3', 'n1']), placed(6, 'c', 'n3', 6, ['n3']), placed(7, 'b', 'n1', 7, ['n2', 'n1']));
    tell(placed(8, 'a', 'n1', 8, ['n1', 'n2', 'n3']), placed(9, 'b', 'n3', 9, ['n3']));
  });

  test('the activation of an epoch that a later placement has replaced is a violation', () => {
    const { tell } = watching();
    tell(placed(5, 'a', 'n1', 5, ['n1']), activated(6, 'a', 5));
    tell(placed(7, 'a', 'n2', 7, ['n2']), placed(8, 'a', 'n3', 8, ['n3']));
    expect(() => tell(activated(9, 'a', 7))).toThrow('entry 9 activates epoch 7 of a, which has epoch 8');
  });

  test('an affinity is met by capacity that is reserved, and need not hold for an agent that stays', () => {
    const { tell } = watching();
    tell(placed(5, 'near', 'n3', 5, ['n3']), placed(6, 'a', 'n1', 6, ['n1']), placed(7, 'near', 'n3', 7, ['n3']));
    tell(report(8, 'migrationBegun', { agent: 'a', target: 'n2' }), placed(9, 'near', 'n2', 9, ['n2']));
    expect(() => tell(placed(10, 'near', 'n3', 10, ['n3']))).toThrow('breaks the affinity');
  });

  const dead = report(5, 'memberDead', { node: 'n2', boot: 1 });
  const left = report(5, 'memberLeft', { node: 'n2', boot: 1 });
  const full = [placed(5, 'a', 'n3', 5, ['n3']), placed(6, 'b', 'n3', 6, ['n3'])];

  test.each<[string, Report[]]>([
    ['there is no such agent', [placed(5, 'x', 'n1', 5, ['n1'])]],
    ['there is no such agent', [report(5, 'agentDeleted', { agent: 'a' }), placed(6, 'a', 'n1', 6, ['n1'])]],
    ['the host is unknown', [placed(5, 'a', 'n9', 5, ['n9'])]],
    ['the host is dead', [dead, placed(6, 'a', 'n2', 6, ['n2'])]],
    ['the host is left', [left, placed(6, 'a', 'n2', 6, ['n2'])]],
    ['the host is not among the holders', [placed(5, 'a', 'n1', 5, ['n2', 'n3'])]],
    ['the holders are not distinct: n1, n2, n2', [placed(5, 'a', 'n1', 5, ['n1', 'n2', 'n2'])]],
    ['its holder n2 is dead', [dead, placed(6, 'a', 'n1', 6, ['n1', 'n2'])]],
    ['the host lacks gpu>=2', [placed(5, 'c', 'n1', 5, ['n1'])]],
    ['the host has 3 agents, at most 2 are allowed', [...full, placed(7, 'c', 'n3', 7, ['n3'])]],
    [
      'the host has 1000 of memory, and 1200 are taken',
      [placed(5, 'd', 'n1', 5, ['n1']), placed(6, 'e', 'n1', 6, ['n1'])],
    ],
    ['the host has given port 80 to another one', [placed(5, 'd', 'n1', 5, ['n1']), placed(6, 'f', 'n1', 6, ['n1'])]],
    ['breaks the affinity to agent a', [placed(5, 'a', 'n1', 5, ['n1']), placed(6, 'near', 'n2', 6, ['n2'])]],
    ['breaks the anti-affinity to type counter', [placed(5, 'a', 'n1', 5, ['n1']), placed(6, 'far', 'n1', 6, ['n1'])]],
  ])('a violation: %s', (wrong, reports) => {
    const { tell } = watching();
    tell(...reports.slice(0, -1));
    expect(() => tell(...reports.slice(-1))).toThrow(wrong);
  });

  test('a decision is judged at its index of the log, by whichever node applies it first', () => {
    const { tell, checker } = watching();
    const early = placed(5, 'a', 'n2', 5, ['n2']);
    tell(early, report(6, 'memberDead', { node: 'n2', boot: 1 }));
    expect(() => checker.reported('n3', early)).not.toThrow();
  });
});

describe('anytime-sound-instances', () => {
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
});

describe('anytime-moved-once', () => {
  /** An agent that an operator moved at 1 s, and that is to stay for 10 s. */
  function watching() {
    let nowMs = 1_000;
    let index = 5;
    const checker = new MovedOnce(() => nowMs, 10_000);
    const say = (kind: string, details: object = {}): void =>
      checker.reported('n1', report(++index, kind, { agent: 'a', ...details }));
    say('migrationBegun');
    say('agentPlaced', { migration: 6 });
    return { say, at: (ms: number) => (nowMs = ms) };
  }

  test('a rebalance may move an agent that has stayed for long enough', () => {
    const { say, at } = watching();
    at(11_000);
    say('migrationBegun', { rebalances: true });
  });

  test('other reasons may move an agent at any time, and a new agent of its name has never moved', () => {
    const { say } = watching();
    say('migrationBegun');
    for (const kind of ['agentsCreated', 'agentsRestoring']) {
      say('agentPlaced', { migration: 6 });
      say(kind, { agents: ['a'] });
      say('migrationBegun', { rebalances: true });
    }
  });

  test('a second move by a rebalance that comes too early is a violation', () => {
    const { say, at } = watching();
    at(4_000);
    expect(() => say('migrationBegun', { rebalances: true })).toThrow(/moves a for the sake of balance 3000 ms after/);
  });
});
