import { expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { Node } from '../../../../node/node.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { RareOperations } from '../../../../sim/workloads/operations/rare-operations.ts';
import { World } from '../../../../sim/world/world.ts';

/** Runs the client against one node, which gets each operation as `flaw` changes it. Returns the types that succeeded. */
function runWith(flaw: (operation: Operation) => Operation): string[] {
  const world = new World({
    seed: 'rare',
    nodes: 1,
    createNode(init) {
      const node = new Node(init);
      return {
        handle: (event, at) =>
          node.handle(event.type === 'request' ? { ...event, operation: flaw(event.operation) } : event, at),
      };
    },
  });
  const succeeded = new Set<string>();
  world.watch({ answered: (_node, _request, { type }, { ok }) => void (ok && succeeded.add(type)) });
  awaitSettled(world, [], 30_000);
  const schedule = { when: { everyMs: 2 ** 40 }, to: '/backups', keep: 1, encrypt: false, partial: false };
  world.request('n1', { type: 'setBackupSchedule', schedule });
  const client = new RareOperations(world, { agents: new Map() });
  client.begin(world.nowMs + 20_000);
  world.runFor(20_000);
  client.judge(1_000);
  return [...succeeded];
}

test('a sound node is accepted, and carries out every operation', () => {
  const types = `kvDelete recordBackup shareSecretKey compareCode blobRoots nodeCodeTypes inboxes invitations
    registrantNetworks`.split(/\s+/);
  expect(runWith((operation) => operation)).toEqual(expect.arrayContaining(types));
});

test('a deletion that ignores its condition is a violation', () => {
  const flaw = (asked: Operation): Operation =>
    asked.type === 'kvDelete' ? { type: 'kvDelete', key: asked.key } : asked;
  expect(() => runWith(flaw)).toThrow(/with the condition \d+ is done/);
});

test('a second outcome of a backup is a violation', () => {
  let later = 0;
  const flaw = (asked: Operation): Operation =>
    asked.type === 'recordBackup' ? { ...asked, dueMs: asked.dueMs + ++later } : asked;
  expect(() => runWith(flaw)).toThrow('got a second outcome');
});

test('a shared key that no member gets is a violation', () => {
  const flaw = (asked: Operation): Operation =>
    asked.type === 'shareSecretKey' ? { ...asked, key: { ...asked.key, copies: [] } } : asked;
  expect(() => runWith(flaw)).toThrow('has isLost true, not false');
});
