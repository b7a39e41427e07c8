import { describe, expect, test } from 'vitest';
import { encode } from '../../../node/kernel/interface/codec.ts';
import type { Effect } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { Node } from '../../../node/node.ts';
import type { Answer, Program } from '../../../sim/engine/program.ts';
import { SameState } from '../../../sim/invariants/replicas.ts';
import { awaitSettled } from '../../../sim/invariants/settled.ts';
import type { SimNode } from '../../../sim/world/host.ts';
import { World } from '../../../sim/world/world.ts';

const mib = 1024 * 1024;
const stateBytes = 6 * mib;
/** The largest input and output of one turn while rows are copied. It does not grow with the state. */
const turnBytesMax = 4 * defaultSettings.copyPieceBytes + 2 * defaultSettings.stateChunkBytes;
/** A step goes into the log as a whole, so one that replaces the state costs its size once. */
const wholeStepBytesMax = stateBytes + turnBytesMax;

/** Number of results that the agent has when its state is copied. */
const results = 500;
/** Records that one turn writes. Results are rows, so their number does not matter. */
const turnWritesMax = 2 * (stateBytes / defaultSettings.stateChunkBytes);

const ok = (state: Uint8Array): Answer => ({ ok: true, value: new TextEncoder().encode('1'), state });

/** An agent with a large state, of which a task changes one byte, all with `all`, or none. */
const large: Program = {
  start(_context, from) {
    let state = from ?? new Uint8Array(stateBytes).map((_, at) => (at * 7919) >> 8);
    return {
      get state() {
        return state;
      },
      handle(payload) {
        const { at } = JSON.parse(new TextDecoder().decode(payload)) as { at: number | 'all' | 'none' };
        if (at === 'none') return ok(state);
        state = at === 'all' ? state.map((byte) => byte ^ 0xff) : state.with(at, 255);
        return ok(state);
      },
    };
  },
};

const sum = (all: readonly Uint8Array[]): number => all.reduce((bytes, { byteLength }) => bytes + byteLength, 0);

/** Bytes of states in a node's input and output: what the node copied or examined in between. */
function bytesIn(events: readonly Event[], effects: readonly Effect[]): number {
  let bytes = 0;
  for (const event of events) {
    if (event.type === 'stateChunk') bytes += event.bytes.byteLength;
    if (event.type === 'agentStarted') bytes += event.state.byteLength;
    if (event.type === 'taskRan' && event.state !== undefined)
      bytes += event.state instanceof Uint8Array ? event.state.byteLength : event.state.inserted.byteLength;
    if (event.type === 'message') bytes += bytesOf(event.message);
  }
  for (const effect of effects) {
    if (effect.type === 'persist') bytes += sum(effect.writes.flatMap(({ value }) => value ?? []));
    if (effect.type === 'writeRows') bytes += sum(effect.writes.flatMap(({ batches }) => batches ?? []));
    if (effect.type === 'send') bytes += bytesOf(effect.message);
    // The bytes after the state are passed on without being touched.
    if (effect.type === 'startAgent') bytes += effect.state?.byteLength ?? 0;
  }
  return bytes;
}

const bytesOf = (message: Extract<Event, { type: 'message' }>['message']): number => encode('c', message).byteLength;

/** Four nodes and one agent, with the most bytes of its state that any node processed in one turn. */
function begin(onEffect: (effect: Effect) => void = () => {}) {
  const most = { bytes: 0, what: '', starts: 0, writes: 0 };
  const world: World = new World({
    seed: 'large',
    nodes: 4,
    gatherMsMax: 2,
    programs: { large },
    createNode: (init) => {
      const node = new Node(init);
      const handleAll: SimNode['handleAll'] = (events, at) => {
        const effects = node.handleAll(events, at);
        for (const effect of effects) onEffect(effect);
        const bytes = bytesIn(events, effects);
        const writes = effects.flatMap((effect) => (effect.type === 'persist' ? effect.writes : []));
        most.writes = Math.max(most.writes, writes.filter(({ value }) => value !== undefined).length);
        if (effects.some(({ type }) => type === 'startAgent')) most.starts += 1;
        if (bytes > most.bytes) Object.assign(most, { bytes, what: events.map(({ type }) => type).join(' ') });
        return effects;
      };
      return { handle: (event, at) => handleAll([event], at), handleAll };
    },
  });
  world.watch(new SameState());
  awaitSettled(world, [], 30_000);
  const ask = (operation: Parameters<World['request']>[1]) => {
    const asked = world.request('n1', operation);
    world.runUntil(() => asked.state !== 'waiting', 60_000, operation.type);
    return asked.outcome;
  };
  const operation = (id: string, at: number | 'all' | 'none'): Parameters<World['request']>[1] => ({
    type: 'task',
    task: id,
    agent: 'a',
    payload: new TextEncoder().encode(JSON.stringify({ at })),
    ttlMs: 60_000,
    priority: 0,
  });
  const task = (id: string, at: number | 'all') => ask(operation(id, at));
  const fill = (): void => {
    const asked = Array.from({ length: results }, (_, i) => world.request('n1', operation(`filling-${i}`, 'none')));
    world.runUntil(() => asked.every(({ outcome }) => outcome?.ok === true), 60_000, 'many tasks');
  };
  ask({
    type: 'deploy',
    agentType: 'large',
    source: 'it is in the world',
    name: 'a',
    count: 1,
    strategy: 'round_robin',
    capabilities: [],
    holders: 3,
  });
  world.runUntil(() => task('first', 5)?.ok === true, 60_000, 'the first task');
  const host = () => world.instances().find(({ agent }) => agent === 'a')?.node ?? '';
  return { world, ask, operation, task, fill, host, most };
}

describe('a large state', () => {
  test('only a step that writes all of a large state processes it in one turn; a move or a recovery does not', () => {
    const { world, ask, task, fill, host, most } = begin();
    const met = (bytesMax = turnBytesMax): number => {
      const { bytes, what } = most;
      expect(bytes, what).toBeLessThanOrEqual(bytesMax);
      most.bytes = 0;
      return bytes;
    };
    world.runFor(3_000);
    expect(met(wholeStepBytesMax)).toBeGreaterThan(defaultSettings.stateChunkBytes / 2);
    for (const at of [1, 3 * mib, stateBytes - 1]) expect(task(`small-${at}`, at)).toMatchObject({ ok: true });
    world.runFor(2_000);
    // A task that changes one byte costs at most a few parts on every node.
    expect(met()).toBeLessThan(8 * defaultSettings.statePartBytes);
    fill();
    world.runFor(2_000);
    met();
    most.writes = 0;

    expect(task('all', 'all')).toMatchObject({ ok: true });
    // Until the other replicas have folded the step, too.
    world.runFor(2 * defaultSettings.foldAfterMs);
    met(wholeStepBytesMax);

    const [before, target] = [host(), ['n1', 'n2', 'n3', 'n4'].find((node) => node !== host()) ?? ''];
    expect(ask({ type: 'migrate', agent: 'a', target })).toMatchObject({ ok: true });
    world.runUntil(() => host() === target && task('moved', 9)?.ok === true, 60_000, 'the move');
    expect(host()).not.toBe(before);
    met();

    world.crash(host());
    world.runUntil(
      () => host() !== '' && host() !== target && task('recovered', 9)?.ok === true,
      90_000,
      'the recovery',
    );
    met();
    world.runFor(15_000);
    met();
    expect(most.writes).toBeLessThanOrEqual(turnWritesMax);
    expect(most.starts).toBeGreaterThanOrEqual(3);
  });
});

test("a step that is altered in its host's memory is not stored, and a restart of the host helps", () => {
  let isDue = false;
  const { world, operation, host } = begin((effect) => {
    if (!isDue || effect.type !== 'send' || effect.message.type !== 'replicate') return;
    // The message has the entry of the host's log itself, not a copy of it.
    const writes = effect.message.body.entries.at(-1)?.writes;
    writes?.fill(7, -1);
    isDue = writes === undefined;
  });
  world.runFor(1_000);
  const damaged = host();
  isDue = true;
  const asked = world.request('n4', operation('altered', 77));
  world.runFor(5_000);
  expect(asked.state).toBe('waiting');

  world.crash(damaged);
  world.restart(damaged);
  world.runUntil(() => asked.state !== 'waiting', 30_000, 'the answer');
  expect(asked.outcome).toMatchObject({ ok: true });
});
