import { expect, test } from 'vitest';
import { kvErrors } from '../../../../node/features/kv/module.ts';
import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import type { OperationOf, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { refusal } from '../../../../node/kernel/model/errors.ts';
import { Register } from '../../../../sim/workloads/kv/register.ts';
import { scriptedWorld } from '../../scripted-node.ts';

type Flaw = 'stale reads' | 'no condition' | 'refuses what it wrote' | 'renumbers' | 'refuses all';

/** Runs the clients against one node that stores the key, with a flaw or without. Returns the number of versions. */
function runWith(flaw?: Flaw): number {
  const key = 'register';
  const versions: Uint8Array[] = [];
  const read = (): Outcome => {
    const index = flaw === 'stale reads' ? Math.min(1, versions.length) : versions.length;
    const value = versions[index - 1];
    if (value === undefined) return refusal(kvErrors.keyUnknown({ key }));
    return { ok: true, result: { key, value, index: flaw === 'renumbers' ? index + 1 : index } };
  };
  const write = ({ value, ifIndex = 0 }: OperationOf<'kvPut'>): Outcome => {
    const isMet = (ifIndex === versions.length && flaw !== 'refuses all') || flaw === 'no condition';
    if (isMet) versions.push(value);
    const index = versions.length;
    if (!isMet || flaw === 'refuses what it wrote') return refusal(kvErrors.keyChanged({ key, ifIndex, index }));
    return { ok: true, result: { key, index } };
  };
  const { world } = scriptedWorld(
    (event): Effect[] => {
      if (event.type !== 'request') return [];
      const { request, operation } = event;
      return [{ type: 'reply', request, outcome: operation.type === 'kvPut' ? write(operation) : read() }];
    },
    // Requests that are gathered overlap, so that some writes have the same condition.
    { nodes: 1, gatherMsMax: 20 },
  );
  world.runFor(100);
  new Register(world, { everyMsMax: 20 }).begin(world.nowMs + 1_000);
  world.runFor(2_000);
  return versions.length;
}

test('a stale read is found right after an election, without any other request', () => {
  const key = 'register';
  const details = { leader: 'n2', term: 2 };
  const { world } = scriptedWorld((event, _at, { id }): Effect[] => {
    if (event.type !== 'request') return [];
    const { request, operation } = event;
    if (operation.type === 'status')
      return [{ type: 'report', report: { index: 1, kind: 'leaderElected', text: '', details } as never }];
    const isWritten = operation.type === 'kvPut' && id === 'n2';
    const outcome: Outcome = isWritten
      ? { ok: true, result: { key, index: 1 } }
      : refusal(kvErrors.keyUnknown({ key }));
    return [{ type: 'reply', request, outcome }];
  });
  world.runFor(1_000);
  new Register(world, { everyMsMax: 1e9, followsElections: true }).begin(world.nowMs + 1_000);
  world.request('n2', { type: 'status' });
  expect(() => world.runFor(500)).toThrow('n1 answers kvGet with version 0, after 1 was seen');
});

test('a sound register is accepted', () => {
  expect(runWith()).toBeGreaterThan(10);
});

test.each([
  ['stale reads', /answers kvGet with version 1, after \d+ was seen/],
  ['no condition', /both value-\d+ and value-\d+ replaced version/],
  ['refuses what it wrote', /value-\d+ is both refused and version/],
  ['renumbers', /value-\d+ is both version \d+ and version/],
  ['refuses all', /refused value-1, though the key had version 0/],
] as const)('a register with the flaw "%s" is a violation', (flaw, what) => {
  expect(() => runWith(flaw)).toThrow(what);
});
