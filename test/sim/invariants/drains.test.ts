import { describe, expect, test } from 'vitest';
import type { Effect } from '../../../node/kernel/interface/effect.ts';
import { type Drain, Drained, expectDrainDone, HandedOver, mayWait } from '../../../sim/invariants/drains.ts';
import { Ledger } from '../../../sim/world/oracle/ledger.ts';
import { Cluster } from '../cluster.ts';
import { activated, created, joined, ledgerOf, placed, report } from './planted.ts';

describe('anytime-drained', () => {
  /** Agent `a` has run on three nodes for long; `states`: the epochs on their disks. */
  function watching(states: Record<string, number>, older = '') {
    const ledger = new Ledger();
    let nowMs = 0;
    let index = 0;
    const checker = new Drained(ledger, {
      nowMs: () => nowMs,
      replicaOn: (node) => ({ epoch: states[node] ?? 0 }),
      isOlder: (node) => node === older,
      isLost: () => false,
    });
    const say = (kind: string, details: object): void => {
      const told = report(++index, kind, { agent: 'a', ...details });
      for (const each of [ledger, checker]) each.reported('n1', told);
    };
    say('agentsCreated', { agents: ['a'], type: 't' });
    say('agentPlaced', { epoch: 2, host: 'n1', holders: ['n1', 'n2', 'n3'] });
    say('agentActive', { epoch: 2 });
    nowMs = 5_000;
    return say;
  }

  test('a drained node may be switched off while a majority of the replicas has each state without it', () => {
    const say = watching({ n1: 2, n3: 2 });
    say('drainDone', { node: 'n2' });
    say('drainDone', { node: 'n4' });
  });

  test('a drained node is a violation if another replica has nothing of the epoch, or is drained as well', () => {
    const tooFew = /n2 may be switched off, and the state of a is on 1 of 3 holders without it/;
    expect(() => watching({ n1: 2, n2: 2, n3: 1 })('drainDone', { node: 'n2' })).toThrow(tooFew);
    const say = watching({ n1: 2, n2: 2, n3: 2 });
    say('drainDone', { node: 'n3' });
    expect(() => say('drainDone', { node: 'n2' })).toThrow(tooFew);
  });

  test('a node whose drain was undone counts as available again', () => {
    const say = watching({ n1: 2, n2: 2, n3: 2 });
    say('drainDone', { node: 'n3' });
    say('drainUndone', { node: 'n3' });
    say('drainDone', { node: 'n2' });
  });

  test('a drain that an operator asked for lasts when the node starts again, unless the node was forgotten', () => {
    const drained = () => {
      const say = watching({});
      say('drainBegun', { node: 'n2', stopping: false });
      return say;
    };
    drained()('memberJoined', { node: 'n2', draining: true });
    expect(() => drained()('memberJoined', { node: 'n2', draining: false })).toThrow(
      'n2 started again, and its drain is forgotten',
    );
    const later = drained();
    later('membersForgotten', { nodes: ['n2'] });
    later('memberJoined', { node: 'n2', draining: false });
  });

  test('the drain of a node that stops ends when it starts again', () => {
    const say = watching({});
    say('drainBegun', { node: 'n2', stopping: true });
    say('memberJoined', { node: 'n2', draining: false });
    say('drainBegun', { node: 'n2', stopping: true });
    expect(() => say('memberJoined', { node: 'n2', draining: true })).toThrow('a drain that no operator has asked for');
  });

  test('an operator may drain a node that stops already, and that drain lasts', () => {
    const say = watching({});
    say('drainBegun', { node: 'n2', stopping: true });
    say('drainBegun', { node: 'n2', stopping: true });
    expect(() => say('memberJoined', { node: 'n2', draining: true })).not.toThrow();
  });

  test('a replica whose disk was replaced by an older copy excuses the leader, which cannot know yet', () => {
    watching({ n1: 2, n2: 2, n3: 1 }, 'n3')('drainDone', { node: 'n2' });
  });
});

describe('anytime-handed-over', () => {
  /** Three members; n1 runs the agent a, is connected to the others, and is asked to stop. */
  function stopping() {
    const ledger = new Ledger();
    let nowMs = 0;
    const checker = new HandedOver(ledger, () => nowMs, 7_500);
    let index = 0;
    const say = (make: (index: number) => ReturnType<typeof report>, by = 'n1'): void => {
      const one = make(++index);
      ledger.reported(by, one);
      checker.reported(by, one);
    };
    const did = (effect: object): void => checker.did('n1', { agent: 'a', epoch: 5, ...effect } as Effect);
    const happened = (event: object): void => checker.happened('n1', event as Parameters<HandedOver['happened']>[1]);
    checker.started('n1');
    for (const node of ['n1', 'n2', 'n3']) say((at) => joined(at, node));
    say((at) => created(at, 'a'));
    say((at) => placed(at, 'a', 'n1', 5, ['n1', 'n2', 'n3']));
    did({ type: 'startAgent' });
    say((at) => activated(at, 'a', 5));
    for (const node of ['n2', 'n3']) happened({ type: 'connected', node });
    const pass = (ms: number): void => void (nowMs += ms);
    happened({ type: 'stop' });
    return {
      say,
      did,
      happened,
      pass,
      restart: () => checker.started('n1'),
      decide: () => checker.queued('n1', { type: 'exit', code: 0, reason: 'asked to stop' }),
      drain: (node: string) => say((at) => report(at, 'drainBegun', { node })),
      exit: (code = 0) => did({ type: 'exit', code, reason: 'asked to stop' }),
    };
  }

  const what = 'n1 was asked to stop and ended with a, though n3 goes on';

  test('a node that ends with its agent, because only some of the others stop as well, is a violation', () => {
    const { drain, exit } = stopping();
    drain('n1');
    drain('n2');
    expect(() => exit()).toThrow(what);
  });

  test('a node may end when its agent runs elsewhere and the leader let it go', () => {
    const { say, did, exit } = stopping();
    say((at) => placed(at, 'a', 'n2', 6, ['n2', 'n3']));
    did({ type: 'stopAgent' });
    expect(() => exit()).toThrow('n1 was asked to stop and ended before the leader let it go, though n2 goes on');
    say((at) => report(at, 'memberLeft', { node: 'n1', boot: 1 }));
    exit();
  });

  test('a node may end with its agent when others come back only after it decided to end', () => {
    const { happened, decide, pass, exit } = stopping();
    for (const node of ['n2', 'n3']) happened({ type: 'disconnected', node });
    decide();
    happened({ type: 'connected', node: 'n2' });
    pass(6_000);
    exit();
  });

  test('a node that ends with its agent, though another came back just before the decision, is a violation', () => {
    const { happened, decide, exit } = stopping();
    for (const node of ['n2', 'n3']) happened({ type: 'disconnected', node });
    happened({ type: 'connected', node: 'n2' });
    decide();
    expect(() => exit()).toThrow('though n2 goes on');
  });

  test('a decision to end does not excuse the next start of the node', () => {
    const { say, happened, decide, restart, exit } = stopping();
    decide();
    restart();
    happened({ type: 'connected', node: 'n2' });
    happened({ type: 'stop' });
    say((at) => created(at, 'b'));
    expect(() => exit()).toThrow('though n2 goes on');
  });

  test('a node may end with its agent when nobody is left to take it', () => {
    const all = stopping();
    for (const node of ['n2', 'n3']) all.drain(node);
    all.exit();
    const alone = stopping();
    for (const node of ['n2', 'n3']) alone.happened({ type: 'disconnected', node });
    alone.exit();
  });

  test('a node may end with its agent when it has not applied that the others came back', () => {
    const { say, exit } = stopping();
    for (const node of ['n2', 'n3']) say((at) => joined(at, node), 'n3');
    exit();
  });

  test('a node may end with its agent when its time is over, when it is asked again, or because of an error', () => {
    const late = stopping();
    late.pass(7_500);
    late.exit();
    const twice = stopping();
    twice.happened({ type: 'stop' });
    twice.exit();
    stopping().exit(74);
  });
});

describe('eventually-drained', () => {
  const nodes = ['n1', 'n2', 'n3'];

  /** Three voters, of which n1 is drained and has a replica of the agent `a` on n2. */
  function mayWaitAfter(later: ReturnType<typeof report>[], changes: Partial<Drain> = {}): boolean {
    const ledger = ledgerOf(
      ...nodes.map((node, at) => joined(at + 1, node)),
      report(4, 'votersChanged', { voters: nodes }),
      created(5, 'a'),
      placed(6, 'a', 'n2', 6, nodes),
      report(7, 'drainBegun', { node: 'n1' }),
      ...later,
    );
    return mayWait({ ledger, node: 'n1', nonVoters: undefined, isLost: () => false, ...changes });
  }

  test('a drain must end if the others are a majority and the agents run on them', () => {
    expect(mayWaitAfter([])).toBe(false);
    expect(mayWaitAfter([placed(8, 'a', 'n2', 8, ['n2']), report(9, 'agentPending', { agent: 'a' })])).toBe(false);
  });

  test('a drain may wait for a majority without the node', () => {
    expect(mayWaitAfter([report(8, 'drainBegun', { node: 'n3' })])).toBe(true);
    expect(mayWaitAfter([], { nonVoters: new Set(['n3']) })).toBe(true);
  });

  test('a drain may wait for an agent that stays on the node, waits for another one, or has lost its state', () => {
    expect(mayWaitAfter([placed(8, 'a', 'n1', 8, nodes)])).toBe(true);
    expect(mayWaitAfter([report(8, 'agentPending', { agent: 'a' })])).toBe(true);
    expect(mayWaitAfter([], { isLost: () => true })).toBe(true);
  });

  test('a drain that is never shown as done is a violation', () => {
    const cluster = new Cluster('drain done', { nodes: 3 }, { agents: 1, clients: 0 }).begin();
    const { world, simulation, leader } = cluster;
    const node = world.nodes.find((one) => simulation.ledger.othersOn(one, '').length === 0) ?? '';
    const drain = { ledger: simulation.ledger, node, nonVoters: undefined, isLost: () => false };
    expect(() => expectDrainDone(world, drain, 2_000, () => {})).toThrow(/within 2000 ms: the drain of n. is done/);
    cluster.ask(leader, { type: 'drain', node });
    expect(() => expectDrainDone(world, drain, 10_000, () => {})).not.toThrow();
  });
});
