import { describe, expect, test } from 'vitest';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import {
  CopiedBeforeActive,
  EpochLineage,
  Fenced,
  FencingToken,
  SealedReplica,
} from '../../../sim/invariants/epochs.ts';
import { Ledger } from '../../../sim/world/oracle/ledger.ts';
import { activated, at, bytes, changeOf, created, ledgerOf, message, placed, report } from './planted.ts';

describe('anytime-sealed-holder', () => {
  /** By the log n1 has a replica of a in epoch 3 and in no later one; epoch 5 is active. */
  function sealedReplica(isOlder = false, { agents } = ledgerOf()): SealedReplica {
    const holders = (epoch: number): string[] => (epoch <= 3 ? ['n1', 'n2'] : ['n2', 'n3']);
    const placement = (_agent: string, epoch: number) => ({ epoch, host: 'n2', holders: holders(epoch) });
    const checker = new SealedReplica({ placement, agents }, () => isOlder);
    for (const epoch of [3, 5]) {
      checker.reported('n2', { index: 9, kind: 'agentActive', details: { agent: 'a', epoch } } as never);
    }
    return checker;
  }

  /** n1 holds a: step 7 of epoch 3, sealed at 4. */
  function replica(): SealedReplica {
    const checker = sealedReplica();
    checker.replicaChanged('n1', changeOf('a', 3, 3, 6));
    checker.replicaChanged('n1', changeOf('a', 3, 3, 7));
    checker.replicaChanged('n1', changeOf('a', 4, 3, 7));
    return checker;
  }

  test('a replica that advances, is sealed and accepts a later epoch is accepted', () => {
    const checker = replica();
    checker.replicaChanged('n1', changeOf('a', 4, 4, 7));
    checker.replicaChanged('n1', changeOf('a', 4, 4, 8));
    checker.replicaChanged('n2', changeOf('a', 1, 1, 1));
  });

  test('a replica that forgot the agent may begin anew', () => {
    const checker = replica();
    checker.replicaChanged('n1', { agent: 'a', replica: undefined });
    checker.replicaChanged('n1', changeOf('a', 1, 1, 0));
  });

  test('a replica forgets only an agent that was deleted', () => {
    const forget = (createdAt: number): void => {
      const checker = sealedReplica(false, ledgerOf(created(createdAt, 'a')));
      checker.replicaChanged('n1', changeOf('a', 4, 3, 7));
      checker.replicaChanged('n1', { agent: 'a', replica: undefined });
      checker.finish();
    };
    forget(5);
    forget(4);
    expect(() => forget(2)).toThrow('n1 forgot step 7 of epoch 3, sealed at 4, though a was not deleted since');
  });

  test('a node whose disk was replaced by an older copy is not held to the seals that it has forgotten', () => {
    const checker = sealedReplica(true);
    checker.replicaChanged('n1', changeOf('a', 6, 3, 7));
    checker.replicaChanged('n1', changeOf('a', 5, 3, 7));
  });

  test('a former replica may delete a state that a later epoch has taken over', () => {
    const checker = replica();
    checker.replicaChanged('n1', changeOf('a', 5, 0, 0));
    checker.replicaChanged('n1', changeOf('a', 6, 6, 1));
  });

  test.each([
    ['it let go of what no active epoch', changeOf('a', 3, 3, 7), changeOf('a', 3, 0, 0)],
    ['it let go of what no active epoch', changeOf('a', 4, 3, 7), changeOf('a', 4, 0, 0)],
    ['it let go of what no active epoch', changeOf('a', 6, 6, 7), changeOf('a', 6, 0, 0)],
    ['its seal was taken back', changeOf('a', 6, 3, 7), changeOf('a', 5, 0, 0)],
    ['its seal was taken back', changeOf('a', 4, 3, 7), changeOf('a', 3, 3, 7)],
    ['it went back', changeOf('a', 2, 5, 9), changeOf('a', 2, 3, 10)],
    ['it went back', changeOf('a', 3, 3, 7), changeOf('a', 3, 3, 6)],
  ])('a violation: %s', (what, before, now) => {
    const checker = sealedReplica();
    checker.replicaChanged('n1', before);
    const judge = (): void => {
      checker.replicaChanged('n1', now);
      checker.finish();
    };
    expect(judge).toThrow(what);
  });

  test('an epoch may be reported active right after the sync that deleted a state', () => {
    const checker = replica();
    checker.replicaChanged('n1', changeOf('a', 6, 6, 7));
    checker.replicaChanged('n1', changeOf('a', 7, 0, 0));
    checker.durable();
    checker.reported('n1', { index: 12, kind: 'agentActive', details: { agent: 'a', epoch: 7 } } as never);
    expect(() => checker.durable()).not.toThrow();
  });

  test('a replica may drop a tail for the host of a later epoch', () => {
    const checker = replica();
    checker.replicaChanged('n1', changeOf('a', 4, 3, 5));
    expect(() => checker.finish()).not.toThrow();
  });
});

describe('anytime-epoch-lineage', () => {
  const holders = ['n1', 'n2', 'n3'];

  /** Epoch 4 on n2 continued from step 7 of epoch 2. Then epoch 8 begins with step 9 of the epoch `from`. */
  function begin(from: number, { isActive = true, isLossAccepted = false } = {}): void {
    const ledger = ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, holders), activated(3, 'a', 2));
    const checker = new EpochLineage(ledger);
    ledger.reported('n1', placed(4, 'a', 'n2', 4, holders));
    checker.replicaChanged('n2', changeOf('a', 4, 4, 7, { previous: at(2, 7) }));
    if (isActive) ledger.reported('n1', activated(5, 'a', 4));
    if (isLossAccepted) ledger.reported('n1', report(6, 'agentRecovered', { agent: 'a', from: 'n1' }));
    ledger.reported('n1', placed(8, 'a', 'n3', 8, holders));
    checker.replicaChanged('n3', changeOf('a', 8, 8, 9, { previous: at(from, 9) }));
  }

  test('an epoch continues a step of the last active one', () => {
    begin(4);
  });

  test('an epoch that continues the steps of an earlier host is a violation', () => {
    expect(() => begin(2)).toThrow('n3 begins epoch 8 of a with step 9 of epoch 2, though epoch 4 was active since');
  });

  test('an epoch that never became active may be passed over', () => {
    begin(2, { isActive: false });
  });

  test('an operator may choose an earlier epoch', () => {
    begin(2, { isLossAccepted: true });
  });
});

describe('anytime-copied-before-active', () => {
  /** Epoch 2 of an agent is placed on n1, n2 and n3. All are sealed, and these have its state. */
  function copiedTo(...nodes: string[]): CopiedBeforeActive {
    const holders = ['n1', 'n2', 'n3'];
    const checker = new CopiedBeforeActive(ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, holders)));
    for (const node of holders) checker.replicaChanged(node, changeOf('a', 2, 1, 7));
    for (const node of nodes) checker.replicaChanged(node, changeOf('a', 2, 2, 7));
    return checker;
  }

  test.each([
    ['its host asks', (checker: CopiedBeforeActive) => checker.sent('n1', 'c', message('activate', { epoch: 2 }))],
    ['the log says so', (checker: CopiedBeforeActive) => checker.reported('n1', activated(3, 'a', 2))],
  ])('the state of an epoch must be on a majority of its replicas when %s', (_when, activate) => {
    expect(() => activate(copiedTo('n1', 'n3'))).not.toThrow();
    expect(() => activate(copiedTo('n1', 'n4'))).toThrow('epoch 2 of a, whose state is on the disks of 1 of 3 holders');
  });
});

describe('anytime-fenced', () => {
  const { hostSilentMs } = defaultSettings;
  const holders = ['n1', 'n2', 'n3'];
  const value = bytes('{"total":7}');
  const answer = message('taskAnswer', { value });
  const task: Operation = { type: 'task', agent: 'a', task: 't', payload: bytes('{}'), ttlMs: 1_000 };
  const done: Outcome = { ok: true, result: { agent: 'a', task: 't', value } };

  /** Agent a runs on n1 in epoch 3. An operator accepts the state of n2 at index 5, which gives up total 7 of task t. */
  function scene() {
    const ledger = new Ledger();
    const living = { nowMs: 0, instances: () => instances };
    let instances = [{ node: 'n1', agent: 'a', epoch: 3 }];
    const losses = {
      isLost: (_agent: string, name: string, total: number) => name === 't' && total === 7,
      indexOf: () => ledger.agents.get('a')?.wentOnAt,
    };
    const checker = new Fenced(living, ledger, losses);
    const say = (one: Parameters<Ledger['reported']>[1]): void => {
      ledger.reported('n2', one);
      checker.reported('n2', one);
    };
    for (const one of [created(1, 'a'), placed(2, 'a', 'n1', 3, holders), activated(4, 'a', 3)]) say(one);
    checker.did('n1', { type: 'startAgent', agent: 'a', agentType: 'counter', epoch: 3, source: '', state: undefined });
    return {
      checker,
      say,
      letGoOn: () => say(report(5, 'agentRecovered', { agent: 'a', from: 'n2' })),
      place: () => say(placed(6, 'a', 'n2', 6, ['n2'])),
      later: (ms: number) => void (living.nowMs += ms),
      ends: () => void (instances = []),
    };
  }

  describe('placement after an accepted loss', () => {
    test('the agent may be placed when its former host has ended it or must have stopped', () => {
      for (const prepare of [
        ({ ends }: ReturnType<typeof scene>) => ends(),
        ({ later }: ReturnType<typeof scene>) => later(hostSilentMs),
      ]) {
        const one = scene();
        one.letGoOn();
        prepare(one);
        one.place();
      }
    });

    test('placing the agent while its former host may still answer is a violation', () => {
      const { letGoOn, later, place } = scene();
      letGoOn();
      later(hostSilentMs - 10);
      expect(place).toThrow(
        `a is placed anew ${hostSilentMs - 10} ms after an operator let it go on, and n1 still runs it`,
      );
    });

    test('freeing the name of the deleted agent while its former host may still answer is a violation', () => {
      const { letGoOn, later, say } = scene();
      letGoOn();
      say(report(6, 'agentDeleted', { agent: 'a' }));
      later(10);
      expect(() => say(report(7, 'agentGone', { agent: 'a', index: 6 }))).toThrow('a is gone 10 ms after an operator');
    });
  });

  describe('a step that was given up', () => {
    test('the step may be acknowledged until the agent is placed anew, and a later step of the same task at any time', () => {
      const { checker, letGoOn, ends, place } = scene();
      letGoOn();
      checker.sent('n1', 'c', answer);
      checker.answered('n1', 'q', task, done);
      ends();
      place();
      checker.sent('n2', 'c', message('taskAnswer', { value: bytes('{"total":8}') }));
      checker.sent('n1', 'c', message('taskAnswer', { value, branch: 'b' }));
      // It was sent before, and is forwarded late.
      checker.answered('n9', 'q', task, done);
    });

    test.each(['to another node', 'to its user', 'though its code went on in another epoch'])(
      'an acknowledgement %s by the former host is a violation',
      (how) => {
        const { checker, letGoOn, ends, place } = scene();
        letGoOn();
        ends();
        place();
        if (how.startsWith('though')) checker.did('n1', { type: 'renewAgent', agent: 'a', from: 3, epoch: 4 });
        const tell = (): void =>
          how === 'to another node' ? checker.sent('n1', 'c', answer) : checker.answered('n1', 'q', task, done);
        expect(tell).toThrow('n1 acknowledged t of a with total 7, which is of an epoch before 5');
      },
    );

    test('the step belongs to nobody once the former host has ended the agent', () => {
      const { checker, letGoOn, ends, place } = scene();
      letGoOn();
      ends();
      checker.did('n1', { type: 'stopAgent', agent: 'a', epoch: 3 });
      place();
      checker.answered('n1', 'q', task, done);
    });
  });
});

describe('anytime-fencing-token', () => {
  /** An agent whose code passes on the last epoch that it learned. */
  function watching() {
    let token: number | undefined = 5;
    const checker = new FencingToken(() => token);
    const say = (kind: string, epoch: number, host = 'n1'): void =>
      checker.reported('n1', report(epoch, kind, { agent: 'a', epoch, host }));
    const run = (epoch: number, agent = 'a', node = 'n1'): void => {
      const effect = { type: 'runTask' as const, agent, epoch, task: 't', payload: new Uint8Array(0), deadlineMs: 1 };
      checker.decided(node, effect);
      checker.did(node, effect);
    };
    return { checker, say, run, tell: (told: number | undefined) => void (token = told) };
  }

  test('a token that grows with the epochs of a host is accepted, and so is an unknown one', () => {
    const { say, run, tell } = watching();
    say('agentActive', 5);
    run(5);
    say('agentPlaced', 9);
    run(5);
    say('agentActive', 9);
    tell(9);
    run(9);
    tell(undefined);
    run(9);
  });

  test('code that was not told its new epoch is a violation', () => {
    const { say, run } = watching();
    say('agentActive', 9);
    expect(() => run(9)).toThrow('the code of a on n1 passes on 5 in t of epoch 9');
  });

  test('a task that begins in an ended epoch is a violation on a host that knows it, and nowhere else', () => {
    const { say, run, checker } = watching();
    say('agentActive', 9, 'n2');
    run(5);
    say('agentActive', 9);
    run(5, 'a', 'n2');
    expect(() => run(5)).toThrow('n1 begins t of a in epoch 5, after 9 was active');
    checker.started('n1');
    run(5);
  });

  test('branches have the token of the state from which they began', () => {
    const { say, run } = watching();
    say('agentActive', 9);
    run(1, 'a~b1');
  });
});
