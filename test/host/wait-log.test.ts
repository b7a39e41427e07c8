import { expect, test } from 'vitest';
import { WaitLog } from '../../node/host/log-lines.ts';
import { attemptText } from '../../node/host/network/join-attempt.ts';

test('a node logs every 10 s what it waits for and where its join addresses lead, until it is ready', () => {
  const lines: string[] = [];
  const log = new WaitLog((text) => lines.push(text));
  const address = '/dns/all.test/tcp/7000';
  const places = new Map([
    ['/ip4/10.0.0.1/tcp/7000', 'self' as const],
    ['/ip6/fd00::2/tcp/7000', 'reached' as const],
  ]);
  log.onJoinAttempt(address, attemptText({ address, places }));
  for (let second = 0; second <= 55; second++)
    log.look(second * 1_000, second < 25 ? 'a founder' : second < 40 ? undefined : 'a leader');
  const tried =
    'Join addresses: all.test:7000 leads to 2 addresses (10.0.0.1:7000 is this node; [fd00::2]:7000 answers)';
  expect(lines).toEqual([
    `this node has waited 10 s for a founder. ${tried}`,
    `this node has waited 20 s for a founder. ${tried}`,
    'this node has waited 10 s for a leader',
  ]);
});
