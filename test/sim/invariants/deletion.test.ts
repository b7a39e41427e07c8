import { describe, expect, test } from 'vitest';
import { entryKinds } from '../../../consensus/entry.ts';
import type { EffectOf, Report } from '../../../node/kernel/interface/effect.ts';
import { writeEntry } from '../../../node/kernel/log/records.ts';
import { type Command, encodeCommand } from '../../../node/kernel/state/command.ts';
import { DeletionSealed, GuardedDeletion } from '../../../sim/invariants/deletion.ts';
import { activated, changeOf, created, ledgerOf, placed, report } from './planted.ts';

describe('anytime-deletion-sealed', () => {
  const deletion = (index: number) => report(index, 'agentDeleted', { agent: 'a' });
  const replacement = report(4, 'agentsRestoring', { agents: ['a'], replaced: ['a'], type: 'counter' });

  /** An agent on three replicas, whose end was proposed at index 4 and time 0. */
  function deleted(ends = [deletion(4)]) {
    const holders = ['n1', 'n2', 'n3'];
    const ledger = ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, holders), activated(3, 'a', 2), ...ends);
    const times = { sealMs: 0, goneMs: 0 };
    const proposedMs = (index: number): number => (index === 4 ? 0 : times.goneMs);
    const checker = new DeletionSealed(ledger, { nowMs: () => times.sealMs, proposedMs, fenceMs: 8_000 });
    return {
      seal(node: string, atMs: number, epoch = 4): void {
        times.sealMs = atMs;
        checker.replicaChanged(node, changeOf('a', epoch, 2, 7));
      },
      callGone(atMs: number): void {
        times.goneMs = atMs;
        checker.reported('n1', report(9, 'agentGone', { agent: 'a', index: ends.at(-1)?.index }));
      },
    };
  }

  test('an agent may be called gone when two of its three replicas are sealed, or when the fence is over', () => {
    const { seal, callGone } = deleted();
    seal('n1', 10);
    seal('n3', 20);
    callGone(20);
    deleted().callGone(8_000);
  });

  test('a seal that follows the proposal, or is of an earlier epoch, does not count', () => {
    const { seal, callGone } = deleted();
    seal('n1', 10);
    seal('n2', 10, 3);
    seal('n3', 21);
    expect(() => callGone(20)).toThrow('calls a gone while n2, n3, a majority of its holders, are not sealed');
  });

  test.each([
    ['was replaced', [replacement]],
    ['was replaced, and whose successor was deleted before it ran,', [replacement, deletion(6)]],
  ])('an agent that %s needs its seals too', (_, ends) => {
    const { seal, callGone } = deleted(ends);
    seal('n1', 10);
    expect(() => callGone(20)).toThrow('n2, n3, a majority of its holders, are not sealed');
    seal('n2', 30, ends.at(-1)?.index);
    callGone(30);
  });

  test('the fence of a replaced agent is counted from the replacement, not from a later deletion', () => {
    expect(() => deleted([replacement, deletion(6)]).callGone(8_000)).not.toThrow();
  });
});

describe('anytime-guarded-deletion', () => {
  /** The agent `a` is active in epoch 2, and was closed at index 4. Entry 5 is proposed at 100 ms. */
  function closed(work?: string) {
    const ledger = ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, ['n1']), activated(3, 'a', 2));
    const clock = { nowMs: 0 };
    const checker = new GuardedDeletion(ledger, {
      nowMs: () => clock.nowMs,
      proposedMs: () => 100,
      workOf: () => work,
    });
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
});
