import { describe, expect, test } from 'vitest';
import type { History } from '../../../timeline/model/history.ts';
import { type Known, LiveHistory } from '../../../web/time/live-history.ts';
import { idOf, listed, ScriptedCluster } from './scripted-cluster.ts';

const historyOf = (known: Known, live = new LiveHistory()): History => live.update(known, 0);
const knownOf = ({ nodes, events }: ScriptedCluster): Known => ({ nodes, events: [...events] });

/** Each span as a line; `…` marks an unknown start and an open end. */
const bars = ({ spans }: History): string[] =>
  spans.map(({ node, kind, agent, text, toMs, beganEarlier }) =>
    [beganEarlier && '…', node, agent ?? kind, text, toMs === Number.POSITIVE_INFINITY && '…']
      .filter(Boolean)
      .join(' '),
  );

function storyOf(known: Known, text: string): string[] {
  const live = new LiveHistory();
  const event = historyOf(known, live).events.findLast((each) => each.text.includes(text));
  if (event === undefined) throw new Error(`no event says "${text}"`);
  return live.storyOf(event).map(({ code, agent }) => (agent === undefined ? `${code}` : `${code} ${agent}`));
}

/** The leader hosts `a` and holds the state of `c`. */
function afterKill(): ScriptedCluster {
  const cluster = new ScriptedCluster(3);
  cluster.deploy('a', 'b', 'c');
  cluster.about('nodeSuspected', 1);
  cluster.elect(2);
  cluster.about('memberDead', 1);
  cluster.place('a', [3, 2], 'its host node-1 died');
  cluster.place('c', [3, 2], 'a holder died');
  return cluster;
}

describe('the bars of a live cluster', () => {
  test('after missed events, the lists tell the present', () => {
    const { nodes, events } = knownOf(afterKill());
    const atMs = (events.at(-1)?.at_ms ?? 0) + 1;
    const gap = { index: 0, at_ms: atMs, kind: 'eventsMissed', level: 'info', text: '', details: {} } as const;
    const agents = [{ id: 'a', host: idOf(2) }];
    const ofAgent = bars(historyOf({ nodes, events: [...events, gap], agents })).filter((bar) => / a( …)?$/.test(bar));
    expect(ofAgent).toEqual(['… node-2 a …', 'node-1 a', 'node-3 a']);
  });

  test('a killed leader is off, and its leadership and its agent go to other nodes', () => {
    const history = historyOf(knownOf(afterKill()));
    expect(bars(history)).toEqual([
      'node-1 leading 2',
      'node-1 a',
      'node-2 b …',
      'node-3 c …',
      'node-2 leading 3 …',
      'node-1 off dead …',
      'node-3 a …',
    ]);
    const death = history.events.find(({ code }) => code === 'memberDead');
    expect(death).toMatchObject({ kind: 'fault', node: 'node-1' });
    expect(history.moves).toMatchObject([{ from: { node: 'node-1', toMs: death?.atMs }, to: { node: 'node-3' } }]);
  });

  test.for(['nodeSuspected', 'nodeSilent'] as const)('an agent is away from %s until it answers again', (sign) => {
    const cluster = new ScriptedCluster(2);
    cluster.deploy('a');
    cluster.atMs += 1_000;
    cluster.add(sign as 'nodeSuspected', 'no answer', { node: idOf(1), ms: 18_000 }, 0);
    const fromMs = cluster.atMs;
    cluster.atMs += 19_000;
    cluster.about('memberJoined', 1, { boot: 2 });
    cluster.place('a', [1, 2]);
    const live = new LiveHistory();
    const { spans, events } = historyOf(knownOf(cluster), live);
    expect(spans.filter(({ agent }) => agent === 'a')).toMatchObject([
      { kind: 'agent', toMs: fromMs },
      { kind: 'agent', fromMs: cluster.atMs },
      { kind: 'away', fromMs, toMs: cluster.atMs, text: '19 s: its host restarted' },
    ]);
    expect(events.slice(-1).map((event) => live.describe(event).facts[0])).toEqual([['away for', '19 s']]);
  });

  test('a drain, a restart, a deletion and a preemption end what they should', () => {
    const cluster = new ScriptedCluster(3);
    cluster.deploy('a', 'b', 'c');
    cluster.about('drainBegun', 2);
    cluster.move('b', 2, 1, true);
    cluster.about('drainDone', 2);
    cluster.about('memberJoined', 3, { boot: 2 });
    cluster.add('agentDeleted', 'a deleted', { agent: 'a' });
    cluster.add('agentPlaced', 'd preempted b', { agent: 'd', host: idOf(1), gave_way: ['b'] });
    const lasting = bars(historyOf(knownOf(cluster))).filter((bar) => bar.endsWith('…'));
    expect(lasting).toEqual([
      'node-1 leading 2 …',
      'node-2 draining drained …',
      'node-1 d …',
      'node-1 b now: it was preempted …',
      '… node-3 c now: its host restarted …',
    ]);
  });

  test('what only the answering node saw is in its lane', () => {
    const cluster = new ScriptedCluster(2);
    cluster.add('quorumLost', 'no leader', {}, 0);
    cluster.add('stoodStill', 'stood still', { ms: 5, seen_by: 'node-1' });
    const history = historyOf({ ...knownOf(cluster), self: idOf(2) });
    expect(bars(history).slice(1)).toEqual(['node-2 cut the majority …', 'node-1 paused']);
    expect(history.spans.at(-1)).toMatchObject({ fromMs: cluster.atMs - 5, toMs: cluster.atMs });
  });

  test('leadership and the agents of other nodes have a gap while the answering node hears no majority', () => {
    const cluster = new ScriptedCluster(2);
    cluster.deploy('a', 'b');
    const seen = (isCutOff: boolean) => historyOf({ ...knownOf(cluster), self: idOf(2), isCutOff });
    const ended = ['node-1 leading 2', 'node-1 a', 'node-2 b'];
    const away = 'node-2 b now: its host heard no majority …';
    expect(bars(seen(true)), 'a node that started without a majority').toEqual([...ended, away]);
    cluster.add('quorumLost', 'no leader', {}, 0);
    expect(bars(seen(true))).toEqual([...ended, 'node-2 cut the majority …', away]);
    cluster.add('quorumFound', 'a leader', {}, 0);
    const gap = [{ toMs: cluster.atMs - 10 }, { fromMs: cluster.atMs, toMs: Number.POSITIVE_INFINITY }];
    expect(seen(false).spans.filter(({ node }) => node === 'node-1')).toMatchObject([...gap, ...gap]);
  });

  test('the lists tell of states that began before the oldest event', () => {
    const cluster = new ScriptedCluster(3);
    cluster.events.length = 0;
    cluster.move('b', 2, 1);
    const nodes = [listed(1, { leader: true }), listed(2), listed(3, { membership: 'dead' })];
    const agents = ['a', 'b'].map((id) => ({ id, host: idOf(1) }));
    expect(bars(historyOf({ nodes, events: cluster.events, agents }))).toEqual([
      '… node-1 leading …',
      '… node-3 off dead …',
      '… node-1 a …',
      '… node-2 b',
      'node-1 b …',
    ]);
  });

  test('after a gap in the events, the lists tell where the agents are', () => {
    const cluster = new ScriptedCluster(2);
    cluster.deploy('a');
    cluster.add('logPassedOver', 'a snapshot replaced the log', {}, 0);
    const history = historyOf({ ...knownOf(cluster), agents: [{ id: 'a', host: idOf(2) }] });
    expect(bars(history)).toEqual(['… node-2 a …', 'node-1 leading 2', 'node-1 a']);
  });

  test('two members with one name, and a forgotten member, have lanes of their own', () => {
    const cluster = new ScriptedCluster(3);
    const nodes = [listed(1, { name: 'twin', membership: 'dead' }), listed(2, { name: 'twin' })];
    const joined = historyOf({ nodes, events: cluster.events }).events.slice(1);
    expect(joined.map(({ node }) => node)).toEqual(['twin (eer-id-1)', 'twin', 'node-3']);
  });

  test('events without a time, of a later version or from a clock that lags are all shown in order', () => {
    const cluster = new ScriptedCluster(2);
    cluster.deploy('a');
    cluster.atMs -= 500;
    cluster.move('a', 1, 2);
    const odd = {
      index: 99,
      at_ms: null,
      level: 'error',
      kind: 'toString',
      text: 'new',
      details: { node: 7 },
    } as const;
    const events = [...cluster.events.toSorted((a, b) => (a.at_ms ?? 0) - (b.at_ms ?? 0)), odd];
    const history = historyOf({ nodes: cluster.nodes, events });
    expect(bars(history).slice(1)).toEqual(['node-1 a', 'node-2 a …']);
    const times = history.events.map(({ atMs }) => atMs);
    expect(times).toEqual(times.toSorted((a, b) => a - b));
    expect(history.events.find(({ text }) => text === 'new')).toMatchObject({ kind: 'error', atMs: cluster.atMs });
  });
});

describe('events that arrive over time', () => {
  const { nodes, events } = afterKill();
  const atOnce = historyOf({ nodes, events });

  test('one by one they give the same history, also while the oldest leave the list', () => {
    const live = new LiveHistory();
    const steps = events.map((_, at) => historyOf({ nodes, events: events.slice(Math.max(0, at - 3), at + 1) }, live));
    expect(steps.at(-1)).toEqual(atOnce);
  });

  test('older events that are loaded later are merged, and known events stay the same objects', () => {
    const live = new LiveHistory();
    const [warning] = historyOf({ nodes, events: events.filter(({ level }) => level === 'warn') }, live).events;
    const merged = historyOf({ nodes, events }, live);
    expect(merged).toEqual(atOnce);
    expect(merged.events.some((event) => event === warning)).toBe(true);
  });
});

describe('the story of an event', () => {
  test('a recovered agent has the story of its dead host, with the election and the agents that lost a replica', () => {
    expect(storyOf(knownOf(afterKill()), 'a answers on node-3')).toEqual([
      'nodeSuspected',
      'leaderElected',
      'memberDead',
      'agentPlaced a',
      'agentActive a',
      'agentPlaced c',
      'agentActive c',
    ]);
  });

  test('an election long before a death is another story', () => {
    const cluster = new ScriptedCluster(3);
    cluster.elect(2);
    cluster.atMs += 60_000;
    cluster.about('memberDead', 1);
    cluster.about('memberJoined', 1, { boot: 2 });
    expect(storyOf(knownOf(cluster), 'memberDead')).toEqual(['memberDead', 'memberJoined']);
  });

  test('a drain has its own moves, and not those of an operator', () => {
    const cluster = new ScriptedCluster(3);
    cluster.deploy('a', 'b');
    cluster.about('drainBegun', 2);
    cluster.move('a', 1, 3);
    cluster.move('b', 2, 3, true);
    cluster.about('drainDone', 2);
    const moveOf = (agent: string) =>
      ['migrationBegun', 'agentPlaced', 'agentActive'].map((code) => `${code} ${agent}`);
    expect(storyOf(knownOf(cluster), 'drainDone')).toEqual(['drainBegun', ...moveOf('b'), 'drainDone']);
    expect(storyOf(knownOf(cluster), 'a moves')).toEqual(moveOf('a'));
  });

  test('the story of one agent of a large deployment leaves out the other agents', () => {
    const cluster = new ScriptedCluster(3);
    cluster.deploy(...Array.from({ length: 100 }, (_, at) => `a${at}`));
    expect(storyOf(knownOf(cluster), 'a77 answers')).toEqual(['agentsCreated', 'agentPlaced a77', 'agentActive a77']);
    expect(storyOf(knownOf(cluster), 'agents deployed')).toHaveLength(201);
  });
});
