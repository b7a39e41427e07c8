import { describe, expect, test } from 'vitest';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { Effect } from '../../../node/kernel/interface/effect.ts';
import type { DialFailure, Event } from '../../../node/kernel/interface/event.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import { keys, writeJson } from '../../../node/kernel/log/records.ts';
import { Peers } from '../../../node/kernel/membership/peers.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { modules } from '../../../node/modules.ts';
import { Node } from '../../../node/node.ts';
import { MemoryRows } from '../../../node/store/memory-rows.ts';
import { nodeContext } from '../node-context.ts';

const join = ['/dns4/node-1/tcp/7000', '/dns4/node-2/tcp/7000'];
const [first = '', second = ''] = join;
const facts = { introduction: () => ({ incarnation: 0 }), isSuspected: () => false };

/** A node with two join addresses; `failed` returns which of them it reports as unreachable when these dials fail. */
function joining(cluster = '') {
  const profile = { name: 'n', addresses: [], site: '', capabilities: [], admin: '', agentsMax: 1 };
  const kept = writeJson(keys.cluster, cluster);
  const records = new Map(cluster === '' || kept.value === undefined ? [] : [[kept.key, kept.value]]);
  const node = new Node({
    modules,
    id: 'n1',
    start: 's1',
    profile,
    records,
    rows: new MemoryRows(),
    join,
    expect: 0,
    random: () => 0.5,
    at: { nowMs: 0, wallMs: 0 },
  });
  const handle = (event: Event, nowMs = 1): Effect[] => node.handle(event, { nowMs, wallMs: nowMs });
  const failed = (...addresses: string[]) =>
    addresses
      .flatMap((address) => handle({ type: 'dialFailed', address }))
      .flatMap((effect) => (effect.type === 'report' && effect.report.kind === 'dialFailed' ? [effect.report] : []));
  return { handle, failed };
}

const addressesOf = (reports: { details: Record<string, unknown> }[]) =>
  reports.map(({ details }) => details['address']);

describe('a node without a cluster', () => {
  const hello = {
    boot: 1,
    known: [],
    wants: false,
    incarnation: 0,
    profile: { name: 'm', addresses: [], site: '', capabilities: [], admin: '', agentsMax: 1 },
  };
  const wantsOf = (effects: Effect[]) =>
    effects.flatMap((effect) =>
      effect.type === 'send' && effect.message.type === 'hello' ? [effect.message.body.wants] : [],
    );
  const after = (cluster: string) => {
    const { handle } = joining(cluster);
    handle({ type: 'connected', node: 'n2' });
    handle({ type: 'message', from: 'n2', cluster, message: { type: 'hello', body: hello } });
    return handle;
  };

  test('a node without a cluster repeatedly asks its peers for theirs, because an answer may have been lost', () => {
    const handle = after('');
    const atMs = (nowMs: number) => wantsOf(handle({ type: 'wake' }, nowMs));
    expect([atMs(100), atMs(1_000), atMs(1_100), atMs(2_000)]).toEqual([[], [true], [], [true]]);
  });

  test('a node without a cluster also learns of one without asking', () => {
    const handle = after('');
    const asked = { type: 'hello' as const, body: { ...hello, wants: true } };
    expect(wantsOf(handle({ type: 'message', from: 'n2', cluster: '', message: asked }))).toEqual([false]);
  });

  test('a node with a cluster stops asking', () => {
    expect(wantsOf(after('c.1')({ type: 'wake' }, 5_000))).toEqual([]);
  });
});

describe('an unreachable join address', () => {
  test('an unreachable join address is reported once, with what to do', () => {
    const { failed } = joining();
    const reports = failed(first, second, first, second, first);
    expect(addressesOf(reports)).toEqual([first, second]);
    expect(reports[0]).toMatchObject({
      index: 0,
      text: expect.stringMatching(/node-1.*Nothing was changed.*tried again.*See that/),
    });
  });

  test('an unreachable join address is not reported while any node is connected, and again when none is', () => {
    const { handle, failed } = joining();
    expect(addressesOf(failed(first))).toEqual([first]);
    handle({ type: 'connected', node: 'n2' });
    expect(failed(first, second)).toEqual([]);
    handle({ type: 'disconnected', node: 'n2' });
    expect(addressesOf(failed(first, first, second))).toEqual([first, second]);
  });

  test('an unreachable join address is not reported by a member', () => {
    expect(joining('c.1').failed(first)).toEqual([]);
  });

  test('a node reports when all its join addresses lead to itself', () => {
    const { handle } = joining();
    const told = (address: string, cause: DialFailure) =>
      handle({ type: 'dialFailed', address, cause }).flatMap((effect) =>
        effect.type === 'report' ? [effect.report.text] : [],
      );
    expect(told(first, 'self')).toEqual([]);
    expect(told(second, 'self')).toEqual([expect.stringMatching(/only to this node itself.*Nothing was changed/)]);
    expect(told(first, 'unresolved')).toEqual([expect.stringMatching(/node-1.*has no address.*publishNotReady/)]);
  });

  test('only configured join addresses are remembered as unreachable', () => {
    const { failed } = joining();
    expect(failed('/dns4/other/tcp/7000')).toEqual([]);
  });
});

test("the addresses of a node's latest start win over older ones from any node", () => {
  const dialled: Effect[] = [];
  const context = {
    self: 'n1',
    nowMs: 0,
    settings: defaultSettings,
    out: { push: (effect: Effect) => dialled.push(effect) },
  };
  const peers = new Peers(context as unknown as Context, [], facts);
  peers.learn('n2', ['/ip4/10.0.0.2/tcp/1'], 1);
  peers.learn('n2', ['/ip4/10.0.0.9/tcp/1'], 2);
  peers.learn('n2', ['/ip4/10.0.0.2/tcp/1'], 1);
  peers.learn('n2', ['/ip4/10.0.0.2/tcp/1']);
  peers.tick();
  expect(dialled).toMatchObject([{ type: 'dial', node: 'n2', addresses: ['/ip4/10.0.0.9/tcp/1'] }]);
});

test('among 1,000 members, a suspected neighbour is dialled within seconds, and other neighbours wait their turn', () => {
  const members = Array.from({ length: 1_000 }, (_, at) => `n${1_000 + at}`);
  const context = { self: 'n1500', nowMs: 0, settings: defaultSettings, out: new Outbox(), random: () => 0.5 };
  context.out.cluster = 'c';
  const isSuspected = (node: string): boolean => node === 'n1502';
  const peers = new Peers(context as unknown as Context, [], { ...facts, isSuspected });
  peers.overlay.members = members;
  for (const node of ['n1501', 'n1502']) peers.learn(node, [node]);
  const dialledUntil = (untilMs: number): string[] => {
    for (; context.nowMs < untilMs; context.nowMs += 100) peers.tick();
    return context.out.take().flatMap((effect) => (effect.type === 'dial' ? (effect.node ?? []) : []));
  };
  expect(dialledUntil(3_000)).toEqual(['n1501', 'n1502']);
  expect(dialledUntil(55_000).filter((node) => node === 'n1501')).toHaveLength(1);
});

test('a lost node is dialled from both sides within seconds, however many others were lost before', () => {
  const context = {
    self: 'n2',
    boot: 1,
    start: 's',
    settings: defaultSettings,
    out: new Outbox(),
    nowMs: 0,
    wallMs: 0,
    profile: { name: 'n2', addresses: [], site: '', capabilities: [], admin: '', agentsMax: 1 },
  } as unknown as Context;
  const peers = new Peers(context, [], facts);
  for (let n = 1; n <= 200; n++) peers.learn(`lost-${n}`, ['/dns4/lost/tcp/7000']);
  peers.learn('n1', ['/dns4/node-1/tcp/7000']);
  peers.onConnected('n1');
  context.nowMs = 3_600_000;
  peers.onDisconnected('n1');
  context.nowMs += 5_000;
  context.out.take();
  peers.tick();
  const dialled = context.out.take().flatMap((effect) => (effect.type === 'dial' ? [effect.node] : []));
  expect(dialled).toContain('n1');
});

test.each([
  { who: 'a connected node that is not admitted', pauseMs: 5_000 },
  { who: 'a member', isMember: true, pauseMs: 700 },
  { who: 'a node without a connection', isConnected: false, pauseMs: 700 },
  { who: 'a voter that misses a voter', voters: ['n1', 'n2'], pauseMs: 700 },
])('$who ends up redialling every $pauseMs ms', ({ isMember = false, isConnected = true, voters = [], pauseMs }) => {
  const profile = { name: 'n1', addresses: [] };
  const context = { self: 'n1', boot: 2, nowMs: 0, settings: defaultSettings, out: new Outbox(), profile };
  const peers = new Peers(context as unknown as Context, [], facts);
  peers.isMember = isMember;
  peers.learn('n2', ['/dns4/node-2/tcp/7000']);
  peers.overlay.voters = voters;
  if (isConnected) peers.onConnected('n3');
  const pausesMs: number[] = [];
  for (let lastMs = 0; context.nowMs < 50_000; context.nowMs += 100) {
    peers.tick();
    if (!context.out.take().some(({ type }) => type === 'dial')) continue;
    pausesMs.push(context.nowMs - lastMs);
    lastMs = context.nowMs;
  }
  expect([pausesMs[1], pausesMs.at(-1)]).toEqual([700, pauseMs]);
});

describe('join addresses in a cluster of twenty', () => {
  // With two digits, the addresses have the order of their numbers.
  const addressOf = (number: number): string => `/ip4/10.0.0.${number + 10}/tcp/7000`;
  const profileOf = (number: number) => ({ ...profileAt(number), addresses: [addressOf(number)] });
  const profileAt = (number: number) => ({ name: `n${number}`, site: '', capabilities: [], admin: '', agentsMax: 1 });

  /** The dials within two seconds of a node that is connected to these and knows the addresses of all. */
  function dialledBy(connected: readonly number[], settled = false): string[] {
    const out = new Outbox();
    const context = { self: 'n1', boot: 1, profile: profileOf(1), settings: defaultSettings, out, nowMs: 0 };
    const addresses = Array.from({ length: 20 }, (_, at) => addressOf(at + 1));
    const peers = new Peers(context as unknown as Context, addresses, facts);
    peers.isMember = settled;
    for (const number of connected) {
      peers.onConnected(`n${number}`);
      const hello = { boot: 1, profile: profileOf(number), known: [], wants: false, incarnation: 0 };
      peers.onHello(`n${number}`, '', hello);
    }
    for (context.nowMs = 0; context.nowMs < 2_000; context.nowMs += 50) peers.tick();
    return out.take().flatMap((effect) => (effect.type === 'dialAddress' ? [effect.address] : []));
  }

  test('without a connection a few join addresses are dialled at a time, in turn, but not the own one', () => {
    const dialled = dialledBy([]);
    expect(dialled.slice(0, 19)).toEqual(Array.from({ length: 19 }, (_, at) => addressOf(at + 2)));
    expect(dialled.length).toBeLessThanOrEqual(40);
  });

  test('a join address that a connected node announces is not dialled', () => {
    expect(dialledBy([2, 3]).filter((address) => [addressOf(2), addressOf(3)].includes(address))).toEqual([]);
  });

  test('with some connections join addresses are dialled one by one, to find nodes that no peer has met', () => {
    expect(dialledBy([2, 3, 4, 5])).toEqual([6, 7, 8].map(addressOf));
  });

  test.each([
    ['dials it again if its other peer waits as well', true, 'before', [addressOf(1)]],
    ['dials it again if its next peer waits as well', true, 'afterwards', [addressOf(1)]],
    ['is content with another founder', false, 'before', []],
  ])('a node that waits for a batch and loses a founder %s', (_, joinsOnly, whenMet, dialled) => {
    const out = new Outbox();
    const context = { self: 'n9', boot: 1, profile: profileOf(9), settings: defaultSettings, out, nowMs: 0 };
    const peers = new Peers(context as unknown as Context, [addressOf(1)], facts, true, 20);
    const meet = (number: number): void => {
      peers.onConnected(`n${number}`);
      const hello = { boot: 1, profile: profileOf(number), known: [], wants: false, incarnation: 0 };
      peers.onHello(`n${number}`, 'cluster', { ...hello, joinsOnly: joinsOnly && number === 2 });
    };
    meet(1);
    if (whenMet === 'before') meet(2);
    peers.onDisconnected('n1');
    if (whenMet === 'afterwards') meet(2);
    peers.tick();
    expect(out.take().flatMap((effect) => (effect.type === 'dialAddress' ? [effect.address] : []))).toEqual(dialled);
  });

  test.each([
    { who: 'a node without a cluster', cluster: '', boot: 1 },
    { who: 'a restarted member', cluster: 'c', boot: 2 },
  ])('$who dials one address at a time after its dials have timed out', ({ cluster, boot }) => {
    const context = nodeContext({ boot, profile: profileOf(1) });
    context.out.cluster = cluster;
    const addresses = Array.from({ length: 20 }, (_, at) => addressOf(at + 1));
    const peers = new Peers(context, addresses, facts);
    const dials = (): string[] => {
      peers.tick();
      return context.out.take().flatMap((effect) => (effect.type === 'dialAddress' ? [effect.address] : []));
    };
    const unanswered = dials();
    expect(unanswered.length).toBeGreaterThan(1);
    context.nowMs += defaultSettings.connectWithinMs;
    for (const address of unanswered) peers.onDialFailed(address);
    expect(dials()).toHaveLength(1);
  });

  test('a member with any connection dials no join address', () => {
    expect(dialledBy([2], true)).toEqual([]);
  });
});
