import { expect, test } from 'vitest';
import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import { HandedOver } from '../../../../sim/checkers/anytime/handed-over.ts';
import { Ledger } from '../../../../sim/oracle/ledger.ts';
import { activated, created, joined, placed, report } from '../planted.ts';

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
