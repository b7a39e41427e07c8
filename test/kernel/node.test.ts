import { expect, test } from 'vitest';
import { Raft } from '../../consensus/raft.ts';
import type { Effect } from '../../node/kernel/interface/effect.ts';
import type { Operation } from '../../node/kernel/interface/operation.ts';
import { keys, writeEntry, writeJson } from '../../node/kernel/log/records.ts';
import { modules } from '../../node/modules.ts';
import { Node } from '../../node/node.ts';
import { MemoryRows } from '../../node/store/memory-rows.ts';

const profile = { name: 'n', addresses: [], site: '', capabilities: [], admin: '', agentsMax: 1 };

/** The answers of a node that never finds a cluster, after its longest wait. */
function answerAlone(operation: Operation) {
  const at = { nowMs: 0, wallMs: 0 };
  const node = new Node({
    modules,
    id: 'n1',
    start: 's1',
    profile,
    records: new Map(),
    rows: new MemoryRows(),
    join: [],
    expect: 0,
    random: () => 0.5,
    at,
  });
  const effects = node.handle({ type: 'request', request: 'r1', operation }, at);
  expect(effects.filter(({ type }) => type === 'reply')).toEqual([]);
  return node
    .handle({ type: 'wake' }, { nowMs: 60_000, wallMs: 60_000 })
    .flatMap((effect) => (effect.type === 'reply' ? [effect.outcome] : []));
}

test('a node without a cluster says so, and that nothing was changed', () => {
  const payload = new Uint8Array(1);
  const operations: Operation[] = [
    { type: 'delete', agent: 'a' },
    { type: 'task', agent: 'a', task: 't', payload, ttlMs: 1_000 },
    { type: 'state', agent: 'a', ttlMs: 1_000 },
  ];
  for (const operation of operations) {
    const error = { code: 'notMember', message: expect.stringMatching(/not a member.*Nothing was changed/) };
    expect(answerAlone(operation)).toMatchObject([{ ok: false, error }]);
  }
});

test('a voter that stood still reads what its leader sent meanwhile before it campaigns', () => {
  const cluster = 'c.1';
  const founders = Raft.bootstrapEntries({ voters: ['n1', 'n2', 'n3'], learners: [] });
  const stored = [writeJson(keys.cluster, cluster), writeJson(keys.hardState, { term: 1, vote: '' })];
  const records = new Map<string, Uint8Array>();
  for (const { key, value } of [...stored, ...founders.map(writeEntry)])
    if (value !== undefined) records.set(key, value);

  /** Whether the voter campaigns if it runs at these times after the last heartbeat of its leader. */
  const campaigns = (timesMs: readonly number[]): boolean => {
    const at = { nowMs: 0, wallMs: 0 };
    const node = new Node({
      modules,
      id: 'n1',
      start: 's1',
      profile,
      records,
      rows: new MemoryRows(),
      join: [],
      expect: 0,
      random: () => 0.5,
      at,
    });
    for (const peer of ['n2', 'n3']) node.handle({ type: 'connected', node: peer }, at);
    const body = { term: 1, previousIndex: 1, previousTerm: 1, entries: [], commitIndex: 1, leader: 'n3' };
    const message = { type: 'appendRequest' as const, body: { ...body, ageMs: 0, round: 1, sentMs: 0 } };
    node.handle({ type: 'message', from: 'n3', cluster, message }, at);
    const effects = timesMs.flatMap((nowMs): Effect[] => node.handle({ type: 'wake' }, { nowMs, wallMs: nowMs }));
    return effects.some((effect) => effect.type === 'send' && effect.message.type === 'voteRequest');
  };
  const untilMs = 1_500;
  expect(campaigns(Array.from({ length: untilMs / 50 }, (_, turn) => (turn + 1) * 50))).toBe(true);
  expect(campaigns([untilMs])).toBe(false);
});
