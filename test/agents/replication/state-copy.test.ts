import { describe, expect, test } from 'vitest';
import { decodeManifest, encodeManifest, StateBytes } from '../../../node/agents/replication/state-bytes.ts';
import { FetchWindow, piecesFor, StateCopy } from '../../../node/agents/replication/state-copy.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { MessageOf } from '../../../node/kernel/wire/message.ts';

/** The number of parts of 10 bytes that fit into it. */
function roomIn(window: FetchWindow): number {
  let parts = 0;
  while (window.take(10)) parts += 1;
  window.give(10 * parts);
  return parts;
}

test('more of a state is in flight from a distant node, and not from a busy one', () => {
  const window = new FetchWindow(100);
  expect(roomIn(window)).toBe(10);
  for (let answer = 0; answer < 40; answer++) window.answered(answer % 8 === 0 ? 3 : 90);
  expect(roomIn(window)).toBe(10);
  for (let answer = 0; answer < 16; answer++) window.answered(45);
  expect(roomIn(window)).toBe(20);
  window.answered(3);
  expect(roomIn(window)).toBe(10);
});

test('a small state does not wait for a large one', () => {
  const { statePartBytes, stateFetchBytesMax, stateChunkBytes } = defaultSettings;
  const context = { nowMs: 0, settings: defaultSettings, out: new Outbox(0) } as Context;
  const window = new FetchWindow(stateFetchBytesMax);
  const copyOf = (agent: string, length: number) => {
    const state = StateBytes.of(
      Uint8Array.from({ length }, (_, at) => at >>> 8),
      statePartBytes,
    );
    const { checksum } = state;
    const manifest = decodeManifest(encodeManifest(state), checksum) ?? [];
    const version = { agent, epoch: 1, sequence: 1, checksum };
    return { state, copy: new StateCopy({ context, window, version, manifest, known: [], sources: ['n2'] }) };
  };
  const copies = new Map([
    ['large', copyOf('large', 4 * 1024 * 1024)],
    ['small', copyOf('small', 300 * 1024)],
  ]);
  for (const { copy } of copies.values()) copy.pump();
  const ended: string[] = [];
  for (let answers = 0; ended.length < 2 && answers < 100; answers++) {
    for (const effect of context.out.take()) {
      if (effect.type !== 'send' || effect.message.type !== 'stateFetch') continue;
      const asked = effect.message.body as MessageOf<'stateFetch'>;
      const { copy, state } = copies.get(asked.agent) as ReturnType<typeof copyOf>;
      copy.onStored(copy.take('n2', piecesFor(asked, state, stateChunkBytes)));
      if (copy.isComplete && !ended.includes(asked.agent)) ended.push(`${asked.agent} after ${answers}`);
      copy.pump();
    }
  }
  expect(ended[0]).toMatch(/^small after [1-9]$/);
  expect(ended[1]).toMatch(/^large/);
  expect(window.bytes).toBe(0);
});

describe('copies whose source does not answer in time', () => {
  const { statePartBytes, stateFetchBytesMax, stateChunkBytes, holderRetryMs } = defaultSettings;
  const state = StateBytes.of(
    Uint8Array.from({ length: 1024 * 1024 }, (_, at) => at >>> 14),
    statePartBytes,
  );
  const manifest = decodeManifest(encodeManifest(state), state.checksum) ?? [];

  function stage() {
    const context = { nowMs: 0, settings: defaultSettings, out: new Outbox(0) } as Context;
    const window = new FetchWindow(stateFetchBytesMax);
    const copyOf = (agent: string, ...sources: string[]): StateCopy => {
      const version = { agent, epoch: 1, sequence: 1, checksum: state.checksum };
      return new StateCopy({ context, window, version, manifest, known: [], sources });
    };
    const requests = () =>
      context.out
        .take()
        .flatMap((effect) =>
          effect.type === 'send' && effect.message.type === 'stateFetch'
            ? { to: effect.to, ...effect.message.body }
            : [],
        );
    return { context, window, copyOf, requests };
  }

  test('ask it for one part in all, and leave the window to the others', () => {
    const { context, copyOf, requests } = stage();
    const copies = Array.from({ length: 16 }, (_, at) => copyOf(`a${at}`, 'dead'));
    copies.push(copyOf('recovered', 'dead', 'alive'));
    for (const copy of copies) copy.tick();
    requests();
    context.nowMs += holderRetryMs;
    for (const copy of copies) copy.tick();
    expect(requests().map(({ to, places }) => `${to} ${places.length}`)).toEqual(['dead 1', 'alive 7']);
  });

  test('probe the second source if another copy probes the first', () => {
    const { context, window, copyOf, requests } = stage();
    for (const node of ['dead', 'alive']) window.silent.add(node, context.nowMs);
    for (const copy of [copyOf('a', 'dead'), copyOf('b', 'dead', 'alive')]) copy.pump();
    expect(requests().map(({ agent, to }) => `${agent} ${to}`)).toEqual(['a dead', 'b alive']);
  });

  test('all continue as soon as one probe is answered', () => {
    const { context, window, copyOf, requests } = stage();
    window.silent.add('back', context.nowMs);
    const [probing, other] = [copyOf('a', 'back'), copyOf('b', 'back')];
    probing.pump();
    other.pump();
    const [probe] = requests();
    probing.onStored(probing.take('back', piecesFor(probe as MessageOf<'stateFetch'>, state, stateChunkBytes)));
    expect(requests()).toMatchObject([{ agent: 'b' }]);
  });

  test('take the whole of a late answer', () => {
    const { context, window, copyOf, requests } = stage();
    const copy = copyOf('a', 'slow');
    copy.pump();
    const [first] = requests();
    context.nowMs += holderRetryMs;
    copy.tick();
    requests();
    copy.onStored(copy.take('slow', piecesFor(first as MessageOf<'stateFetch'>, state, stateChunkBytes)));
    copy.pump();
    expect([copy.copiedBytes, window.bytes]).toEqual([stateChunkBytes, stateChunkBytes]);
    expect(requests()).toMatchObject([{ places: [8, 9, 10, 11, 12, 13, 14, 15] }]);
  });
});
