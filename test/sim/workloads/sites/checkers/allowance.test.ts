import { describe, expect, test } from 'vitest';
import { encodeFrame } from '../../../../../node/features/sites/link/frames.ts';
import type { Order } from '../../../../../node/features/sites/model.ts';
import { type Allowance, allowanceDefault } from '../../../../../node/features/sites/model.ts';
import type { Effect } from '../../../../../node/kernel/interface/effect.ts';
import type { Operation } from '../../../../../node/kernel/interface/operation.ts';
import { AsAllowed } from '../../../../../sim/workloads/sites/checkers/allowance.ts';
import { onEntry } from '../../../../../sim/workloads/sites/checkers/sites-checker.ts';
import { report } from '../../../invariants/planted.ts';

describe('sites checker', () => {
  test('the report of each log entry is passed on once, also when it comes late', () => {
    const seen: number[] = [];
    const { reported } = onEntry(({ index }) => seen.push(index));
    for (const index of [5, 5, 0, 4, 5, 6]) reported('h1', report(index, 'siteEvent'));
    expect(seen).toEqual([5, 4, 6]);
  });
});

describe('anytime-as-allowed', () => {
  const initial = { ...allowanceDefault, code: true, agentsMax: 3, movesIn: true, movesOut: true };

  function watched() {
    const checker = new AsAllowed(initial);
    const [home, site] = [checker.at('home'), checker.at('eu-1')];
    let index = 0;
    const allow = (changes: Partial<Allowance>): void =>
      site.reported?.('a1', report(++index, 'homeAllowanceSet', { allow: { ...initial, ...changes } }));
    const apply = (order: object, refusal?: string): void => {
      const intents = [{ id: `i${++index}`, number: index, order: order as Order }];
      const bytes = encodeFrame({ type: 'receipt', receipt: { settled: 0, eventsSettled: 0, intents } });
      site.happened?.('a1', { type: 'linkFrame', link: 'l', bytes });
      const entry = report(index, refusal ? 'intentRefused' : 'groupSet', { intentId: `i${index}` });
      site.reported?.('a1', { ...entry, text: refusal ?? '' });
    };
    return { home, site, allow, apply };
  }

  describe('anytime-as-allowed', () => {
    test('a deleted group explains a refusal only until its last agent is deleted', () => {
      const { site, allow, apply } = watched();
      const refuse = () => apply({ kind: 'deploy', group: 'blue', replicas: 0 }, 'more than 1 groups (--agents)');
      allow({ agentsMax: 1 });
      apply({ kind: 'deploy', group: 'red', replicas: 1 });
      site.reported?.('a1', report(100, 'agentsCreated', { agents: ['red-1'] }));
      apply({ kind: 'delete', name: 'red' });
      expect(refuse).not.toThrow();
      site.reported?.('a1', report(101, 'agentDeleted', { agent: 'red-1' }));
      expect(refuse).toThrow('refuses what the owner allows');
    });

    test.each([
      [{ code: false }, { kind: 'upgrade' }, 'allows no code'],
      [{}, { kind: 'deploy', group: 'blue', replicas: 2 }, 'that makes 4 agents, and the owner allows 3'],
      [{ types: [] }, { kind: 'deploy', agentType: 'trading' }, 'does not offer the type trading'],
      [{ movesIn: false }, { kind: 'moveArrive', agent: { name: 'r' }, code: {} }, 'lets no agent move in'],
      [{ types: [], code: false }, { kind: 'moveArrive', code: { type: 'trading', source: 's' } }, 'allows no code'],
      [{ movesOut: false }, { kind: 'moveSeal' }, 'lets no agent move out'],
      [{}, { kind: 'delete', name: 'counter' }, "counter is the owner's"],
      [{}, { kind: 'deploy', group: 'blue', replicas: 1, interpreter: 'node' }, 'does not allow the runtime process'],
      [{ runtimes: [] }, { kind: 'scale', group: 'red', replicas: 3 }, 'does not allow the runtime worker'],
      [
        { resources: { cpu: 250 } },
        { kind: 'scale', group: 'red', replicas: 3 },
        '300 of cpu, and the owner allows 250',
      ],
      [
        { runtimes: ['container' as const], resources: { cpu: 2_000 } },
        { kind: 'deploy', group: 'blue', replicas: 1, container: { cpus: 1, memoryMb: 64 } },
        '64 of memory, and the owner allows 0',
      ],
    ])('under %j the order %j is found', (changes, order, what) => {
      const { allow, apply } = watched();
      apply({ kind: 'deploy', group: 'red', replicas: 2, constraints: { resources: { cpu: 100 } } });
      allow(changes);
      expect(() => apply(order)).toThrow(what);
    });

    test('a refusal of a runtime is found only if the owner allows that runtime', () => {
      const { apply } = watched();
      const order = { kind: 'deploy', group: 'red', replicas: 1 };
      apply({ ...order, remote: true }, 'allow --runtimes');
      expect(() => apply(order, 'allow --runtimes')).toThrow('refuses what the owner allows');
    });

    test.each([
      ['--agents', { agentsMax: 2 }, { kind: 'scale', group: 'red', replicas: 3 }],
      ['--agents', { agentsMax: 1 }, { kind: 'upgrade' }],
      ['--agents', { agentsMax: 2 }, { kind: 'deploy', group: 'blue', replicas: 0 }],
      ['--code', { code: false }, { kind: 'upgrade' }],
      ['--moves-in', { movesIn: false }, { kind: 'moveArrive', agent: { name: 'r' }, code: {} }],
      ['--moves-out', { movesOut: false }, { kind: 'moveSeal' }],
    ])('a refusal that names %s needs %j for the order %j', (option, changes, order) => {
      const { allow, apply } = watched();
      apply({ kind: 'deploy', group: 'red', replicas: 2 });
      apply({ kind: 'deploy', group: 'empty', replicas: 0 });
      expect(() => apply(order, `allow ${option}`)).toThrow('refuses what the owner allows');
      allow(changes);
      apply(order, `allow ${option}`);
    });

    test.each(['state', 'history', 'output', 'mailbox'] as const)('a refused read of the %s is found', (type) => {
      const { home, allow } = watched();
      const read: Operation = { type, agent: 'eu-1:a', ttlMs: 1 };
      allow({ stateReads: false });
      home.asked?.('h1', 'q', read);
      expect(() => home.answered?.('h1', 'q', read, { ok: true } as never)).toThrow('had refused stateReads');
    });

    test("an offered built-in type needs no leave for code, and must not run home's code", () => {
      const { site, allow, apply } = watched();
      allow({ code: false });
      apply({ kind: 'deploy', group: 'stock', replicas: 1, agentType: 'trading', source: 'of home', isFallback: true });
      const start = (source: string) => () =>
        site.did?.('a1', { type: 'startAgent', agent: 'stock-1', agentType: 'trading', source } as Effect);
      expect(start('built into a2')).not.toThrow();
      expect(start('of home')).toThrow("not with the site's code");
    });

    test('a task of home may run if it was sent before the refusal, and not if it was sent after it', () => {
      const { home, site, allow } = watched();
      home.asked?.('h1', 'q1', { type: 'task', agent: 'a', task: 'early' } as Operation);
      allow({ tasks: false });
      home.asked?.('h1', 'q2', { type: 'task', agent: 'eu-1:a', task: 'late' } as Operation);
      expect(() => site.began?.('a1', 'a', 'early')).not.toThrow();
      expect(() => site.began?.('a1', 'a', 'late')).toThrow('after the owner had refused tasks');
    });

    test('a task that home sends after the site has parted is found', () => {
      const { home, site } = watched();
      site.reported?.('a1', report(1, 'homeLeft'));
      home.asked?.('h1', 'q1', { type: 'task', agent: 'a', task: 't' } as Operation);
      expect(() => site.began?.('a1', 'a', 't')).toThrow('after the owner had refused tasks');
    });

    test('a refusal and its end count from the moment in which a node applies them', () => {
      const { home, site } = watched();
      const apply = (index: number, tasks: boolean): void =>
        site.queued?.('a1', {
          type: 'report',
          report: report(index, 'homeAllowanceSet', { allow: { ...initial, tasks } }),
        });
      apply(1, false);
      home.asked?.('h1', 'q1', { type: 'task', agent: 'a', task: 't' } as Operation);
      expect(() => site.began?.('a1', 'a', 't')).toThrow('after the owner had refused tasks');
      apply(2, true);
      expect(() => site.began?.('a1', 'a', 't')).not.toThrow();
    });

    test("a read of the owner's agent is found", () => {
      const { home } = watched();
      const read: Operation = { type: 'state', agent: 'eu-1:counter', ttlMs: 1 };
      home.asked?.('h1', 'q', read);
      expect(() => home.answered?.('h1', 'q', read, { ok: true } as never)).toThrow("that agent is the owner's");
    });
  });
});
