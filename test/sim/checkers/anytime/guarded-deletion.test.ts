import { expect, test } from 'vitest';
import { entryKinds } from '../../../../consensus/entry.ts';
import type { EffectOf, Report } from '../../../../node/kernel/interface/effect.ts';
import { writeEntry } from '../../../../node/kernel/log/records.ts';
import { type Command, encodeCommand } from '../../../../node/kernel/state/command.ts';
import { GuardedDeletion } from '../../../../sim/checkers/anytime/guarded-deletion.ts';
import { activated, created, ledgerOf, placed, report } from '../planted.ts';

/** The agent `a` is active in epoch 2, and was closed at index 4. Entry 5 is proposed at 100 ms. */
function closed(work?: string) {
  const ledger = ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, ['n1']), activated(3, 'a', 2));
  const clock = { nowMs: 0 };
  const checker = new GuardedDeletion(ledger, { nowMs: () => clock.nowMs, proposedMs: () => 100, workOf: () => work });
  const apply = (applied: Report): void => checker.queued('n1', { type: 'report', report: applied });
  apply(report(4, 'deletionBegun', { agents: ['a'] }));
  return {
    checker,
    clock,
    apply,
    begin(atMs: number, epoch = 2): void {
      clock.nowMs = atMs;
      checker.decided('n1', { agent: 'a', task: 'late', epoch } as EffectOf<'runTask'>);
    },
    remove({ isForced = false } = {}): void {
      const deleted = report(5, 'agentDeleted', { agent: 'a' });
      const cleared = isForced ? undefined : { index: 4, agents: ['a'] };
      const command: Command = { kind: 'agentDelete', agent: 'a', atMs: deleted.atMs, cleared };
      checker.durable('n1', [
        writeEntry({ index: 5, term: 1, kind: entryKinds.command, data: encodeCommand(command) }),
      ]);
      apply(deleted);
    },
  };
}

test('only a forced deletion may lose the work in a state', () => {
  closed().remove();
  closed('the unfinished run r').remove({ isForced: true });
  expect(() => closed('the unfinished run r').remove()).toThrow('entry 5 deletes a with the unfinished run r');
});

test('a cleared agent begins no task, unless on a host that was replaced', () => {
  const [drained, replaced, open] = [closed(), closed(), closed()];
  drained.begin(99);
  drained.remove();
  replaced.begin(101, 1);
  replaced.remove();
  open.begin(101);
  expect(() => open.remove()).toThrow('deletes a with the task late, begun after its clearance');
});

test('an agent is deleted or open again at the end of a run', () => {
  const { checker, clock, apply } = closed();
  clock.nowMs = 60_000;
  expect(() => checker.finish()).toThrow('a is still closed');
  apply(report(5, 'deletionCalledOff', { agents: ['a'] }));
  checker.finish();
});
