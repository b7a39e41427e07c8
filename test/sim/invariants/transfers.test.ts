import { describe, expect, test } from 'vitest';
import type { Message } from '../../../node/kernel/wire/message.ts';
import { PacedTransfers } from '../../../sim/invariants/transfers.ts';

describe('anytime-paced-transfers', () => {
  function watched() {
    const checker = new PacedTransfers(() => 0, { eagerBytesMax: 10, windowBytesMin: 10, holderRetryMs: 500 });
    const send = (node: string, to: string, message: Message): void =>
      checker.did(node, { type: 'send', to, message, urgent: true, cluster: 'c' });
    send('n1', 'n2', { type: 'transfer', body: { id: 1, subject: '', bytes: 1_000 } });
    const pull = (offsets: number[], isDone = false): void =>
      send('n2', 'n1', { type: 'pull', body: { id: 1, claim: 1, offsets, fragmentBytes: 100, isDone } });
    return { checker, send, pull };
  }

  test('a large message that is sent at once is found', () => {
    const body = { request: 'r', ok: true, body: new Uint8Array(11) };
    expect(() => watched().send('n1', 'n2', { type: 'answer', body })).toThrow(/has not pulled/);
  });

  test('a pull beyond the window is found, and a fragment returns its credit', () => {
    const { checker, pull } = watched();
    pull([0, 100]);
    const body = { id: 1, claim: 1, offset: 0, data: new Uint8Array(100) };
    checker.happened('n2', { type: 'message', from: 'n1', cluster: 'c', message: { type: 'fragment', body } });
    pull([200]);
    expect(() => pull([300])).toThrow(/has pulled 300 bytes/);
  });

  test('a message that is assembled twice is found', () => {
    const { pull } = watched();
    pull([], true);
    expect(() => pull([], true)).toThrow(/twice/);
  });
});
