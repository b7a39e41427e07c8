import { describe, expect, test } from 'vitest';
import { applyOnce } from '../../../node/kernel/state/apply-once.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Command, Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { Stage } from '../../kernel/agent-tasks-stage.ts';

describe('a task with the id of another one', () => {
  const hashes = (stage: Stage) => stage.answers.map(({ task, contentHash }) => [task, contentHash]);

  test('the answer has the hash of the content that was done, on any host', () => {
    const first = new Stage();
    first.submit('t', { contentHash: 7 });
    first.done();
    const next = new Stage(first.kept);
    next.submit('t', { contentHash: 8, origin: 'n2' });
    next.settle();
    expect([...hashes(first), ...hashes(next)]).toEqual([
      ['t', 7],
      ['t', 7],
    ]);
    expect(next.begun).toEqual([]);
  });

  test('the second task waits for the outcome of the first, and does not extend its time', () => {
    const stage = new Stage();
    stage.submit('running');
    stage.submit('t', { contentHash: 7, deadlineMs: 100 });
    stage.submit('t', { contentHash: 8, deadlineMs: 9_000 });
    stage.context.nowMs = 5_000;
    stage.tasks.tick();
    stage.submit('t', { contentHash: 8, deadlineMs: 9_000 });
    stage.done();
    stage.done();
    expect(hashes(stage)).toEqual([
      ['running', undefined],
      ['t', 8],
    ]);
  });

  test('a dead-lettered task is told apart from the second one, also after a retry', () => {
    const stage = new Stage();
    stage.submit('t', { contentHash: 7 });
    for (let failure = 0; failure < 3; failure++) stage.fail();
    stage.submit('t', { retry: 'wish' });
    stage.settle();
    stage.done();
    expect(hashes(stage)).toEqual([
      ['t', 7],
      ['t', 7],
    ]);
  });
});

describe('a request with the key of another one', () => {
  const code = { agentType: 't', source: 's', base: 'a', count: 1, holders: 1, strategy: 'least_loaded' };

  class Log {
    readonly state = new ClusterState();

    apply(draft: Draft) {
      this.state.index += 1;
      return applyOnce(this.state, { ...draft, atMs: 0 } as Command, this.state.index).result;
    }

    deploy(contentHash: number | undefined, request = 'r') {
      return this.apply({ kind: 'agentsCreate', ...code, request, name: undefined, capabilities: [], contentHash });
    }
  }

  test('a different request is refused, the same one gets its answer again, and one without a hash counts by its key', () => {
    const log = new Log();
    expect(log.deploy(7)).toMatchObject({ ok: true, agents: ['a-1'] });
    // The snapshot contains everything about it.
    loadState(log.state, encodeState(log.state));
    expect(log.deploy(8)).toMatchObject({ ok: false, error: { code: 'idReused', details: { id: 'r' } } });
    expect(log.deploy(7)).toMatchObject({ ok: true, agents: ['a-1'] });
    expect(log.deploy(undefined)).toMatchObject({ ok: true, agents: ['a-1'] });
    const upgrade = { kind: 'rolloutBegin' as const, type: 't', source: 'other', maxFailures: 1, settleMs: 1 };
    expect(log.apply({ ...upgrade, request: 'r', contentHash: 9 })).toMatchObject({ error: { code: 'idReused' } });
    expect(log.state.agents.size).toBe(1);
  });

  test('a request is answered again if an earlier release stored the first', () => {
    const log = new Log();
    log.deploy(undefined);
    expect(log.deploy(8)).toMatchObject({ ok: true, agents: ['a-1'] });
  });
});
