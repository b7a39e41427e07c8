import { describe, expect, onTestFinished, test } from 'vitest';
import { entryKinds } from '../../../consensus/entry.ts';
import { Raft } from '../../../consensus/raft.ts';
import type { Effect, Write } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import { keys, writeEntry, writeJson } from '../../../node/kernel/log/records.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { encodeCommand } from '../../../node/kernel/state/command.ts';
import type { MessageOf } from '../../../node/kernel/wire/message.ts';
import { modules } from '../../../node/modules.ts';
import { Node } from '../../../node/node.ts';
import { MemoryRows } from '../../../node/store/memory-rows.ts';

const cluster = 'c.1';
const profileOf = (name: string) => ({
  name,
  addresses: [`/dns4/${name}/tcp/7000`],
  site: '',
  capabilities: [],
  admin: '',
  agentsMax: 1,
});

/** The introduction of a start of `n2`, with the number of writes on its disk at its start and now. */
const saying = (start: string, found: number, batch: number, more: Partial<MessageOf<'hello'>> = {}): Event => ({
  type: 'message',
  from: 'n2',
  cluster,
  disk: { found, batch },
  message: {
    type: 'hello',
    body: { boot: 1, profile: profileOf('n2'), known: [], wants: true, incarnation: 0, start, ...more },
  },
});

/** `n1`, a member, has written ten batches before this start and is connected to `n2`. */
function meeting(log: Write[] = []) {
  const stored = [writeJson(keys.cluster, cluster), ...log];
  const records = new Map(stored.flatMap(({ key, value }) => (value === undefined ? [] : [[key, value] as const])));
  const node = new Node({
    modules,
    rows: new MemoryRows(),
    id: 'n1',
    start: 'first',
    profile: profileOf('n1'),
    records,
    batch: 10,
    join: [],
    expect: 0,
    random: () => 0.5,
    at: { nowMs: 0, wallMs: 0 },
  });
  const handle = (event: Event, nowMs = 1): Effect[] => node.handle(event, { nowMs, wallMs: nowMs });
  handle({ type: 'connected', node: 'n2' });
  return handle;
}

/** A log in which `n3` is a member, so that its messages count. */
const withMember = [
  writeJson(keys.hardState, { term: 1, vote: '' }),
  ...Raft.bootstrapEntries({ voters: ['n3'], learners: [] }).map(writeEntry),
];

const kindsOf = (effects: Effect[]) =>
  effects.flatMap((effect) => (effect.type === 'report' ? [effect.report.kind] : []));
const exitsOf = (effects: Effect[]) => effects.filter((effect) => effect.type === 'exit');

describe('a node that comes back', () => {
  test('a node is accepted when its disk has all writes that it reported', () => {
    const handle = meeting();
    handle(saying('a', 0, 12));
    handle({ type: 'disconnected', node: 'n2' });
    handle({ type: 'connected', node: 'n2' });
    expect(kindsOf(handle(saying('b', 12, 13)))).toEqual([]);
  });

  test('a node is refused when its disk has fewer writes, and learns the known number', () => {
    const handle = meeting();
    handle(saying('a', 0, 12));
    handle({ type: 'disconnected', node: 'n2' });
    handle({ type: 'connected', node: 'n2' });
    const effects = handle(saying('b', 11, 12));
    expect(kindsOf(effects)).toEqual(['joinRefused']);
    const knownDisk = expect.objectContaining({ start: 'a', found: 0, batch: 12 });
    expect(effects).toContainEqual(
      expect.objectContaining({ to: 'n2', message: { type: 'hello', body: expect.objectContaining({ knownDisk }) } }),
    );
  });

  test('a forwarded join request is refused when the disk has fewer writes than known', () => {
    const handle = meeting(withMember);
    handle(saying('a', 0, 12));
    handle({ type: 'disconnected', node: 'n2' });
    const forwarded = (foundBatch: number): string[] => {
      const body = { node: 'n2', boot: 2, start: 'b', profile: profileOf('n2'), foundBatch };
      return kindsOf(handle({ type: 'message', from: 'n3', cluster, message: { type: 'join', body } }));
    };
    expect([forwarded(12), forwarded(11)]).toEqual([[], ['joinRefused']]);
  });

  test.each([
    ['a confirmed start', undefined, 11, ['joinRefused']],
    ['a confirmed start', undefined, 12, []],
    ['an unconfirmed start after write 5', 5, 4, ['joinRefused']],
    ['an unconfirmed start after write 5', 5, 5, []],
  ])('against %s (%s), unconfirmed starts after write %i lead to %j', (_known, knownFrom, firstFound, kinds) => {
    const join = { node: 'n2', boot: 2, start: 'b', profile: profileOf('n2'), foundBatch: 20, firstFound };
    const forwarded: Event = { type: 'message', from: 'n3', cluster, message: { type: 'join', body: join } };
    for (const event of [saying('b', 20, 21, { firstFound }), forwarded]) {
      const handle = meeting(withMember);
      handle(saying('a', 8, 12, knownFrom === undefined ? {} : { firstFound: knownFrom, unconfirmed: true }));
      handle({ type: 'disconnected', node: 'n2' });
      if (event !== forwarded) handle({ type: 'connected', node: 'n2' });
      expect(kindsOf(handle(event))).toEqual(kinds);
    }
  });

  test.each([
    ['ends if it has caught up by unconfirmed starts', 3, true, [65]],
    ['goes on if an earlier version has run since its unconfirmed starts', 2, true, []],
    ['goes on if the other node does not record which starts are confirmed', 3, undefined, []],
  ])('a node %s', (_what, boot, confirmed, codes) => {
    const handle = meeting([writeJson(keys.boot, 3), writeJson(keys.unconfirmed, { boot, found: 7 })]);
    const knownDisk = { start: 'before', found: 2, batch: 9, ...(confirmed && { confirmed }) };
    expect(exitsOf(handle(saying('a', 0, 12, { knownDisk }))).map(({ code }) => code)).toEqual(codes);
  });

  test('a late join request of the start before the last one is no sign of an older disk', () => {
    const handle = meeting();
    for (const boot of [1, 2, 3]) handle(saying(`start ${boot}`, 10 * boot, 10 * boot + 5, { boot }));
    handle({ type: 'disconnected', node: 'n2' });
    const body = { node: 'n2', boot: 1, start: 'start 1', profile: profileOf('n2'), foundBatch: 10 };
    expect(kindsOf(handle({ type: 'message', from: 'n3', cluster, message: { type: 'join', body } }))).toEqual([]);
  });

  test('a late join request from a member of a large cluster is no sign of an older disk, even without a connection', () => {
    // On the ring of ids, n2 is far from n1.
    const members = ['n1', 'n10', 'n11', 'n12', 'n13', 'n2', 'n3', 'n4', 'n5', 'n6', 'n7', 'n8'];
    const joins = members.map((node, at) => {
      const data = encodeCommand({ kind: 'memberJoin', node, boot: 1, start: 'a', profile: profileOf(node), atMs: 0 });
      return { index: at + 2, term: 1, kind: entryKinds.command, data };
    });
    const entries = [...Raft.bootstrapEntries({ voters: ['n3'], learners: ['n1'] }), ...joins];
    const committed = writeJson(keys.committed, { index: entries.length, term: 1 });
    const handle = meeting([writeJson(keys.hardState, { term: 1, vote: '' }), committed, ...entries.map(writeEntry)]);
    handle(saying('a', 11, 12));
    handle({ type: 'disconnected', node: 'n2' });
    const body = { node: 'n2', boot: 1, start: 'earlier', profile: profileOf('n2'), foundBatch: 5 };
    const effects = handle({ type: 'message', from: 'n3', cluster, message: { type: 'join', body } });
    expect(kindsOf(effects)).not.toContain('joinRefused');
  });

  test.each([
    ['ends when others know more of its disk than it has', { start: 'before', found: 2, batch: 11 }, 65],
    ['goes on when others know no more than it has', { start: 'before', found: 2, batch: 10 }, undefined],
    ['ends when it was copied before it knew any voter', { start: 'before', found: 12, batch: 99 }, 65],
  ])('a node %s', (_what, known, code) => {
    const handle = meeting();
    handle({ type: 'persisted', id: 1, batch: 12 });
    const knownDisk = known as MessageOf<'hello'>['knownDisk'];
    const exits = exitsOf(handle(saying('a', 0, 12, { ...(knownDisk && { knownDisk }) })));
    expect(exits.map((exit) => exit.type === 'exit' && exit.code)).toEqual(code === undefined ? [] : [code]);
  });

  test('a copy that a voter has confirmed by mistake is unconfirmed again when it ends', () => {
    const founders = Raft.bootstrapEntries({ voters: ['n1', 'n2', 'n3'], learners: [] });
    const starts = [writeJson(keys.boot, 3), writeJson(keys.unconfirmed, { boot: 3, found: 7 })];
    const handle = meeting([...starts, writeJson(keys.hardState, { term: 1, vote: '' }), ...founders.map(writeEntry)]);
    const persisting = (write: Write) => expect.objectContaining({ type: 'persist', writes: [write] });

    const confirming = handle(saying('a', 0, 12, { votes: true }));
    expect(confirming).toContainEqual(persisting({ key: keys.unconfirmed, value: undefined }));
    const hello = confirming.findLast((effect) => effect.type === 'send' && effect.message.type === 'hello');
    expect(hello).toHaveProperty('message.body.firstFound', 7);
    expect(hello).not.toHaveProperty('message.body.unconfirmed');

    const knownDisk = { start: 'before', found: 2, batch: 9, confirmed: true };
    expect(handle(saying('a', 0, 12, { knownDisk })).slice(0, 2)).toEqual([
      persisting(writeJson(keys.unconfirmed, { boot: 4, found: 7 })),
      expect.objectContaining({ type: 'exit', code: 65 }),
    ]);
  });

  test('a node that ends because of an unconfirmed start on its copy stays confirmed, so that a restart heals it', () => {
    const founders = Raft.bootstrapEntries({ voters: ['n1', 'n2', 'n3'], learners: [] });
    const handle = meeting([writeJson(keys.hardState, { term: 1, vote: '' }), ...founders.map(writeEntry)]);
    handle(saying('a', 0, 12, { votes: true }));
    const knownDisk = { start: 'copy', found: 10, firstFound: 10, batch: 11, confirmed: false };
    const effects = handle(saying('a', 0, 12, { knownDisk }));
    expect(exitsOf(effects)).toMatchObject([{ code: 65 }]);
    const writes = effects.flatMap((effect) => (effect.type === 'persist' ? effect.writes : []));
    expect(writes.map(({ key }) => key)).not.toContain(keys.unconfirmed);
  });

  test('a node whose disk was confirmed continues when another start got a copy of it', () => {
    const founders = Raft.bootstrapEntries({ voters: ['n1', 'n2', 'n3'], learners: [] });
    const handle = meeting([writeJson(keys.hardState, { term: 1, vote: '' }), ...founders.map(writeEntry)]);
    handle(saying('a', 0, 12, { votes: true }));
    handle({ type: 'persisted', id: 1, batch: 12 });
    const knownDisk = { cluster, start: 'copy', found: 12, batch: 99 };
    expect(exitsOf(handle(saying('a', 0, 12, { votes: true, knownDisk })))).toEqual([]);
  });
});

test('a restarted node confirms states of agents only after voters have compared its disk, those of branches at once', () => {
  const founders = Raft.bootstrapEntries({ voters: ['n1', 'n2', 'n3'], learners: [] });
  const handle = meeting([writeJson(keys.hardState, { term: 1, vote: '' }), ...founders.map(writeEntry)]);
  const promised = (effects: Effect[]): string[] =>
    effects.flatMap((effect) =>
      effect.type === 'send' && effect.message.type === 'sealed' ? [effect.message.body.agent] : [],
    );
  // The machine is so busy that no voter was heard for seconds.
  for (const agent of ['fenced', 'loose~b1']) {
    const message = { type: 'seal' as const, body: { agent, epoch: 7 } };
    handle({ type: 'message', from: 'n3', cluster, message }, 10_000);
  }
  expect(promised(handle({ type: 'persisted', id: 99 }, 10_000))).toEqual(['loose~b1']);
  for (const nowMs of [10_400, 10_800, 11_200]) expect(promised(handle({ type: 'wake' }, nowMs))).toEqual([]);
  expect(promised(handle(saying('a', 0, 12, { votes: true }), 11_600))).toEqual(['fenced']);
});

test('a node that keeps pausing still answers its leader', () => {
  const founders = Raft.bootstrapEntries({ voters: ['n1', 'n2', 'n3'], learners: [] });
  const handle = meeting([writeJson(keys.hardState, { term: 1, vote: '' }), ...founders.map(writeEntry)]);
  handle(saying('a', 0, 12, { votes: true }));
  const heartbeat = { term: 1, previousIndex: 1, previousTerm: 1, entries: [], commitIndex: 0, leader: '', ageMs: 0 };
  const answers = [1, 2, 3, 4].map((round) => {
    const message = { type: 'appendRequest' as const, body: { ...heartbeat, round, sentMs: 0 } };
    const effects = handle({ type: 'message', from: 'n2', cluster, message }, round * 600);
    return effects.filter((effect) => effect.type === 'send' && effect.message.type === 'appendReply').length;
  });
  expect(answers).toEqual([0, 1, 1, 1]);
});

test('in a large cluster a node that paused asks only the voters about its disk', () => {
  const founders = Raft.bootstrapEntries({ voters: ['n1', 'n2', 'n3'], learners: [] });
  const handle = meeting([writeJson(keys.hardState, { term: 1, vote: '' }), ...founders.map(writeEntry)]);
  handle(saying('a', 0, 12, { votes: true }));
  for (let n = 4; n <= 30; n++) {
    handle({ type: 'connected', node: `n${n}` });
    handle({ ...saying('a', 0, 12), from: `n${n}` } as Event);
  }
  handle({ type: 'wake' }, 2_000);
  const asked = handle({ type: 'persisted', id: 999 }, 2_001).flatMap((effect) =>
    effect.type === 'send' && effect.message.type === 'hello' ? [effect.to] : [],
  );
  expect(asked).toEqual(['n2']);
});

test('records of nodes that are gone for good are replaced by newer ones', () => {
  const { contactsMax } = limits;
  onTestFinished(() => void Object.assign(limits, { contactsMax }));
  Object.assign(limits, { contactsMax: 200 });
  const handle = meeting();
  for (let n = 1; n <= limits.contactsMax + 10; n++) {
    const [from, atMs] = [`gone-${n}`, n * 6_000];
    handle({ type: 'connected', node: from }, atMs);
    handle({ ...saying('a', 0, 12), from } as Event, atMs);
    handle({ type: 'disconnected', node: from }, atMs + 1);
  }
  const atMs = (limits.contactsMax + 20) * 6_000;
  handle(saying('a', 0, 12), atMs);
  handle({ type: 'disconnected', node: 'n2' }, atMs);
  handle({ type: 'connected', node: 'n2' }, atMs);
  expect(kindsOf(handle(saying('b', 11, 12), atMs))).toContain('joinRefused');
});

describe('two processes with the identity of one node', () => {
  test('the later process is told to exit once the earlier one has answered twice', () => {
    const handle = meeting();
    handle(saying('a', 0, 12));
    const asked = handle(saying('copy', 12, 13));
    expect(asked).toContainEqual(
      expect.objectContaining({ to: 'n2', message: { type: 'hello', body: expect.objectContaining({ wants: true }) } }),
    );
    handle(saying('a', 0, 12), 10);
    handle(saying('a', 0, 12), 700);
    const [told] = handle(saying('copy', 12, 13), 800).filter(({ type }) => type === 'sendBeside');
    const known = [{ node: 'n2', addresses: profileOf('n2').addresses, boot: 1 }];
    expect(told).toMatchObject({ to: 'n2', message: { body: { knownRuns: true, known } } });
  });

  test('a restart is accepted if nobody answers over the connection of the earlier process', () => {
    const handle = meeting();
    handle(saying('a', 0, 12));
    const answersOf = (effects: Effect[]) => effects.filter(({ type }) => type === 'persist').length;
    expect(answersOf(handle(saying('b', 12, 13), 10))).toBe(0);
    expect(answersOf(handle(saying('b', 12, 13), 3_100))).toBeGreaterThan(0);
  });

  test('a restarted process that answers in place of the earlier one is asked once a tick, until it is accepted', () => {
    const handle = meeting();
    handle(saying('a', 0, 12));
    const asks = (effects: Effect[]): boolean =>
      effects.some((one) => one.type === 'send' && one.message.type === 'hello' && one.message.body.wants);
    const answer = saying('b', 12, 13, { wants: false });
    let isAsked = asks(handle(saying('b', 12, 13), 10));
    let answers = 0;
    let last: Effect[] = [];
    for (let nowMs = 20; nowMs < 3_500; nowMs += 10) {
      const effects = handle(isAsked ? answer : { type: 'wake' }, nowMs);
      if (isAsked) [answers, last] = [answers + 1, effects];
      isAsked = asks(effects);
    }
    expect(answers).toBeLessThan(35);
    expect(last).toContainEqual(
      expect.objectContaining({ writes: [expect.objectContaining({ key: keys.disk('n2') })] }),
    );
  });

  test('the earlier process is ignored and told to exit once the log has the later one', () => {
    const founders = Raft.bootstrapEntries({ voters: ['n1', 'n2', 'n3'], learners: [] });
    const handle = meeting([writeJson(keys.hardState, { term: 1, vote: '' }), ...founders.map(writeEntry)]);
    handle(saying('a', 0, 12));
    handle({ type: 'disconnected', node: 'n2' });
    handle({ type: 'connected', node: 'n2' });
    handle(saying('copy', 12, 13, { boot: 2 }));
    const later = { ...profileOf('n2'), addresses: ['/dns4/copy/tcp/7000'] };
    const join = encodeCommand({ kind: 'memberJoin', node: 'n2', boot: 2, start: 'copy', profile: later, atMs: 0 });
    const entries = [{ index: 2, term: 1, kind: entryKinds.command, data: join }];
    const previous = { previousIndex: 1, previousTerm: 1, leader: 'n3', ageMs: 0, round: 1, sentMs: 0 };
    const message = { type: 'appendRequest' as const, body: { term: 1, entries, commitIndex: 2, ...previous } };
    handle({ type: 'message', from: 'n3', cluster, message }, 20);
    handle({ type: 'persisted', id: 999 }, 21);

    const told = handle(saying('a', 0, 12), 30).filter(({ type }) => type === 'send' || type === 'sendBeside');
    const known = [{ node: 'n2', addresses: later.addresses, boot: 2 }];
    const hello = { type: 'hello', body: expect.objectContaining({ known, knownRuns: true }) };
    expect(told).toContainEqual(expect.objectContaining({ type: 'send', to: 'n2', message: hello }));
    expect(told).toContainEqual(expect.objectContaining({ type: 'sendBeside', to: 'n2', message: hello }));
    const answersTo = (found: number): number => {
      const probe = { type: 'probe' as const, body: { sequence: 1 } };
      const effects = handle({ type: 'message', from: 'n2', cluster, disk: { found, batch: 13 }, message: probe }, 40);
      return effects.filter((effect) => effect.type === 'send' && effect.message.type === 'probeAck').length;
    };
    handle(saying('copy', 12, 13, { boot: 2 }), 35);
    expect([answersTo(0), answersTo(12)]).toEqual([0, 1]);
  });

  test('the earlier process exits and names the later one when that one has taken its place', () => {
    const handle = meeting();
    const known = [{ node: 'n1', addresses: ['/dns4/copy/tcp/7000'], boot: 2 }];
    const knownDisk = { start: 'copy', found: 11, batch: 12 };
    const [exit] = exitsOf(handle(saying('a', 0, 12, { known, knownDisk, knownRuns: true })));
    expect(exit).toMatchObject({
      code: 65,
      reason: expect.stringMatching(
        /^n1 was started again, at .dns4.copy.tcp.7000, while this process, at .dns4.n1.tcp.7000/,
      ),
    });
  });

  test('the later process exits and names the earlier one', () => {
    const handle = meeting();
    const known = [{ node: 'n1', addresses: ['/dns4/original/tcp/7000'], boot: 1 }];
    const knownDisk = { start: 'original', found: 2, batch: 9 };
    const [exit] = exitsOf(handle(saying('a', 0, 12, { known, knownDisk, knownRuns: true })));
    expect(exit).toMatchObject({
      code: 73,
      reason: expect.stringContaining('n1 runs already at /dns4/original/tcp/7000'),
    });
  });
});
