import { expect, test } from 'vitest';
import { AuditTrail, idOf, trailOf } from '../../../node/features/observability/audit-trail.ts';
import { decodeRequester, encodeRequester } from '../../../node/kernel/model/requester.ts';
import { applyOnce } from '../../../node/kernel/state/apply-once.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import { modules } from '../../../node/modules.ts';

test('a name cannot pose as another field of the requester, and survives the way to other nodes', () => {
  const given = { requestId: 'r', address: '::1', node: 'n', tokenId: 'a\tadmin', name: `${'x'.repeat(127)}😀` };
  const line = encodeRequester(given);
  expect(decodeRequester(line)).toEqual({ ...given, tokenId: 'a admin', name: `${'x'.repeat(127)} ` });
  expect(line.isWellFormed()).toBe(true);
});

test('the note of a run is an event once, also after its change is archived, and a snapshot of the trail', () => {
  const details = { agent: 'f-1', type: 'f', flow: 'f', run: 'r', by: 'editor' };
  const note = { event: 'runCancelled', key: 'one', text: 'editor cancelled r', details } as const;
  const earlier = new AuditTrail();
  earlier.add({ index: 5, atMs: 1, kind: note.event, text: note.text, key: note.key });
  earlier.onArchived(earlier.stored().map(idOf).toArray());
  const state = new ClusterState(modules);
  trailOf(state).load(JSON.parse(JSON.stringify(earlier.encode())));
  const newsOf = (key: string) => applyOnce(state, { kind: 'runNote', atMs: 2, note: { ...note, key } }, 6).news?.kind;
  expect([newsOf('one'), newsOf('two')]).toEqual([undefined, 'runCancelled']);
});
