import { describe, expect, test } from 'vitest';
import { siteLimits } from '../../../../node/features/sites/limits.ts';
import type { Outcome } from '../../../../node/kernel/interface/operation.ts';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { counter } from '../../../../sim/world/counter.ts';
import { needs } from '../../../features/sites/pair.ts';
import { Roaming, roamer, said, task } from './roaming.ts';

const single = (seed: string, options: ConstructorParameters<typeof Roaming>[1] = {}) =>
  new Roaming(seed, { nodes: 1, ...options });

const begin = (roaming: Roaming, site: string | undefined, phase: string): void => {
  roaming.phases.length = 0;
  roaming.send({ type: 'siteMove', agent: roamer, site, wait: false });
  roaming.sites.runUntil(() => roaming.phases.some((each) => each === phase));
};

describe('a move to a site and back', () => {
  test('takes along the remembered results and the timers, and leaves the name taken', () => {
    const roaming = single('whole');
    const { home, sites } = roaming;
    const first = home.result(task(roamer, 1, { timer: { afterMs: 3_000, serial: 2 } }));
    expect(roaming.move('eu-1')).toBe('ok');
    expect(roaming.state().counts).toEqual({ 1: 1 });
    expect(home.result(task(roamer, 1))).toEqual(first);
    expect(said(home.ask({ type: 'deploy', ...needs, agentType: 'roamer', name: roamer, count: 1 }))).toMatch(
      /^agentExists/,
    );
    sites.runFor(3_000);
    expect(roaming.move(undefined)).toBe('ok');
    expect(roaming.state().counts).toEqual({ 1: 1, 2: 1 });
    expect(roaming.phases.join()).toMatch(/^asking,sealing,copying,switching,done,asking,sealing,copying,switching/);
  });

  test('carries a state of several pieces', () => {
    const state = toBytes(JSON.stringify(Array.from({ length: 100_000 }, (_, at) => at)));
    const large: Program = {
      start: (_context, from = state) => ({
        state: from,
        handle: () => ({ ok: true, value: toBytes(String(fromBytes(from) === fromBytes(state))), state: from }),
      }),
    };
    const roaming = single('large', { programs: { large } });
    roaming.deploy('large', { agentType: 'large' });
    for (const [serial, site] of ['eu-1', undefined].entries()) {
      expect(roaming.move(site, 'large')).toBe('ok');
      expect(fromBytes(roaming.home.result(task('large', serial)).value)).toBe('true');
    }
  });

  test("continues under the target's number for the version of the code", () => {
    const roaming = single('versions', { programs: { roamer: { ...counter, version: () => counter } } });
    const { home, site } = roaming;
    expect(roaming.move('eu-1')).toBe('ok');
    home.result({
      type: 'siteOrder',
      site: 'eu-1',
      order: { kind: 'upgrade', agentType: 'roamer', source: 'new', settleMs: 100 },
    });
    roaming.sites.poll(
      () =>
        site.result({ type: 'agentType', agentType: 'roamer' }).rollout === undefined && roaming.view().version === 2,
    );
    expect(roaming.move(undefined)).toMatch(/runs other code at the site than home has/);
    roaming.deploy('second', { source: 'in between' });
    roaming.deploy('third', { source: 'new' });
    expect(roaming.move(undefined)).toBe('ok');
    expect(roaming.view().version).toBe(3);
    expect(said(home.ask(task(roamer, 1)))).toBe('ok');
  });
});

test.skipIf(process.env['CI'])(
  'a sealed agent follows the drain of its host without running, and then moves on',
  () => {
    const roaming = new Roaming('drained');
    const { home, sites } = roaming;
    home.result(task(roamer, 1));
    const repair = sites.wan().delay(1_000);
    begin(roaming, 'eu-1', 'copying');
    const host = String(roaming.view().host);
    home.result({ type: 'drain', node: host });
    sites.runUntil(() => ![host, undefined].includes(home.simulation.ledger.agents.get(roamer)?.active?.host));
    expect([roaming.phases.at(-1), roaming.runsOn()]).toEqual(['copying', []]);
    repair();
    expect(roaming.state().counts).toEqual({ 1: 1 });
    expect(roaming.view().site?.name).toBe('eu-1');
  },
);

test.skipIf(process.env['CI'])(
  'tasks that wait at the site for a sealed agent leave capacity on the link for its move',
  () => {
    const roaming = single('crowded');
    expect(roaming.move('eu-1')).toBe('ok');
    roaming.sites.wan().delay(100);
    begin(roaming, undefined, 'copying');
    for (let at = 0; at < siteLimits.callsMax; at++) roaming.send({ ...task(roamer, 1), task: `t${at}` });
    roaming.sites.runUntil(() => roaming.phases.includes('switching'), 5_000);
  },
);

describe('a move that is refused', () => {
  test('by the site never stops the agent', () => {
    const roaming = single('refused', { allow: { movesIn: false, movesOut: false } });
    const { site } = roaming;
    const { epoch } = roaming.state();
    expect(roaming.move('eu-1')).toMatch(/^migrationFailed.*does not allow agents to move in.*--moves-in/);
    site.result({ type: 'homeAllow', allow: { movesIn: true, code: false } });
    expect(roaming.move('eu-1')).toMatch(/does not allow code from home/);
    site.result({ type: 'homeAllow', allow: { code: true } });
    expect(roaming.move('eu-1', 'counter')).toMatch(/the name counter is taken at the site/);
    expect(roaming.state().epoch).toBe(epoch);
    expect(roaming.phases).not.toContain('sealing');
    expect(roaming.move('eu-1')).toBe('ok');
    expect(roaming.move(undefined)).toMatch(/does not allow agents to move out/);
    expect(said(roaming.home.ask(task(roamer, 1)))).toBe('ok');
  });

  test('at home names the reason', () => {
    const roaming = single('immovable', { sites: 2 });
    const { home } = roaming;
    roaming.deploy('free', { partition: 'autonomous' });
    roaming.deploy('reader', { topics: ['news'] });
    home.result({ type: 'setGroup', ...needs, agentType: 'roamer', group: 'team', replicas: 1 });
    roaming.sites.runFor(500);
    expect(roaming.move('eu-1', 'free')).toMatch(/^agentImmovable.*autonomous/);
    expect(roaming.move('eu-1', 'reader')).toMatch(/^agentImmovable.*topics/);
    expect(roaming.move('eu-1', 'team-1')).toMatch(/^agentImmovable.*group team/);
    expect(roaming.move('eu-1', 'nobody')).toMatch(/^agentUnknown/);
    expect(roaming.move('nowhere')).toMatch(/^remoteSiteUnknown/);
    expect([roaming.move(undefined), roaming.move('eu-1'), roaming.move('eu-1')]).toEqual(['ok', 'ok', 'ok']);
    expect(roaming.move('us-1')).toMatch(/^agentImmovable.*move it home first/);
    expect(said(home.ask({ type: 'migrate', agent: roamer, target: 'h1' }))).toMatch(/^agentAtSite/);
    expect([roaming.move(undefined), roaming.move('us-1')]).toEqual(['ok', 'ok']);
    expect(roaming.phases.filter((phase) => phase === 'asking')).toHaveLength(3);
  });
});

describe('an operator', () => {
  test('cancels a move until it is committed, and cannot delete the agent meanwhile', () => {
    const roaming = single('cancel');
    const { home, site, sites } = roaming;
    sites.wan().delay(300);
    begin(roaming, 'eu-1', 'copying');
    const waiting = roaming.send(task(roamer, 1));
    expect(said(home.ask({ type: 'delete', agent: roamer }))).toMatch(/^agentSealed/);
    sites.runUntil(() => site.simulation.ledger.agents.has(roamer));
    expect(said(site.ask({ type: 'delete', agent: roamer }))).toMatch(/^agentSealed/);
    expect([waiting.state, roaming.runsOn()]).toEqual(['waiting', []]);
    home.result({ type: 'cancelMigration', agent: roamer });
    sites.runUntil(() => roaming.phases.includes('failed'));
    expect([said(waiting.outcome as Outcome), roaming.runsOn()]).toEqual(['ok', ['h1']]);
    expect(site.simulation.ledger.agents.has(roamer)).toBe(false);
    begin(roaming, 'eu-1', 'switching');
    expect(said(home.ask({ type: 'cancelMigration', agent: roamer }))).toMatch(/^migrationSwitched/);
  });

  test("runs home's sealed copy after removing a site that was lost at the end of a move", () => {
    const roaming = single('lost');
    const { home, site, sites } = roaming;
    home.result(task(roamer, 1));
    sites.wan().delay(100);
    begin(roaming, 'eu-1', 'switching');
    site.world.crash('a1', 'silent');
    expect(said(home.ask(task(roamer, 2)))).toMatch(/^siteUnreachable/);
    home.result({ type: 'siteRemove', site: 'eu-1' });
    sites.runUntil(() => roaming.phases.includes('unknown'));
    expect([roaming.view().sealed, roaming.runsOn()]).toEqual([{ isOrphaned: true }, []]);
    home.result({ type: 'cancelMigration', agent: roamer });
    home.result(task(roamer, 2));
    expect(roaming.state().counts).toEqual({ 1: 1, 2: 1 });
  });

  test("cannot run home's copy by a cancellation that the site's removal has overtaken", () => {
    const roaming = single('overtaken');
    const { home, site, sites } = roaming;
    sites.wan().delay(300);
    begin(roaming, 'eu-1', 'switching');
    sites.runUntil(() => roaming.runsOn().includes('a1'));
    home.result({ type: 'siteRemove', site: 'eu-1' });
    sites.runUntil(() => roaming.phases.includes('unknown'));
    expect(said(home.ask({ type: 'cancelMigration', agent: roamer, unseal: false }))).toMatch(/^agentSealed/);
    site.result(task(roamer, 1));
    expect([roaming.view().sealed, roaming.runsOn()]).toEqual([{ isOrphaned: true }, ['a1']]);
  });

  test('of a site that leaves in a move finds the agent sealed, and decides about it', () => {
    const roaming = single('left');
    const { site, sites } = roaming;
    roaming.home.result(task(roamer, 1));
    expect(roaming.move('eu-1')).toBe('ok');
    sites.wan().delay(300);
    begin(roaming, undefined, 'copying');
    expect(said(site.ask({ type: 'cancelMigration', agent: roamer }))).toMatch(/^agentSealed/);
    site.result({ type: 'homeLeave' });
    sites.runUntil(() => roaming.phases.includes('failed'));
    expect(said(roaming.home.ask({ type: 'agent', agent: roamer }))).toMatch(/^agentUnknown/);
    expect([roaming.view(roamer, site).sealed, roaming.runsOn()]).toEqual([{ isOrphaned: true }, []]);
    site.result({ type: 'cancelMigration', agent: roamer });
    expect(roaming.state(roamer, site).counts).toEqual({ 1: 1 });
  });
});

test.each([
  { side: 'home', to: 'eu-1', runsOn: 'a1' },
  { side: 'site', to: undefined, runsOn: 'h1' },
] as const)('a restore does not replace the sealed copy that a move leaves at $side', ({ side, to, runsOn }) => {
  const roaming = single('replaced');
  const at = roaming[side];
  if (to === undefined) expect(roaming.move('eu-1')).toBe('ok');
  roaming.sites.wan().delay(200);
  begin(roaming, to, 'switching');
  const replaces = at.result({ type: 'restoreStatus', name: roamer, consistency: 'linearizable' }).agent?.created;
  const code = { type: 'roamer', version: 1, source: 'roamer' };
  const step = { epoch: 1, sequence: 1 };
  const agents = [{ name: roamer, strategy: 'least_loaded', capabilities: [], holders: 1, step, formerly: [] }];
  expect(said(at.ask({ type: 'restoreAgents', id: 'backup', above: 1, code, agents, replaces }))).toMatch(
    /^agentSealed/,
  );
  roaming.sites.runUntil(() => roaming.phases.includes('done'));
  expect(roaming.runsOn()).toEqual([runsOn]);
});

test('a directive to delete an agent is refused while the agent moves', () => {
  const roaming = single('deleted by intent');
  const order = { type: 'siteOrder', site: 'eu-1', order: { kind: 'delete', name: roamer } } as const;
  expect(roaming.move('eu-1')).toBe('ok');
  roaming.sites.wan().delay(200);
  begin(roaming, undefined, 'copying');
  expect(said(roaming.home.ask(order))).toMatch(/^agentSealed/);
  roaming.sites.runUntil(() => roaming.phases.includes('done'));
  expect([roaming.move('eu-1'), said(roaming.home.ask(order))]).toEqual(['ok', 'ok']);
  roaming.sites.runUntil(() => roaming.runsOn().length === 0);
});

test('the name of an agent that the owner deletes at the beginning of its move home is free again', () => {
  const roaming = single('released');
  const { home, site, sites } = roaming;
  expect(roaming.move('eu-1')).toBe('ok');
  sites.wan().delay(200);
  begin(roaming, undefined, 'asking');
  site.result({ type: 'delete', agent: roamer });
  sites.runUntil(() => roaming.phases.includes('failed'));
  sites.poll(() => said(home.ask({ type: 'agent', agent: roamer })).startsWith('agentUnknown'), 10_000);
  roaming.deploy(roamer);
  expect(said(home.ask(task(roamer, 1)))).toBe('ok');
});

test('a sealed agent gets no topics, which its move would drop', () => {
  const roaming = single('subscribed');
  roaming.sites.wan().delay(200);
  begin(roaming, 'eu-1', 'copying');
  expect(said(roaming.home.ask({ type: 'setTopics', agent: roamer, topics: ['news'] }))).toMatch(/^agentSealed/);
});

test('the messages of a new agent are not taken for those of a deleted namesake that had moved to a site', () => {
  const roaming = single('namesake');
  const { home, site, sites } = roaming;
  const put = (at = home): number => at.result({ type: 'kvPut', key: 'any', value: toBytes('') }).index;
  const created = (at = home): number =>
    Number(at.result({ type: 'restoreStatus', name: roamer, consistency: 'linearizable' }).agent?.created);
  const send = (serial: number): void => {
    home.result(task(roamer, serial, { send: { to: 'peer', serial } }));
    sites.runFor(300);
  };
  roaming.deploy('peer');
  expect(roaming.move('eu-1', 'peer')).toBe('ok');
  while (put(site) < 200);
  expect(roaming.move('eu-1')).toBe('ok');
  const index = created(site);
  for (const serial of [1, 2]) send(serial);
  home.result({ type: 'delete', agent: roamer });
  sites.runFor(3_000);
  while (put() < index - 1);
  roaming.deploy(roamer);
  expect(created(), 'both logs have created the agent at the same index').toBe(index);
  send(3);
  expect(roaming.state('peer').counts).toEqual({ 1: 1, 2: 1, 3: 1 });
});

test('a rollout at the target does not judge a new version by a copy that is still sealed', () => {
  const broken: Program = {
    start(context, state) {
      if (context.agent === roamer) throw new Error('it cannot read this state');
      return counter.start(context, state);
    },
  };
  const version = (source: string): Program => (source === 'new' ? broken : counter);
  const roaming = single('rolled out', { programs: { roamer: { ...counter, version } } });
  const { home, site, sites } = roaming;
  roaming.deploy('resident');
  expect(roaming.move('eu-1', 'resident')).toBe('ok');
  sites.wan().delay(500);
  begin(roaming, 'eu-1', 'sealing');
  // The rollout begins just before the copy arrives.
  const order = { kind: 'upgrade', agentType: 'roamer', source: 'new', settleMs: 100 } as const;
  roaming.send({ type: 'siteOrder', site: 'eu-1', order });
  sites.runUntil(() => roaming.phases.includes('done'));
  sites.poll(() => site.result({ type: 'agentType', agentType: 'roamer' }).rollout === undefined);
  expect([roaming.view(roamer, site).version, roaming.view('resident', site).version]).toEqual([1, 1]);
  expect(said(home.ask(task(roamer, 1)))).toBe('ok');
});

test('a rollout that waits for an orphaned copy says how to decide about it, and ends after the decision', () => {
  const roaming = single('orphaned', { programs: { roamer: { ...counter, version: () => counter } } });
  const { site, sites } = roaming;
  roaming.deploy('resident');
  expect(roaming.move('eu-1', 'resident')).toBe('ok');
  sites.wan().delay(500);
  begin(roaming, 'eu-1', 'sealing');
  const order = { kind: 'upgrade', agentType: 'roamer', source: 'new', settleMs: 100 } as const;
  roaming.send({ type: 'siteOrder', site: 'eu-1', order });
  sites.runUntil(() => site.simulation.ledger.agents.get(roamer)?.active !== undefined);
  site.result({ type: 'homeLeave' });
  sites.runFor(2 * defaultSettings.rolloutPatienceMs);
  const rollout = () => site.result({ type: 'agentType', agentType: 'roamer' }).rollout;
  expect(roaming.view(roamer, site).sealed).toEqual({ isOrphaned: true });
  const reason = expect.stringMatching(/sealed for a move that can no longer end.*"conclave agent roamer"/);
  expect(rollout()?.agents).toEqual([{ agent: roamer, version: 1, progress: 'pending', reason }]);
  site.result({ type: 'cancelMigration', agent: roamer });
  sites.poll(() => rollout() === undefined);
  expect(roaming.view(roamer, site).version).toBe(2);
});
