import { describe, expect, test } from 'vitest';
import { Ledger, ProposalTimes } from '../../../../sim/world/oracle/ledger.ts';
import {
  activated,
  created,
  joined,
  ledgerOf,
  placed,
  putEntry,
  putVoters,
  report,
  votersAre,
} from '../../invariants/planted.ts';

describe('ledger', () => {
  const none = (): undefined => undefined;

  describe('the ledger of decisions in the log', () => {
    test('a preempted agent stays on no node when restarted nodes replay the log', () => {
      const ledger = new Ledger();
      const preemption = report(3, 'agentPlaced', {
        agent: 'b',
        host: 'n1',
        epoch: 3,
        holders: ['n1'],
        gaveWay: ['a'],
      });
      const log = [created(1, 'a', 'b'), placed(2, 'a', 'n1', 2, ['n1']), preemption];
      for (const node of ['n1', 'n1', 'n2']) {
        ledger.started(node);
        for (const entry of log) ledger.reported(node, entry);
      }
      expect(ledger.othersOn('n1', 'b')).toEqual([]);
    });

    test('an agent waits only while it has no instance on a living host', () => {
      const instances = [{ node: 'n1', agent: 'a' }];
      const ledger = new Ledger(() => instances);
      const died = [report(4, 'memberDead', { node: 'n1', boot: 1 }), report(5, 'agentPending', { agent: 'a' })];
      for (const one of [joined(1, 'n1'), created(2, 'a'), placed(3, 'a', 'n1', 3, ['n1']), ...died])
        ledger.reported('n2', one);
      expect(ledger.waits('a')).toBe(true);
      ledger.reported('n2', joined(6, 'n1'));
      expect(ledger.waits('a')).toBe(false);
      instances.pop();
      expect(ledger.waits('a')).toBe(true);
    });

    test('the ledger knows members, agents, every placement, and which one was active last', () => {
      const ledger = ledgerOf(
        joined(1, 'n1'),
        joined(2, 'n2'),
        created(3, 'a', 'b'),
        placed(4, 'a', 'n1', 4, ['n1', 'n2']),
        activated(5, 'a', 4),
        report(6, 'memberDead', { node: 'n1', boot: 1 }),
        placed(7, 'a', 'n2', 7, ['n2']),
        report(8, 'memberLeft', { node: 'n2', boot: 1 }),
        report(9, 'agentDeleted', { agent: 'b' }),
        report(10, 'somethingElse'),
      );
      expect([...ledger.members]).toEqual([
        ['n1', { boot: 1, membership: 'dead', draining: false }],
        ['n2', { boot: 1, membership: 'left', draining: false }],
      ]);
      const old = { epoch: 4, host: 'n1', holders: ['n1', 'n2'], version: 1 };
      const now = { epoch: 7, host: 'n2', holders: ['n2'], version: 1 };
      const placements = { before: old, replicasBefore: old.holders, placement: now, active: old };
      expect([...ledger.agents]).toEqual([['a', { type: 'counter', version: 1, createdAt: 3, ...placements }]]);
      expect(ledger.placement('a', 4)).toEqual(old);
      expect(ledger.placement('a', 5)).toBeUndefined();
      expect(ledger.index).toBe(10);
    });

    test('the ledger takes each decision from the first node that applies it, with all its effects', () => {
      const ledger = ledgerOf(created(1, 'a', 'b'), placed(2, 'a', 'n1', 2, ['n1']), placed(2, 'b', 'n1', 2, ['n1']));
      for (const one of [placed(2, 'a', 'n9', 2, ['n9']), report(1, 'agentDeleted', { agent: 'b' })]) {
        ledger.reported('n2', one);
      }
      ledger.reported('n2', report(0, 'agentDeleted', { agent: 'a' }));
      expect([...ledger.agents.values()].map(({ placement }) => placement?.host)).toEqual(['n1', 'n1']);
      ledger.reported('n2', placed(3, 'a', 'n2', 3, ['n2']));
      expect([...ledger.agents.values()].map(({ placement }) => placement?.host)).toEqual(['n2', 'n1']);
    });

    test('the ledger learns late that an agent was active if the first node that knew lost its power', () => {
      const ledger = ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, ['n1']), report(5, 'somethingElse'));
      ledger.reported('n2', activated(3, 'a', 2));
      expect(ledger.agents.get('a')?.active?.epoch).toBe(2);
      for (const one of [report(6, 'agentDeleted', { agent: 'a' }), created(7, 'a'), activated(3, 'a', 2)]) {
        ledger.reported('n2', one);
      }
      expect(ledger.agents.get('a')?.active).toBeUndefined();
    });

    test('the ledger accepts a placement that is reported late if none came after it', () => {
      const ledger = ledgerOf(created(1, 'a'), report(9, 'memberDead', { node: 'n9', boot: 1 }));
      for (const epoch of [5, 3]) ledger.reported('n2', placed(epoch, 'a', `n${epoch}`, epoch, [`n${epoch}`]));
      expect(ledger.agents.get('a')?.placement?.host).toBe('n5');
    });

    test('a restarted node that applies the log from its beginning does not confuse the ledger', () => {
      const log = [created(1, 'a'), placed(2, 'a', 'n1', 2, ['n1']), placed(3, 'a', 'n2', 3, ['n2'])];
      const ledger = ledgerOf(...log, ...log);
      expect(ledger.index).toBe(3);
      expect(ledger.agents.get('a')?.placement?.host).toBe('n2');
    });

    test('an agent that was created anew counts as new', () => {
      const ledger = ledgerOf(created(1, 'a'), placed(2, 'a', 'n1', 2, ['n1']), activated(3, 'a', 2));
      ledger.reported('n1', report(4, 'agentDeleted', { agent: 'a' }));
      ledger.reported('n1', created(5, 'a'));
      expect(ledger.agents.get('a')).toEqual({
        type: 'counter',
        version: 1,
        createdAt: 5,
        before: undefined,
        placement: undefined,
        active: undefined,
      });
    });
  });

  describe('the voters that the ledger knows', () => {
    test('there are no voters before there is a cluster', () => {
      const ledger = new Ledger();
      expect(ledger.voters).toEqual([]);
      expect(ledger.configurations).toEqual([[]]);
    });

    test('the voters are those of the last committed configuration, and of later ones on any disk', () => {
      const ledger = ledgerOf(votersAre(5, 'n1', 'n2', 'n3'));
      ledger.durable('n1', [putVoters(4, 1, ['n1']), putEntry(6, 1), putVoters(7, 1, ['n1', 'n2', 'n3', 'n4'])]);
      ledger.durable('n2', [putVoters(7, 2, ['n2', 'n3'])]);
      expect(ledger.voters).toEqual(['n1', 'n2', 'n3']);
      expect(ledger.configurations).toEqual([
        ['n1', 'n2', 'n3'],
        ['n1', 'n2', 'n3', 'n4'],
        ['n2', 'n3'],
      ]);
      ledger.reported('n1', votersAre(7, 'n2', 'n3'));
      expect(ledger.configurations).toEqual([['n2', 'n3']]);
    });

    test('voters are not read from deleted or invalid records', () => {
      const ledger = ledgerOf(votersAre(5, 'n1'));
      ledger.durable('n1', [{ ...putVoters(7, 1, ['n2']), value: none() }]);
      ledger.durable('n1', [{ ...putVoters(7, 1, ['n2']), key: 'elsewhere' }]);
      expect(ledger.configurations).toEqual([['n1']]);
    });
  });
});

describe('proposal times', () => {
  test('an entry was proposed when it first came to a disk, and again when a later term replaces it', () => {
    let nowMs = 100;
    const times = new ProposalTimes(() => nowMs);
    const write = (node: string, atMs: number, term: number): void => {
      nowMs = atMs;
      times.durable(node, [putEntry(7, term)]);
    };
    write('n1', 100, 2);
    write('n2', 300, 2);
    expect(times.of(7)).toBe(100);
    write('n3', 400, 3);
    write('n1', 500, 3);
    expect(times.of(7)).toBe(400);
    expect(times.of(8)).toBe(500);
  });
});
