import { expect, test } from 'vitest';
import { StateSizeWarning } from '../../../node/agents/hosting/agent-state.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { Operation, Results } from '../../../node/kernel/interface/operation.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { modules } from '../../../node/modules.ts';
import type { Program } from '../../../sim/engine/program.ts';
import { awaitSettled } from '../../../sim/invariants/settled.ts';
import { World } from '../../../sim/world/world.ts';

type Report = EffectOf<'report'>['report'];

test('a state near its limit is reported once, and again only after it was clearly smaller', () => {
  const told: Report[] = [];
  const context = { modules, out: { report: (report: Report) => told.push(report) } } as unknown as Context;
  const warning = new StateSizeWarning(context, 'a');
  const sizes = [10, 74, 75, 76, 74, 75, 99, 61, 75, 59, 74, 80, 90];
  const toldAt = sizes.filter((bytes) => {
    const before = told.length;
    warning.look({ bytes, bytesMax: 100 });
    return told.length > before;
  });
  expect(toldAt).toEqual([75, 80]);
  expect(told[0]).toMatchObject({ kind: 'stateNearLimit', details: { agent: 'a', bytes: 75, bytesMax: 100 } });
});

/** The last task determines the size of the state in bytes. */
const sized: Program = {
  start(_context, from) {
    let state = from ?? new Uint8Array(1);
    return {
      get state() {
        return state;
      },
      handle(payload) {
        state = new Uint8Array(Number(new TextDecoder().decode(payload)));
        return { ok: true, value: new TextEncoder().encode('1'), state };
      },
    };
  },
};

test('the leader knows the size and the limit of a state, and a warning comes before a task is refused', () => {
  const world = new World({ seed: 'sized', nodes: 3, programs: { sized } });
  // Every node reports each warning.
  const told = new Set<string>();
  world.watch({ reported: (_node, { kind, text }) => void (kind === 'stateNearLimit' && told.add(text)) });
  awaitSettled(world, [], 30_000);
  const ask = (operation: Operation) => {
    const asked = world.request('n1', operation);
    world.runUntil(() => asked.state !== 'waiting', 60_000, operation.type);
    return asked.outcome;
  };
  ask({
    type: 'deploy',
    agentType: 'sized',
    source: 'it is in the world',
    name: 'a',
    count: 1,
    holders: 3,
    // A branch is copied in one message, like a result of a process, and has the same limit.
    strategy: 'round_robin',
    capabilities: [],
    partition: 'autonomous',
  });
  const sizeOf = () => {
    const outcome = ask({ type: 'agents', consistency: 'leader' });
    return outcome?.ok ? (outcome.result as Results['agents'])[0]?.size : undefined;
  };
  const bytesMax = limits.lineStateBytesMax;
  const grow = (share: number) => {
    const bytes = Math.floor(share * bytesMax);
    const payload = new TextEncoder().encode(String(bytes));
    const outcome = ask({ type: 'task', agent: 'a', task: `to-${share}`, payload, ttlMs: 30_000 });
    world.runFor(2_500);
    return { isDone: outcome?.ok, size: sizeOf(), warnings: told.size };
  };
  expect(grow(0.5)).toEqual({ isDone: true, size: { bytes: bytesMax / 2, bytesMax }, warnings: 0 });
  expect(grow(0.8)).toMatchObject({ isDone: true, warnings: 1 });
  expect(grow(0.9)).toMatchObject({ isDone: true, warnings: 1 });
  expect(grow(1.1)).toEqual({ isDone: false, size: { bytes: Math.floor(0.9 * bytesMax), bytesMax }, warnings: 1 });
});
