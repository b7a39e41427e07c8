import { expect, test } from 'vitest';
import { trailOf } from '../../../node/features/observability/audit-trail.ts';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { Node, type NodeInit } from '../../../node/node.ts';
import { counterUntil } from '../../../sim/world/counter.ts';
import { World } from '../../../sim/world/world.ts';
import { type Kept, keptByEach } from './heap.ts';

/** Keeps the log short, so that no entry about a deleted agent stays in it, and makes no audit archive. */
const settings = { compactEntries: 20, keptEntries: 10, auditBufferMax: Number.MAX_SAFE_INTEGER };
const agentsAtOnce = 100;

/** The generator, the keys or an observer of a world would keep the whole world alive. */
const random = (): number => 0.5;

/** A class of its own, by which the nodes are found in the heap. */
class NodeUnderTest extends Node {
  constructor(init: NodeInit) {
    super({ ...init, random, keys: undefined, onAssembled: undefined, settings });
    // The audit trail names deleted agents on purpose.
    trailOf(this.state).add = () => {};
  }
}

class ShortLives {
  readonly #world: World;
  #agents = 0;

  constructor() {
    const programs = { counter: counterUntil(() => true) };
    const createNode = (init: NodeInit): Node => new NodeUnderTest(init);
    this.#world = new World({ seed: 'short lives', nodes: 3, programs, createNode });
    this.#world.runFor(5_000);
  }

  /** Sends the operations to all nodes in turn, and waits until each has succeeded. */
  #do(operations: readonly Operation[]): void {
    const asked = operations.map((operation, at) => this.#world.request(`n${1 + (at % 3)}`, operation));
    this.#world.runUntil(() => asked.every(({ state }) => state !== 'waiting'), 60_000, 'the answers');
    const refused = asked.find(({ outcome }) => outcome?.ok !== true);
    if (refused !== undefined) throw this.#world.failure(JSON.stringify(refused.outcome));
  }

  /** Deploys agents, gives each a task and deletes it. Then runs until the log has other entries only. */
  live(agents: number): void {
    for (const end = this.#agents + agents; this.#agents < end; this.#agents += agentsAtOnce) {
      const name = `mayfly${this.#agents}`;
      const names = Array.from({ length: agentsAtOnce }, (_, at) => `${name}-${at + 1}`);
      const needs = { strategy: 'least_loaded', capabilities: [], holders: 3 };
      this.#do([{ type: 'deploy', agentType: 'counter', source: 'counter', name, count: agentsAtOnce, ...needs }]);
      const payload = toBytes('{"serial":1}');
      this.#do(names.map((agent) => ({ type: 'task', agent, task: `task-${agent}`, payload, ttlMs: 20_000 })));
      this.#world.runFor(1_000);
      this.#do(names.map((agent) => ({ type: 'delete', agent })));
    }
    this.#world.runFor(10_000);
    const value = new Uint8Array(1);
    const puts = Array.from({ length: 100 }, (_, at): Operation => ({ type: 'kvPut', key: `key-${at}`, value }));
    for (let round = 0; round < 5; round++) this.#do(puts);
    this.#world.runFor(5_000);
  }
}

test('a node keeps nothing of agents that lived for a short time', async () => {
  const agents = 300;
  const lives = new ShortLives();
  lives.live(agents);
  const before = await keptByEach(NodeUnderTest.name);
  lives.live(agents);
  const after = await keptByEach(NodeUnderTest.name);
  expect(after).toHaveLength(3);
  expect(after.map(({ strings }) => strings.filter((text) => /mayfly\d/.test(text)))).toEqual([[], [], []]);
  // Records without a name, such as those by epoch, would be one more on each node for each agent.
  const countOf = (nodes: readonly Kept[]): number => nodes.reduce((sum, { count }) => sum + count, 0);
  expect(countOf(after) - countOf(before)).toBeLessThan(agents);
});
