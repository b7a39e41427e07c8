import { describe, expect, test } from 'vitest';
import { codeOf } from '../../../node/agents/registry/type-version.ts';
import { typeView } from '../../../node/agents/requests/type-views.ts';
import { whyImmovable } from '../../../node/features/sites/log/move-apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { codeIn, Log } from './rollout-log.ts';

describe('a rollout in the log', () => {
  test('a rollout upgrades one agent after the other, and makes the version the current one when all run it', () => {
    const log = new Log();
    expect(codeIn(log.begin('v2'))).toBe('rolloutBegun');
    expect([log.type.source, log.type.version ?? 1, codeOf(log.type, 2)?.source]).toEqual(['v1', 1, 'v2']);
    for (const id of ['a', 'b', 'c']) {
      expect(codeIn(log.end())).toBe('commandInvalid');
      log.upgrade(id, 2);
      expect(codeIn(log.settle(id))).toBe('rolloutSettled');
    }
    expect(log.end()).toMatchObject({ ok: true, details: { outcome: 'complete' } });
    expect([log.versions(), log.type.source, log.type.version, log.type.previous]).toEqual(['a2 b2 c2', 'v2', 2, 1]);
    expect(log.agent('a').upgrade).toBeUndefined();
    expect(typeView(log.state, log.type)).toMatchObject({
      version: 2,
      previous: 1,
      versions: [
        { version: 1, agents: 0 },
        { version: 2, agents: 3 },
      ],
      rolloutEnd: { outcome: 'complete', stays: [] },
    });
  });

  test('a rollout continues once without an agent whose host is gone, even if the agent answered there', () => {
    const log = new Log();
    log.begin('v2');
    log.apply({ kind: 'memberDead', node: 'n1', boot: 1, accusers: [] });
    const leave = () => log.apply({ kind: 'rolloutLeave', type: 't', since: log.since, agent: 'a', reason: 'why' });
    expect([codeIn(leave()), codeIn(leave())]).toEqual(['rolloutLeft', 'commandInvalid']);
  });

  test('a rollout ends without an agent that does not answer, names it, and upgrades it if it answers in time', () => {
    const log = new Log();
    log.begin('v2');
    const leave = (agent: string, reason = 'most of its holders are missing') =>
      log.apply({ kind: 'rolloutLeave', type: 't', since: log.since, agent, reason });
    expect(codeIn(leave('a'))).toBe('commandInvalid');
    // One agent while it is watched, and one before its turn.
    log.upgrade('a', 2);
    log.place('a', {}, false);
    log.place('b', {}, false);
    expect(codeIn(log.place('c', { version: 2 }))).toBe('commandInvalid');
    expect([codeIn(leave('a')), codeIn(leave('b')), codeIn(leave('b'))]).toEqual([
      'rolloutLeft',
      'rolloutLeft',
      'commandInvalid',
    ]);
    expect(typeView(log.state, log.type).rollout?.counts).toEqual({ left: 2, pending: 1 });
    log.upgrade('c', 2);
    log.settle('c');
    log.apply({ kind: 'agentActive', agent: 'b', epoch: log.agent('b').placement?.epoch ?? 0 });
    expect(codeIn(log.end())).toBe('commandInvalid');
    log.place('b', {}, false);
    expect(log.end()).toMatchObject({ ok: true, details: { outcome: 'complete', left: ['a', 'b'] } });
    expect(log.type.rolloutEnd?.left?.map(({ agent }) => agent)).toEqual(['a', 'b']);
    expect([log.versions(), log.type.version]).toEqual(['a2 b1 c2', 2]);
    expect(log.agent('b').upgrade).toBeUndefined();
  });

  test('a rollout cancels the upgrade of an agent that it leaves behind, so that only one is upgraded at a time', () => {
    const log = new Log();
    log.begin('v2');
    log.prepare('a', 2);
    log.place('a', {}, false);
    expect(log.agent('a').migration).toMatchObject({ version: 2 });
    log.apply({ kind: 'rolloutLeave', type: 't', since: log.since, agent: 'a', reason: 'a holder was lost' });
    expect(log.agent('a')).toMatchObject({ migration: undefined, migrationEnd: { reason: 'a holder was lost' } });
  });

  test('a rollout continues without an agent that no node can take, and reports it once', () => {
    const log = new Log();
    log.begin('v2');
    const fields = { request: undefined, agentType: 't', source: undefined, name: 'd', base: 'd', count: 1 };
    const spec = { strategy: 'least_loaded' as const, capabilities: [], holders: 1 };
    log.apply({ kind: 'agentsCreate', ...fields, ...spec });
    const leave = () =>
      log.apply({ kind: 'rolloutLeave', type: 't', since: log.since, agent: 'd', reason: 'no node can take it' });
    expect([codeIn(leave()), codeIn(leave())]).toEqual(['rolloutLeft', 'commandInvalid']);
    for (const agent of ['a', 'b', 'c']) {
      log.upgrade(agent, 2);
      log.settle(agent);
    }
    expect(log.end()).toMatchObject({ ok: true, details: { outcome: 'complete', left: ['d'] } });
  });

  test('a rollback waits again for the agents that it left behind', () => {
    const log = new Log();
    log.begin('v2');
    log.upgrade('a', 2);
    log.place('a', {}, false);
    log.place('b', {}, false);
    for (const agent of ['a', 'b'])
      log.apply({ kind: 'rolloutLeave', type: 't', since: log.since, agent, reason: 'it fails again and again' });
    log.turn();
    expect(typeView(log.state, log.type).rollout?.counts).toEqual({ going_back: 1, back: 2 });
    expect(codeIn(log.end())).toBe('commandInvalid');
    // Its older version crashes at each start.
    log.place('a', { version: 1 }, false);
    expect(codeIn(log.end())).toBe('commandInvalid');
    log.apply({ kind: 'rolloutLeave', type: 't', since: log.since, agent: 'a', reason: 'it fails again and again' });
    expect(log.end()).toMatchObject({ ok: true, details: { outcome: 'rolledBack', left: ['a'] } });
    expect(log.versions()).toBe('a1 b1 c1');
  });

  test('a rollback waits for a returned agent until it answers in the older version', () => {
    const log = new Log();
    log.begin('v2');
    log.upgrade('a', 2);
    log.turn();
    log.place('a', {}, false);
    log.apply({ kind: 'rolloutLeave', type: 't', since: log.since, agent: 'a', reason: 'its holders are lost' });
    log.apply({ kind: 'agentActive', agent: 'a', epoch: log.agent('a').placement?.epoch ?? 0 });
    log.place('a', { version: 1, waitsAnew: true }, false);
    expect(codeIn(log.end())).toBe('commandInvalid');
    log.apply({ kind: 'agentActive', agent: 'a', epoch: log.agent('a').placement?.epoch ?? 0 });
    expect(log.end()).toMatchObject({ ok: true, details: { outcome: 'rolledBack' } });
  });

  test('a rollout does not begin with a second agent before the first has settled, wherever that is placed', () => {
    const log = new Log();
    log.begin('v2');
    log.prepare('a', 2);
    expect(codeIn(log.prepare('b', 2))).toBe('commandInvalid');
    expect(codeIn(log.place('b', { version: 2 }))).toBe('commandInvalid');
    log.place('a', { migration: log.agent('a').migration?.since ?? 0, version: 2 });
    expect(codeIn(log.prepare('b', 2))).toBe('commandInvalid');
    expect(codeIn(log.place('b', { version: 2 }))).toBe('commandInvalid');
    log.settle('a');
    expect(codeIn(log.place('b', { version: 2 }))).toBe('agentPlaced');
    expect(log.type.rollout?.at).toEqual({ agent: 'b', failures: 0 });
  });

  test('an agent counts as upgraded only when it answers in the expected epoch', () => {
    const log = new Log();
    log.begin('v2');
    expect(codeIn(log.settle('a'))).toBe('commandInvalid');
    log.prepare('a', 2);
    log.place('a', { migration: log.index, version: 2 }, false);
    expect(codeIn(log.settle('a'))).toBe('commandInvalid');
  });

  test('a rollback restores the version of each agent, and leaves the current version unchanged', () => {
    const log = new Log();
    log.deploy('v2', ['d']);
    expect([log.versions(), log.type.version]).toEqual(['a1 b1 c1 d2', 2]);
    log.begin('v3');
    for (const id of ['a', 'd']) {
      log.upgrade(id, 3);
      log.settle(id);
    }
    expect(codeIn(log.turn())).toBe('rolloutTurned');
    expect(codeIn(log.turn())).toBe('commandInvalid');
    expect(codeIn(log.upgrade('b', 3))).toBe('commandInvalid');
    expect(codeIn(log.end())).toBe('commandInvalid');
    expect(codeIn(log.place('a', { version: 2 }))).toBe('commandInvalid');
    log.upgrade('a', 1);
    log.place('d', { version: 2 }, false);
    expect(codeIn(log.end())).toBe('commandInvalid');
    log.apply({ kind: 'agentActive', agent: 'd', epoch: log.index - 1 });
    expect(log.end()).toMatchObject({ ok: true, details: { outcome: 'rolledBack', reason: 'it failed', stays: [] } });
    expect([log.versions(), log.type.source, log.type.version]).toEqual(['a1 b1 c1 d2', 'v2', 2]);
    expect(codeOf(log.type, 3)).toBeUndefined();
  });

  test('a rollout reports an agent that stays on the new version, and keeps its code', () => {
    const log = new Log();
    log.begin('v2');
    log.upgrade('a', 2);
    log.turn();
    log.place('a', { version: 1 }, false);
    log.place('a', { version: 2, stays: 'there is no way back: it is lost' });
    expect(log.end()).toMatchObject({ ok: true, details: { outcome: 'rolledBack', stays: ['a'] } });
    expect(log.type.rolloutEnd?.stays).toEqual([{ agent: 'a', reason: 'there is no way back: it is lost' }]);
    expect([log.versions(), codeOf(log.type, 2)?.source, log.type.version ?? 1]).toEqual(['a2 b1 c1', 'v2', 1]);
  });

  test('an agent that stays on the new version is not rolled back, even if its rollback was being prepared', () => {
    const log = new Log();
    log.begin('v2');
    log.upgrade('a', 2);
    log.turn();
    log.prepare('a', 1);
    expect(log.agent('a').migration).toMatchObject({ version: 1 });
    log.place('a', { version: 2, stays: 'there is no way back: it is lost' });
    expect(log.agent('a').migration).toBeUndefined();
    expect([log.prepare('a', 1), log.place('a', { version: 1 })].map(codeIn)).toEqual([
      'commandInvalid',
      'commandInvalid',
    ]);
    expect(log.versions()).toBe('a2 b1 c1');
  });

  test('a rollout counts agents that could not be prepared, and no other failures', () => {
    const log = new Log();
    log.begin('v2');
    for (const blame of [true, undefined, true]) {
      log.prepare('a', 2);
      const since = log.index;
      log.apply({ kind: 'migrationFail', agent: 'a', since, reason: 'no', blame });
    }
    expect(log.type.rollout?.at).toEqual({ agent: 'a', failures: 2 });
  });

  test('a rollout begins once per request, one at a time, and only with code that some agent does not run', () => {
    const log = new Log();
    expect(codeIn(log.begin('v1'))).toBe('typeUnchanged');
    expect(codeIn(log.begin(undefined, { previous: true }))).toBe('versionUnknown');
    log.begin('v2', { request: 'mine' });
    const { since } = log;
    expect(log.begin('v2', { request: 'mine' })).toMatchObject({ ok: true });
    expect(log.since).toBe(since);
    expect(codeIn(log.begin('v3'))).toBe('typeUpgrading');
    expect(codeIn(log.deploy('v3', ['d']) ?? log.end())).toBe('typeUpgrading');
    expect(codeIn(log.apply({ kind: 'rolloutTurn', type: 't', reason: 'cancelled' }))).toBe('rolloutTurned');
    expect(codeIn(log.apply({ kind: 'rolloutTurn', type: 't', reason: 'cancelled' }))).toBe('rolloutUnknown');
    expect(log.end()).toMatchObject({ ok: true, details: { outcome: 'rolledBack' } });
    expect(codeIn(log.apply({ kind: 'rolloutTurn', type: 'u', reason: 'cancelled' }))).toBe('typeUnknown');
  });

  test('a rollout to the previous version works in both directions', () => {
    const log = new Log();
    log.begin('v2');
    for (const id of ['a', 'b', 'c']) {
      log.upgrade(id, 2);
      log.settle(id);
    }
    log.end();
    for (const to of [1, 2]) {
      expect(log.begin(undefined, { previous: true })).toMatchObject({ ok: true, details: { to } });
      for (const id of ['a', 'b', 'c']) {
        log.upgrade(id, to);
        log.settle(id);
      }
      expect(log.end()).toMatchObject({ ok: true, details: { outcome: 'complete' } });
      expect(log.type).toMatchObject({ source: `v${to}`, version: to, previous: 3 - to });
    }
  });
});

describe('versions of a type', () => {
  test('a deployment with other code creates a version for new agents only', () => {
    const log = new Log();
    log.deploy('v2', ['d']);
    log.deploy(undefined, ['e']);
    expect([log.versions(), codeOf(log.type, 1)?.source]).toEqual(['a1 b1 c1 d2 e2', 'v1']);
  });

  test('deployments that return to retained code give it its old version', () => {
    const log = new Log();
    log.deploy('v2', ['d']);
    log.deploy('v1', ['e']);
    log.deploy('v2', ['f']);
    expect(log.versions()).toBe('a1 b1 c1 d2 e1 f2');
  });

  test('a version is kept if it may have written the state of an agent that did not answer in an older one', () => {
    const log = new Log();
    log.begin('v2');
    for (const id of ['a', 'b', 'c']) {
      log.upgrade(id, 2);
      log.settle(id);
    }
    log.end();
    log.begin(undefined, { previous: true });
    log.prepare('a', 1);
    log.place('a', { migration: log.index, version: 1 }, false);
    log.apply({ kind: 'rolloutLeave', type: 't', since: log.since, agent: 'a', reason: 'its holders are gone' });
    for (const id of ['b', 'c']) {
      log.upgrade(id, 1);
      log.settle(id);
    }
    expect(log.end()).toMatchObject({ ok: true, details: { outcome: 'complete', left: ['a'] } });
    expect([log.versions(), log.agent('a').writtenBy, log.agent('b').writtenBy]).toEqual(['a1 b1 c1', 2, undefined]);
    expect(codeIn(log.place('a', { version: 2 }))).toBe('agentPlaced');
    expect(log.versions()).toBe('a2 b1 c1');
  });

  test('a version is kept if it may have written the state of an agent that did not answer during its rollback', () => {
    const log = new Log();
    log.begin('v2');
    log.upgrade('a', 2);
    log.turn();
    // The agent is placed in the previous version and never answers there.
    log.place('a', { version: 1 }, false);
    log.apply({ kind: 'rolloutLeave', type: 't', since: log.since, agent: 'a', reason: 'its holders are gone' });
    expect(codeIn(log.end())).toBe('rolloutEnded');
    log.deploy('v3', ['d']);
    log.deploy('v4', ['e']);
    expect(codeOf(log.type, 2)?.source).toBe('v2');
    expect(codeIn(log.place('a', { version: 2 }))).toBe('agentPlaced');
    expect(log.versions()).toBe('a2 b1 c1 d3 e4');
  });

  test('versions are kept while agents run them, at most 8 of them', () => {
    const log = new Log();
    const names = [2, 3, 4, 5, 6, 7, 8].map((version) => {
      expect(codeIn(log.deploy(`v${version}`, [`a${version}`]) ?? log.end())).toBe('agentsCreated');
      return `a${version}`;
    });
    expect(codeIn(log.deploy('v9', ['x']) ?? log.end())).toBe('versionsTooMany');
    expect(codeIn(log.begin('v9'))).toBe('versionsTooMany');
    for (const agent of names.slice(0, 3)) log.apply({ kind: 'agentDelete', agent });
    expect(codeIn(log.deploy('v9', ['x']) ?? log.end())).toBe('agentsCreated');
    expect(typeView(log.state, log.type).versions.map(({ version }) => version)).toEqual([1, 5, 6, 7, 8, 9]);
  });

  test('a snapshot keeps versions and their rollout', () => {
    const log = new Log();
    log.begin('v2');
    log.upgrade('a', 2);
    const copy = new ClusterState(log.state.modules);
    loadState(copy, encodeState(log.state));
    expect(copy.types.get('t')).toEqual(log.type);
    expect(copy.agents.get('a')?.upgrade).toEqual(log.agent('a').upgrade);
    expect(encodeState(copy)).toEqual(encodeState(log.state));
  });
});

describe('an agent that a return has left with the state of a newer version', () => {
  function rollOut(log: Log, source: string, version: number): void {
    log.begin(source);
    for (const id of ['a', 'b', 'c']) {
      log.upgrade(id, version);
      log.settle(id);
    }
    log.end();
  }

  /** Rolls out the code, or returns to the previous version. The agent a is placed in it, and does not answer. */
  function rollOutWithoutA(log: Log, source: string | undefined, version: number): void {
    log.begin(source, { previous: source === undefined });
    log.place('a', { version }, false);
    log.apply({ kind: 'rolloutLeave', type: 't', since: log.since, agent: 'a', reason: 'it keeps failing' });
    for (const id of ['b', 'c']) {
      log.upgrade(id, version);
      log.settle(id);
    }
    expect(log.end()).toMatchObject({ ok: true, details: { left: ['a'] } });
  }

  /** The agent a is in version 1, with a state of version 2. */
  function afterReturn(): Log {
    const log = new Log();
    rollOut(log, 'v2', 2);
    rollOutWithoutA(log, undefined, 1);
    return log;
  }

  const kept = (log: Log): number[] => typeView(log.state, log.type).versions.map(({ version }) => version);

  test('an upgrade and a return without it keep the first and the last version that may have written it', () => {
    const log = afterReturn();
    rollOutWithoutA(log, 'v3', 3);
    rollOutWithoutA(log, undefined, 1);
    expect([log.agent('a').writtenBy, kept(log)]).toEqual([3, [1, 2, 3]]);
    const copy = new ClusterState(log.state.modules);
    loadState(copy, encodeState(log.state));
    expect(copy.agents.get('a')).toEqual(log.agent('a'));
  });

  test('however many rollouts end without it, two versions are kept for it, until one ends with it', () => {
    const log = afterReturn();
    for (let version = 3; version <= 12; version++) {
      rollOutWithoutA(log, `v${version}`, version);
      rollOutWithoutA(log, undefined, 1);
    }
    expect(kept(log)).toEqual([1, 2, 12]);
    log.place('a');
    log.deploy('other', ['d']);
    expect(kept(log)).not.toContain(2);
    log.apply({ kind: 'agentDelete', agent: 'd' });
    rollOut(log, 'v14', 14);
    expect(kept(log)).toEqual([13, 14]);
  });

  test('a move to a site is refused until it answers again', () => {
    const log = afterReturn();
    expect(whyImmovable(log.state, log.agent('a'))).toContain('move it once it answers again');
    log.place('a');
    expect(whyImmovable(log.state, log.agent('a'))).toBeUndefined();
  });
});
