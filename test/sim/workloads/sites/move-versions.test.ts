import { expect, test } from 'vitest';
import { isRollback } from '../../../../node/agents/model/rollout.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { counter } from '../../../../sim/world/counter.ts';
import { needs } from '../../../features/sites/pair.ts';
import type { Place } from '../../sites.ts';
import { Roaming, roamer } from './roaming.ts';

/** Home's first version has the source `roamer`. `changes` lists the starts from a state of another version. */
function withVersions(seed: string) {
  const changes = new Set<string>();
  const version = (source: string): Program => ({
    start(context, state, change) {
      if (change !== undefined) changes.add(`${context.agent} ${isRollback(change) ? 'down' : 'up'} to ${source}`);
      return counter.start({ ...context, version: 1 }, state);
    },
  });
  const roaming = new Roaming(seed, { nodes: 1, programs: { roamer: { ...counter, version } } });
  const { home, site, sites } = roaming;
  const isSettled = (): boolean => site.result({ type: 'agentType', agentType: 'roamer' }).rollout === undefined;
  const deployAt = (source: string): void => {
    const order = { kind: 'deploy', ...needs, agentType: 'roamer', source, group: 'team', replicas: 1 } as const;
    home.result({ type: 'siteOrder', site: 'eu-1', order });
    sites.runFor(1_000);
  };
  const upgradeAt = (source: string): void => {
    const order = { kind: 'upgrade', agentType: 'roamer', source, settleMs: 100 } as const;
    home.result({ type: 'siteOrder', site: 'eu-1', order });
    sites.runFor(1_000);
    sites.poll(isSettled);
  };
  return { roaming, changes, deployAt, upgradeAt };
}

test("older code moves to a site that keeps home's order, and is migrated by an upgrade there", () => {
  const { roaming, changes, upgradeAt } = withVersions('in order');
  roaming.deploy('second', { source: 'new' });
  expect([roaming.move('eu-1', 'second'), roaming.move('eu-1')]).toEqual(['ok', 'ok']);
  upgradeAt('new');
  expect([...changes]).toEqual([`${roamer} up to new`]);
});

test('code that home deploys at a site again keeps its number there', () => {
  const { roaming, deployAt } = withVersions('again');
  for (const source of ['old', 'new', 'old']) deployAt(source);
  expect(roaming.site.result({ type: 'agentType', agentType: 'roamer' })).toMatchObject({ version: 1, previous: 2 });
});

test('an upgrade migrates older code that has got the higher number at a site, and keeps the order from then on', () => {
  const { roaming, changes, deployAt, upgradeAt } = withVersions('unknown');
  deployAt('new');
  expect([roaming.move('eu-1'), roaming.view(roamer, roaming.site).version]).toEqual(['ok', 2]);
  upgradeAt('new');
  expect([...changes]).toEqual([`${roamer} up to new`]);
  changes.clear();
  upgradeAt('newer');
  upgradeAt('new');
  expect([...changes].filter((change) => change.startsWith(roamer))).toEqual([
    `${roamer} up to newer`,
    `${roamer} down to new`,
  ]);
});

test('newer code that has got the lower number at a site is rolled back by an upgrade to the older code', () => {
  const { roaming, changes, deployAt, upgradeAt } = withVersions('reversed');
  roaming.deploy('second', { source: 'new' });
  // Home's version 2 is free at the site, whose numbers are beyond it.
  for (const source of ['a', 'b', 'c', 'd', 'roamer']) deployAt(source);
  expect([roaming.move('eu-1', 'second'), roaming.view('second', roaming.site).version]).toEqual(['ok', 2]);
  upgradeAt('roamer');
  expect([...changes].filter((change) => change.startsWith('second'))).toEqual(['second down to roamer']);
});

/** An agent whose starts fail on demand. */
function withFailures(seed: string) {
  let isFailing = false;
  const start: Program['start'] = (context, state) => {
    if (isFailing && context.agent === roamer) throw new Error('it cannot start');
    return counter.start({ ...context, version: 1 }, state);
  };
  const program = { ...counter, start };
  const roaming = new Roaming(seed, { nodes: 1, programs: { roamer: { ...program, version: () => program } } });
  const { sites } = roaming;
  const failAlways = (place: Place): void => {
    isFailing = true;
    for (const { node, agent, epoch } of place.world.instances())
      if (agent === roamer) place.world.host(node).failAgent(agent, epoch, 'it crashed');
  };
  /** Lets the agent fail once it runs a new version at `place`, until the rollback has ended without it. */
  const failInNewVersion = (place: Place): void => {
    const view = () => place.result({ type: 'agent', agent: roamer });
    sites.poll(() => view().version === 2 && view().status === 'active');
    failAlways(place);
    sites.runFor(35_000);
    const { rolloutEnd } = place.result({ type: 'agentType', agentType: 'roamer' });
    expect(rolloutEnd).toMatchObject({ outcome: 'rolledBack', left: [{ agent: roamer }] });
  };
  const repair = (): void => {
    isFailing = false;
    roaming.progress(2);
  };
  return { roaming, failAlways, failInNewVersion, repair };
}

const upgrade = { agentType: 'roamer', source: 'new', settleMs: 20_000, maxFailures: 0 };

test('an agent that a rollback has left moves to a site once it answers again', () => {
  const { roaming, failInNewVersion, repair } = withFailures('left');
  const { home } = roaming;
  roaming.progress(1);
  home.result({ type: 'upgrade', ...upgrade });
  failInNewVersion(home);
  expect(roaming.move('eu-1')).toContain('move it once it answers again');
  repair();
  expect(roaming.move('eu-1')).toBe('ok');
  expect(roaming.miscounted()).toEqual([]);
});

test('an agent does not move before its code has converted its state, which the other side could not attribute', () => {
  const { roaming, failAlways, repair } = withFailures('unconverted');
  const { home, sites } = roaming;
  roaming.deploy('second');
  roaming.progress(1);
  failAlways(home);
  sites.runFor(5_000);
  home.result({ type: 'upgrade', ...upgrade, settleMs: 40_000 });
  sites.runFor(60_000);
  sites.poll(() => home.result({ type: 'agentType', agentType: 'roamer' }).rollout === undefined);
  expect(roaming.view().version).toBe(2);
  // The move outlasts its request: the agent is sealed at its next start.
  roaming.move('eu-1');
  sites.runFor(35_000);
  const texts = [...home.world.reports.values()].flat().map(({ text }) => text);
  expect(texts).toContainEqual(expect.stringContaining('move the agent once it answers again'));
  repair();
  expect(roaming.move('eu-1')).toBe('ok');
  expect(roaming.miscounted()).toEqual([]);
});

test('an agent that a rollback at its site has left moves home once it answers again', () => {
  const { roaming, failInNewVersion, repair } = withFailures('left at the site');
  const { home, site } = roaming;
  roaming.progress(1);
  expect(roaming.move('eu-1')).toBe('ok');
  home.result({ type: 'siteOrder', site: 'eu-1', order: { kind: 'upgrade', ...upgrade } });
  failInNewVersion(site);
  expect(roaming.move(undefined)).toContain('a rollout has ended without it; move it once it answers again');
  repair();
  expect(roaming.move(undefined)).toBe('ok');
  expect(roaming.miscounted()).toEqual([]);
});
