import { expect, test } from 'vitest';
import { declarationOf, declarationsOf } from '../../../node/core/state-machine/backup/restore-plan.ts';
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
    expect(declarationOf(backup, agent, 'copy').code).toMatchObject({ version: restoredIn, source: `v${restoredIn}` });
  },
);
