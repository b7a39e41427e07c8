import { describe, expect, test } from 'vitest';
import { SealedSource } from '../../../../../sim/checkers/anytime/sites/sealed-source.ts';
import { report } from '../../planted.ts';

/** Commits a move between home and eu-1 while one cluster runs the agent's code. The active epoch is 5. */
function commit(direction: 'out' | 'in', runsAt: string, epoch: number): void {
  const checker = new SealedSource({
    activeEpoch: () => 5,
    instances: (cluster) => (cluster === runsAt ? [{ node: 'n2', agent: 'a', epoch }] : []),
  });
  checker.at('home').reported?.('n1', report(9, 'siteMoveCommitted', { agent: 'a', site: 'eu-1', direction }));
}

describe('anytime-sealed-source', () => {
  test('code that runs at the source of a committed move is found, in both directions', () => {
    expect(() => commit('out', 'home', 5)).toThrow('n2 of home runs the code of a in epoch 5');
    expect(() => commit('in', 'eu-1', 7)).toThrow('n2 of eu-1 runs the code of a in epoch 7');
  });

  test('a fenced host may still run the code', () => {
    expect(() => commit('out', 'home', 4)).not.toThrow();
  });

  test('the target may start the code at the commit', () => {
    expect(() => commit('in', 'home', 5)).not.toThrow();
  });
});
