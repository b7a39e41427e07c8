import { describe, expect, test } from 'vitest';
import { ReplicaStore } from '../../../node/agents/replication/replica-store.ts';
import { restore } from '../../../node/agents/replication/restored.ts';
import { encodeManifest, StateBytes } from '../../../node/agents/replication/state-bytes.ts';
import { piecesFor } from '../../../node/agents/replication/state-copy.ts';
import { type Context } from '../../../node/kernel/interface/context.ts';
import type { Effect, Write } from '../../../node/kernel/interface/effect.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { MessageOf, TaskResult } from '../../../node/kernel/wire/message.ts';
import { nodeContext } from '../../kernel/node-context.ts';

const settings = {
  ...defaultSettings,
  statePartBytes: 8,
  stateInlineBytes: 10,
  stateChunkBytes: 16,
  stateFetchBytesMax: 32,
  copyIdleMs: 3_000,
};
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const stateOf = (text: string): StateBytes => StateBytes.of(bytes(text), settings.statePartBytes);
const long = 'a state of many parts, each of which has eight bytes, or fewer where that comes out even';

function offerOf(state: StateBytes, sequence: number, epoch = 1): MessageOf<'stateOffer'> {
  const { checksum } = state;
  return { agent: 'a', epoch, sequence, parts: encodeManifest(state), checksum, results: [], resultsFrom: 0 };
}

/** A replica with a disk; `deliver` decides what happens to each request for parts. */
class Stage {
  readonly disk: Map<string, Uint8Array>;
  readonly context: Context;
  readonly replicaStore: ReplicaStore;
  readonly answers: MessageOf<'replicated'>[] = [];
  readonly asked: { to: string; fetch: MessageOf<'stateFetch'> }[] = [];
  #effects: Effect[] = [];

  constructor(disk = new Map<string, Uint8Array>(), copyingBytesMax = settings.copyingBytesMax) {
    this.disk = new Map(disk);
    this.context = nodeContext({ self: 'n2', settings: { ...settings, copyingBytesMax } });
    this.replicaStore = new ReplicaStore(this.context, restore(disk), () => false);
    this.settle();
  }

  /** The copy is verified in a turn of its own. */
  offer(offer: MessageOf<'stateOffer'>, from = 'n1'): void {
    this.replicaStore.offer(from, offer, (answer) => this.answers.push(answer));
    this.settle();
    this.later(1);
  }

  /** Completes writes until nothing follows. */
  settle(): void {
    for (;;) {
      this.#effects.push(...this.context.out.take());
      const effect = this.#effects.shift();
      if (effect === undefined) return;
      if (effect.type === 'send' && effect.message.type === 'stateFetch') {
        this.asked.push({ to: effect.to, fetch: effect.message.body });
      }
      if (effect.type !== 'persist') continue;
      for (const write of effect.writes) this.#write(write);
      this.context.out.persisted(effect.id);
    }
  }

  #write({ key, value }: Write): void {
    if (value === undefined) this.disk.delete(key);
    else this.disk.set(key, value);
  }

  /** Answers the next request from a state; false if there is none. */
  answer(state: StateBytes | undefined, change = (pieces: MessageOf<'statePieces'>) => pieces): boolean {
    const next = this.asked.shift();
    if (next === undefined) return false;
    this.replicaStore.onPieces(next.to, change(piecesFor(next.fetch, state, settings.stateChunkBytes)));
    this.settle();
    return true;
  }

  answerAll(state: StateBytes | undefined): void {
    while (this.answer(state)) {
      // The next one.
    }
  }

  get kept(): string | undefined {
    const kept = this.replicaStore.storedStep('a');
    return kept && new TextDecoder().decode(kept.state.bytes());
  }

  parts(): number {
    return [...this.disk.keys()].filter((key) => key.startsWith('state-part/')).length;
  }

  later(ms: number): void {
    this.context.nowMs += ms;
    this.replicaStore.tick();
    this.settle();
  }
}

describe('a replica that is offered a large state', () => {
  const state = stateOf(long);

  test('a replica fetches a large state in small messages, and keeps it only when it is complete', () => {
    const stage = new Stage();
    stage.offer(offerOf(state, 4));
    let onTheirWay = stage.asked.flatMap(({ fetch }) => fetch.places).length * settings.statePartBytes;
    expect(onTheirWay).toBeLessThanOrEqual(settings.stateFetchBytesMax);
    for (let i = 0; stage.asked.length > 0; i++) {
      expect(stage.kept, `after ${i} messages`).toBeUndefined();
      expect(stage.answers).toEqual([]);
      stage.answer(state);
      onTheirWay = stage.asked.flatMap(({ fetch }) => fetch.places).length * settings.statePartBytes;
      expect(onTheirWay).toBeLessThanOrEqual(settings.stateFetchBytesMax);
    }
    expect(stage.answers).toMatchObject([{ accepted: true, sequence: 4 }]);
    expect(stage.kept).toBe(long);
    expect(new Stage(stage.disk).kept).toBe(long);
  });

  // Found by seed 37410338: the replica had become the leader during a restore.
  test('a replica takes a state from its own memory that it was fetching from a lost node', () => {
    const stage = new Stage();
    stage.offer(offerOf(state, 4));
    stage.replicaStore.offer('n2', offerOf(state, 4), (answer) => stage.answers.push(answer), state);
    stage.later(1);
    expect(stage.answers).toMatchObject([{ accepted: true, sequence: 4 }]);
    expect(new Stage(stage.disk).kept).toBe(long);
  });

  test('a replica requests lost parts again, takes none twice, and verifies each', () => {
    const stage = new Stage();
    stage.offer(offerOf(state, 4));
    const [first] = stage.asked;
    stage.answer(stateOf(long.toUpperCase()));
    stage.asked.length = 0;
    stage.later(settings.holderRetryMs);
    // One small request, because the last one had no answer.
    expect(stage.asked).toHaveLength(1);
    expect(stage.asked[0]?.fetch.places).toEqual(first?.fetch.places.slice(0, 1));
    stage.answer(state, (pieces) => ({ ...pieces, pieces: pieces.pieces.map((piece) => piece.toReversed()) }));
    stage.later(settings.holderRetryMs);
    const again = stage.asked[0]?.fetch;
    if (again !== undefined) for (let i = 0; i < 2; i++) stage.replicaStore.onPieces('n1', piecesFor(again, state, 16));
    stage.settle();
    stage.answerAll(state);
    expect(stage.kept).toBe(long);
    expect(stage.parts()).toBe(state.parts.length);
  });

  test('a replica keeps its old state until then, and fetches only new parts', () => {
    const stage = new Stage();
    stage.offer(offerOf(state, 4));
    stage.answerAll(state);
    const next = state.splice({ previousLength: state.length, offset: 30, removed: 4, inserted: bytes('with') });
    stage.offer(offerOf(next, 9));
    expect(stage.kept).toBe(long);
    expect(stage.asked.flatMap(({ fetch }) => fetch.places).length).toBeLessThanOrEqual(2);
    stage.answerAll(next);
    expect(stage.kept).toBe(new TextDecoder().decode(next.bytes()));
    expect(stage.parts()).toBe(next.parts.length);
  });

  test('a replica continues with a later state during a copy, and ignores an earlier one', () => {
    const stage = new Stage();
    const next = state.splice({ previousLength: state.length, offset: 2, removed: 5, inserted: bytes('STATE') });
    stage.offer(offerOf(state, 4));
    for (let i = 0; i < 3; i++) stage.answer(state);
    const there = stage.parts();
    expect(there).toBeGreaterThan(2);
    stage.offer(offerOf(next, 5));
    stage.offer(offerOf(state, 4));
    const old = stage.asked.filter(({ fetch }) => fetch.sequence === 4);
    stage.asked.splice(0, stage.asked.length, ...stage.asked.filter(({ fetch }) => fetch.sequence === 5));
    for (const { fetch } of old) stage.replicaStore.onPieces('n1', piecesFor(fetch, state, 16));
    stage.later(settings.holderRetryMs);
    stage.answerAll(next);
    stage.later(settings.holderRetryMs);
    stage.answerAll(next);
    expect(stage.answers).toMatchObject([{ accepted: true, sequence: 5 }]);
    expect(stage.kept).toBe(new TextDecoder().decode(next.bytes()));
    expect(stage.parts()).toBe(next.parts.length);
  });

  test('a replica that restarts during a copy drops it and keeps its old state', () => {
    const before = new Stage();
    before.offer(offerOf(state, 4));
    before.answerAll(state);
    before.offer(offerOf(stateOf(long.toUpperCase()), 5));
    before.answer(stateOf(long.toUpperCase()));
    expect(before.parts()).toBeGreaterThan(state.parts.length);
    const again = new Stage(before.disk);
    expect(again.kept).toBe(long);
    expect(again.parts()).toBe(state.parts.length);
  });

  test('a replica continues when the seal of its own epoch arrives after the offer', () => {
    const stage = new Stage();
    const state = stateOf(long);
    stage.offer(offerOf(state, 5, 9));
    stage.answer(state);
    stage.replicaStore.seal('a', 9, undefined, () => {});
    stage.settle();
    while (stage.answer(state));
    stage.offer(offerOf(state, 5, 9));
    while (stage.answer(state));
    expect(stage.answers.at(-1)).toMatchObject({ epoch: 9, sequence: 5, accepted: true });
  });

  test.each<[string, (stage: Stage) => void]>([
    ['the seal of its own epoch', (stage) => stage.replicaStore.seal('a', 9, undefined, () => {})],
    ['the end of an older copy', (stage) => void stage.answer(undefined)],
  ])('an offer that waits for its turn outlasts %s', (_name, happen) => {
    const stage = new Stage();
    stage.offer(offerOf(state, 4));
    stage.replicaStore.offer('n1', offerOf(state, 5, 9), (answer) => stage.answers.push(answer));
    happen(stage);
    stage.later(1);
    stage.answerAll(state);
    expect(stage.answers).toMatchObject([{ epoch: 9, sequence: 5, accepted: true }]);
  });

  test('a replica that was sealed during a copy says so at the end, and requests nothing more', () => {
    const stage = new Stage();
    stage.offer(offerOf(state, 4));
    stage.answer(state);
    stage.replicaStore.seal('a', 2, undefined, () => {});
    stage.settle();
    stage.asked.length = 0;
    stage.later(settings.holderRetryMs);
    expect(stage.asked).toEqual([]);
    stage.offer(offerOf(state, 4));
    expect(stage.answers).toMatchObject([{ accepted: false, sealedEpoch: 2 }]);
    stage.later(settings.copyIdleMs);
    expect(stage.parts()).toBe(0);
  });

  test.each<[string, (stage: Stage) => void]>([
    ['whose host has it no more', (stage) => void stage.answer(undefined)],
    ['of which nothing is heard any more', (stage) => stage.later(settings.copyIdleMs)],
    ['whose agent is gone', (stage) => stage.replicaStore.onGone('a', 9)],
  ])('a replica leaves nothing on its disk of a copy %s', (_name, end) => {
    const stage = new Stage();
    stage.offer(offerOf(state, 4));
    stage.answer(state);
    expect(stage.parts()).toBeGreaterThan(0);
    end(stage);
    stage.settle();
    expect(stage.parts()).toBe(0);
  });

  test.each<[string, Partial<MessageOf<'stateOffer'>>]>([
    ['no list of parts', { parts: bytes('12345') }],
    ['no parts', { parts: new Uint8Array(0) }],
    ['parts that do not come to the checksum', { checksum: 1 }],
    ['a part without a byte', { parts: new Uint8Array(12), checksum: 0 }],
    ['more than a state may have', { parts: new Uint8Array(12 * 100).fill(255) }],
  ])('a replica accepts no part of %s', (_name, wrong) => {
    const stage = new Stage();
    stage.offer({ ...offerOf(state, 4), ...wrong });
    expect([stage.asked.flatMap(({ fetch }) => fetch.places), stage.answers]).toEqual([[], []]);
  });

  test('a part that occurs several times is restored everywhere, also when one occurrence changes', () => {
    const twice = StateBytes.ofParts([...stateOf('12345678').parts, ...state.parts, ...stateOf('12345678').parts], 8);
    const stage = new Stage();
    stage.offer(offerOf(stateOf(`${long} 12345678`), 1));
    stage.answerAll(stateOf(`${long} 12345678`));
    stage.offer(offerOf(twice, 2));
    stage.answerAll(twice);
    expect(new Stage(stage.disk).kept).toBe(`12345678${long}12345678`);
    const again = new Stage(stage.disk);
    const changed = twice.splice({ previousLength: twice.length, offset: 0, removed: 1, inserted: bytes('x') });
    again.offer(offerOf(changed, 3));
    again.answerAll(changed);
    expect(new Stage(again.disk).kept).toBe(`x2345678${long}12345678`);
  });
});

describe('a node with capacity for one copy at a time', () => {
  const stateAt = (agent: string, sequence: number): StateBytes => stateOf(`${agent} ${sequence} ${long}`);

  /** The copy of `a` is in progress, and the offers of the other agents came after it. */
  function crowded(...others: string[]) {
    const stage = new Stage(undefined, 1);
    const offer = (agent: string, sequence = 1, epoch = 1): void =>
      stage.offer({ ...offerOf(stateAt(agent, sequence), sequence, epoch), agent });
    /** Completes the copy that is in progress or begins within two turns. Returns its agent. */
    const copyNext = (): string | undefined => {
      stage.later(1);
      stage.later(1);
      const { agent, sequence = 0 } = stage.asked[0]?.fetch ?? {};
      if (agent !== undefined) stage.answerAll(stateAt(agent, sequence));
      return agent;
    };
    for (const agent of ['a', ...others]) offer(agent);
    return { stage, offer, copyNext };
  }

  // Found by seed 37400082: a flooded agent offered its next state the moment that its last one was stored.
  test('copies begin in the order of their first offers, though one agent always has a newer state', () => {
    const { stage, offer, copyNext } = crowded('b', 'c');
    offer('c');
    offer('b');
    expect(copyNext()).toBe('a');
    offer('a', 2);
    expect([copyNext(), copyNext(), copyNext(), copyNext()]).toEqual(['b', 'c', 'a', undefined]);
    expect(stage.answers.map(({ agent, accepted }) => accepted && agent)).toEqual(['a', 'b', 'c', 'a']);
  });

  test.each<[string, (stage: Stage) => void]>([
    ['whose epoch is sealed', (stage) => stage.replicaStore.seal('b', 2, undefined, () => {})],
    ['whose agent is gone', (stage) => stage.replicaStore.onGone('b', 9)],
  ])('an offer %s holds up no other', (_name, end) => {
    const { stage, copyNext } = crowded('b', 'c');
    end(stage);
    expect([copyNext(), copyNext(), copyNext()]).toEqual(['a', 'c', undefined]);
  });

  test('an offer keeps its place when the seal of its own epoch arrives', () => {
    const { stage, copyNext } = crowded('b', 'c');
    stage.replicaStore.seal('b', 1, undefined, () => {});
    expect([copyNext(), copyNext(), copyNext()]).toEqual(['a', 'b', 'c']);
  });

  test('an offer that its host does not repeat gets no capacity', () => {
    const { stage, offer, copyNext } = crowded('b', 'c');
    stage.later(3 * settings.holderRetryMs);
    offer('c');
    stage.asked.splice(1);
    expect([copyNext(), copyNext(), copyNext()]).toEqual(['a', 'c', undefined]);
  });

  test('the copy of a later epoch takes over the capacity of the copy that it replaces', () => {
    const { stage, offer, copyNext } = crowded('b');
    stage.replicaStore.seal('a', 2, undefined, () => {});
    stage.asked.length = 0;
    offer('a', 1, 2);
    expect([copyNext(), copyNext()]).toEqual(['a', 'b']);
  });
});

describe('a node with capacity for several copies', () => {
  const offerTo = (stage: Stage, agent: string, state: StateBytes): void =>
    stage.replicaStore.offer('n1', { ...offerOf(state, 1), agent }, (answer) => stage.answers.push(answer));

  test('a small state passes a large one that waits for the capacity of a stuck copy', () => {
    const stage = new Stage(undefined, 1.5 * long.length);
    for (const agent of ['stuck', 'large']) offerTo(stage, agent, stateOf(long));
    offerTo(stage, 'small', stateOf('a short state'));
    stage.later(1);
    expect(stage.replicaStore.keptBytes).toBe(long.length + 'a short state'.length);
  });

  test('a large state is not kept waiting by small ones whose copies overlap', () => {
    const stage = new Stage(undefined, long.length + settings.statePartBytes);
    const small = stateOf('one part');
    for (const agent of ['small-0', 'small-1']) offerTo(stage, agent, small);
    offerTo(stage, 'large', stateOf(long));
    // The limit admits the large state beside one small one, but two small ones are offered at any time.
    for (let at = 2; at <= 20; at++) {
      offerTo(stage, `small-${at}`, small);
      stage.later(1);
      const { agent } = stage.asked[0]?.fetch ?? {};
      while (agent && stage.asked[0]?.fetch.agent === agent) stage.answer(agent === 'large' ? stateOf(long) : small);
    }
    expect(stage.replicaStore.storedStep('large')).toBeDefined();
  });

  test('the repeated offers of waiting states do not delay a new offer', () => {
    const large = stateOf(Array.from({ length: 600 }, (_, i) => `part ${i}`.padEnd(8)).join(''));
    const stage = new Stage(undefined, 1.5 * large.length);
    const agents = ['stuck', 'b', 'c', 'd', 'e'];
    for (const agent of agents) offerTo(stage, agent, large);
    for (const _ of agents) stage.later(1);
    for (const agent of agents.slice(1)) offerTo(stage, agent, large);
    offerTo(stage, 'small', stateOf('a short state'));
    stage.later(1);
    expect(stage.replicaStore.keptBytes).toBe(large.length + 'a short state'.length);
  });

  test('all states are stored though their repeated offers take longer than a copy may be idle', () => {
    const state = stateOf(Array.from({ length: 600 }, (_, i) => `part ${i}`.padEnd(8)).join(''));
    const stage = new Stage(undefined, state.length);
    const agents = Array.from({ length: 8 }, (_, i) => `a${i}`);
    const lacking = (): string[] => agents.filter((agent) => stage.replicaStore.storedStep(agent) === undefined);
    // Each offer takes a turn of its own, and a copy ends in every third turn.
    for (let turn = 1; turn <= 10 * agents.length; turn++) {
      for (const agent of lacking()) offerTo(stage, agent, state);
      stage.later(settings.copyIdleMs / 4);
      if (turn % 3 === 0) stage.answerAll(state);
    }
    expect(lacking()).toEqual([]);
  });
});

describe('an offer with many results', () => {
  const state = stateOf(long);
  const result = { task: 't', sequence: 1, value: new Uint8Array(1024 * 1024) } as TaskResult;
  const large = { ...offerOf(state, 4), agent: 'b', results: [result] };
  const requestsOf = ({ asked }: Stage): number[] =>
    asked.flatMap(({ fetch }) => (fetch.agent === 'b' ? fetch.places.length : []));

  test('gets a receipt at once, and keeps its place in the queue until its slow repetition', () => {
    const stage = new Stage(undefined, state.length);
    stage.offer(offerOf(state, 4));
    stage.offer(large);
    expect(requestsOf(stage)).toEqual([0]);
    stage.later(settings.copyIdleMs);
    stage.later(1);
    expect(requestsOf(stage).length).toBeGreaterThan(1);
  });

  test('is not given up while its copy waits for the fetch window', () => {
    const stage = new Stage();
    stage.replicaStore.window.charge(settings.stateFetchBytesMax);
    stage.offer(large);
    for (let ms = 0; ms <= settings.copyIdleMs; ms += settings.tickMs) stage.later(settings.tickMs);
    expect(stage.replicaStore.keptBytes).toBe(state.length);
  });
});

test.each([
  { end: 'is complete', answered: stateOf(long), kept: long },
  { end: 'has lost its source', answered: undefined, kept: undefined },
])('an offer that waits for capacity begins in the turn after a copy $end, without a tick', ({ answered, kept }) => {
  const stage = new Stage(undefined, long.length);
  const { replicaStore, context } = stage;
  stage.offer(offerOf(stateOf(long), 4));
  stage.offer({ ...offerOf(stateOf(long), 4), agent: 'b' });
  expect(replicaStore.laterMs).toBe(Number.POSITIVE_INFINITY);
  stage.answerAll(answered);
  expect([stage.kept, replicaStore.laterMs]).toEqual([kept, context.nowMs + 1]);
  context.nowMs += 1;
  replicaStore.runLater();
  stage.settle();
  expect([stage.asked[0]?.fetch.agent, replicaStore.laterMs]).toEqual(['b', Number.POSITIVE_INFINITY]);
});
