import { describe, expect, test } from 'vitest';
import type { Effect, Write } from '../../../node/kernel/interface/effect.ts';
import { keys, writeJson } from '../../../node/kernel/log/records.ts';
import type { Message } from '../../../node/kernel/wire/message.ts';
import { Node } from '../../../node/node.ts';
import { MemoryRows } from '../../../node/store/memory-rows.ts';
import { Random } from '../../../sim/engine/random.ts';
import { ReplicaLogs } from '../../../sim/engine/replica-logs.ts';
import { DurableBeforeSaid, OlderDisk, Startable } from '../../../sim/invariants/disks.ts';
import { scriptedWorld } from '../scripted-node.ts';
import { message, putEntry, putReplica, putStep, report } from './planted.ts';

describe('anytime-durable-before-said', () => {
  /** n1 sends n2 a message, with this on its disk. */
  function say(what: Message, ...disk: Write[]): void {
    const records = new Map(disk.map(({ key, value }) => [key, value]));
    const checker = new DurableBeforeSaid((node, key) => (node === 'n1' ? records.get(key) : undefined));
    for (const change of new ReplicaLogs(() => new MemoryRows()).add(disk)) checker.replicaChanged('n1', change);
    checker.durable('n1', disk);
    checker.sent('n1', 'c', what, 'n2');
  }

  const hard = (term: number, vote: string): Write => writeJson(keys.hardState, { term, vote });

  const said: [string, Message, right: Write[][], wrong: Write[][]][] = [
    [
      'that it votes for it',
      message('voteReply', { term: 5 }),
      [[hard(5, 'n2')], [hard(6, '')]],
      [[], [hard(5, 'n3')], [hard(5, '')], [hard(4, 'n2')]],
    ],
    ['that it stands', message('voteRequest', { term: 5 }), [[hard(5, 'n1')], [hard(6, 'n3')]], [[], [hard(4, 'n1')]]],
    [
      'that it has the log up to 7',
      message('appendReply', { term: 5, matchIndex: 7 }),
      [[putEntry(7, 5)], [putEntry(7, 3)], [putEntry(6, 6), hard(6, '')]],
      [[], [putEntry(6, 5)], [putEntry(7, 6)], [putEntry(6, 5), hard(6, '')]],
    ],
    [
      'that it sealed a at 4',
      message('sealed', { epoch: 4 }),
      [[putReplica('a', 4, 3, 1)], [putReplica('a', 5, 3, 1)]],
      [[], [putReplica('a', 3, 3, 1)], [putReplica('b', 4, 3, 1)]],
    ],
    [
      'that it keeps step 8 of a in epoch 4',
      message('replicated', { epoch: 4, sequence: 8 }),
      [[putStep('a', 4, 8)], [putStep('a', 4, 9)], [putStep('a', 5, 1)]],
      [
        [],
        [putStep('a', 4, 7)],
        [putStep('a', 3, 9)],
        [putStep('a', 4, 8, { continues: true })],
        [putReplica('a', 5, 4, 7), putStep('a', 4, 8)],
      ],
    ],
  ];

  test.each(said)('%s needs the record on disk, else it is a violation', (what, frame, right, wrong) => {
    for (const disk of right) expect(() => say(frame, ...disk)).not.toThrow();
    for (const disk of wrong) expect(() => say(frame, ...disk)).toThrow(`n1 told n2 ${what}`);
  });

  test('a record that was deleted in the batch that made it durable counts as durable', () => {
    say(message('sealed', { epoch: 4 }), putReplica('a', 4, 3, 1), { key: keys.replica('a'), value: undefined });
  });

  test('messages that promise nothing need no disk', () => {
    say(message('voteReply', { pre: true }));
    say(message('voteReply', { granted: false }));
    say(message('voteRequest', { pre: true }));
    say(message('appendReply', { success: false, matchIndex: 7 }));
    say(message('appendReply', { matchIndex: 0 }));
    say(message('sealed', { granted: false }));
    say(message('replicated'));
    say(message('probe'));
  });
});

describe('anytime-startable', () => {
  /** A world in which each node has written this batch. */
  function written(...writes: Write[]) {
    const { world } = scriptedWorld((event) => (event.type === 'wake' ? [{ type: 'persist', id: 1, writes }] : []));
    const checker = new Startable(world, (init) => new Node(init));
    world.watch(checker);
    world.run(1_000);
    return { world, checker };
  }

  const term = writeJson(keys.hardState, { term: 1, vote: '' });
  const whole = putReplica('a', 1, 1, 5);
  const torn = putStep('a', 1, 5);

  test('nodes that end with whole records are accepted', () => {
    const { world, checker } = written(term, whole, putEntry(1, 1), putEntry(2, 1));
    world.crash('n1');
    checker.finish();
  });

  test('a node that ends with records from which none can start is a violation', () => {
    const { world } = written(torn);
    const what = /n1 cannot start from its own disk: the record .* belongs to no replica/;
    expect(() => world.crash('n1')).toThrow(what);
  });

  test('at the end, nodes that still run are judged as well', () => {
    const { checker } = written(term, putEntry(1, 1), putEntry(3, 1));
    expect(() => checker.finish()).toThrow('n1 cannot start from its own disk');
  });

  test('records that a fault has changed are left to the store', () => {
    const { world, checker } = written(torn);
    for (const node of world.nodes) world.host(node).disk.rot(new Random(node));
    checker.finish();
  });
});

describe('anytime-older-disk', () => {
  /** By the log, entry 7 admits the start `n2/3`. */
  const checkerOf = (isOlder: boolean) =>
    new OlderDisk({ isOlder: () => isOlder, startIn: (index) => (index === 7 ? 'n2/3' : undefined) });
  const joined = report(7, 'memberJoined', { node: 'n2', boot: 3 });
  const refused = report(0, 'joinRefused', { node: 'n2', boot: 3, knownBatch: 12 });
  const ended = { type: 'exit', code: 65, reason: 'an older copy' } as const;
  const greets = (start: string): Effect =>
    ({
      type: 'send',
      to: 'n1',
      message: { type: 'hello', body: { start } },
      cluster: '',
    }) as unknown as Effect;

  test('a start from an older disk may be refused, and an earlier start of that node be admitted late', () => {
    const checker = checkerOf(true);
    checker.did('n2', greets('n2/4'));
    checker.reported('n1', refused);
    checker.reported('n1', joined);
    checker.did('n2', ended);
  });

  test('the admission of a start from an older disk is a violation', () => {
    const checker = checkerOf(true);
    checker.did('n2', greets('n2/3'));
    expect(() => checker.reported('n1', joined)).toThrow(/entry 7 admits n2 with an older copy/);
  });

  test('the refusal of a node whose disk is complete is a violation', () => {
    checkerOf(false).reported('n1', joined);
    expect(() => checkerOf(false).reported('n1', refused)).toThrow(/n1 refuses n2/);
    expect(() => checkerOf(false).did('n2', ended)).toThrow(/n2 ended for an older disk/);
  });
});
