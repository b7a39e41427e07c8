import { expect, test, vi } from 'vitest';
import { SiteLoadSum } from '../../../node/features/sites/link/home-link.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { LoadBoard } from '../../../node/kernel/membership/load-board.ts';
import { type Member, MemberTable } from '../../../node/kernel/state/member-table.ts';
import type { Load } from '../../../node/kernel/wire/message.ts';

function site(count: number) {
  const members = new MemberTable();
  const loads = new LoadBoard({ self: 'n0', nowMs: 0 } as Context);
  let sequence = 0;
  const report = (node: string, cpu: number): void => {
    const load = { node, boot: 1, sequence: ++sequence, cpu, memoryBytes: 100, tasksPerS: cpu, queueDepth: 1 };
    loads.onLoad(node, load as Load, true);
  };
  const sum = new SiteLoadSum(members, loads);
  for (let at = 0; at < count; at++) {
    members.set(`n${at}`, { node: `n${at}`, membership: 'alive' } as Member);
    report(`n${at}`, 0.1);
  }
  return { members, loads, report, sum };
}

test('the load of a site is the sum of the last reports of its living members', () => {
  const { members, report, sum } = site(3);
  expect(sum.read()).toEqual({ cpu: 0.3, memoryBytes: 300, tasksPerS: 0.3, queueDepth: 3 });
  report('n1', 0.7);
  members.change(members.get('n2') as Member, { membership: 'dead' });
  expect(sum.read()).toEqual({ cpu: 0.8, memoryBytes: 200, tasksPerS: 0.8, queueDepth: 2 });
  members.change(members.get('n2') as Member, { membership: 'alive' });
  expect(sum.read().cpu).toBe(0.9);
  // A snapshot replaces all members.
  members.clear();
  expect(sum.read()).toEqual({ cpu: 0, memoryBytes: 0, tasksPerS: 0, queueDepth: 0 });
});

test('a status report reads only the reports that have changed since the last one', () => {
  const { loads, report, sum } = site(800);
  sum.read();
  const of = vi.spyOn(loads, 'of');
  report('n5', 0.2);
  expect([sum.read().cpu, sum.read().cpu]).toEqual([80.1, 80.1]);
  expect(of.mock.calls).toEqual([['n5']]);
});
