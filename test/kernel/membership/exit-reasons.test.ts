import { expect, test } from 'vitest';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Command, Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';

const profile = { name: 'node-3', addresses: [], site: '', capabilities: [], admin: '', agentsMax: 1 };

/** A log that the test writes entry by entry. */
function makeLog() {
  const state = new ClusterState();
  let index = 0;
  const write = (draft: Draft) => {
    index += 1;
    state.index = index;
    return apply(state, { ...draft, atMs: index } as Command, index);
  };
  const join = (boot: number) => write({ kind: 'memberJoin', node: 'n3', boot, start: `s${boot}`, profile });
  const die = (boot: number) => write({ kind: 'memberDead', node: 'n3', boot, accusers: [] });
  const end = (start: string, reason = 'its disk is full') =>
    write({ kind: 'nodeEnded', node: 'n3', start, code: 74, reason, endedMs: 5 });
  return { state, join, die, end, exit: () => state.members.get('n3')?.exit };
}

test('an exit reason that arrives after the node restarted changes nothing', () => {
  const { join, die, end, exit } = makeLog();
  join(1);
  die(1);
  join(2);
  expect(end('s1').ok).toBe(false);
  expect(end('').ok).toBe(false);
  expect(exit()).toBeUndefined();
});

test('an exit reason is dropped when the node is back, and reported once however many nodes forward it', () => {
  const { join, end, exit } = makeLog();
  join(1);
  expect([end('s1').ok, end('s1').ok]).toEqual([true, false]);
  expect(exit()).toEqual({ code: 74, reason: 'its disk is full', endedMs: 5 });
  join(2);
  expect(exit()).toBeUndefined();
});

test('the exit reason of a start that was never admitted is kept while no other start runs', () => {
  const { join, die, end, exit } = makeLog();
  join(1);
  end('s1');
  die(1);
  end('', 'its data directory is an old copy');
  expect(exit()?.reason).toBe('its data directory is an old copy');
});

test('snapshots keep exit reasons, and their bytes do not depend on the order of arrival', () => {
  const first = makeLog();
  first.join(1);
  first.end('s1');
  const copy = new ClusterState();
  loadState(copy, encodeState(first.state));
  expect(copy.members.get('n3')?.exit?.reason).toBe('its disk is full');
  const drain = { since: 9, deadlineMs: undefined, overdue: false, done: false, stopping: false, kept: [] };
  for (const state of [first.state, copy]) Object.assign(state.members.get('n3') ?? {}, { drain });
  expect(encodeState(copy)).toEqual(encodeState(first.state));
});
