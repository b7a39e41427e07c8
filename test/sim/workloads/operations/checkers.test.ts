import { describe, expect, test } from 'vitest';
import { entryKinds } from '../../../../consensus/entry.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { writeEntry } from '../../../../node/kernel/log/records.ts';
import type { Message } from '../../../../node/kernel/wire/message.ts';
import { AsApplied, DrainedOnce } from '../../../../sim/workloads/operations/checkers.ts';
import { bytes, report } from '../../invariants/planted.ts';

describe('anytime-as-applied', () => {
  const moves = ['a', 'b'].map((agent) => ({ agent, to: 'n2' }));

  /** The log of three nodes, in which the agents `a` and `b` are active on n1. */
  class Log {
    nowMs = 0;
    index = 0;
    readonly checker: AsApplied;
    readonly #epochs = new Map<string, number>();

    constructor(movesMax?: number) {
      this.checker = new AsApplied(() => this.nowMs, movesMax);
      this.event('leaderElected', { leader: 'n1', term: 2 });
      for (const node of ['n1', 'n2', 'n3']) this.event('memberJoined', { node, boot: 1 });
      this.event('agentsCreated', { agents: ['a', 'b'] });
      for (const agent of ['a', 'b']) this.place(agent, 'n1');
    }

    /** Adds an entry with a report, which two nodes apply. */
    event(kind: string, details: Record<string, unknown> = {}, command: object = {}): void {
      this.write(++this.index, command);
      for (const node of ['n1', 'n2'])
        this.checker.queued(node, { type: 'report', report: report(this.index, kind, details) });
    }

    write(index: number, command: object, term = 2): void {
      const data = bytes(JSON.stringify({ ...command, atMs: 1 }));
      this.checker.durable('n1', [writeEntry({ index, term, kind: entryKinds.command, data })]);
    }

    place(agent: string, host: string, more: object = {}): void {
      const epoch = this.index + 1;
      this.#epochs.set(agent, epoch);
      this.event('agentPlaced', { agent, host, epoch, holders: [host], ...more });
      this.event('agentActive', { agent, epoch });
    }

    /** Applies a plan that moves both agents to n2. */
    apply(more: object = {}): this {
      this.event('planApplied', {}, { kind: 'planApply', version: this.index, moves, ...more });
      return this;
    }

    drain(): this {
      this.event(
        'drainBegun',
        { node: 'n1' },
        { kind: 'drainBegin', node: 'n1', plan: { version: this.index, moves } },
      );
      return this;
    }

    move(agent: string, target: string, more: object = {}) {
      return { kind: 'migrationBegin', agent, target, after: this.#epochs.get(agent), reason: 'why', ...more };
    }

    begin(agent: string, target: string, more: object = {}): void {
      this.event('migrationBegun', { agent, host: 'n1', target }, this.move(agent, target, more));
    }

    /** Adds a move that the log refuses, and a later entry. */
    refuse(agent: string, target: string, more: object = {}): void {
      this.write(++this.index, this.move(agent, target, more));
      this.event('kvChanged');
    }

    finishAfter(ms: number): void {
      this.nowMs += ms;
      this.checker.finish();
    }
  }

  describe('the moves of an applied plan', () => {
    test('a move to another node in place of a planned one is a violation, also if the log refuses it', () => {
      const what = 'replaces the move of a to n2 of plan 10 by a move to n3: why';
      expect(() => new Log().apply().begin('a', 'n3')).toThrow(what);
      expect(() => new Log().drain().begin('a', 'n3')).toThrow(what);
      expect(() => new Log().apply().refuse('a', 'n3')).toThrow(what);
    });

    test('an upgrade in place of a planned move is a violation', () => {
      expect(() => new Log().apply().begin('a', 'n1', { version: 2 })).toThrow('of plan 10 by an upgrade');
    });

    test.each<[string, (log: Log) => void]>([
      ['has begun', (log) => log.begin('a', 'n2')],
      ['was refused', (log) => log.refuse('a', 'n2')],
      ['was omitted by the leader', (log) => log.refuse('a', 'n1')],
      ['was replaced by an operator', (log) => log.begin('a', 'n3', { by: {} })],
      ['is not in a later plan', (log) => log.apply({ moves: [] })],
      ['has a dead target', (log) => log.event('memberDead', { node: 'n2' })],
      ['has a drained target', (log) => log.event('drainBegun', { node: 'n2' })],
      ['belongs to a drain that is undone', (log) => log.event('drainUndone', { node: 'n1' })],
      ['is for an agent that has left its host', (log) => log.place('a', 'n3')],
      ['is for a deleted agent', (log) => log.event('agentDeleted', { agent: 'a' })],
    ])('a move that %s binds the leader no more', (_what, end) => {
      const log = new Log().drain();
      end(log);
      expect(() => log.begin('a', 'n3')).not.toThrow();
    });

    test.each<[string, (log: Log) => void]>([
      ['a new epoch on the same host', (log) => log.place('a', 'n1')],
      ['a try that another decision has overtaken', (log) => log.refuse('a', 'n2', { after: 1 })],
      ['a try of a deposed leader', (log) => log.write(++log.index, log.move('a', 'n2'), 1)],
    ])('a move outlasts %s', (_what, happen) => {
      const log = new Log().apply();
      happen(log);
      expect(() => log.begin('a', 'n3')).toThrow('replaces the move of a');
    });

    test('more moves at a time than the limit are a violation, unless one waits for a task or has ended', () => {
      const second = (between: (log: Log) => void) => () => {
        const log = new Log(1).apply();
        log.begin('a', 'n2');
        between(log);
        log.begin('b', 'n2');
      };
      const waits = { type: 'holdersReport', body: { agents: [{ agent: 'a', movesAfter: 't' }] } } as Message;
      expect(second(() => {})).toThrow('makes 2 planned moves at a time, of at most 1');
      expect(second((log) => log.checker.sent('n1', 'c', waits))).not.toThrow();
      expect(second((log) => log.event('migrationFailed', { agent: 'a' }))).not.toThrow();
    });

    test('a move that has not begun in the end is a violation, once it has had its turn for 5 s', () => {
      const log = new Log(1).apply();
      log.begin('a', 'n2');
      log.finishAfter(60_000);
      log.place('a', 'n2', { migration: 11 });
      log.finishAfter(5_000);
      expect(() => log.finishAfter(1)).toThrow('the move of b to n2 of plan 10 has not begun in 5001 ms');
      // The log's last entry has no report if it is refused.
      log.write(++log.index, log.move('b', 'n2'));
      log.finishAfter(0);
    });

    test('a move may wait after a failed one, and for an agent that is not active', () => {
      const log = new Log().apply();
      log.event('migrationFailed', { agent: 'a' });
      log.event('agentPlaced', { agent: 'b', host: 'n1', epoch: log.index + 1 });
      expect(() => log.finishAfter(60_000)).not.toThrow();
    });
  });

  describe('the acceptance of a plan', () => {
    test('a plan from before a change of the nodes is a violation, and one from before other entries is none', () => {
      const log = new Log();
      log.event('kvChanged');
      log.apply({ version: 9 });
      log.event('memberDead', { node: 'n3' });
      expect(() => log.apply({ version: 11 })).toThrow('entry 13 takes a plan of index 11, after memberDead at 12');
    });

    test('a repeated request is not judged as a new plan', () => {
      const log = new Log().apply({ request: 'r' });
      expect(() => log.apply({ request: 'r', version: 9 })).not.toThrow();
    });

    test('the confirmation of a plan that the log lacks is a violation', () => {
      const { checker } = new Log().apply();
      const confirm = (more: object) => () => {
        const operation = { type: 'applyPlan', version: 9, moves, ...more } as Operation;
        checker.answered('n3', 'r', operation, { ok: true } as Outcome);
      };
      expect(confirm({})).not.toThrow();
      for (const other of [{ version: 8 }, { drain: 'n1' }, { moves: moves.slice(1) }])
        expect(confirm(other)).toThrow('which the log lacks');
    });
  });
});

describe('anytime-drained-once', () => {
  test('a second drain for one request id is a violation, as long as the log remembers the id', () => {
    const checker = new DrainedOnce((index) => index);
    const drain = (index: number, request?: string): void => {
      const data = bytes(JSON.stringify({ kind: 'drainBegin', plan: { request }, atMs: 1 }));
      checker.durable('n1', [writeEntry({ index, term: 1, kind: entryKinds.command, data })]);
      for (const node of ['n1', 'n2']) checker.queued(node, { type: 'report', report: report(index, 'drainBegun') });
    };
    for (const [at, request] of ['a', 'b', undefined, undefined].entries()) drain(at + 1, request);
    expect(() => drain(5, 'a')).toThrow('entry 5 begins the drain of request a again, after entry 1');
    drain(2_000, 'b');
  });
});
