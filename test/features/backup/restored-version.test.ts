import { expect, test } from 'vitest';
import { workOf } from '../../../node/agents/hosting/assignment.ts';
import { changeFor, isRollback } from '../../../node/agents/model/rollout.ts';
import { codeOf, versionOf } from '../../../node/agents/registry/type-version.ts';
import { declarationOf, declarationsOf } from '../../../node/features/backup/restore/restore-plan.ts';
import { restoredVersion } from '../../../node/features/backup/restore/row-intake.ts';
import { Log } from '../../agents/registry/rollout-log.ts';

const step = { epoch: 1, sequence: 1 };

/** A backup in which the checkpoint of `a` has the version `writtenBy`. */
function backupOf({ state }: Log, writtenBy: number) {
  const stepBy = (version: number) => ({ ...step, version });
  const steps = new Map(Object.entries({ a: stepBy(writtenBy), b: stepBy(1), c: stepBy(1) }));
  return { source: { id: 'b', cluster: 'c', index: 1, takenMs: 0 }, state, steps, missing: new Set<string>() };
}

/** A cluster in which `a` is placed in a version, and has not answered there yet. */
function upgrading(placedIn: number): Log {
  const log = new Log();
  log.begin('v2');
  log.upgrade('a', 2);
  if (placedIn === 1) log.turn();
  log.place('a', { version: placedIn }, false);
  return log;
}

/** A cluster whose type has the sources in this order, from version 1 on. */
function clusterWith(...sources: string[]): Log {
  const log = new Log();
  const [present, ...others] = sources.map((source, at) => ({ version: at + 1, source })).toReversed();
  log.state.types.set('t', { type: 't', defined: 1, source: '', ...present, others, lastVersion: sources.length });
  return log;
}

/** Restores `a` as `copy`. `startIn` says what a start of the copy in the code with that source does with its state. */
function restore(from: Log, writtenBy: number, into: Log) {
  const { type: _, ...declared } = declarationOf(backupOf(from, writtenBy), from.agent('a'), 'copy');
  expect(into.apply({ kind: 'agentsRestore', ...declared })).toMatchObject({ ok: true });
  const copy = into.agent('copy');
  const written = restoredVersion(writtenBy, copy) as number;
  const startIn = (code: string): string => {
    const version = versionOf([into.type, ...(into.type.others ?? [])].find((one) => one.source === code) ?? {});
    const change = changeFor(workOf(into.state, { ...copy, version }) ?? {}, written);
    return change === undefined ? 'nothing' : `${isRollback(change) ? 'rollback' : 'migrate'} from ${change.from}`;
  };
  return { runs: codeOf(into.type, versionOf(copy))?.source, startIn };
}

test.each([
  { placedIn: 1, writtenBy: 2 },
  { placedIn: 1, writtenBy: 1 },
  { placedIn: 2, writtenBy: 1 },
])(
  'an agent in version $placedIn is restored with the version $writtenBy of its checkpoint',
  ({ placedIn, writtenBy }) => {
    const declarations = declarationsOf(backupOf(upgrading(placedIn), writtenBy));
    const sources = declarations.flatMap(({ code, agents }) => agents.map(({ name }) => [name, code.source]));
    expect(Object.fromEntries(sources)).toEqual({ a: `v${writtenBy}`, b: 'v1', c: 'v1' });
  },
);

test.each([[['v2']], [['other', 'v2']], [['v2', 'v1']], [['v1', 'v2']], [['x', 'y', 'v2']]])(
  'a checkpoint from the middle of an upgrade stays that of its code in a cluster with %j',
  (sources) => {
    const { runs, startIn } = restore(upgrading(2), 1, clusterWith(...sources));
    expect([runs, startIn('v1')]).toEqual(['v1', 'nothing']);
    for (const source of sources.filter((one) => one !== 'v1')) expect(startIn(source)).not.toBe('nothing');
  },
);

test.each([[['v2']], [['other', 'v2']], [['other', 'next']]])(
  'a checkpoint whose code the backup lacks is migrated by all code of a cluster with %j',
  (sources) => {
    const from = upgrading(2);
    from.state.types.set('t', { type: 't', defined: 1, version: 2, source: 'v2' });
    const { runs, startIn } = restore(from, 1, clusterWith(...sources));
    expect([runs, ...new Set(['v2', ...sources].map(startIn))]).toEqual(['v2', 'migrate from 1']);
  },
);

test('a checkpoint of a dropped later version is restored with the code that is retained to convert it', () => {
  const from = new Log();
  from.state.types.set('t', { type: 't', defined: 1, source: 'v1', others: [{ version: 3, source: 'v3' }] });
  from.state.changeAgent(from.agent('a'), { writtenBy: 3 });
  const { runs, startIn } = restore(from, 2, clusterWith('v1'));
  expect([runs, startIn('v3')]).toEqual(['v3', 'migrate from 2']);
});

test('restored code does not take the number of dropped code while a silent agent may have a state of that code', () => {
  const into = new Log();
  into.state.types.set('t', { type: 't', defined: 1, version: 3, source: 'third' });
  for (const id of ['a', 'b', 'c']) into.state.changeAgent(into.agent(id), { version: 3 });
  into.place('b', {}, false);
  restore(new Log(), 1, into);
  expect(versionOf(into.agent('copy'))).toBe(4);
});

test('a restored type knows ids for as long as it did', () => {
  const from = new Log();
  from.state.types.set('t', { ...from.type, idsKeptMs: 7_200_000 });
  const into = new Log();
  const { type: _, code, ...declared } = declarationOf(backupOf(from, 1), from.agent('a'), 'copy');
  const agents = declared.agents.map((agent) => ({ ...agent, agentType: 'other' }));
  expect(into.apply({ kind: 'agentsRestore', ...declared, agents, code: { ...code, type: 'other' } }).ok).toBe(true);
  expect(workOf(into.state, into.agent('copy'))?.idsKeptMs()).toBe(7_200_000);
});
