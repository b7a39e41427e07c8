import { describe, expect, it } from 'vitest';
import { Addressing } from '../../../node/agents/requests/addressing.ts';
import { siteLimits } from '../../../node/features/sites/limits.ts';
import type { Order } from '../../../node/features/sites/model.ts';
import { noteSiteLeft, type SiteParts, siteKey } from '../../../node/features/sites/requests.ts';
import { homeOf, sitesOf } from '../../../node/features/sites/state.ts';
import type { LoadBoard } from '../../../node/kernel/membership/load-board.ts';
import type { Result } from '../../../node/kernel/state/applied.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { modules } from '../../../node/modules.ts';
import { deploy, invitation, needs, Pair, Side, secretHash } from './pair.ts';

const codeOf = (result: Result): string => (result.ok ? 'ok' : result.error.code);
const own = { agentType: 'own', source: 'one' };

/** The owner deploys an agent, with code if it is given. */
const deployOfOwner = ({ site }: Pair, name: string, agentType: string, source?: string): Result =>
  site.apply({ kind: 'agentsCreate', ...needs, agentType, source, name, base: name, count: 1 });

describe('the invitation of a site', () => {
  function invited() {
    const home = new Side('home');
    home.apply({ kind: 'siteInvite', homeCluster: 'home', invitation, validMs: 1_000 });
    const redeem = (publicKey: string, hash = secretHash): string =>
      codeOf(home.apply({ kind: 'siteRedeem', id: 's1', secretHash: hash, publicKey }));
    const inviteAgain = () =>
      codeOf(
        home.apply({ kind: 'siteInvite', homeCluster: 'home', invitation: { ...invitation, id: 's2' }, validMs: 1 }),
      );
    return { home, redeem, inviteAgain };
  }

  it('pins the site to the first key that has the secret', () => {
    const { home, redeem, inviteAgain } = invited();
    expect(redeem('other', 'b'.repeat(64))).toBe('invitationUnknown');
    expect([redeem('first'), redeem('first'), redeem('other')]).toEqual(['ok', 'ok', 'invitationUsedUp']);
    expect(sitesOf(home.state).get('eu-1')?.publicKey).toBe('first');
    expect(home.eventsOf('siteJoined')).toHaveLength(1);
    expect(inviteAgain()).toBe('siteExists');
  });

  it('keeps the cluster id that its site calls, when home gets another one', () => {
    const { home } = invited();
    home.restart('restored', encodeState(home.state));
    const at = { context: home.context, log: { state: home.state } } as SiteParts;
    expect([siteKey(at, 's1').cluster, siteKey(at, 'other').cluster]).toEqual(['home', 'restored']);
  });

  it('expires, and is withdrawn by a new one for the same name', () => {
    const { home, redeem, inviteAgain } = invited();
    home.step(1_000);
    expect([redeem('key'), inviteAgain(), redeem('key')]).toEqual(['invitationExpired', 'ok', 'invitationWithdrawn']);
  });
});

describe("home's log", () => {
  it('takes a named directive once, and only so many directives for a site', () => {
    const pair = new Pair();
    const named = (contentHash: number): string => codeOf(pair.submit(deploy('web'), { request: 'r', contentHash }));
    expect([named(1), named(1), named(2), pair.record.pending.length]).toEqual(['ok', 'ok', 'idReused', 1]);
    for (let at = 1; at < siteLimits.pendingMax; at++) pair.submit(deploy('web'));
    expect(codeOf(pair.submit(deploy('web')))).toBe('backlogFull');
    expect(codeOf(pair.run().submit(deploy('web')))).toBe('ok');
  });

  it('takes nothing from a removed site that says it has left', () => {
    const { home } = new Pair();
    const proposed: unknown[] = [];
    const at = { log: { state: home.state, propose: (draft: unknown) => proposed.push(draft) } };
    const tell = (): void => noteSiteLeft(at as unknown as SiteParts, 's1', () => {});
    tell();
    home.apply({ kind: 'siteRemove', site: 'eu-1' });
    tell();
    expect(proposed).toHaveLength(1);
  });

  it('a state from a snapshot goes on to the same bytes', () => {
    const pair = new Pair();
    pair.submit(deploy('web'));
    const copy = new Side('home');
    loadState(copy.state, encodeState(pair.home.state));
    for (const side of [pair.home, copy])
      side.apply({ kind: 'siteLink', siteId: 's1', link: 'l', node: 'n1', cluster: 'site', eventsFrom: 1 });
    expect(encodeState(copy.state)).toEqual(encodeState(pair.home.state));
    pair.run().fill('web');
    const site = new ClusterState(modules);
    loadState(site, encodeState(pair.site.state));
    expect(homeOf(site).encode()).toEqual(homeOf(pair.site.state).encode());
    expect([[...homeOf(site).agents], homeOf(site).lastEvent]).toEqual([['web-1'], 1]);
  });
});

describe("a site's log", () => {
  it('applies only the next directive, and only of its present home', () => {
    const { site } = new Pair();
    const offer = (number: number, siteId = 's1'): boolean =>
      site.apply({ kind: 'homeIntent', siteId, settled: 0, intent: { id: `i${number}`, number, order: deploy('web') } })
        .ok;
    expect([offer(2), offer(1, 's0'), offer(1), offer(1), offer(2)]).toEqual([false, false, true, false, true]);
  });

  it("runs by default only the site's own code of its built-in type", () => {
    const pair = new Pair();
    expect(pair.order(deploy('web', 1, { source: 'of home' }))).toMatch(/does not allow code from home/);
    expect(pair.order(deploy('web', 1, { ...own, isFallback: true }))).toMatch(/does not allow the type own/);
    expect(pair.order(deploy('web', 1, { source: 'of home', isFallback: true }))).toBe('applied');
    expect(pair.site.state.types.get('trading')?.source).toBe('of the site');
  });

  it('runs no more agents with code of home once the owner has withdrawn that, also under a listed name', () => {
    const pair = new Pair({ code: true });
    expect(pair.order(deploy('web', 1, { source: 'of home' }))).toBe('applied');
    pair.site.apply({ kind: 'homeAllow', allow: { code: false } });
    expect(pair.order({ kind: 'scale', group: 'web', replicas: 2 })).toMatch(/does not allow code from home/);
  });

  it.each([
    [{ interpreter: 'python3' }, /the runtime process/],
    [{ replicas: 17 }, /17 agents, only 16/],
    [{ replicas: 3, constraints: { resources: { memory: 1_000 } } }, /3000 of memory, only 2048/],
    [{ constraints: { resources: { constructor: 1 } } }, /1 of constructor, only 0/],
    [{ source: undefined, container: { image: 'a', memoryMb: 64, cpus: 3, pids: 64 } }, /3000 of cpu/],
    [{ preempts: true }, /preemption/],
    [{ priority: 6 }, /priority/],
    [{ topics: ['prices'] }, /topics/],
    [{ constraints: { tolerations: ['gpu'] } }, /tolerations/],
    [{ constraints: { ports: [80] } }, /ports/],
  ])('refuses %j, and defines no type', (changes, reason) => {
    const pair = new Pair({ code: true, runtimes: ['worker', 'container'] });
    expect(pair.order(deploy('web', 1, { ...own, ...changes }))).toMatch(reason);
    expect(pair.site.state.types.size + pair.site.state.groups.size).toBe(0);
  });

  describe('an agent that moves in', () => {
    const arrive = (code: object, more: object = {}): Order => ({
      kind: 'moveArrive',
      move: 1,
      agent: { ...needs, name: 'mover', formerly: [], step: { epoch: 1, sequence: 1 }, ...more },
      code: { type: 'trading', version: 1, source: 'of home', ...code },
    });

    it('cannot bring code of home under a listed name once the owner has withdrawn code', () => {
      const pair = new Pair({ code: true, movesIn: true });
      pair.order(deploy('web', 1, { source: 'of home' }));
      pair.site.apply({ kind: 'homeAllow', allow: { code: false } });
      expect(pair.order(arrive({}))).toMatch(/does not allow code from home/);
    });

    it('counts beside all groups, also if it names one', () => {
      const pair = new Pair({ movesIn: true });
      pair.order(deploy('web', 16));
      expect(pair.order(arrive({ source: 'of the site' }, { group: 'web' }))).toMatch(/17 agents, only 16/);
    });

    it('counts with the limits that its container will have', () => {
      const pair = new Pair({ code: true, movesIn: true, runtimes: ['container'] });
      const container = { image: 'a', memoryMb: 64, cpus: 2, pids: 64 };
      expect(pair.order(deploy('web', 1, { agentType: 'own', container }))).toBe('applied');
      const smaller = { type: 'own', source: '', container: { ...container, cpus: 0.1 } };
      expect(pair.order(arrive(smaller))).toMatch(/4000 of cpu/);
    });
  });

  it('lets home have no more groups than agents', () => {
    const pair = new Pair({ agentsMax: 2 });
    const outcomes = ['a', 'b', 'c', 'a'].map((group) => pair.order(deploy(group, 0)));
    expect(outcomes).toEqual(['applied', 'applied', expect.stringMatching(/more than 2 groups/), 'applied']);
  });

  it('counts all groups of home, and lets a group shrink under a stricter setting', () => {
    const pair = new Pair();
    expect([pair.order(deploy('a', 10)), pair.order(deploy('a', 12))]).toEqual(['applied', 'applied']);
    expect(pair.order(deploy('b', 5))).toMatch(/17 agents/);
    pair.site.apply({ kind: 'homeAllow', allow: { agentsMax: 2 } });
    expect(pair.order(deploy('a', 1, { ifReplicas: 0 }))).toMatch(/the group has 12 agents/);
    expect(pair.order({ kind: 'scale', group: 'a', replicas: 8 })).toBe('applied');
    expect(pair.order({ kind: 'scale', group: 'a', replicas: 9 })).toMatch(/9 agents, only 2/);
  });

  it("lets home neither change nor see the owner's agents, groups and types", () => {
    const pair = new Pair({ code: true });
    deployOfOwner(pair, 'ledger', 'books', 'secret');
    pair.site.apply({ kind: 'groupSet', ...needs, agentType: 'books', group: 'clerks', replicas: 1 });
    pair.fill('clerks');
    expect(pair.order({ kind: 'delete', name: 'ledger' })).toBe('home has no group or agent ledger at the site');
    expect(pair.order({ kind: 'delete', name: 'clerks' })).toMatch(/home has no group/);
    expect(pair.order({ kind: 'scale', group: 'clerks', replicas: 0 })).toMatch(/home has no group/);
    expect(pair.order(deploy('clerks'))).toMatch(/is taken/);
    expect(pair.order(deploy('web', 1, { agentType: 'books' }))).toMatch(/does not allow the type books/);
    expect(pair.order(deploy('web', 1, { agentType: 'books', source: 'x' }))).toMatch(/is the site owner's/);
    expect(pair.order({ kind: 'upgrade', agentType: 'books', source: 'x' })).toMatch(/is the site owner's/);
    expect(pair.record.status).toMatchObject({ agents: [], groups: [] });
    expect(pair.home.eventsOf('siteEvent')).toEqual([]);
  });

  it('upgrades a type of home only while no agent of the owner uses it', () => {
    const pair = new Pair({ code: true });
    pair.order(deploy('web', 1, own));
    deployOfOwner(pair, 'mine', 'own');
    const upgrade = { kind: 'upgrade' as const, agentType: 'own', source: 'two' };
    expect(pair.order(upgrade)).toMatch(/is the site owner's/);
    pair.site.apply({ kind: 'agentDelete', agent: 'mine' });
    expect(pair.order(upgrade)).toBe('applied');
    expect(pair.site.state.types.get('own')?.rollout).toMatchObject({ from: 1, to: 2 });
  });

  it("a name that was home's is the owner's once the owner uses it", () => {
    const pair = new Pair();
    for (const group of ['a', 'b']) {
      pair.order(deploy(group));
      pair.fill(group);
    }
    const { site } = pair;
    expect(pair.order({ kind: 'delete', name: 'a' })).toBe('applied');
    site.apply({ kind: 'agentDelete', agent: 'a-1', surplusOf: 'a' });
    site.apply({ kind: 'agentGone', agent: 'a-1', index: site.state.index });
    deployOfOwner(pair, 'a-1', 'trading');
    site.apply({ kind: 'groupSet', ...needs, agentType: 'trading', group: 'b', replicas: 1 });
    expect([site.state.agents.size, homeOf(site.state).agents.size, homeOf(site.state).groups.size]).toEqual([2, 0, 0]);
    const events = pair.run().home.eventsOf('siteEvent');
    expect(events.map(({ details }) => details.event).slice(2)).toEqual([
      'deletionBegun',
      'agentDeleted',
      'agentGone',
      'groupSet',
    ]);
  });

  it("an agent of home sends messages only to home's agents, and gets none for the owner's type", () => {
    const pair = new Pair();
    pair.order(deploy('web'));
    pair.fill('web');
    deployOfOwner(pair, 'mine', 'trading');
    const to = new Addressing(
      pair.site.context,
      pair.site.state,
      { of: () => undefined } as unknown as LoadBoard,
      () => 0,
    );
    expect([to.resolve('mine', undefined, 'web-1'), to.resolve('web-1', undefined, 'mine')]).toEqual([[], ['web-1']]);
    for (const key of ['a', 'b', 'c', 'd'])
      for (const from of ['web-1', 'mine'])
        expect(to.resolve({ type: 'trading', key }, undefined, from)).toEqual([from]);
    // A restored site takes all agents for the owner's, until its take-over.
    const home = homeOf(pair.site.state);
    const tie = home.encode();
    home.load(undefined);
    to.forget();
    to.resolve({ type: 'trading', key: 'a' }, undefined, 'mine');
    home.load(tie);
    to.onApplied('sitesRestored');
    for (const key of 'abcdefgh') expect(to.resolve({ type: 'trading', key }, undefined, 'mine')).toEqual(['mine']);
  });
});
