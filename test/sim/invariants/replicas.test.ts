import { describe, expect, test } from 'vitest';
import { StateBytes } from '../../../node/agents/replication/state-bytes.ts';
import type { Report, Write } from '../../../node/kernel/interface/effect.ts';
import { keys, writeReplica, writeResult } from '../../../node/kernel/log/records.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import type { TaskResult } from '../../../node/kernel/wire/message.ts';
import { StateParts, StateStep } from '../../../node/kernel/wire/messages.ts';
import {
  KeptUntilSettled,
  MatchingParts,
  SameResults,
  SameState,
  WholeState,
} from '../../../sim/invariants/replicas.ts';
import { bytes, created, ledgerOf, putReplica, putResult } from './planted.ts';

describe('anytime-same-state', () => {
  const step = (epoch: number, sequence: number, checksum: number) =>
    putReplica('a', epoch, epoch, sequence, '', checksum);

  test('replicas with equal states at the same step are accepted, whatever an older epoch had', () => {
    const checker = new SameState();
    checker.durable('n1', [step(2, 1, 11), step(2, 2, 12)]);
    checker.durable('n2', [step(2, 2, 12)]);
    checker.durable('n2', [step(3, 2, 99)]);
    checker.durable('n1', [step(2, 3, 13)]);
    checker.durable('n1', [step(3, 2, 99)]);
  });

  test('two replicas that differ at a step are a violation', () => {
    const checker = new SameState();
    checker.durable('n1', [step(2, 2, 12)]);
    expect(() => checker.durable('n2', [step(2, 2, 13)])).toThrow(
      /n2 and n1 keep different states as step 2 of epoch 2/,
    );
  });
});

describe('anytime-same-results', () => {
  /** n1 alone has the task "lost" as step 10 of epoch 1, and n2 has "kept" as step 10 of epoch 2. n1 then writes `copy`. */
  function rejoin(copy: readonly Write[]): void {
    const records = new Map<string, Uint8Array | undefined>();
    const checker = new SameResults({
      running: () => ['n1', 'n2'],
      read: (node, key) => records.get(`${node} ${key}`),
    });
    const write = (node: string, writes: readonly Write[]): void => {
      for (const { key, value } of writes) records.set(`${node} ${key}`, value);
      checker.durable(node, writes);
    };
    write('n1', [putResult('a', 'lost', 10), putReplica('a', 1, 1, 10)]);
    write('n2', [putResult('a', 'kept', 10), putReplica('a', 2, 2, 10)]);
    write('n1', copy);
  }

  test('a copy that replaces the result of a deposed host is accepted', () => {
    expect(() => rejoin([putResult('a', 'kept', 10), putReplica('a', 2, 2, 10)])).not.toThrow();
  });

  test('replicas of different epochs may have different results', () => {
    expect(() => rejoin([putReplica('a', 3, 3, 10)])).not.toThrow();
  });

  test('a result of a deposed host that stays on the disk in the next epoch is a violation', () => {
    expect(() => rejoin([putReplica('a', 2, 2, 10)])).toThrow(
      'in epoch 2 of a, step 10 is lost on the disk of n1, and kept on that of n2',
    );
  });
});

describe('anytime-whole-state', () => {
  const sum = (text: string): number => StateBytes.of(bytes(text), 100).checksum;
  const list = (...parts: number[]): Write => ({ key: keys.state('a'), value: StateParts.encode({ parts }) });
  const part = (number: number, text: string): Write => ({ key: keys.statePart('a', number), value: bytes(text) });
  const replica = (sequence: number, text: string): Write => putReplica('a', 1, 1, sequence, '', sum(text));
  const step = (sequence: number, offset: number, inserted: string, previousLength: number): Write => ({
    key: keys.stateStep('a', sequence),
    value: StateStep.encode({ changes: [{ previousLength, offset, removed: 0, inserted: bytes(inserted) }] }),
  });

  /** Batches written to one disk, one after the other. */
  function written(...batches: Write[][]): void {
    const disk = new Map<string, Uint8Array | undefined>();
    const checker = new WholeState();
    for (const batch of batches) {
      for (const { key, value } of batch) disk.set(key, value);
      checker.durable('n1', batch, (key) => disk.get(key));
    }
  }

  test('existing parts, changes in the same batch and a repeated part are accepted', () => {
    written(
      [part(1, 'one '), part(2, 'two')],
      [list(1, 2), replica(4, 'one two')],
      [list(2, 1, 2), replica(5, 'twoone two'), step(6, 3, ' ', 10), replica(6, 'two one two')],
    );
  });

  test.each<[string, Write[], RegExp]>([
    ['a part is missing', [part(1, 'one '), list(1, 2), replica(4, 'one two')], /step 4 of epoch 1 of a without all/],
    [
      'a part is another one',
      [part(1, 'one '), part(2, 'three'), list(1, 2), replica(4, 'one two')],
      /its parts are others/,
    ],
    ['a part is listed once too few', [part(1, 'one'), list(1), replica(4, 'oneone')], /its parts are others/],
    ['a change is of another state', [part(1, 'one'), list(1), step(5, 0, 'x', 3), replica(5, 'onex')], /are others/],
  ])('a violation: %s', (_name, batch, what) => {
    expect(() => written(batch)).toThrow(what);
  });
});

describe('anytime-matching-parts', () => {
  const reported = (kind: string) => (): void =>
    new MatchingParts().reported('n1', { kind, text: 'n2 sends wrong parts of a' } as Report);

  test('a report of parts that do not match their hashes is a violation', () => {
    expect(reported('nodeSuspected')).not.toThrow();
    expect(reported('stateMismatch')).toThrow('n1 reports: n2 sends wrong parts of a');
  });
});

describe('anytime-kept-until-settled', () => {
  const sent = '~m:b:10-5-0-0';
  const put = (task: string, sequence: number, more: Partial<TaskResult>): Write =>
    writeResult('a', { task, sequence, ok: true, value: bytes(''), valueDropped: false, ...more });
  const deletion: Write = { key: keys.result('a', 1), value: undefined };
  const step = putReplica('a', 1, 1, 9);

  /** n1 has the result of a message from step 5 of `b`, as step 1 of `a`. */
  function scene(ledger = ledgerOf()): KeptUntilSettled {
    const checker = new KeptUntilSettled(ledger);
    checker.durable('n1', [put(sent, 1, { settledBelow: 5 }), putReplica('a', 1, 1, 1)]);
    return checker;
  }

  test.each([
    ['a task of a client', putResult('a', 't', 9)],
    ['a message whose mark does not cover it', put('~m:b:10-7-0-0', 9, { settledBelow: 5 })],
    ['a message from a namesake of its sender', put('~m:b:20-7-0-0', 9, { settledBelow: 7 })],
  ])('the result of a message that is deleted for %s is a violation', (_what, next) => {
    expect(() => scene().durable('n1', [next, deletion, step])).toThrow(
      `with step 9 of a, n1 deleted the result of ${sent} (step 1), which its sender has not called settled`,
    );
  });

  test.each([
    ['its sender has settled it', put('~m:b:10-7-0-0', 9, { settledBelow: 6 })],
    ['its sender is gone', put('', 9, { endedSender: 'b:10' })],
    ['the message has a later result', put(sent, 9, { settledBelow: 5 })],
  ])('the result of a message may be deleted when %s', (_why, next) => {
    expect(() => scene().durable('n1', [deletion, next, step])).not.toThrow();
  });

  test.each(['b:10', 'b:10.14', 'b:branch:10'])(
    'forgetting %s is a violation while the log has that agent',
    (sender) => {
      const forget = (createdAt: number) => () =>
        scene(ledgerOf(created(createdAt, 'b'))).durable('n1', [put('', 9, { endedSender: sender }), step]);
      expect(forget(10)).toThrow(`n1 has a step in which a forgets ${sender}, which was not deleted`);
      expect(forget(20)).not.toThrow();
    },
  );

  test('a copy from another epoch may lack the result', () => {
    expect(() => scene().durable('n1', [deletion, putReplica('a', 2, 2, 9)])).not.toThrow();
  });

  test('a table of results that another one has replaced may be deleted', () => {
    const record = { sealedEpoch: 1, epoch: 1, sequence: 9, state: bytes(''), checksum: 0, table: 1 };
    expect(() => scene().durable('n1', [deletion, writeReplica('a', record)])).not.toThrow();
  });

  test('a replica may drop the agent and get a new copy', () => {
    const checker = scene();
    checker.durable('n1', [deletion, { key: keys.replica('a'), value: undefined }]);
    expect(() => checker.durable('n1', [step])).not.toThrow();
  });

  test('the oldest result may be deleted when more messages have come than an agent remembers', () => {
    const others = Array.from({ length: limits.messageResultsMax }, (_, i) =>
      put(`~m:c${i}:10-5-0-0`, i + 2, { settledBelow: 5 }),
    );
    const record = putReplica('a', 1, 1, others.length + 1);
    expect(() => scene().durable('n1', [...others, deletion, record])).not.toThrow();
  });
});
