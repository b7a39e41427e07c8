import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { Transfers } from '../../../node/kernel/transfers/transfers.ts';
import { subjects } from '../../../node/kernel/wire/large-messages.ts';
import type { Message } from '../../../node/kernel/wire/message.ts';

const small = {
  eagerBytesMax: 10,
  fragmentBytes: 16,
  windowBytesMin: 64,
  parkedBytesMax: 8_000,
  assemblingBytesMax: 800,
};

/** A process with nothing but its transfers. */
class Peer {
  readonly context: Context;
  readonly out = new Outbox();
  readonly transfers: Transfers;
  readonly received: Message[] = [];

  constructor(start: string) {
    this.context = { start, nowMs: 0, out: this.out, settings: { ...defaultSettings, ...small } } as Context;
    this.transfers = this.out.transfers = new Transfers(this.context);
  }

  receive(from: string, { type, body }: Message): void {
    if (type === 'transfer') this.transfers.onTransfer(from, body);
    if (type === 'pull') this.transfers.onPull(from, body);
    const whole = type === 'fragment' ? this.transfers.onFragment(from, body) : undefined;
    if (whole !== undefined) this.received.push(whole.message);
  }

  take() {
    this.out.runCompletions();
    this.transfers.flush();
    return this.out.take().filter((effect) => effect.type === 'send');
  }

  pass(ms: number): void {
    this.context.nowMs += ms;
    this.transfers.tick();
  }
}

const answer = (request: string, bytes: number): Message => ({
  type: 'answer',
  body: { request, ok: true, body: Uint8Array.from({ length: bytes }, (_, at) => at) },
});

/** Delivers what the peers have sent, but nothing to those that are missing. Returns the number of messages. */
function exchange(peers: Record<string, Peer>): number {
  const sent = Object.entries(peers).flatMap(([from, peer]) => peer.take().map((send) => ({ from, ...send })));
  for (const { from, to, message } of sent) peers[to]?.receive(from, message);
  return sent.length;
}

const pair = () => ({ a: new Peer('a'), b: new Peer('b') });

test('a message that fits the window costs one more round trip, and its repetition nothing', () => {
  const { a, b } = pair();
  a.out.send('b', answer('r', 11));
  a.out.send('b', answer('r', 11));
  expect([exchange({ a, b }), exchange({ a, b }), exchange({ a, b })]).toEqual([1, 1, 2]);
  expect(b.received).toEqual([answer('r', 11)]);
});

test('a promise is announced behind the writes, and not while it is withheld', () => {
  const { a } = pair();
  const entries = [{ epoch: 1, sequence: 1, checksum: 0, writes: new Uint8Array(100) }];
  a.out.withhold();
  a.out.send('b', { type: 'sealed', body: { agent: 'x', epoch: 2, granted: true, sealedEpoch: 2, entries } });
  a.pass(1_000);
  expect(a.take()).toEqual([]);
  a.out.release();
  a.pass(1_000);
  expect(a.take().map(({ message, urgent }) => `${message.type} ${urgent}`)).toEqual([
    'transfer false',
    'transfer false',
  ]);
});

test('a dead sender and a large message delay no other transfer', () => {
  const { a, b } = pair();
  b.receive('dead', { type: 'transfer', body: { id: 1, subject: '', bytes: 200 } });
  b.take();
  a.out.send('b', answer('large', 300));
  a.out.send('b', answer('small', 20));
  while (exchange({ a, b }) > 0);
  expect(b.received).toEqual([answer('small', 20), answer('large', 300)]);
});

test('both ends see a transfer move while it waits for its turn', () => {
  const { a, b } = pair();
  b.receive('slow', { type: 'transfer', body: { id: 1, subject: '', bytes: 600 } });
  a.out.send('b', answer('r', 300));
  for (let ticks = 0; ticks < 50; ticks++) {
    for (const peer of [a, b]) peer.pass(100);
    exchange({ a, b });
  }
  expect(b.received).toEqual([]);
  for (const movedMs of [a.transfers.movedMs('b', subjects.call('r')), b.transfers.movedMs('a', subjects.call('r'))])
    expect(a.context.nowMs - movedMs).toBeLessThan(defaultSettings.holderRetryMs);
});

test('messages beyond the capacity of their sender are made when others have left', () => {
  const { a, b } = pair();
  let deferred = 0;
  const send = (request: string): void => {
    if (a.transfers.defer('b', subjects.call(request), 500, () => send(request))) deferred += 1;
    else a.out.send('b', answer(request, 500));
  };
  for (let at = 0; at < 30; at++) send(`r${at}`);
  while (exchange({ a, b }) > 0);
  expect(deferred).toBe(23);
  expect(b.received).toEqual(Array.from({ length: 30 }, (_, at) => answer(`r${at}`, 500)));
});

test('whatever is lost, doubled, late or restarted, a message arrives whole and at most once', async () => {
  const step = fc.record({ act: fc.nat(19), pick: fc.nat() });
  const sizes = fc.array(fc.integer({ min: 11, max: 120 }), { minLength: 1, maxLength: 4 });
  const property = fc.property(sizes, fc.array(step, { maxLength: 200, size: 'max' }), (sizes, steps) => {
    const peers: Record<string, Peer> = pair();
    const sent = sizes.map((bytes, at) => answer(`r${at}`, bytes));
    for (const message of sent) peers['a']?.out.send('b', message);
    const receivers = [peers['b'] as Peer];
    // Any message that was ever sent may arrive at any time.
    const wire: { from: string; to: string; message: Message }[] = [];
    for (const { act, pick } of steps) {
      for (const [from, peer] of Object.entries(peers)) wire.push(...peer.take().map((send) => ({ from, ...send })));
      const one = wire.at(-1 - (pick % Math.min(wire.length, act < 12 ? 3 : 1_000)));
      if (act < 17 && one !== undefined) peers[one.to]?.receive(one.from, one.message);
      else if (act < 19 || pick % 4 > 0) for (const peer of Object.values(peers)) peer.pass(100);
      else receivers.push((peers['b'] = new Peer(`b${receivers.length}`)));
    }
    for (let ticks = 0; ticks < 300; ticks++) {
      for (const peer of Object.values(peers)) peer.pass(100);
      exchange(peers);
    }
    const received = receivers.flatMap((peer) => peer.received);
    const indexes = received.map((message) => sent.findIndex((one) => JSON.stringify(one) === JSON.stringify(message)));
    expect(indexes).not.toContain(-1);
    expect(new Set(indexes).size).toBe(indexes.length);
    if (receivers.length === 1) expect(indexes).toHaveLength(sent.length);
    expect(Object.values(peers).every(({ transfers }) => transfers.isIdle)).toBe(true);
  });
  await fc.assert(property, { seed: 1, numRuns: 60 });
});
