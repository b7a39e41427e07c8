import { describe, expect, test } from 'vitest';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { AcknowledgedByMajority, DurableRead, MajorityOnly } from '../../../sim/invariants/acknowledgements.ts';
import {
  activated,
  at,
  bytes,
  changeOf,
  created,
  ledgerOf,
  message,
  placed,
  received,
  resultOf,
  votersAre,
} from './planted.ts';

describe('anytime-acknowledged-by-majority', () => {
  const holders = ['n1', 'n2', 'n3'];
  const task: Operation = { type: 'task', agent: 'a', task: 't', payload: bytes('{}'), ttlMs: 1_000 };
  const done: Outcome = { ok: true, result: { agent: 'a', task: 't', value: bytes('1') } };
  const start = (epoch: number) =>
    ({ type: 'startAgent', agent: 'a', agentType: 'counter', epoch, source: '', state: undefined }) as const;

  /** The log placed agent a on n1 in epoch 3 and on n2 in epoch 4; n1 runs it. */
  function watching(activeEpochs = [3, 4]): AcknowledgedByMajority {
    const checker = new AcknowledgedByMajority(
      ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 3, holders), placed(3, 'a', 'n2', 4, holders)),
    );
    for (const epoch of activeEpochs) checker.reported('n1', activated(epoch + 1, 'a', epoch));
    checker.did('n1', start(3));
    return checker;
  }

  const keep = (checker: AcknowledgedByMajority, epoch: number, ...nodes: string[]): void => {
    for (const node of nodes)
      checker.replicaChanged(node, changeOf('a', epoch, epoch, 1, { results: [resultOf('t', 1)] }));
  };

  describe('an answer whose result a majority of the replicas has', () => {
    test('the host, a forwarding node or a later epoch may give the answer', () => {
      const checker = watching();
      keep(checker, 3, 'n1', 'n2');
      checker.sent('n1', 'c', message('taskAnswer'));
      checker.answered('n9', 'q1', task, done);
      checker.did('n1', { type: 'stopAgent', agent: 'a', epoch: 3 });
      checker.did('n2', start(4));
      // It waited for its connection.
      checker.sent('n1', 'c', message('taskAnswer'));
      keep(checker, 4, 'n3', 'n2');
      checker.sent('n2', 'c', message('taskAnswer'));
    });

    test('an answer from a node that no longer runs the agent, or never did, is a violation', () => {
      const checker = watching();
      keep(checker, 3, 'n1', 'n2');
      checker.did('n3', start(3));
      expect(() => checker.sent('n3', 'c', message('taskAnswer'))).toThrow('which the log does not place there');
      checker.started('n1');
      expect(() => checker.sent('n1', 'c', message('taskAnswer'))).toThrow('which the log does not place there');
    });
  });

  test('an answer whose result too few replicas of one epoch have is a violation', () => {
    const checker = watching();
    keep(checker, 3, 'n1');
    keep(checker, 4, 'n3', 'n9');
    const what = 'in epoch 3 on 1 of 3 holders, in epoch 4 on 1 of 3 holders';
    expect(() => checker.sent('n1', 'c', message('taskAnswer'))).toThrow(
      `n1 acknowledged t of a, whose result is ${what}`,
    );
    expect(() => checker.answered('n9', 'q1', task, done)).toThrow(`n9 acknowledged t of a, whose result is ${what}`);
  });

  test('an answer is a violation until some node has applied the activation of its epoch', () => {
    const checker = watching([]);
    const answer = (): void => checker.sent('n1', 'c', message('taskAnswer'));
    keep(checker, 3, ...holders);
    expect(answer).toThrow('whose result is in inactive epoch 3 on 3 of 3 holders');
    checker.queued('n2', { type: 'report', report: activated(4, 'a', 3) });
    answer();
  });

  test('a replica has the results of the steps from which its epoch continues', () => {
    const checker = watching();
    const answer = (): void => checker.answered('n9', 'q1', task, done);
    keep(checker, 3, 'n1');
    checker.replicaChanged('n2', changeOf('a', 4, 4, 1, { previous: at(3, 1) }));
    expect(answer).toThrow('in epoch 3 on 1 of 3 holders, in epoch 4 on 1 of 3 holders');
    checker.replicaChanged('n3', changeOf('a', 4, 4, 1, { previous: at(3, 1) }));
    expect(answer).not.toThrow();
  });

  test('a replica that got the step after a higher seal does not count', () => {
    const checker = watching();
    keep(checker, 3, 'n1');
    checker.replicaChanged('n2', changeOf('a', 4, 3, 1, { results: [resultOf('t', 1)] }));
    expect(() => checker.answered('n9', 'q1', task, done)).toThrow('in epoch 3 on 1 of 3 holders');
  });

  test('a dead-lettered task counts as stored on a replica that has only its later cancellation', () => {
    const checker = watching();
    const aside = { task: 't', sequence: 1, ok: false, value: bytes(''), valueDropped: false };
    const put = (node: string, result: ReturnType<typeof resultOf>): void =>
      checker.replicaChanged(node, changeOf('a', 3, 3, result.sequence, { results: [result] }));
    put('n1', {
      ...aside,
      aside: { payload: bytes('{}'), key: '', priority: 5, tries: 3, reason: 'poison', retriedBy: '' },
    });
    const tell = (): void => checker.sent('n1', 'c', message('taskAnswer', { refusal: 'taskSetAside' }));
    expect(tell).toThrow('in epoch 3 on 1 of 3 holders');
    put('n2', { ...aside, sequence: 3, cancelled: true });
    tell();
  });

  test('an answer that is on no disk is a violation, even if the agent refused the task', () => {
    const checker = watching();
    const failed: Outcome = { ok: false, error: { code: 'taskFailed', message: '', details: {} } };
    expect(() => checker.answered('n1', 'q1', task, failed)).toThrow('whose result is on no disk');
  });

  test('an error for lack of an answer promises nothing', () => {
    const checker = watching();
    const late: Outcome = { ok: false, error: { code: 'deadlineExceeded', message: '', details: {} } };
    checker.answered('n1', 'q1', task, late);
    checker.answered('n1', 'q2', { type: 'status' }, done);
    checker.sent('n1', 'c', message('taskAnswer', { refusal: 'agentNotReady' }));
  });
});

describe('anytime-durable-read', () => {
  function confirm(checker: DurableRead, node: string, epoch: number, standing = true): void {
    checker.sent(node, 'c', { type: 'confirmed', body: { agent: 'a', epoch, round: 1, standing, sealedEpoch: epoch } });
  }

  /** In epoch 2 the replicas of a are n1, n2 and n3. Step 8 is on n1, step 7 on n2, and n4 has no replica. */
  function read(step: { epoch: number; sequence: number; provisional?: true }, others: DurableRead[] = []): void {
    const checker = new DurableRead(ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, ['n1', 'n2', 'n3'])), () => 0);
    checker.others = others;
    confirm(checker, 'n2', 2);
    checker.replicaChanged('n1', changeOf('a', 2, 2, 8));
    checker.replicaChanged('n2', changeOf('a', 2, 2, 7));
    checker.replicaChanged('n3', changeOf('a', 2, 1, 9));
    checker.replicaChanged('n4', changeOf('a', 2, 2, 8));
    const result = { agent: 'a', state: bytes('{}'), ...step };
    checker.answered('n5', 'q1', { type: 'state', agent: 'a', ttlMs: 1_000 }, { ok: true, result });
  }

  test('a read may return a step that a majority has or has passed', () => {
    read({ epoch: 2, sequence: 7 });
    read({ epoch: 2, sequence: 3 });
  });

  test('a read of a step that only one replica has in its epoch is a violation', () => {
    expect(() => read({ epoch: 2, sequence: 8 })).toThrow('n5 returned step 8 of epoch 2 of a, which is on 1 of 3');
  });

  test('a read of a branch needs no majority', () => {
    read({ epoch: 2, sequence: 8, provisional: true });
  });

  test('a read that was passed on needs a majority at the other cluster, which may have an epoch of the same number', () => {
    const site = new DurableRead(ledgerOf(created(1, 'a'), placed(2, 'a', 'a1', 2, ['a1'])), () => 0);
    expect(() => read({ epoch: 2, sequence: 8 }, [site])).toThrow('step 8 of epoch 2');
    site.replicaChanged('a1', changeOf('a', 2, 2, 8));
    read({ epoch: 2, sequence: 8 }, [site]);
  });

  test('a read is a violation unless a majority of the replicas has confirmed its epoch since it was asked', () => {
    let nowMs = 0;
    const checker = new DurableRead(
      ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, ['n1', 'n2', 'n3'])),
      () => nowMs,
    );
    for (const node of ['n1', 'n2']) checker.replicaChanged(node, changeOf('a', 2, 2, 7));
    const operation = { type: 'state', agent: 'a', ttlMs: 1_000 } as const;
    const result = { agent: 'a', state: bytes('{}'), epoch: 2, sequence: 7 };
    const answer = (request: string) => () => checker.answered('n5', request, operation, { ok: true, result });
    confirm(checker, 'n2', 2);
    nowMs = 1;
    for (const request of ['q1', 'q2']) checker.asked('n5', request, operation);
    confirm(checker, 'n2', 2, false);
    confirm(checker, 'n3', 1);
    confirm(checker, 'n4', 2);
    expect(answer('q1')).toThrow('which 1 of 3 holders have confirmed since the read was asked');
    confirm(checker, 'n3', 2);
    expect(answer('q2')).not.toThrow();
  });
});

describe('anytime-majority-only', () => {
  /** Five voters; `hear` lets nodes hear each other, `later` advances the time. */
  function scene() {
    let nowMs = 1_000;
    const checker = new MajorityOnly(ledgerOf(votersAre(1, 'n1', 'n2', 'n3', 'n4', 'n5')), () => nowMs);
    const hear = (node: string, ...others: string[]): void => {
      for (const other of others) checker.happened(node, received(other, message('probe')));
    };
    const later = (ms: number): void => {
      nowMs += ms;
    };
    return { answer: (node: string) => checker.sent(node, 'c', message('taskAnswer')), checker, hear, later };
  }

  test('a node that heard a majority of the voters, counting itself, may answer', () => {
    const { answer, hear, later } = scene();
    hear('n1', 'n2', 'n3');
    later(8_000);
    answer('n1');
  });

  test('a node that heard only a node with a majority may answer, voter or not', () => {
    const { answer, hear } = scene();
    hear('n1', 'n2', 'n3');
    hear('n9', 'n1');
    hear('n5', 'n1');
    answer('n9');
    answer('n5');
  });

  test('a node may answer while it hears the leader through relays, and not once these have lost the leader', () => {
    const { answer, checker, hear, later } = scene();
    const relay = (from: string, to: string): void =>
      checker.happened(to, received(from, message('appendRequest', { leader: 'n1' })));
    hear('n1', 'n2', 'n3');
    hear('n7', 'n1');
    relay('n7', 'n8');
    relay('n8', 'n9');
    answer('n9');
    later(8_001);
    hear('n1', 'n2', 'n3');
    relay('n7', 'n8');
    relay('n8', 'n9');
    expect(() => answer('n9')).toThrow('n9 answered t of a, cut off');
  });

  test('an answer of a node that heard too few is a violation', () => {
    const { answer, hear } = scene();
    hear('n1', 'n2');
    hear('n2', 'n1');
    expect(() => answer('n1')).toThrow('n1 answered t of a, cut off from a majority for 8000 ms');
    expect(() => answer('n9')).toThrow('n9 answered t of a, cut off');
  });

  test('an answer of a node that heard a majority too long ago is a violation', () => {
    const { answer, hear, later } = scene();
    hear('n1', 'n2', 'n3', 'n4');
    later(8_001);
    expect(() => answer('n1')).toThrow('n1 answered t of a, cut off');
  });

  test('a refusal is no answer', () => {
    const { checker } = scene();
    checker.sent('n1', 'c', message('taskAnswer', { refusal: 'agentNotReady' }));
    checker.sent('n1', 'c', message('probe'));
  });
});
