import { expect, test } from 'vitest';
import { applyOnce } from '../../../node/kernel/state/apply-once.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import { commandsOf } from '../../../node/kernel/state/member-apply.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';

const profile = { name: 'n', addresses: [], site: '', capabilities: [], admin: '', agentsMax: 1 };

/** Applies the next entry of the log, which admits these nodes. Returns the indexes of its events. */
function admit(state: ClusterState, ...nodes: string[]): number[] {
  const joiners = nodes.map((node) => ({ node, boot: 1, start: node, profile }));
  const indexes: number[] = [];
  state.raftIndex += 1;
  for (const command of commandsOf(state, { kind: 'membersJoin', joiners, atMs: 0 }))
    if (applyOnce(state, command, state.index).news?.kind === 'memberJoined') indexes.push(state.index);
  return indexes;
}

test('each node of a batch has an index and a session of its own, and the next entry follows them', () => {
  const state = new ClusterState();
  expect(admit(state, 'a', 'b', 'c')).toEqual([1, 2, 3]);
  expect(['a', 'b', 'c'].map((node) => state.sessionOf(node, node))).toEqual(['1', '2', '3']);
  expect(admit(state, 'd')).toEqual([4]);
  expect(state.raftIndex).toBe(2);
});

test('a node that is refused takes no index, and does not keep the others out', () => {
  const state = new ClusterState();
  admit(state, 'a');
  expect(admit(state, 'a', 'b', 'b', 'c', 'a')).toEqual([2, 3]);
  expect(admit(state, 'b', 'c')).toEqual([]);
  expect([state.raftIndex, state.index]).toEqual([3, 4]);
});

test('a node that starts from a snapshot continues with the same indexes', () => {
  const [state, loaded] = [new ClusterState(), new ClusterState()];
  admit(state, 'a', 'b', 'c');
  loadState(loaded, encodeState(state));
  expect(admit(loaded, 'd', 'e')).toEqual(admit(state, 'd', 'e'));
  expect(loaded.raftIndex).toBe(2);
});
