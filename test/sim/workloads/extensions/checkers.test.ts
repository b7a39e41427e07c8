import { describe, expect, test } from 'vitest';
import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import { CustomStrategy, DeployedCode } from '../../../../sim/workloads/extensions/checkers.ts';
import { type Deployment, laterCode } from '../../../../sim/workloads/extensions/extensions.ts';
import { Ledger } from '../../../../sim/world/oracle/ledger.ts';
import { report } from '../../invariants/planted.ts';

describe('anytime-custom-strategy', () => {
  function place(hasStrategies: boolean, strategy: string, scores: Record<string, number>): void {
    const ledger = new Ledger();
    ledger.leader = 'n1';
    const known = { strategyOf: () => 'faulty', hasStrategies: () => hasStrategies, leader: () => 'n1' };
    const decision = { strategy, ranked: Object.entries(scores).map(([node, score]) => ({ node, score })) };
    new CustomStrategy(ledger, known).reported('n1', report(4, 'agentPlaced', { agent: 'a', host: 'n3', decision }));
  }

  test('a decision by another strategy than the leader has is a violation', () => {
    place(false, 'least_loaded', { n1: 70 });
    expect(() => place(true, 'least_loaded', { n1: 70 })).toThrow('uses least_loaded in place of faulty');
    expect(() => place(false, 'faulty', { n1: 0 })).toThrow('uses faulty in place of least_loaded');
  });

  test('a wrong score or a wrong order of the nodes is a violation', () => {
    place(true, 'faulty', { n4: 100, n3: 50, n1: 0 });
    expect(() => place(true, 'faulty', { n3: 50, n2: Number.NaN })).toThrow('scores n2 with NaN in place of 0');
    expect(() => place(true, 'faulty', { n3: 50, n4: 100 })).toThrow('ranks n3 above n4');
  });
});

describe('anytime-deployed-code', () => {
  const deployment = (name: string, type: Deployment['type'], isBuiltin = false): Deployment => ({
    name,
    type,
    isBuiltin,
    strategy: '',
    holders: 1,
  });

  function starter(upgrades = false) {
    const checker = new DeployedCode(
      {
        nodes: ['one', 'two'].map((builtin) => ({ builtin, hasStrategies: false, capabilities: [] })),
        deployments: [
          deployment('a', 'stock', true),
          deployment('b', 'stock', true),
          deployment('c', 'stock'),
          deployment('d', 'stock', true),
          deployment('e', 'scripted'),
        ],
        everyMs: 1,
        engineDownAfterMs: 0,
        upgrades,
      },
      () => [],
    );
    checker.reported('n1', report(1, 'rolloutBegun', { type: 'scripted', from: 1, to: 2 }));
    return (agent: string, source: string, interpreter?: string, version?: number) =>
      checker.did('n1', { type: 'startAgent', agent, source, interpreter, version } as Effect);
  }

  test('built-in code that replaces the code of a type is a violation', () => {
    const start = starter();
    start('a', 'two');
    start('b', 'two');
    start('d', 'uploaded');
    expect(() => start('b', 'one')).toThrow('starts b with {"source":"one"}, not {"source":"two"}');
    expect(() => start('d', 'two')).toThrow('not {"source":"uploaded"}');
  });

  test('an instance without its runtime is a violation', () => {
    starter()('e', 'scripted', 'python3');
    expect(() => starter()('e', 'scripted')).toThrow('"interpreter":"python3"');
  });

  test('a new version that starts with the old code is a violation', () => {
    const start = starter(true);
    start('e', 'scripted', 'python3', 1);
    start('e', 'scripted anew', 'python3', 2);
    expect(() => start('e', 'scripted', 'python3', 2)).toThrow('version 2 of scripted with the code of version 1');
  });

  test('a container on a node that does not allow its image is a violation', () => {
    const deployments = [deployment('a', 'boxed')];
    const settings = { nodes: [], deployments, everyMs: 1, engineDownAfterMs: 0, upgrades: true, changesImage: true };
    const checker = new DeployedCode(settings, (node) => [node === 'n1' ? 'container:box:1' : 'container:box:2']);
    const start = { type: 'startAgent', agent: 'a', ...laterCode(settings, 'boxed') } as Effect;
    checker.did('n2', start);
    expect(() => checker.did('n1', start)).toThrow('n1 starts a with the image box:2, which it does not allow');
  });
});
