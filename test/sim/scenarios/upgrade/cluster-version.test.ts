import { expect, test } from 'vitest';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { logVersion } from '../../../../node/kernel/model/settings.ts';
import { Node } from '../../../../node/node.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import type { NodeFactory } from '../../../../sim/world/host.ts';
import { World } from '../../../../sim/world/world.ts';

/** Three nodes with the present program. `startAs` restarts one with that, or with a later one. */
function threeNodes() {
  const upgraded = new Set<string>();
  const createNode: NodeFactory = (init) =>
    new Node({ ...init, settings: { ...init.settings, logVersionMax: logVersion + Number(upgraded.has(init.id)) } });
  const world = new World({ seed: 'versions', nodes: 3, createNode });
  const seen = { leader: '', kinds: new Set<string>() };
  world.watch({
    reported: (_node, { kind, details, isHistory }) => {
      seen.kinds.add(kind);
      if (kind === 'leaderElected' && !isHistory) seen.leader = String(details['leader']);
    },
  });
  awaitSettled(world, [], 30_000);
  const startAs = (node: string, program: 'present' | 'later'): void => {
    if (program === 'later') upgraded.add(node);
    else upgraded.delete(node);
    world.crash(node, 'noticed');
    world.runFor(2_000);
    world.restart(node);
    world.runFor(12_000);
  };
  const ask = (operation: Operation): Outcome => {
    const asked = world.request(seen.leader, operation);
    world.runUntil(() => asked.outcome !== undefined, 20_000, 'an answer');
    return asked.outcome as Outcome;
  };
  const [first, followers] = [seen.leader, world.nodes.filter((node) => node !== seen.leader)];
  return { world, seen, startAs, ask, first, followers };
}

const versionOf = (version: number) => ({ result: { logVersion: version } });

test('the cluster version rises when the last node has the later release, and not before', () => {
  const { startAs, ask, first, followers } = threeNodes();
  for (const node of followers) startAs(node, 'later');
  startAs(first, 'present');
  expect(ask({ type: 'status' })).toMatchObject(versionOf(logVersion));
  startAs(first, 'later');
  expect(ask({ type: 'status' })).toMatchObject(versionOf(logVersion + 1));
});

test.each(['crash', 'stop'] as const)(
  'a member with the previous release holds the version after a %s, until it is removed',
  (how) => {
    const { world, startAs, ask, first, followers } = threeNodes();
    for (const node of followers) startAs(node, 'later');
    world[how](first);
    world.runFor(30_000);
    expect(ask({ type: 'status' })).toMatchObject(versionOf(logVersion));
    expect(ask({ type: 'removeNode', node: first, removedBy: 'operator' }).ok).toBe(true);
    world.runFor(2_000);
    expect(ask({ type: 'status' })).toMatchObject(versionOf(logVersion + 1));
  },
);

test('a voter that goes back to the previous release afterwards ends, and its vote does not count', () => {
  const { world, seen, startAs, first, followers } = threeNodes();
  for (const node of [...followers, first]) startAs(node, 'later');
  const { leader } = seen;
  startAs(first, 'present');
  expect(world.host(first).state).toBe('off');
  world.crash(leader, 'noticed');
  world.runFor(20_000);
  expect(seen.leader).toBe(leader);
});
