import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { spaces } from '../../../../node/agents/model/row-spaces.ts';
import { Journal } from '../../../../node/features/flows/journal/journal.ts';
import { keyIn } from '../../../../node/features/flows/journal/layout.ts';
import type { RunRecord } from '../../../../node/features/flows/journal/records.ts';
import { Views } from '../../../../node/features/flows/journal/views.ts';
import type { CommandResult } from '../../../../node/features/flows/model/requests.ts';
import type { RunDetail } from '../../../../node/features/flows/model/views.ts';
import { applyBatch } from '../../../../node/lib/rows/batch.ts';
import { Overlay } from '../../../../node/lib/rows/overlay.ts';
import { writerUnder } from '../../../../node/lib/rows/rows.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { KeptBlobs } from '../../../../sim/workloads/flows/blobs/checkers.ts';
import {
  BoundedJournal,
  ListedBlobs,
  RightIndexes,
  StaysForgotten,
  WithinParallel,
} from '../../../../sim/workloads/flows/checkers/journal.ts';
import { AwaitedCalls, WithinBudget } from '../../../../sim/workloads/flows/checkers/model-calls.ts';
import { ExplainedEnds, RestoredRuns, RightResult } from '../../../../sim/workloads/flows/checkers/results.ts';
import type { Action } from '../../../../sim/workloads/flows/script.ts';
import { Scripts } from '../../../../sim/workloads/flows/scripts.ts';
import { journalOf } from '../../../../sim/world/oracle/written.ts';

/** The rows of the agent `flow` with these records, by run. */
function rowsWith(runs: Record<string, RunRecord[]>): Overlay {
  const [own, rows] = [new Overlay(), new Overlay()];
  const journal = new Journal({ agent: 'flow', type: 'flow', rows: own, nowMs: () => 0 });
  for (const [id, records] of Object.entries(runs)) {
    const run = journal.startRun({ id, flow: 'flow', code: { blob: '01', runtime: 'node' }, input: '' });
    for (const record of records) journal.write(run, record);
  }
  journal.commit();
  applyBatch(own.batch(), writerUnder(rows, spaces.own));
  return rows;
}

const opened = (key: string, name = 's'): RunRecord => ({ t: 'opened', atMs: 0, key, kind: 'step', name });
const ended: RunRecord = { t: 'ended', atMs: 1, status: 'succeeded', value: '' };

describe('anytime-awaited-calls', () => {
  const leave = (openCalls: number, woundDownMs: number) => () =>
    new AwaitedCalls().switched({ type: 'switched', agent: 'flow', node: 'n1', openCalls, woundDownMs });

  test('the checker reports a planned move that has not waited for an open call', () => {
    expect(leave(0, 0)).not.toThrow();
    expect(leave(1, 60_000)).not.toThrow();
    expect(leave(1, 20)).toThrow('flow leaves 1 model calls open on n1');
  });
});

describe('anytime-within-budget', () => {
  const at = { node: 'n1', agent: 'flow', epoch: 1, version: 1, wallMs: 0 };
  const stepOf = (id: string): Action => ({ kind: 'step', id, requests: ['a'], tokens: 100 });

  function thriftyRun() {
    const scripts = new Scripts();
    const call: Action = {
      kind: 'call',
      id: 'call',
      script: { id: 'called', flow: 'plain', actions: [stepOf('inner')] },
    };
    scripts.add({ id: 'run', flow: 'thrifty', actions: [call, stepOf('first'), stepOf('second')] });
    const checker = new WithinBudget(scripts);
    const send = (step: string, tokens: number): void =>
      checker.paid({ type: 'paid', at, step, request: step, answer: step, tokens, lostTokens: 10 });
    const spend = (step: string, tokens: number): void => {
      send(step, tokens);
      checker.answerKept({ type: 'answerKept', at, step, request: step, tokens, answer: step });
    };
    const endWith = (tokens: number) => () =>
      checker.ended({ type: 'ended', detail: { id: 'run', budget: { tokens } } as RunDetail });
    return { checker, send, spend, endWith };
  }

  test('the calls of a run and of those that it calls may reach its budget, and not pass it by one token', () => {
    const { spend } = thriftyRun();
    spend('inner', 60);
    spend('first', 40);
    expect(() => spend('second', 1)).toThrow('with a call of second, run has spent 101 of 100 tokens');
  });

  test('a call that may be lost counts with its share, and an answer that was cut in full', () => {
    const { checker, send, spend } = thriftyRun();
    send('inner', 60);
    spend('first', 90);
    expect(() => checker.cutCounted({ type: 'cutCounted', step: 'inner', answer: 'inner', tokens: 60 })).toThrow(
      '150 of',
    );
  });

  test('a budget does not rise without a person', () => {
    const { endWith } = thriftyRun();
    expect(endWith(200)).toThrow('run has a budget of 200 tokens, and persons allowed 100');
  });

  test('each occasion on which a person allows more adds the budget once', () => {
    const { checker, endWith } = thriftyRun();
    checker.raised({ type: 'raised', run: 'run', occasion: '1' });
    checker.raised({ type: 'raised', run: 'run', occasion: '1' });
    expect(endWith(200)).not.toThrow();
    expect(endWith(300)).toThrow('persons allowed 200');
  });
});

describe('anytime-bounded-journal', () => {
  const checker = new BoundedJournal({ operationsMax: 1, runBytesMax: 10_000 });
  const grow = (r1: RunRecord[]) => () => checker.grown({ type: 'grown', agent: 'flow', rows: rowsWith({ r1 }) });

  test('the checker reports a run that resends have grown far beyond its limit', () => {
    const resend: RunRecord[] = [
      { t: 'sent', link: '1', count: 1, bytes: 9 },
      { t: 'delivered', link: '1', count: 0 },
    ];
    const resends = (length: number) => Array.from({ length }, () => resend).flat();
    expect(grow(resends(120))).not.toThrow();
    expect(grow(resends(250))).toThrow(/r1 takes \d+ bytes at flow, and the limit is 10000/);
  });

  test('the checker reports a run with too many operations', () => {
    expect(grow([opened('1')])).not.toThrow();
    expect(grow([opened('1'), opened('2')])).toThrow('r1 has 2 operations, and the limit is 1');
  });
});

describe('anytime-right-indexes', () => {
  const own = (...key: Parameters<typeof keyIn>): string => spaces.own + keyIn(...key);

  test.each<[string, (rows: Overlay) => void]>([
    ['no index row s', (rows) => rows.delete(own('byStatus', 'flow', 0, 'queued', 0, 'r'))],
    ['no index row l', (rows) => rows.delete(own('byLabel', 'stage', 'done', 0, 'r'))],
    ['the row l stage,begun,0,r, which', (rows) => rows.put(own('byLabel', 'stage', 'begun', 0, 'r'), toBytes(''))],
    ['the row d 5,gone, which belongs to no run', (rows) => rows.put(own('due', 5, 'gone'), toBytes(''))],
    ['a counter blobs,01 that is off by 1', (rows) => rows.put(own('counter', 'blobs', '01'), toBytes('2'))],
    ['a head of r that', (rows) => rows.put(own('records', 1, 1), toBytes('{"t":"suspended"}\n'))],
  ])('the checker reports %s', (what, damage) => {
    const labels = ['begun', 'done'].map((value): RunRecord => ({ t: 'labelled', name: 'stage', value }));
    const rows = rowsWith({ r: [opened('1'), ...labels], other: [ended] });
    const judge = () => new RightIndexes().grown({ type: 'grown', agent: 'flow', rows });
    expect(judge).not.toThrow();
    damage(rows);
    expect(judge).toThrow(what);
  });
});

describe('anytime-blobs-listed', () => {
  const judge = () => new ListedBlobs().grown({ type: 'grown', agent: 'flow', rows: rowsWith({ r: [] }) });

  test('the checker reports a journal that does not list the code of a run', () => {
    expect(judge).not.toThrow();
    const answer = vi.spyOn(Views.prototype, 'answer').mockReturnValue({ blobs: [], isLast: true });
    onTestFinished(() => answer.mockRestore());
    expect(judge).toThrow('flow does not list the code of r');
  });
});

describe('anytime-stays-forgotten', () => {
  const deny = (run: string, r: RunRecord[]) => () =>
    new StaysForgotten().denied({ type: 'denied', agent: 'flow', run, to: 'a user', rows: rowsWith({ r }) });

  test('the checker reports a run that is said to be gone while the rows still have it', () => {
    expect(deny('r', [ended])).toThrow('flow tells a user that r is gone, and a restart would bring it back');
  });

  test('the checker accepts a run that never began, or is discarded', () => {
    expect(deny('other', [ended])).not.toThrow();
    expect(deny('r', [ended, { t: 'discarded' }])).not.toThrow();
  });
});

describe('anytime-within-parallel', () => {
  const at = { node: 'n1', agent: 'flow', epoch: 1, version: 1, wallMs: 0 };
  const execute = (flows: string[]) => () => new WithinParallel().executing({ type: 'executing', at, flows });

  test('the checker reports a second run of a flow that allows one at a time', () => {
    expect(execute(['plain', 'narrow', 'plain'])).not.toThrow();
    expect(execute(['narrow', 'plain', 'narrow'])).toThrow('flow executes 2 runs of narrow at a time on n1');
  });
});

describe('eventually-right-result', () => {
  const at = { node: 'n1', agent: 'flow', epoch: 1, version: 1, wallMs: 0 };
  const sleep = (id: string): Action => ({ kind: 'sleep', id, ms: 0 });

  function checkerOf(action: Action) {
    const scripts = new Scripts();
    scripts.add({ id: 'run', flow: 'plain', actions: [action] });
    const checker = new RightResult(scripts);
    return { checker, see: (id: string, value: string) => checker.saw({ type: 'saw', at, action: id, value }) };
  }

  test('a race is won only by a branch that has ended, with the values of that branch', () => {
    const { see } = checkerOf({ kind: 'race', id: 'race', branches: [[sleep('slow')], [sleep('quick')]] });
    see('quick', 'null');
    see('race', '[1,[null]]');
    expect(() => see('race', '[0,[null]]')).toThrow('race gives [0,[null]]');
    expect(() => see('race', '[1,[7]]')).toThrow('race gives [1,[7]]');
  });

  test('a step with a retry may fail only after its second attempt', () => {
    const step: Action = { kind: 'step', id: 'step', requests: [], tokens: 0, fails: 'caught', exhausts: 'retries' };
    const { checker, see } = checkerOf(step);
    const tried = { type: 'tried', at, step: 'step', key: '1' } as const;
    checker.tried(tried);
    expect(() => see('step', '"Broken"')).toThrow('step gives "Broken"');
    checker.tried(tried);
    see('step', '"Broken"');
  });

  test('an approval that nobody has answered is refused, and only after its timeout', () => {
    const { checker, see } = checkerOf({ kind: 'approval', id: 'approval', timeoutMs: 100 });
    expect(() => see('approval', '{"approved":false,"by":null}')).toThrow('after 0 ms at most');
    checker.latestMs = 100;
    see('approval', '{"approved":false,"by":null}');
    expect(() => see('approval', '{"approved":true,"by":null}')).toThrow('approval gives {"approved":true');
  });

  test('a sleep is measured by the times in its journal, even if another clock is far ahead', () => {
    const { checker, see } = checkerOf({ kind: 'sleep', id: 'sleep', ms: 300 });
    checker.asked({ type: 'asked', at, action: 'sleep', key: '1' });
    checker.latestMs = 60_000;
    see('sleep', 'null');
    const succeed = (closedMs: number) => () => {
      const steps = [{ key: '1', openedMs: 10, closedMs }];
      const detail = { id: 'run', result: '[null]', usage: { tokens: 0 }, steps } as RunDetail;
      checker.succeeded({ type: 'succeeded', detail });
    };
    expect(succeed(310)).not.toThrow();
    expect(succeed(309)).toThrow('sleep has ended after 299 of 300 ms');
  });

  test('each event goes to one of the waits for its name', () => {
    const event = (id: string, name: string): Action => ({ kind: 'event', id, name });
    const { see } = checkerOf({
      kind: 'all',
      id: 'all',
      branches: [[event('a', 'x'), event('b', 'x'), event('c', 'y')]],
    });
    see('a', '"sent for b"');
    see('a', '"sent for b"');
    for (const wrong of ['"sent for b"', '"sent for c"', '"TimeoutError"'])
      expect(() => see('b', wrong)).toThrow(`b gives ${wrong}`);
    see('b', '"sent for a"');
  });
});

describe('anytime-explained-end', () => {
  const end = (checker: ExplainedEnds, detail: Partial<RunDetail>) => () =>
    checker.ended({ type: 'ended', detail: { id: 'run-1', ...detail } as RunDetail });

  test('each request explains one cancellation, also in a cluster with a backup', () => {
    const before = new ExplainedEnds();
    before.cancelSent({ type: 'cancelSent', run: 'run-1' });
    const checker = new ExplainedEnds(before);
    expect(end(checker, { status: 'cancelled', position: 3 })).not.toThrow();
    expect(end(checker, { status: 'cancelled', position: 3 })).not.toThrow();
    expect(end(checker, { status: 'cancelled', position: 5 })).toThrow('run-1 was cancelled 2 times, after 1 requests');
  });

  test('the checker reports a run that goes on after an accepted cancellation', () => {
    const result = { ok: true, run: { status: 'waiting' } } as CommandResult;
    const answer = () => new ExplainedEnds().cancelAnswered({ type: 'cancelAnswered', run: 'run-1', result });
    expect(answer).toThrow('the answer to the cancellation of run-1 is "waiting"');
  });

  test('a run fails as Crashed only after five crashes of itself or of a run that it called', () => {
    const checker = new ExplainedEnds();
    const fail = end(checker, { status: 'failed', error: { name: 'Crashed', message: '' } });
    for (let count = 0; count < 4; count++) checker.crashed({ type: 'crashed', runs: ['run-1.a', 'run-12'] });
    checker.crashed({ type: 'crashed', runs: ['run-1', 'run-12'] });
    expect(fail).toThrow('run-1 has failed as Crashed after 4 crashes at most');
    checker.crashed({ type: 'crashed', runs: ['run-1.a'] });
    expect(fail).not.toThrow();
  });
});

describe('eventually-resumed', () => {
  const at = { node: 'n1', agent: 'flow', epoch: 1, version: 1, wallMs: 0 };
  const unfinished: RunRecord[] = [
    opened('1', 'completed'),
    { t: 'closed', atMs: 0, key: '1', value: '7' },
    opened('2', 'failed'),
    { t: 'closed', atMs: 0, key: '2', error: { name: 'Broken', message: '' } },
    opened('3', 'open'),
  ];

  function restored() {
    const journal = journalOf('flow', rowsWith({ unfinished, finished: [ended] }));
    const runs = ['unfinished', 'finished'].map((id) => journal.runs.get(id)!);
    return { checker: new RestoredRuns(runs), run: journal.runs.get('unfinished')! };
  }

  test('the checker reports a completed step that runs again, and accepts one that failed or was open', () => {
    const { checker } = restored();
    const tryOf = (step: string) => () => checker.tried({ type: 'tried', at, step, key: 'k' });
    expect(tryOf('completed')).toThrow('completed is completed in the backup, and n1 does it again');
    expect(tryOf('failed')).not.toThrow();
    expect(tryOf('open')).not.toThrow();
  });

  test('the checker reports a replay that gets another value than the backup has', () => {
    const { checker } = restored();
    const see = (value: string) => () => checker.saw({ type: 'saw', at, action: 'completed', value });
    expect(see('8')).toThrow('completed has 7 in the backup, and gives 8 on n1');
    expect(see('7')).not.toThrow();
  });

  test('the checker waits for an unfinished run until it has ended, and reports one that is missing', () => {
    const { checker, run } = restored();
    expect(() => checker.found(run, null)).toThrow(
      'unfinished is in the backup, and the restored flow does not have it',
    );
    checker.found(run, {});
    expect([...checker.unfinished]).toEqual([run]);
    checker.found(run, { endedMs: 1 });
    expect(checker.unfinished.size).toBe(0);
  });
});

describe('anytime-blob-kept', () => {
  const hash = 'b'.repeat(64);
  const place = { shard: 0, hash };
  let nowMs: number;
  let kept: KeptBlobs;

  /** A search that begins now, and ends at `endMs` without the blob. */
  const miss =
    (endMs = nowMs, wanted: { hash: string; shard?: number } = place) =>
    () => {
      const onMissing = kept.sought(wanted);
      nowMs = endMs;
      onMissing('n1');
    };

  beforeEach(() => {
    nowMs = 100;
    // The fastest clock passes this time in 1,000 ms.
    kept = new KeptBlobs(1_200, () => nowMs);
    kept.touched(place, 0);
  });

  test('the checker reports a young blob that is missing, also when it is sought by its hash alone', () => {
    expect(miss(990)).toThrow('though it is young');
    expect(miss(990, { hash })).toThrow('though it is young');
  });

  test('the checker accepts the loss of a blob that grows old during the search, and a miss in another shard', () => {
    expect(miss(100, { hash, shard: 1 })).not.toThrow();
    expect(miss(1_010)).not.toThrow();
  });

  test('the checker accepts a miss that began before the blob was written again', () => {
    nowMs = 2_000;
    const onMissing = kept.sought(place);
    kept.touched(place, 1_990);
    expect(() => onMissing('n1')).not.toThrow();
  });

  test('the checker reports an old blob that is missing until its reference is released', () => {
    kept.referred(hash);
    expect(miss(5_000)).toThrow('though something refers to it');
    kept.released(hash);
    expect(miss()).not.toThrow();
  });

  test('the checker accepts the loss of a blob whose reference came too late', () => {
    nowMs = 1_010;
    kept.referred(hash);
    expect(miss()).not.toThrow();
  });

  test('the checker reports other bytes than were written', () => {
    expect(() => kept.read('n1', place, Uint8Array.of(1, 0), Uint8Array.of(1, 2))).toThrow('other bytes');
    expect(() => kept.read('n1', place, Uint8Array.of(1, 2), Uint8Array.of(1, 2))).not.toThrow();
  });
});
