import { beforeEach, describe, expect, test } from 'vitest';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { Effect } from '../../../node/kernel/interface/effect.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import { type ConnectionEnd, Connections } from '../../../node/kernel/membership/connections.ts';
import { Peers } from '../../../node/kernel/membership/peers.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { Message } from '../../../node/kernel/wire/message.ts';

const members = Array.from({ length: 40 }, (_, at) => `m${String(at).padStart(2, '0')}`);
const { connectionIdleMs, connectWithinMs, rejoinIntervalMs } = defaultSettings;
const ask = (sequence: number): Message => ({ type: 'confirm', body: { agent: 'a', epoch: 1, round: sequence } });
const profile = { name: 'm', addresses: ['/ip4/10.0.0.1/tcp/1'], site: '', capabilities: [], admin: '', agentsMax: 1 };

/** One node of a cluster, with the effects that reach its host. */
class Stage {
  readonly context: Context;
  readonly peers: Peers;
  readonly connections: Connections;
  /** The node that other members suspect. */
  suspected = '';

  constructor(all = members) {
    const out = new Outbox();
    const parts = { self: 'm00', boot: 1, start: 's', settings: defaultSettings, out, nowMs: 0, wallMs: 0, profile };
    this.context = parts as unknown as Context;
    this.peers = new Peers(this.context, [], {
      introduction: () => ({ incarnation: 0 }),
      isSuspected: (node) => node === this.suspected,
    });
    for (const node of all) this.peers.learn(node, profile.addresses);
    this.peers.overlay.members = all;
    this.connections = new Connections(this.context, this.peers);
  }

  /** What the host is told, in short. */
  effects(): string[] {
    return this.connections.route(this.context.out.take()).map(brief);
  }

  send(to: string, sequence = 1): string[] {
    this.context.out.send(to, ask(sequence));
    return this.effects();
  }

  connect(node: string): string[] {
    this.peers.onConnected(node);
    this.connections.onConnected(node);
    const hello = { boot: 1, profile, known: [], wants: false, incarnation: 0 };
    this.peers.onHello(node, '', hello);
    return this.effects();
  }

  disconnect(node: string): ConnectionEnd {
    this.peers.onDisconnected(node);
    return this.connections.onDisconnected(node);
  }

  after(ms: number): string[] {
    this.context.nowMs += ms;
    this.connections.tick();
    return this.effects();
  }
}

function brief(effect: Effect): string {
  if (effect.type === 'send') {
    const { type, body } = effect.message;
    if (type === 'confirm') return `${effect.to}: confirm ${body.round}${effect.waits ? ', waits' : ''}`;
    return type === 'connectionIdle' ? `${effect.to}: ${body.idle ? 'idle' : 'in use'}` : `${effect.to}: ${type}`;
  }
  return 'node' in effect ? `${effect.type} ${effect.node}` : effect.type;
}

/** A member to which m00 keeps no connection. */
const far = members.find((node) => node !== 'm00' && !new Stage().peers.overlay.keeps(node)) as string;

describe('a message to a member without a connection', () => {
  test('a message to a member without a connection waits until one is open', () => {
    const stage = new Stage();
    expect(stage.peers.canReach(far)).toBe(true);
    const sent = [stage.send(far, 1), stage.send(far, 2)];
    expect(sent).toEqual([[`dial ${far}`, `${far}: confirm 1, waits`], [`${far}: confirm 2, waits`]]);
    stage.connect(far);
    expect(stage.send(far, 3)).toEqual([`${far}: confirm 3`]);
  });

  test('a repeated message opens a connection and does not wait for it', () => {
    const stage = new Stage();
    stage.context.out.send(far, { type: 'probe', body: { sequence: 1 } });
    expect(stage.effects()).toEqual([`dial ${far}`, `${far}: probe`]);
  });

  test.each([true, false])('a vote request waits for the connection only in a leadership transfer: %s', (transfer) => {
    const { context, connections } = new Stage();
    context.out.send(far, { type: 'voteRequest', body: { term: 2, pre: false, lastIndex: 7, lastTerm: 1, transfer } });
    expect(connections.route(context.out.take()).some((effect) => effect.type === 'send' && effect.waits)).toBe(
      transfer,
    );
  });

  test('a member counts as out of reach for a while if no connection to it opens in time', () => {
    const stage = new Stage();
    stage.send(far);
    stage.after(connectWithinMs + 1);
    expect(stage.peers.canReach(far)).toBe(false);
    expect(stage.send(far)).toEqual([`${far}: confirm 1`]);
    stage.after(connectWithinMs);
    expect(stage.peers.canReach(far)).toBe(true);
    expect(stage.send(far)).toContain(`dial ${far}`);
  });

  test('the first dial is repeated before the member counts as out of reach, and later dials are not', () => {
    const stage = new Stage();
    const dialsAfter = (ms: number): boolean => [...stage.after(ms), ...stage.send(far)].includes(`dial ${far}`);
    expect([0, rejoinIntervalMs - 1, 1, 1].map(dialsAfter)).toEqual([true, false, true, false]);
    expect([2 * connectWithinMs, rejoinIntervalMs].map(dialsAfter)).toEqual([true, false]);
  });

  test('a member that joined again is dialled, whatever happened before', () => {
    const stage = new Stage();
    stage.send(far);
    stage.after(connectWithinMs + 1);
    stage.peers.resetBackoff(far);
    expect(stage.send(far)).toContain(`dial ${far}`);
  });

  test('the backoff of dials ends when this node is no longer cut off', () => {
    const stage = new Stage();
    stage.send(far);
    stage.after(connectWithinMs + 1);
    const reaches = (isCutOff: boolean): boolean => {
      stage.peers.setCutOff(isCutOff);
      return stage.peers.canReach(far);
    };
    expect([false, true, true, false].map(reaches)).toEqual([false, false, false, true]);
  });

  test('in a small cluster no message is sent to a member without a connection', () => {
    const stage = new Stage(members.slice(0, 8));
    expect(stage.peers.canReach('m03')).toBe(false);
    expect(stage.send('m03')).toEqual(['m03: confirm 1']);
  });

  test('a message to a suspected member is sent, although the member does not count as reachable', () => {
    const stage = new Stage();
    stage.suspected = far;
    expect(stage.peers.canReach(far)).toBe(false);
    expect(stage.send(far)).toContain(`dial ${far}`);
  });

  test('a connection between members begins with an introduction without contacts, as both know the log', () => {
    const contactsTold = (settled: boolean): number => {
      const stage = new Stage();
      stage.peers.isMember = settled;
      stage.peers.introduce(far);
      const [hello] = stage.context.out.take();
      return hello?.type === 'send' && hello.message.type === 'hello' ? hello.message.body.known.length : -1;
    };
    expect([contactsTold(true), contactsTold(false)]).toEqual([0, members.length - 2]);
  });
});

describe('an idle connection', () => {
  let stage: Stage;
  beforeEach(() => {
    stage = new Stage();
    stage.connect(far);
  });

  test('an idle connection is closed by one of its nodes, and neither counts that as a failure', () => {
    expect(stage.after(connectionIdleMs - 1)).toEqual([]);
    expect(stage.after(1_000)).toEqual([`${far}: idle`]);
    expect(stage.disconnect(far)).toBe('idle');

    const other = new Stage();
    other.connect(far);
    other.after(connectionIdleMs);
    other.connections.onIdle(far, { idle: true });
    expect(other.effects()).toEqual([`hangUp ${far}`]);
    expect(other.disconnect(far)).toBe('idle');
  });

  test('an idle connection stays open if the other node needs it', () => {
    stage.after(connectionIdleMs);
    stage.connections.onIdle(far, { idle: false });
    expect(stage.after(1_000)).toEqual([]);
    expect(stage.disconnect(far)).toBe('failed');
  });

  test('a message that was sent while the connection closed may be lost', () => {
    stage.after(connectionIdleMs);
    stage.send(far);
    expect(stage.disconnect(far)).toBe('used');
  });

  test('a connection is in use while it has messages in either direction', () => {
    stage.after(connectionIdleMs - 1_000);
    stage.connections.onMessage(far, 'taskAsk');
    expect(stage.after(2_000)).toEqual([]);
    stage.connections.onIdle(far, { idle: true });
    expect(stage.effects()).toEqual([`${far}: in use`]);
  });

  test('a connection to a neighbour on the ring is never closed', () => {
    stage.connect('m01');
    expect(stage.after(2 * connectionIdleMs)).toEqual([`${far}: idle`]);
    stage.connections.onIdle('m01', { idle: true });
    expect(stage.effects()).toEqual(['m01: in use']);
  });

  test('a connection that fails is reported as a failure', () => {
    expect(stage.disconnect(far)).toBe('failed');
  });
});

describe('dials in a large cluster', () => {
  /** The members that m00 dials within this time, each as often as it is dialled; nobody answers. */
  function dialled(stage: Stage, seconds: number): string[] {
    const dials: string[] = [];
    for (let second = 0; second < seconds; second++) {
      stage.context.nowMs += 1_000;
      stage.peers.tick();
      dials.push(...stage.effects().filter((effect) => effect.startsWith('dial ')));
    }
    return dials;
  }

  test('a node connects to its neighbours one after the other, and to no more members', () => {
    const stage = new Stage();
    for (const node of ['m01', 'm02', 'm03']) stage.connect(node);
    const dials = dialled(stage, 40);
    expect(dials.length).toBeLessThanOrEqual(20);
    const missing = [...stage.peers.overlay.keptNodes].filter((node) => !stage.peers.isConnected(node));
    expect(missing).toHaveLength(4);
    expect(new Set(dials)).toEqual(new Set(missing.map((node) => `dial ${node}`)));
    expect(dials).not.toContain(`dial ${far}`);
  });

  test('a node that is cut off from the majority looks for all members, one after the other', () => {
    const stage = new Stage();
    stage.peers.overlay.isCutOff = true;
    const dials = dialled(stage, 40 * 8);
    expect(new Set(dials).size).toBe(members.length - 1);
    expect(dials.length).toBeLessThan(40 * 8 * 2);
  });
});

describe('a member to which two dials opened no connection', () => {
  let stage: Stage;
  const tick = (ms: number): string[] => {
    stage.context.nowMs += ms;
    stage.peers.tick();
    stage.peers.unreached.report('m01', (node) => node);
    return stage.effects().filter((effect) => [`dial ${far}`, 'm01: unreached'].includes(effect));
  };
  beforeEach(() => {
    stage = new Stage();
    for (const node of stage.peers.overlay.keptNodes) stage.connect(node);
    stage.send(far);
    tick(2 * connectWithinMs);
    stage.send(far);
  });

  test('the member is reported to the leader, and dialled until a connection opens', () => {
    expect(tick(connectWithinMs - 1)).toEqual([]);
    expect(tick(1)).toEqual([`dial ${far}`, 'm01: unreached']);
    expect(tick(60_000)).toEqual([`dial ${far}`, 'm01: unreached']);
    expect(stage.peers.canReach(far)).toBe(false);
    stage.connect(far);
    expect(tick(60_000)).toEqual([]);
  });

  test('the second dial has more time where the timeout scale is slightly above 1', () => {
    stage.peers.resetBackoff(far);
    stage.peers.timeoutScale = 1.25;
    stage.send(far);
    tick(2 * connectWithinMs);
    stage.send(far);
    expect([connectWithinMs, connectWithinMs / 4].map(tick)).toEqual([[], [`dial ${far}`, 'm01: unreached']]);
  });

  test('the member is still reported when the leader becomes late afterwards, and dialled less often', () => {
    tick(connectWithinMs);
    stage.peers.timeoutScale = 4;
    expect([3 * connectWithinMs, connectWithinMs].map(tick)).toEqual([
      ['m01: unreached'],
      [`dial ${far}`, 'm01: unreached'],
    ]);
  });

  test.each([
    ['the leader is late', () => (stage.peers.timeoutScale = 3)],
    ['this node is cut off', () => stage.peers.setCutOff(true)],
    ['the member has died', () => (stage.peers.overlay.members = members.filter((node) => node !== far))],
    ['the member has joined again', () => stage.peers.resetBackoff(far)],
  ])('the second dial does not count if %s meanwhile', (_, change) => {
    change();
    tick(1);
    expect(tick(connectWithinMs)).toEqual([]);
  });
});
