import { expect, test } from 'vitest';
import { Connected } from '../../../sim/checkers/eventually-connected.ts';
import { World } from '../../../sim/world/world.ts';
import { message } from './planted.ts';

/** Waits in a world of two nodes without a connection, in which n1 leads and n2 replies like this. */
function awaitWith(success: boolean, isFullMesh: boolean): void {
  const world = new World({ seed: 'connected', nodes: 2, createNode: () => ({ handle: () => [] }) });
  const checker = new Connected();
  world.runFor(10);
  checker.sent('n2', 'c', message('appendReply'));
  world.timeline.after(50, () => {
    checker.sent('n1', 'c', message('appendRequest'));
    checker.sent('n2', 'c', message('appendReply', { success }));
  });
  checker.await(world, isFullMesh, 1_000);
}

test('a node that confirms nothing during the wait is a violation', () => {
  expect(() => awaitWith(false, false)).toThrow('n2 has acknowledged no append request');
});

test('a missing connection is a violation only in a small cluster', () => {
  expect(() => awaitWith(true, false)).not.toThrow();
  expect(() => awaitWith(true, true)).toThrow('n1 is not connected to n2');
});
