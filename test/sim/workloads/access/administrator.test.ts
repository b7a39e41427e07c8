import { expect, test } from 'vitest';
import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../../node/kernel/interface/event.ts';
import type { Outcome } from '../../../../node/kernel/interface/operation.ts';
import { errors, refusal } from '../../../../node/kernel/model/errors.ts';
import { Node } from '../../../../node/node.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { Administrator } from '../../../../sim/workloads/access/administrator.ts';
import { Ledger } from '../../../../sim/world/oracle/ledger.ts';
import { World } from '../../../../sim/world/world.ts';

/** Stands between a node and its events. */
type Flaw = (event: Event, handle: (event: Event) => Effect[]) => Effect[];

/** Runs the administrator against three nodes. Returns the types of the operations that succeeded. */
function runWith(flaw: Flaw, sharesDefaultSecret = false): Set<string> {
  const ledger = new Ledger();
  const world = new World({
    seed: 'administrator',
    nodes: 3,
    checkers: [ledger],
    createNode(init) {
      const node = new Node(init);
      return { handle: (event, at) => flaw(event, (given) => node.handle(given, at)) };
    },
  });
  const succeeded = new Set<string>();
  world.watch({ answered: (_node, _request, { type }, { ok }) => void (ok && succeeded.add(type)) });
  awaitSettled(world, [], 30_000);
  const settings = { thinkMsMax: 20, delayChance: 1, usesRevokedTokens: true, sharesDefaultSecret };
  const administrator = new Administrator(world, ledger, settings);
  administrator.begin(world.nowMs + 4_000);
  world.runFor(4_500);
  administrator.judge(1_000);
  return succeeded;
}

/** Gives this answer to every operation of a type, and carries the operation out or not. */
function answering(type: string, outcome: Outcome, isCarriedOut: boolean): Flaw {
  const requests = new Set<string>();
  return (event, handle) => {
    if (event.type === 'request' && event.operation.type === type) {
      if (!isCarriedOut) return [{ type: 'reply', request: event.request, outcome }];
      requests.add(event.request);
    }
    return handle(event).map((each) =>
      each.type === 'reply' && requests.has(each.request) ? { ...each, outcome } : each,
    );
  };
}

test('a sound cluster is accepted, and carries out every kind of command', () => {
  const commands = `addAccount setAccountPassword removeAccount listToken revokeToken putSecret deleteSecret
    setProvider deleteProvider setBackupSchedule kvPut kvDelete`.split(/\s+/);
  expect([...runWith((event, handle) => handle(event))]).toEqual(expect.arrayContaining(commands));
});

test.each([true, false])('a command with an unknown outcome may take effect or not (%s)', (isCarriedOut) => {
  runWith(answering('setProvider', refusal(errors.outcomeUnknown({ what: 'command' })), isCarriedOut));
});

test('an acknowledged command without an effect is a violation', () => {
  const flaw = answering('deleteSecret', { ok: true, result: [] }, false);
  expect(() => runWith(flaw)).toThrow('shows the secret set to 1, but it was removed');
});

test('a refused command with an effect is a violation', () => {
  const flaw = answering('setProvider', refusal(errors.leaderUnknown({})), true);
  expect(() => runWith(flaw)).toThrow(/shows the provider set to \d+, but it was removed/);
});

test('a delayed copy that takes effect again is a violation', () => {
  let serial = 1_000;
  const renumbering: Flaw = (event, handle) => {
    if (event.type !== 'message' || event.message.type !== 'forward') return handle(event);
    return handle({ ...event, message: { type: 'forward', body: { ...event.message.body, serial: ++serial } } });
  };
  expect(() => runWith(renumbering)).toThrow('anytime-as-administered');
});

test('a command that is carried out with a revoked token is a violation', () => {
  const anonymous: Flaw = (event, handle) =>
    handle(event.type === 'request' ? { ...event, requester: undefined } : event);
  expect(() => runWith(anonymous)).toThrow('anytime-revoked-token');
});

test("a command that leaves a provider's key to the default provider is a violation", () => {
  runWith((event, handle) => handle(event), true);
  const keyless: Flaw = (event, handle) => {
    if (event.type !== 'request' || event.operation.type !== 'setProvider') return handle(event);
    const provider = { ...event.operation.provider, secret: undefined };
    return handle({ ...event, operation: { type: 'setProvider', provider } });
  };
  expect(() => runWith(keyless, true)).toThrow('anytime-key-stays');
});
