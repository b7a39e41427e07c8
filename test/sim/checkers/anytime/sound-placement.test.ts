import { expect, test } from 'vitest';
import type { EffectOf } from '../../../../node/kernel/interface/effect.ts';
import type { Needs } from '../../../../sim/agents/picky.ts';
import { SoundPlacement } from '../../../../sim/checkers/anytime/sound-placement.ts';
import { Ledger } from '../../../../sim/oracle/ledger.ts';
import { activated, created, eligibilityOf, joined, placed, report } from '../planted.ts';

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

test('placements on living, suitable nodes with room and distinct living holders are accepted', () => {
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

test('an affinity is met by room that is reserved, and need not hold for an agent that stays', () => {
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
