import { expect, test } from 'vitest';
import { WithinParallel } from '../../../sim/flows/checkers/within-parallel.ts';

const at = { node: 'n1', agent: 'flow', epoch: 1, version: 1, wallMs: 0 };
const execute = (flows: string[]) => () => new WithinParallel().executing({ type: 'executing', at, flows });

test('the checker reports a second run of a flow that allows one at a time', () => {
  expect(execute(['plain', 'narrow', 'plain'])).not.toThrow();
  expect(execute(['narrow', 'plain', 'narrow'])).toThrow('flow executes 2 runs of narrow at a time on n1');
});
