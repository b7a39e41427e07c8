import { describe, expect, it } from 'vitest';
import type { Raft } from '../../../consensus/raft.ts';
import { siteLimits } from '../../../node/features/sites/limits.ts';
import { RateLimiter } from '../../../node/features/sites/link/frames.ts';
import { allowanceDefault } from '../../../node/features/sites/model.ts';
import { homeOf } from '../../../node/features/sites/state.ts';
import type { Outcome } from '../../../node/kernel/interface/operation.ts';
import { Timeouts } from '../../../node/kernel/log/timeouts.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { encodeState } from '../../../node/kernel/state/state-snapshot.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { decision } from '../../kernel/group-log.ts';
import { nodeContext } from '../../kernel/node-context.ts';
import { deploy, Pair, type Side } from './pair.ts';

const scale = (replicas: number) => ({ kind: 'scale' as const, group: 'web', replicas });
const reconnectMs = 12_000;
const intentsApplied = (site: Side): unknown[] => site.events.flatMap(({ details }) => details.intentId ?? []);
const reasonsAtHome = ({ home }: Pair) =>
  home.eventsOf('siteEvent').flatMap(({ text }) => /waits: (.*)/.exec(text)?.[1] ?? []);

/** A connected pair with the agent web-1 of home. */
function withAgent(): Pair {
  const pair = new Pair();
  pair.order(deploy('web'));
  pair.fill('web');
  return pair.run();
}

function addEvents({ site }: Pair, from: number, count: number): string[] {
  const reasons = Array.from({ length: count }, (_, at) => `event ${from + at}`);
  for (const reason of reasons) site.apply({ kind: 'agentPending', agent: 'web-1', reason, decision });
  return reasons;
}

describe('the connection between a site and its home', () => {
  it('an idle link writes nothing into either log', () => {
    const pair = withAgent();
    const indexes = [pair.home.state.index, pair.site.state.index];
    pair.run(20_000);
    expect([pair.home.state.index, pair.site.state.index]).toEqual(indexes);
    expect(pair.dials).toHaveLength(1);
  });

  it('both sides record a silent connection with the time at which they last heard the other', () => {
    const pair = withAgent();
    const cutMs = pair.home.context.wallMs;
    pair.isCut = true;
    pair.run(7_000);
    expect(pair.record.link).toBeUndefined();
    expect(homeOf(pair.site.state).record?.isConnected).toBe(false);
    for (const sinceMs of [pair.record.sinceMs, homeOf(pair.site.state).record?.sinceMs ?? 0])
      expect(Math.abs(cutMs - sinceMs)).toBeLessThanOrEqual(defaultSettings.siteSilentMs / siteLimits.heartbeats + 100);
    expect(pair.site.sites.home.lastError).toBe('no route');
    pair.isCut = false;
    pair.run(reconnectMs);
    expect(pair.home.eventsOf('siteConnected')).toHaveLength(2);
    expect(pair.site.eventsOf('homeConnected')).toHaveLength(2);
  });

  it.each([[['home']], [['site']], [['home', 'site']]] as const)(
    'both sides follow the profile busy of %j',
    (sides) => {
      const pair = new Pair();
      for (const side of sides) {
        const { context } = pair[side];
        Object.assign(context, { settings: { ...defaultSettings } });
        new Timeouts(context).adopt({ profile: 'busy', slowest: 'busy' }, { scaleTimeouts() {} } as unknown as Raft);
      }
      const cuts = () => [pair.home.eventsOf('siteAutonomous').length, pair.site.eventsOf('homeLost').length];
      pair.run(31_000).isCut = true;
      pair.run(19_000);
      expect([cuts(), pair.dials.length]).toEqual([[0, 0], 1]);
      pair.run(7_000);
      expect(cuts()).toEqual([1, 1]);
    },
  );

  it('the pauses between dials grow up to a limit', () => {
    const pair = new Pair();
    pair.isCut = true;
    pair.run(30_000);
    const pauses = pair.dials.slice(1).map((atMs, at) => atMs - (pair.dials[at] ?? 0));
    expect(pauses).toEqual(pauses.toSorted((a, b) => a - b));
    expect([pauses[0], pauses.at(-1)]).toEqual([150, 3_750]);
  });

  it("the link of a site's new leader replaces the older one, and no cut is reported", () => {
    const pair = withAgent();
    const older = pair.record.link?.id ?? '';
    pair.site.restart();
    pair.run(7_000);
    expect(pair.record.link?.id).not.toBe(older);
    expect(pair.home.apply({ kind: 'siteCut', siteId: 's1', link: older, sinceMs: 0 }).ok).toBe(false);
    expect([...pair.home.eventsOf('siteAutonomous'), ...pair.site.eventsOf('homeLost')]).toEqual([]);
  });

  it('a removed site learns of it with its next link, and keeps the agents as its own', () => {
    const pair = withAgent();
    pair.isCut = true;
    pair.home.apply({ kind: 'siteRemove', site: 'eu-1' });
    pair.run(7_000).isCut = false;
    pair.run(reconnectMs);
    const { agents } = pair.site.state;
    const home = homeOf(pair.site.state);
    expect([home.record, home.agents.size, agents.has('web-1')]).toEqual([undefined, 0, true]);
    const dials = pair.dials.length;
    expect(pair.run(reconnectMs).dials).toHaveLength(dials);
  });

  it('home learns that a connected site has left, and takes no more directives for it', () => {
    const pair = withAgent();
    pair.site.apply({ kind: 'homeLeave' });
    expect(pair.run().record).toMatchObject({ hasLeft: true, link: undefined });
    expect(pair.submit(scale(2)).ok).toBe(false);
  });
});

describe('directives', () => {
  it('directives from the time of a cut are applied in order, and a refused one blocks none', () => {
    const pair = new Pair().run();
    pair.isCut = true;
    for (const order of [deploy('web', 2), scale(17), scale(3)]) pair.submit(order);
    pair.run(7_000).isCut = false;
    expect(pair.run(reconnectMs).outcomes).toEqual([
      '1 deploy 2 of type trading as web: applied',
      '2 scale web to 17: refused',
      '3 scale web to 3: applied',
    ]);
    expect(pair.record).toMatchObject({ pending: [], status: { groups: [{ group: 'web', replicas: 3 }] } });
  });

  it.each(['home', 'site'] as const)('a new leader at %s in any moment repeats and loses nothing', (side) => {
    for (let steps = 0; steps < 12; steps++) {
      const pair = withAgent();
      for (const replicas of [2, 3, 4]) pair.submit(scale(replicas));
      const reasons = addEvents(pair, 0, 100);
      for (let step = 0; step < steps; step++) pair.step();
      pair[side].restart();
      pair.run(8_000);
      expect(intentsApplied(pair.site)).toEqual(
        pair.home.eventsOf('intentApplied').map(({ details }) => details.intentId),
      );
      expect([intentsApplied(pair.site).length, reasonsAtHome(pair)]).toEqual([4, reasons]);
    }
  });

  it('an order that the site cannot read is refused', () => {
    const pair = new Pair();
    expect(pair.order(deploy('web', -1))).toMatch(/cannot read the order: it has a wrong replicas/);
    expect(pair.order(deploy('web', 1, { strategy: 'lucky' }))).toBe('the site has no strategy lucky');
    expect(pair.order(deploy('web'))).toBe('applied');
  });

  it('a restored home settles what the site has had, and renumbers what is new', () => {
    const pair = withAgent();
    pair.submit(scale(2));
    const backup = encodeState(pair.home.state);
    for (const replicas of [3, 4]) pair.order(scale(replicas));
    pair.home.restart('home', backup);
    for (const replicas of [5, 6, 7]) pair.submit(scale(replicas));
    expect(pair.run(reconnectMs).outcomes.slice(1)).toEqual([
      '2 scale web to 2: applied',
      '5 scale web to 5: applied',
      '6 scale web to 6: applied',
      '7 scale web to 7: applied',
    ]);
    expect(new Set(intentsApplied(pair.site)).size).toBe(7);
    expect(intentsApplied(pair.site)).toHaveLength(7);
    expect(pair.home.eventsOf('intentsRenumbered')).toMatchObject([{ details: { lost: 2 } }]);
  });

  it("a directive of a backup that is older than the site's memory is not sent again", () => {
    const pair = withAgent();
    pair.submit(scale(2));
    const backup = encodeState(pair.home.state);
    for (let round = 0; round < 5; round++) {
      for (let at = 0; at < 60; at++) pair.submit(scale(3));
      pair.run();
    }
    pair.home.restart('home', backup);
    expect(pair.run(reconnectMs).outcomes.at(-1)).toBe('2 scale web to 2: unknown');
    expect(pair.site.state.groups.get('web')?.replicas).toBe(3);
    expect(pair.order(scale(4))).toBe('applied');
  });

  it('a restored site goes on with the next directive, and its new events arrive', () => {
    const pair = withAgent();
    const backup = encodeState(pair.site.state);
    const before = addEvents(pair, 0, 3);
    pair.order(scale(2));
    pair.site.restart('restored', backup);
    const after = addEvents(pair, 3, 2);
    expect(pair.order(scale(3))).toBe('applied');
    expect(reasonsAtHome(pair)).toEqual([...before, ...after]);
    expect(pair.home.eventsOf('siteConnected').at(-1)?.text).toMatch(/was restored/);
  });
});

describe("the events of a site's log", () => {
  it('home reports the gap when the backlog has overflowed, and the site drops what home has', () => {
    const pair = withAgent();
    pair.isCut = true;
    const reasons = addEvents(pair, 0, siteLimits.eventsMax + 10);
    pair.run(7_000).isCut = false;
    pair.run(30_000);
    expect(pair.home.eventsOf('siteEventsLost')).toMatchObject([{ details: { from: 2, through: 11 } }]);
    expect(reasonsAtHome(pair)).toEqual(reasons.slice(10));
    expect(homeOf(pair.site.state).eventsAfter(0).events).toEqual([]);
  });
});

describe('what one side learns and writes of the other', () => {
  it("home does not learn the name of the owner's agent that has preempted one of its own", () => {
    const pair = withAgent();
    pair.site.apply({ kind: 'agentPending', agent: 'web-1', reason: 'was preempted by ledger-1, and waits', decision });
    expect(reasonsAtHome(pair.run())).toEqual(['was preempted, and waits']);
    expect(pair.record.status?.agents).toMatchObject([{ reason: 'was preempted, and waits' }]);
  });

  it('a connection is throttled after a burst, until the log has had its time', () => {
    const context = nodeContext({ nowMs: 60_000 });
    const pace = new RateLimiter(context);
    pace.charge(0, 1_000_000);
    expect(pace.isThrottled).toBe(false);
    pace.charge(1_000, 0);
    expect(pace.isThrottled).toBe(true);
    context.nowMs += 1_010;
    expect(pace.isThrottled).toBe(false);
  });
});

describe('frames', () => {
  const load = { cpu: 0, memoryBytes: 0, tasksPerS: 0, queueDepth: 0 };
  const account = {
    serial: 9,
    cluster: 'site',
    cursor: 0,
    outcomes: [],
    outcomesFrom: 1,
    events: [],
    eventsFrom: 1,
    load,
  };
  const frameOf = (frame: object): string => JSON.stringify({ version: 1, ...frame });
  const accountWith = (changes: object): string => frameOf({ type: 'account', account: { ...account, ...changes } });
  const answerWith = (outcome: string): string => `{"version":1,"type":"answer","id":1,"outcome":${outcome}}`;
  const statusWith = (length: number, changes: object) => {
    const agent = { id: 'web-1', type: 'trading', status: 'pending', epoch: 1, version: 1, ...changes };
    return { nodes: [], agents: Array.from({ length }, () => agent), groups: [], allow: allowanceDefault };
  };
  const bulky = { needs: { runtime: 'worker', capabilities: Array(9).fill('€'.repeat(128)), resources: {} } };

  function closes(pair: Pair, side: Side, ...frames: string[]): boolean {
    for (const frame of frames) side.on.linkFrame({ type: 'linkFrame', link: pair.link, bytes: toBytes(frame) });
    return side.context.out.take().some(({ type }) => type === 'closeLink');
  }

  it.each([
    ['no JSON', ['{']],
    ['another version', [frameOf({ type: 'ping', version: 2 })]],
    ['the name of a site', [accountWith({ site: 'us-1' })]],
    ['a cursor that is no number', [accountWith({ cursor: '1' })]],
    ['a long event', [accountWith({ events: [{ kind: 'a', text: 'x'.repeat(501), agents: [], atMs: 0 }] })]],
    [
      'an error with an unknown code',
      [frameOf({ type: 'answer', id: 1, outcome: { ok: false, error: { code: 'x' } } })],
    ],
    ['an answer that is nested deeply', [answerWith(`{"ok":true,"value":{"a":${'['.repeat(1e5)}${']'.repeat(1e5)}}}`)]],
    ['an account that no message to the leader could carry', [accountWith({ status: statusWith(1_000, bulky) })]],
    ['a second account before the receipt', [accountWith({}), accountWith({})]],
  ])('home closes a link that sends %s', (_, frames) => {
    const pair = new Pair().run(600);
    expect(closes(pair, pair.home, ...frames)).toBe(true);
  });

  it('a valid status report, an empty frame and a type of a later release close no link', () => {
    const pair = new Pair().run(600);
    expect(closes(pair, pair.home, accountWith({}), '', frameOf({ type: 'novel' }))).toBe(false);
  });

  it.each([{ intents: [] }, { intents: 'all' }])(
    'a site closes a link with a receipt that is not due or malformed',
    (part) => {
      const pair = new Pair().run(600);
      const receipt = { settled: 0, eventsSettled: 0, ...part };
      expect(closes(pair, pair.site, frameOf({ type: 'receipt', receipt }))).toBe(true);
    },
  );

  it('a site gets no new burst by opening a new link', () => {
    const pair = new Pair();
    const frame = accountWith({ serial: 1 }).padEnd(1_500_000);
    for (const link of ['first', 'second']) {
      pair.link = link;
      pair.home.on.linkAccepted({ type: 'linkAccepted', link, siteId: 's1' });
      closes(pair, pair.home, frame);
      for (const ms of [50, 50]) pair.home.step(ms);
    }
    expect(pair.record.link?.id).toMatch(/first$/);
    for (const ms of [1_000, 50]) pair.home.step(ms);
    expect(pair.record.link?.id).toMatch(/second$/);
  });

  it('home keeps no control character of a status report', () => {
    const pair = new Pair().run(600);
    closes(pair, pair.home, accountWith({ status: statusWith(1, { node: 'a\u009b2J', reason: 'b\nc\u202e' }) }));
    pair.isCut = true;
    expect(pair.run(500).record.status?.agents).toMatchObject([{ node: 'a 2J', reason: 'b c ' }]);
  });

  it('an error of a site has only details that can be read as texts', () => {
    const pair = new Pair().run(600);
    const outcomes: Outcome[] = [];
    const call = { type: 'siteCall', site: 'eu-1', call: { kind: 'cursor' }, ttlMs: 1_000 } as const;
    pair.home.sites.links.call('r1', call, (outcome) => outcomes.push(outcome));
    const error = { code: 'siteRefuses', message: 'no\u001b[8m', details: { reason: { toString: 0 }, max: 1 } };
    closes(pair, pair.home, answerWith(JSON.stringify({ ok: false, error })));
    expect(outcomes).toEqual([{ ok: false, error: { ...error, message: 'no [8m', details: { max: 1 } } }]);
  });

  it('a site answers a malformed question about a move with an error', () => {
    const pair = new Pair({ movesOut: true }).run(600);
    const outcomes: Outcome[] = [];
    const call = { kind: 'mayLeave', agent: { toString: 0 } };
    pair.home.sites.links.call('r1', { type: 'siteCall', site: 'eu-1', call, ttlMs: 1_000 }, (one) =>
      outcomes.push(one),
    );
    pair.run();
    expect(outcomes).toMatchObject([{ error: { code: 'bodyMalformed' } }]);
  });

  it('a call gets the answer of the site, and is sent again when its link ends first', () => {
    const pair = withAgent();
    const outcomes: Outcome[] = [];
    const call = (request: string, kind: string): void =>
      pair.home.sites.links.call(
        request,
        { type: 'siteCall', site: 'eu-1', call: { kind }, ttlMs: 60_000 },
        (outcome) => outcomes.push(outcome),
      );
    call('r1', 'cursor');
    call('r2', 'constructor');
    pair.run().isCut = true;
    call('r3', 'cursor');
    pair.run(7_000);
    expect(outcomes).toMatchObject([
      { result: { value: { cursor: 1 } } },
      { error: { code: 'commandInvalid' } },
      { error: { code: 'notLeader' } },
    ]);
  });
});

describe('a late status report', () => {
  /** Whether home records a cut within the time of silence, while a site sends no account but these frames. */
  function isCutDespite(framesOf: (step: number) => (object | undefined)[]): boolean {
    const { home, link } = new Pair().run(600);
    const cursor = { type: 'siteCall', site: 'eu-1', call: { kind: 'cursor' }, ttlMs: 60_000 } as const;
    for (let step = 1; step <= 52; step++) {
      home.sites.links.call(`r${step}`, cursor, () => {});
      for (const frame of framesOf(step)) {
        const bytes = toBytes(frame === undefined ? '' : JSON.stringify({ version: 1, ...frame }));
        home.on.linkFrame({ type: 'linkFrame', link, bytes });
      }
      home.step(100);
    }
    return home.eventsOf('siteAutonomous').length > 0;
  }
  const answer = (id: number) => ({ type: 'answer', id, outcome: { ok: true, value: { text: 'x'.repeat(4_000) } } });

  it.each([
    ['pings', true, () => [{ type: 'ping' }]],
    ['prompt answers to later calls', true, (step: number) => [undefined, answer(step)]],
    ['the parts of one long frame', false, () => [undefined]],
    ['answers to calls from before the receipt', false, () => [answer(0)]],
    ['word that it waits for the receipt', false, () => [{ type: 'waiting' }]],
  ])('a site sends only %s, and counts as cut off: %s', (_, isCut, framesOf) => {
    expect(isCutDespite(framesOf)).toBe(isCut);
  });
});

describe('a stale status', () => {
  it.each(['connected', 'cut off'])(
    'delayed first status reports of ended links change nothing at a site that is %s',
    (line) => {
      const pair = new Pair().run();
      pair.order(deploy('web'));
      pair.site.restart();
      const delayed = pair.run().home.accounts.filter(({ account }) => account.serial === 1);
      pair.site.restart();
      pair.run().fill('web');
      pair.run().isCut = line === 'cut off';
      const { link, named } = pair.run(reconnectMs).record;
      expect(named).toMatchObject([{ id: 'web-1' }]);
      const outcomes: Outcome[] = [];
      for (const account of delayed) pair.home.sites.accounts.take(account, (outcome) => outcomes.push(outcome));
      expect(pair.run().record).toMatchObject({ link, named });
      expect(outcomes).toMatchObject([{ result: { end: 'replaced' } }, { result: { end: 'replaced' } }]);
    },
  );

  it('a deposed leader of a site sends no status report on a new link', () => {
    const pair = new Pair();
    pair.site.isDeposed = true;
    expect(pair.run().dials).not.toEqual([]);
    expect(pair.home.accounts).toEqual([]);
    pair.site.isDeposed = false;
    expect(pair.run(reconnectMs).record.link).toBeDefined();
  });
});
