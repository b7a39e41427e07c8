import { expect, test } from 'vitest';
import type { Outcome } from '../../../node/kernel/interface/operation.ts';
import { errors } from '../../../node/kernel/model/errors.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { AcknowledgedCommands } from '../../../sim/consensus/acknowledged-commands.ts';
import { Clients } from '../../../sim/consensus/clients.ts';
import { Random } from '../../../sim/engine/random.ts';
import { Timeline } from '../../../sim/engine/timeline.ts';
import type { World } from '../../../sim/world/world.ts';

const success = { ok: true, result: { value: toBytes('1') } } as Outcome;
const sessionExpired: Outcome = { ok: false, error: errors.commandInvalid({ reason: 'the session has expired' }) };
const notLeader: Outcome = { ok: false, error: errors.notLeader({ leader: '' }) };

/** A client whose first request timed out, and whose retry is under way. `answer` replies to the first attempt. */
function retryingClient() {
  const timeline = new Timeline();
  const attempts: ((asked: { outcome: Outcome }) => void)[] = [];
  const request = (_node: string, _operation: unknown, done: (typeof attempts)[number]) => attempts.push(done);
  const world = { timeline, random: new Random('1'), nodes: ['n1'], request } as unknown as World;
  const clients = new Clients(world, new AcknowledgedCommands(), { clients: 1, readers: 0 });
  clients.begin();
  while (attempts.length < 2) expect(timeline.step()).toBe(true);
  return { clients, answer: (outcome: Outcome) => attempts[0]?.({ outcome }) };
}

test.each([
  ['a late success ends the request', success, 1],
  ['a late notice that the session has expired ends the request', sessionExpired, 1],
  ['a late refusal leaves the request open', notLeader, 0],
])('%s', (_name, outcome, done) => {
  const { clients, answer } = retryingClient();
  answer(outcome);
  expect(clients.done).toEqual([done]);
});
