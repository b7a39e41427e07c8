import { expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { deployment } from '../../cluster.ts';
import { Sites } from '../../sites.ts';
import { said } from './roaming.ts';

const ttlMs = 60_000;
const twoMbitPerS = 250;
const taskOf = (task: string, bytes: number, agent = 'a0'): Operation => ({
  type: 'task',
  agent,
  task,
  payload: new Uint8Array(bytes),
  ttlMs,
});

/** Agents a0, a1, … with states of a fixed size, and then a WAN of 2 Mbit/s. */
function slowLine({ stateBytes = 1, agents = 1, isAtSite = true } = {}) {
  const state = new Uint8Array(stateBytes);
  /** The size of each payload that an agent was given. */
  const handled: number[] = [];
  const handle = (payload: Uint8Array) => {
    handled.push(payload.length);
    return { ok: true as const, value: toBytes('0'), state };
  };
  const programs: Record<string, Program> = { still: { start: () => ({ state, handle }) } };
  const allow = { movesIn: true, movesOut: true };
  const sites = new Sites('slow line', { sites: 1, nodes: 1, allow, programs }).begin();
  const { world } = sites.home;
  const names = Array.from({ length: agents }, (_, at) => `a${at}`);
  for (const agent of names) {
    sites.home.result(deployment(agent, { agentType: 'still', source: 'still' }));
    sites.home.result(taskOf('first', 1, agent));
    if (isAtSite) sites.home.result({ type: 'siteMove', agent, site: 'eu-1' });
  }
  // A new link knows nothing of the earlier bandwidth.
  sites.wan().reset();
  sites.runFor(1_000);
  sites.wan().throttle(twoMbitPerS);
  const kinds: string[] = [];
  world.watch({ reported: (_node, { kind }) => void kinds.push(kind) });
  const send = (operation: Operation) => world.request(sites.wan().homeNode as string, operation);
  const outcomesOf = (asked: ReturnType<typeof send>[]): string[] => {
    sites.runUntil(() => asked.every(({ state }) => state !== 'waiting'), 2 * ttlMs);
    return [...new Set(asked.map(({ outcome }) => said(outcome)))];
  };
  return { sites, names, kinds, handled, send, outcomesOf };
}

test.each([
  ['tasks', (at: number) => taskOf(`large-${at}`, 200_000), 1],
  ['reads', (): Operation => ({ type: 'state', agent: 'a0', ttlMs }), 200_000],
])('large %s take turns on a slow WAN, and a small task overtakes them', (_, operationOf, stateBytes) => {
  const { sites, kinds, send, outcomesOf } = slowLine({ stateBytes });
  const large = Array.from({ length: 7 }, (_, at) => send(operationOf(at)));
  sites.runFor(1_500);
  expect(outcomesOf([send(taskOf('small', 1))])).toEqual(['ok']);
  expect(large.filter(({ state }) => state === 'waiting').length).toBeGreaterThan(2);
  expect(outcomesOf(large)).toEqual(['ok']);
  expect(kinds).not.toContain('siteAutonomous');
});

test.each([
  ['an answer', { type: 'state', agent: 'a0', ttlMs }, 1024 * 1024],
  ['a call', { type: 'siteCall', site: 'eu-1', call: { kind: 'cursor', more: 'x'.repeat(2e6) }, ttlMs }, 1],
] as const)('%s that takes longer than the time of silence does not cut the WAN', (_, operation, stateBytes) => {
  const { kinds, send, outcomesOf } = slowLine({ stateBytes });
  expect(outcomesOf([send(operation)])).toEqual(['ok']);
  expect(kinds).not.toContain('siteAutonomous');
});

test.each(['up', 'down'] as const)('a busy WAN that is cut in the direction %s is noticed in time', (direction) => {
  const { sites, kinds, send } = slowLine();
  for (let at = 0; at < 7; at++) send(taskOf(`large-${at}`, 200_000));
  sites.runFor(3_000);
  expect(kinds).not.toContain('siteAutonomous');
  sites.wan().cut(direction);
  sites.runUntil(() => kinds.includes('siteAutonomous'), 5_500);
});

test.each([
  ['to the site', 'eu-1', 400_000],
  ['home', undefined, 1_000_000],
])('four agents move %s at once over a slow WAN', (_, site, stateBytes) => {
  const { sites, names, kinds, send } = slowLine({ stateBytes, agents: 4, isAtSite: site === undefined });
  for (const agent of names) send({ type: 'siteMove', agent, site });
  const decided = () => kinds.filter((kind) => kind === 'siteMoveCommitted' || kind === 'siteMoveAborted');
  sites.runUntil(() => decided().length === 4, 30_000);
  expect(decided()).toEqual(Array(4).fill('siteMoveCommitted'));
});

test('a task that waits for the WAN is listed until it is cancelled', () => {
  const { sites, send, outcomesOf } = slowLine();
  for (let at = 0; at < 5; at++) send(taskOf(`large-${at}`, 200_000));
  const listed = () => sites.home.result({ type: 'tasks', agent: 'a0', ttlMs }).first.map(({ task }) => task);
  expect(listed()).toContain('large-4');
  const last = send(taskOf('last', 200_000));
  expect(outcomesOf([send({ type: 'taskCancel', agent: 'a0', task: 'last', ttlMs })])).toEqual(['ok']);
  expect(said(last.outcome)).toMatch(/^taskCancelled/);
  expect(listed()).not.toContain('last');
});

test('after a cut, only a task that has left home may have happened', () => {
  const { sites, send, outcomesOf } = slowLine();
  const tasks = Array.from({ length: 3 }, (_, at) => send(taskOf(`large-${at}`, 200_000)));
  sites.wan().cut();
  expect(outcomesOf(tasks)).toEqual([
    expect.stringMatching(/^siteUnreachable.*may take effect/),
    expect.stringMatching(/^siteUnreachable.*Nothing was changed/),
  ]);
});

test('a cancellation finds a task that has not reached the site', () => {
  const { send, outcomesOf } = slowLine();
  for (let at = 0; at < 3; at++) send(taskOf(`large-${at}`, 200_000));
  const cancel = send({ type: 'taskCancel', agent: 'a0', task: 'large-2', ttlMs });
  expect(outcomesOf([cancel])).toEqual([expect.stringMatching(/^(ok|taskOver)/)]);
});

test('a repeated task that waits on a new link behind thousands of others takes effect once', () => {
  const { sites, handled, send, outcomesOf } = slowLine();
  const repeated = taskOf('repeated', 5_000);
  expect(outcomesOf([send(repeated)])).toEqual(['ok']);
  sites.wan().reset();
  sites.runFor(2_000);
  for (let at = 0; at < 30; at++) send(taskOf(`large-${at}`, 200_000));
  const repetition = send(repeated);
  for (let round = 0; round < 9; round++) {
    const small = Array.from({ length: 460 }, (_, at) => send(taskOf(`small-${round}-${at}`, 1)));
    expect(outcomesOf(small)).toEqual(['ok']);
  }
  expect(outcomesOf([repetition])).toEqual(['ok']);
  expect(handled.filter((bytes) => bytes === 5_000)).toHaveLength(1);
});
