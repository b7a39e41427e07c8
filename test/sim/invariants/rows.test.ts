import { describe, expect, test } from 'vitest';
import type { Effect, Write } from '../../../node/kernel/interface/effect.ts';
import type { TableWrite } from '../../../node/kernel/interface/row-store.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import type { Message } from '../../../node/kernel/wire/message.ts';
import { ReplicaHead } from '../../../node/kernel/wire/messages.ts';
import { MemoryRows } from '../../../node/store/memory-rows.ts';
import { ReplicaLogs } from '../../../sim/engine/replica-logs.ts';
import { FoldedCommitted, IncompleteUncounted, SameRows, Tidy } from '../../../sim/invariants/rows.ts';
import { scriptedWorld } from '../scripted-node.ts';
import {
  activated,
  at,
  batchOf,
  bytes,
  changeOf,
  created,
  ledgerOf,
  message,
  placed,
  putReplica,
  putStep,
  received,
  report,
} from './planted.ts';

const puts = (rows: Record<string, string>): Uint8Array =>
  batchOf((writer) => {
    for (const [key, value] of Object.entries(rows)) writer.put(key, bytes(value));
  });

describe('anytime-same-rows', () => {
  /** On n1, the agent begins with the row x, and its first step adds y. n2 has `rows`. */
  function scene() {
    const rows = new MemoryRows();
    const disk = { rows, replicas: new ReplicaLogs(() => rows) };
    const checker = new SameRows({ nodes: ['n2'], host: () => ({ disk }) });
    checker.replicaChanged('n1', changeOf('a', 2, 2, 0, { writes: puts({ x: '1' }) }));
    checker.replicaChanged('n1', changeOf('a', 2, 2, 1, { previous: at(2, 0), writes: puts({ y: '2' }) }));
    const fold = (content: Record<string, string>): void => {
      const clear = batchOf((writer) => writer.deleteRange({ from: '', to: '\xff' }));
      rows.write([{ table: 'a', batches: [clear, puts(content)], position: at(2, 1) }]);
    };
    return { checker, rows, fold };
  }

  test.each([
    ['y', { x: '1' }],
    ['x', { x: '0', y: '2' }],
    ['z', { x: '1', y: '2', z: '3' }],
  ])('a table whose row %s is not what the steps give is a violation', (row, content) => {
    const { checker, fold } = scene();
    fold({ x: '1', y: '2' });
    checker.finish();
    fold(content);
    expect(() => checker.finish()).toThrow(`at step 1 of epoch 2 of a, the row "${row}" of n2 is not`);
  });

  test('rows that come in one entry are compared as well', () => {
    const { checker } = scene();
    checker.replicaChanged('n2', changeOf('a', 2, 2, 1, { writes: puts({ x: '1', y: '2' }) }));
    expect(() => checker.replicaChanged('n3', changeOf('a', 2, 2, 1, { writes: puts({ x: '1' }) }))).toThrow('of n3');
  });

  test('damage that a read notices is no violation', () => {
    const { checker, rows, fold } = scene();
    fold({ x: '0' });
    rows.pages.deleteIn({ from: '\x01', to: '\x02' });
    expect(() => checker.finish()).not.toThrow();
  });
});

describe('anytime-folded-committed', () => {
  const holders = ['n1', 'n2', 'n3'];

  /** In epoch 2, n1 has step 9 and n2 has step 7. */
  function scene() {
    const checker = new FoldedCommitted(
      ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, holders), placed(4, 'a', 'n1', 4, holders)),
    );
    checker.replicaChanged('n1', changeOf('a', 2, 2, 9));
    checker.replicaChanged('n2', changeOf('a', 2, 2, 7));
    return {
      checker,
      activate: (epoch: number) => checker.queued('n1', { type: 'report', report: activated(epoch + 1, 'a', epoch) }),
      fold: (sequence: number) => () =>
        checker.did('n1', { type: 'writeRows', writes: [{ table: 'a', batches: [], position: at(2, sequence) }] }),
    };
  }

  test('a step may be folded once a majority has it and its epoch is active', () => {
    const { activate, fold } = scene();
    expect(fold(7)).toThrow('n1 folds step 7 of epoch 2 of a, which is not committed');
    activate(2);
    expect(fold(7)).not.toThrow();
    expect(fold(8)).toThrow('not committed');
  });

  test('a later epoch commits the steps from which it continues, and no others', () => {
    const { checker, activate, fold } = scene();
    for (const node of ['n2', 'n3']) checker.replicaChanged(node, changeOf('a', 4, 4, 8, { previous: at(2, 8) }));
    expect(fold(8)).toThrow('not committed');
    activate(4);
    expect(fold(8)).not.toThrow();
    expect(fold(9)).toThrow('not committed');
  });
});

describe('anytime-incomplete-uncounted', () => {
  const replica = { ...at(2, 7), sealedEpoch: 2 };
  const replicate: Message = { type: 'replicate', body: { agent: 'a', epoch: 2, round: 1, entries: [] } };
  const seal: Message = { type: 'seal', body: { agent: 'a', epoch: 2 } };

  /** n2 gets a request, and its rows become complete or incomplete, in this order. Then it answers. */
  const answering =
    (answer: Message, ...events: (Message | boolean)[]) =>
    () => {
      const checker = new IncompleteUncounted();
      for (const event of events) {
        if (typeof event === 'boolean')
          checker.replicaChanged('n2', { agent: 'a', replica: { ...replica, isComplete: event } });
        else checker.happened('n2', received('n1', event));
      }
      checker.sent('n2', 'c', answer);
    };

  test.each([
    [replicate, message('replicated', { epoch: 2, sequence: 7 }), 'confirms step 7'],
    [seal, message('sealed', { epoch: 2 }), 'offers its step'],
  ])('an answer counts only if the rows were complete at some time since the request: %#', (request, answer, what) => {
    expect(answering(answer, false, request)).toThrow(`n2 ${what} in epoch 2 of a, but its rows are incomplete`);
    expect(answering(answer, false, request, true, false)).not.toThrow();
    expect(answering(answer, true, request, false, request)).not.toThrow();
  });

  test('an incomplete replica may answer that it is', () => {
    expect(answering(message('sealed', { epoch: 2, isIncomplete: true }), false, seal)).not.toThrow();
  });
});

describe('eventually-tidy', () => {
  const table: TableWrite = {
    table: 'a',
    batches: [batchOf((rows) => rows.deleteRange({ from: '', to: '\xff' }))],
    position: at(2, 7),
  };

  /** n1 is the only replica of a, and has written these records and its table. */
  function judge(writes: Write[], isDamaged = false, ...later: Parameters<typeof ledgerOf>): void {
    const effects: Effect[] = [
      { type: 'persist', id: 1, writes },
      { type: 'writeRows', writes: [table] },
    ];
    const { world } = scriptedWorld((event) => (event.type === 'wake' ? effects : []), { nodes: 1 });
    world.run(1_000);
    if (isDamaged) world.host('n1').disk.damagedTables.add('a');
    const ledger = ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, ['n1']), activated(3, 'a', 2), ...later);
    new Tidy(world, ledger).await(1_000, true);
  }

  test('a replica that has folded its log is accepted, also after a repair', () => {
    expect(() => judge([putReplica('a', 2, 2, 7)], true)).not.toThrow();
  });

  test('the last steps of an agent that waits for a host may stay in the log', () => {
    const writes = [putReplica('a', 2, 2, 7), putStep('a', 2, 8, { previous: at(2, 7) })];
    expect(() => judge(writes, false, report(4, 'agentPending', { agent: 'a' }))).not.toThrow();
  });

  test('a log that stays, a table without a replica, and lasting damage are violations', () => {
    expect(() => judge([putReplica('a', 2, 2, 7), putStep('a', 2, 8, { previous: at(2, 7) })])).toThrow(
      'n1 has not folded step 8',
    );
    expect(() => judge([putReplica('a', 2, 0, 0)])).toThrow('n1 keeps rows of a, but no replica');
    const value = ReplicaHead.encode({ sealedEpoch: 2, start: at(2, 7), isIncomplete: true });
    expect(() => judge([{ key: keys.replica('a'), value }], true)).toThrow('the rows of a on n1 are still damaged');
  });
});
