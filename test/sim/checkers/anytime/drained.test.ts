import { expect, test } from 'vitest';
import type { Write } from '../../../../node/kernel/interface/effect.ts';
import { Drained } from '../../../../sim/checkers/anytime/drained.ts';
import { Ledger } from '../../../../sim/oracle/ledger.ts';
import { putHolder, report } from '../planted.ts';

/** Agent `a` has run on three nodes for long; `states`: the epochs on their disks. */
function watching(states: Record<string, number>, older = '') {
  const ledger = new Ledger();
  let nowMs = 0;
  let index = 0;
  const read = (node: string): Write['value'] => putHolder('a', 2, states[node] ?? 0, 1).value;
  const checker = new Drained(ledger, {
    nowMs: () => nowMs,
    read,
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

test('a drained node may be switched off while a majority of the holders has each state without it', () => {
  const say = watching({ n1: 2, n3: 2 });
  say('drainDone', { node: 'n2' });
  say('drainDone', { node: 'n4' });
});

test('a drained node is a violation if another holder has nothing of the epoch, or is drained as well', () => {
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

test('a holder whose disk was replaced by an older copy excuses the leader, which cannot know yet', () => {
  watching({ n1: 2, n2: 2, n3: 1 }, 'n3')('drainDone', { node: 'n2' });
});
