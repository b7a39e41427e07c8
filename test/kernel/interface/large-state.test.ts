import { describe, expect, test } from 'vitest';
import type { Effect, Report } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { Node } from '../../../node/node.ts';
import type { Answer, Program } from '../../../sim/engine/program.ts';
import { MatchingParts, WholeState } from '../../../sim/invariants/replicas.ts';
import { awaitSettled } from '../../../sim/invariants/settled.ts';
import type { SimNode } from '../../../sim/world/host.ts';
import { World } from '../../../sim/world/world.ts';

const mib = 1024 * 1024;
const stateBytes = 6 * mib;
/**
 * The largest input and output of one turn: everything that a node has requested and then writes, and a piece from a
 * runner. This is far less than the state and does not grow with it.
 */
const turnBytesMax = 2 * defaultSettings.stateFetchBytesMax + 2 * defaultSettings.stateChunkBytes;

/** Number of results that the agent has when its state is copied. */
const results = 500;
/** Records that one turn writes or reads: some results, some parts, and their index. */
const turnWritesMax = 2 * defaultSettings.resultsChunk + 20;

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
    if (effect.type === 'send') bytes += bytesOf(effect.message);
    // The bytes after the state are passed on without being touched.
    if (effect.type === 'startAgent') bytes += effect.state?.byteLength ?? 0;
  }
  return bytes;
}

function bytesOf({ type, body }: Extract<Event, { type: 'message' }>['message']): number {
  if (type === 'replicate') return body.state.byteLength + sum(body.changes.map(({ inserted }) => inserted));
  if (type === 'sealed') return body.checkpoint?.state.byteLength ?? 0;
  return type === 'statePieces' ? sum(body.pieces) : 0;
}

/**
 * The number of passes over all parts of a large state, however few bytes are examined: when a new agent's first state
 * is complete, when an agent starts from a state, when a state is offered, and when a copy begins and ends.
 */
function listsIn(events: readonly Event[], effects: readonly Effect[], isNew: boolean): string[] {
  const lists = isNew ? ['begun'] : [];
  const has = (type: string) => events.some((event) => event.type === type);
  const hasPieces = events.some((event) => event.type === 'message' && event.message.type === 'statePieces');
  const asked = new Set<number>();
  for (const effect of effects) {
    if (effect.type === 'startAgent' && effect.more !== undefined) lists.push('start');
    if (effect.type === 'send' && effect.message.type === 'stateOffer') lists.push(`offer to ${effect.to}`);
    if (effect.type === 'send' && effect.message.type === 'stateFetch' && !hasPieces && !has('persisted'))
      asked.add(effect.message.body.epoch);
    if (effect.type !== 'persist') continue;
    const keys = effect.writes.filter(({ value }) => value !== undefined).map(({ key }) => key);
    if (keys.some((key) => key.startsWith('state/'))) lists.push('copied');
    else if (keys.some((key) => key.startsWith('state-part/')) && !hasPieces && !has('persisted'))
      lists.push('own copy');
  }
  return [...lists, ...[...asked].map((epoch) => `copy of ${epoch}`)];
}

/** Four nodes and one agent, with the most bytes of its state that any node processed in one turn. */
function begin(onEffect: (effect: Effect) => void = () => {}) {
  const most = { bytes: 0, what: '', lists: [] as string[], starts: 0, writes: 0, kept: 0 };
  const listed = new Set<string>();
  const world: World = new World({
    seed: 'large',
    nodes: 4,
    gatherMsMax: 2,
    programs: { large },
    createNode: (init) => {
      const node = new Node(init);
      let isAhead = false;
      const handleAll: SimNode['handleAll'] = (events, at) => {
        const effects = node.handleAll(events, at);
        for (const effect of effects) onEffect(effect);
        const bytes = bytesIn(events, effects);
        isAhead ||= events.some(({ type }) => type === 'stateChunk');
        const isNew = isAhead && events.some(({ type }) => type === 'agentStarted');
        if (isNew) isAhead = false;
        const writes = effects.flatMap((effect) => (effect.type === 'persist' ? effect.writes : []));
        most.writes = Math.max(most.writes, writes.length);
        most.kept += writes.filter(({ key, value }) => key.startsWith('result/') && value !== undefined).length;
        const lists = listsIn(events, effects, isNew);
        for (const list of lists) listed.add(list.replace(/ (to|of) .*/, ''));
        if (lists.length > most.lists.length) most.lists = lists;
        if (effects.some(({ type }) => type === 'startAgent')) most.starts += 1;
        if (bytes > most.bytes) Object.assign(most, { bytes, what: events.map(({ type }) => type).join(' ') });
        return effects;
      };
      return { handle: (event, at) => handleAll([event], at), handleAll };
    },
  });
  world.watch(new WholeState());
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
  return { world, ask, operation, task, fill, host, most, listed };
}

describe('a large state', () => {
  test('a large state is never processed in one turn of the event loop, whatever happens to it', () => {
    const { world, ask, task, fill, host, most, listed } = begin();
    const met = (): number => {
      const { bytes, what } = most;
      expect(bytes, what).toBeLessThanOrEqual(turnBytesMax);
      most.bytes = 0;
      return bytes;
    };
    world.runFor(3_000);
    expect(met()).toBeGreaterThan(defaultSettings.stateChunkBytes / 2);
    for (const at of [1, 3 * mib, stateBytes - 1]) expect(task(`small-${at}`, at)).toMatchObject({ ok: true });
    world.runFor(2_000);
    // A task that changes one byte costs at most a few parts on every node.
    expect(met()).toBeLessThan(8 * defaultSettings.statePartBytes);
    fill();
    world.runFor(2_000);
    met();
    Object.assign(most, { writes: 0, kept: 0 });

    expect(task('all', 'all')).toMatchObject({ ok: true });
    met();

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
    // The parts were copied to a node that had none. Nodes that needed all parts anew already had most of them.
    expect(most.kept).toBeGreaterThan(results);
    expect(most.kept).toBeLessThan(2 * results);
    expect(most.starts).toBeGreaterThanOrEqual(3);
    expect([...listed].sort()).toEqual(['begun', 'copied', 'copy', 'offer', 'own copy', 'start']);
    expect(most.lists.length, most.lists.join(', ')).toBe(1);
  });
});

test("a part that is altered in its host's memory is reported and not stored, and a restart of the host helps", () => {
  let isDue = false;
  const { world, operation, host } = begin((effect) => {
    if (!isDue || effect.type !== 'send' || effect.message.type !== 'statePieces') return;
    // A piece is the part itself, not a copy of it.
    const [piece] = effect.message.body.pieces;
    piece?.fill(7, 0, 1);
    isDue = piece === undefined;
  });
  world.runFor(1_000);
  const damaged = host();
  const reports: Report[] = [];
  world.watch({ reported: (_node, report) => void (report.kind === 'stateMismatch' && reports.push(report)) });
  isDue = true;
  const asked = world.request('n4', operation('altered', 'all'));
  world.runFor(5_000);
  expect(asked.state).toBe('waiting');
  expect(reports).toHaveLength(2);
  for (const { details } of reports) expect(details).toMatchObject({ agent: 'a', node: damaged });
  expect(() => new MatchingParts().reported('n1', reports[0] as Report)).toThrow('anytime-matching-parts');

  world.crash(damaged);
  world.restart(damaged);
  world.runUntil(() => asked.state !== 'waiting', 30_000, 'the answer');
  expect(asked.outcome).toMatchObject({ ok: true });
});
