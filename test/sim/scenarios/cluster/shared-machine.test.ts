import { describe, expect, test } from 'vitest';
import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import type { NodeInit } from '../../../../node/node.ts';
import { Node } from '../../../../node/node.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import type { NodeFactory, SimNode } from '../../../../sim/world/host.ts';
import { World } from '../../../../sim/world/world.ts';

const nodes = 20;
const redialMs = 700;

const createNode: NodeFactory = (init) => new Node(init);

/** Nodes that know each other's addresses, as after `conclave up 20 --processes`. `sharing`: nodes on each machine. */
const newWorld = (seed: string, sharing: number, create = createNode): World => {
  const processor = { cores: 2, slowness: 1, nodes: sharing };
  return new World({ seed, nodes, joins: nodes, startSpreadMs: 300, processor, createNode: create });
};

/** A node that dials every join address again and again until it is a member, as an early version did. */
function dialsAlways(init: NodeInit): SimNode {
  const node = new Node({ ...init, join: [] });
  let dialledMs = Number.NEGATIVE_INFINITY;
  return {
    handle: (event, at) => {
      const effects = node.handle(event, at);
      if (node.readiness().ready || at.nowMs - dialledMs < redialMs) return effects;
      dialledMs = at.nowMs;
      return [...effects, ...init.join.map((address): Effect => ({ type: 'dialAddress', address }))];
    },
  };
}

describe('twenty nodes that start together on a machine with two cores', () => {
  test.each(['a', 'b', 'c'])('the nodes become a cluster (%s)', (seed) => {
    awaitSettled(newWorld(seed, nodes), [], 30_000);
  });

  test('the nodes never become a cluster if each dials every join address again and again', () => {
    awaitSettled(newWorld('a', 1, dialsAlways), [], 30_000);
    expect(() => awaitSettled(newWorld('a', nodes, dialsAlways), [], 60_000)).toThrow('not settled within 60000 ms');
  });
});
