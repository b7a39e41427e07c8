import { expect, test } from 'vitest';
import { decodeMailbox, emptyMailbox, encodeMailbox } from '../../../node/core/model/mailbox.ts';
import { defaultSettings } from '../../../node/core/model/settings.ts';
import { readCheckpoint } from '../../../node/core/requests/backup/checkpoint.ts';
import { declarationOf, declarationsOf } from '../../../node/core/state-machine/backup/restore-plan.ts';
import { Checkpoint } from '../../../node/core/wire/messages.ts';
import { Log } from './rollout-log.ts';

/** A backup that was taken while `a` was placed in a version and had not answered there yet. */
function backupWhile(placedIn: number, writtenBy: number) {
  const log = new Log();
  log.begin('v2');
  log.upgrade('a', 2);
  if (placedIn === 1) log.turn();
  log.place('a', { version: placedIn }, false);
  const stepBy = (version: number) => ({ epoch: 1, sequence: 1, version });
  const steps = new Map(Object.entries({ a: stepBy(writtenBy), b: stepBy(1), c: stepBy(1) }));
  const source = { id: 'b', cluster: 'c', index: log.state.index, takenMs: 0 };
  return { agent: log.agent('a'), backup: { source, state: log.state, steps, missing: new Set<string>() } };
}

test.each([
  { placedIn: 1, writtenBy: 2, restoredIn: 2 },
  { placedIn: 1, writtenBy: 1, restoredIn: 1 },
  { placedIn: 2, writtenBy: 1, restoredIn: 2 },
])(
  'an agent in version $placedIn with a checkpoint of version $writtenBy is restored in version $restoredIn',
  ({ placedIn, writtenBy, restoredIn }) => {
    const { agent, backup } = backupWhile(placedIn, writtenBy);
    const whole = declarationsOf(backup).flatMap(({ code, agents }) => agents.map(({ name }) => [name, code.source]));
    expect(Object.fromEntries(whole)).toEqual({ a: `v${restoredIn}`, b: 'v1', c: 'v1' });
    expect(declarationOf(backup, agent, 'copy')).toMatchObject({
      code: { version: restoredIn, source: `v${restoredIn}` },
      writtenBy,
    });
  },
);

test.each([
  { placedIn: 3, writtenBy: 1, restoredIn: 1 },
  { placedIn: 3, writtenBy: 2, restoredIn: 2 },
  { placedIn: 3, writtenBy: 3, restoredIn: 3 },
  { placedIn: 2, writtenBy: 1, restoredIn: 2 },
])(
  'where version 3 is merged into 1, an agent in $placedIn with a checkpoint of $writtenBy is declared in $restoredIn',
  ({ placedIn, writtenBy, restoredIn }) => {
    const { agent, backup } = backupWhile(2, writtenBy);
    const codeWith = (image: string, memoryMb: number) => ({
      source: '',
      container: { image, memoryMb, cpus: 1, pids: 16 },
    });
    const others = [
      { version: 2, ...codeWith('other:1', 64) },
      { version: 3, ...codeWith('box:1', 128) },
    ];
    backup.state.types.set('t', { type: 't', defined: 1, ...codeWith('box:1', 64), others });
    backup.state.changeAgent(agent, { version: placedIn });
    const declared = declarationsOf(backup).find(({ agents }) => agents.some(({ name }) => name === 'a'));
    expect(declared?.code.version).toBe(restoredIn);
    expect(declarationOf(backup, { ...agent, version: placedIn }, 'copy').code.version).toBe(restoredIn);
  },
);

test.each([
  { writtenBy: 5, stored: 3 },
  { writtenBy: 2, stored: 2 },
  { writtenBy: 3, stored: 'refused' },
  { writtenBy: 6, stored: 'refused' },
])('where version 5 becomes 3, a checkpoint of version $writtenBy gives: $stored', ({ writtenBy, stored }) => {
  const step = { epoch: 1, sequence: 1 };
  const state = encodeMailbox(emptyMailbox, writtenBy);
  const arrival = { step, renumbered: { from: 5, to: 3 } };
  const source = readCheckpoint(Checkpoint.encode({ ...step, state, results: [] }), { arrival }, defaultSettings);
  const read = typeof source === 'string' ? undefined : source.newest().state;
  expect(read ? decodeMailbox(read.slice(0, read.length)).version : 'refused').toBe(stored);
});
