import { expect, test } from 'vitest';
import { inboxOf, inboxSource, inboxType } from '../../node/features/hub/protocol.ts';
import { AuditTrail } from '../../node/features/observability/audit-trail.ts';
import { ClusterState } from '../../node/kernel/state/cluster-state.ts';
import { convertTrail, type EarlierTrail, trimEarlierTrail } from '../../node/migrations/audit-trail.ts';
import { withInboxCode } from '../../node/migrations/inbox-type.ts';
import { applyStored } from '../../node/migrations/log.ts';
import { modules } from '../../node/modules.ts';

const source = 'export default { init, handle };';

test("inboxes that an old log creates with their bundle run the node's code", () => {
  const state = new ClusterState(modules);
  for (const [at, name] of [inboxOf('a-1'), inboxOf('b-2')].entries()) {
    const spec = { strategy: 'least_loaded', capabilities: [] as string[], holders: 3, isolation: 'type' } as const;
    const command = {
      kind: 'agentsCreate',
      agentType: inboxType,
      source,
      name,
      base: name,
      count: 1,
      atMs: 1,
    } as const;
    expect(applyStored(state, { ...command, ...spec }, at + 1).result.ok).toBe(true);
  }
  expect(state.types.get(inboxType)).toMatchObject({ source: inboxSource });
  expect(state.types.get(inboxType)?.others).toBeUndefined();
});

test('the types of an old snapshot keep their code, but for that of inboxes', () => {
  const types = (ofInboxes: string) => [
    ['desk', { type: 'desk', source }],
    [inboxType, { type: inboxType, source: ofInboxes }],
  ];
  expect(withInboxCode(types(source))).toEqual(types(inboxSource));
});

test('a node that replays an old log has the audit trail of a node with an old snapshot', () => {
  const state = Object.assign(new ClusterState(modules), { logVersion: 11 });
  const replayed = new AuditTrail();
  const kinds = new Map<string, EarlierTrail['kinds'][number][1]>();
  for (let index = 1; index <= 700; index++) {
    const [kind, key] = index % 100 === 1 ? ['agentDeleted', undefined] : ['runCancelled', `key ${index}`];
    replayed.add({ index, atMs: index, kind, text: '', key });
    trimEarlierTrail(state, replayed, kind);
    const rows = kinds.getOrInsert(kind, []);
    if (rows.push(key === undefined ? [index, index, '', ''] : [index, index, '', '', key]) > 500) rows.shift();
  }
  expect([replayed.size, replayed.encode()]).toEqual([507, convertTrail({ kinds: [...kinds], gapThrough: 0 })]);
});
