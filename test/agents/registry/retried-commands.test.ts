import { expect, test } from 'vitest';
import { errors, toErrorBody } from '../../../node/kernel/model/errors.ts';
import { encodeRequester, withRetryId } from '../../../node/kernel/model/requester.ts';
import type { Result } from '../../../node/kernel/state/applied.ts';
import { applyOnce } from '../../../node/kernel/state/apply-once.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { retryLimits } from '../../../node/kernel/state/retried-commands.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { modules } from '../../../node/modules.ts';

const line = encodeRequester({ name: 'ann', tokenId: '', address: '', node: '', requestId: '' });
const put: Draft = { kind: 'kvPut', key: 'k', value: Uint8Array.of(1) };

/** The state after a join has the session "1". Each attempt has another serial number, as it has at another entry node. */
function attempt(state: ClusterState, draft: Draft, retryId: string, atMs = 0): Result {
  if (!state.sessions.has('1')) state.sessions.open('1', 1);
  const serial = ++state.index;
  const by = { session: '1', serial, lowest: serial };
  return applyOnce(state, { ...draft, by, atMs }, serial, withRetryId(line, retryId)).result;
}

test('a retry of any command gets the first result, also from a snapshot', () => {
  const [state, copy] = [new ClusterState(modules), new ClusterState(modules)];
  const first = attempt(state, { kind: 'timeoutsSet', profile: 'wan' }, 'mine');
  attempt(state, { kind: 'timeoutsSet', profile: 'busy' }, 'theirs');
  loadState(copy, encodeState(state));
  expect(attempt(copy, { kind: 'timeoutsSet', profile: 'wan' }, 'mine')).toEqual(first);
  expect([first.ok, copy.timeouts]).toEqual([true, state.timeouts]);
});

test('a refusal that asks for a retry does not bind the retry', () => {
  const state = new ClusterState(modules);
  const error = toErrorBody(errors.backlogFull({ what: 'decisions', max: 1 }));
  expect(attempt(state, { kind: 'outcome', error }, 'one').ok).toBe(false);
  expect(attempt(state, put, 'one').ok).toBe(true);
});

test("a full table refuses new writes but no operator's command, and forgets only results that are old", () => {
  const state = new ClusterState(modules);
  const { frequentCountMax, keptMs } = retryLimits;
  const first = attempt(state, put, '0');
  for (let count = 1; count < frequentCountMax; count++) attempt(state, put, String(count));
  expect(attempt(state, put, 'late', keptMs - 1)).toMatchObject({ error: { code: 'backlogFull' } });
  expect(attempt(state, { kind: 'timeoutsSet', profile: 'wan' }, 'operator', keptMs - 1).ok).toBe(true);
  expect(attempt(state, put, '0', keptMs - 1)).toEqual(first);
  expect(attempt(state, put, 'late', keptMs).ok).toBe(true);
  expect(state.retried.encode()).toHaveLength(retryLimits.countMin);
});
