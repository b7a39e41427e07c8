import { expect, test } from 'vitest';
import type { Effect } from '../../../../../node/kernel/interface/effect.ts';
import { DeployedCode } from '../../../../../sim/checkers/anytime/placement/deployed-code.ts';
import { type Deployment, laterCode } from '../../../../../sim/clients/extensions/extensions.ts';
import { report } from '../../planted.ts';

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
