import { describe, expect, test } from 'vitest';
import { type Context } from '../../../node/kernel/interface/context.ts';
import { Founding } from '../../../node/kernel/membership/founding.ts';
import { Peers } from '../../../node/kernel/membership/peers.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { nodeContext } from '../node-context.ts';

const profileOf = (name: string) => ({ name, addresses: [], site: 'a', capabilities: [], admin: '', agentsMax: 1 });

/**
 * A node that founds a cluster with two others, or joins another founder, and is connected to some nodes; its writes
 * complete at once.
 */
class Founder {
  readonly founded: NodeId[][] = [];
  readonly founding: Founding;
  readonly #context: Context;
  readonly #peers: Peers;

  constructor(self: NodeId, others: NodeId[], expect = 3, pledge = '') {
    this.#context = nodeContext({ self, profile: profileOf(self) });
    this.#peers = new Peers(this.#context, [], { introduction: () => ({ incarnation: 0 }), isSuspected: () => false });
    this.founding = new Founding(this.#context, this.#peers, expect, pledge, {
      foundCluster: (_cluster, voters) => void this.founded.push(voters),
    });
    for (const node of others) this.meet(node);
    this.effects();
  }

  meet(node: NodeId, joinsOnly = false, cluster = ''): void {
    this.#peers.onConnected(node);
    const hello = { boot: 1, profile: profileOf(node), known: [], wants: false, incarnation: 0, joinsOnly };
    this.#peers.onHello(node, cluster, hello);
  }

  /** Its effects since the last call, once everything is on disk. */
  effects() {
    const effects = this.#context.out.take();
    for (const effect of effects) if (effect.type === 'persist') this.#context.out.persisted(effect.id);
    return effects;
  }

  /** Its messages. */
  sent() {
    return this.effects().filter((effect) => effect.type === 'send');
  }

  /** Its messages after this time. */
  after(ms: number) {
    this.#context.nowMs += ms;
    this.founding.tick();
    return this.sent();
  }

  /** Lets the node request the pledges of the others; returns the number of the request. */
  ask(): number {
    this.#context.nowMs += defaultSettings.retryIntervalMs;
    this.founding.tick();
    for (const effect of this.effects()) {
      if (effect.type === 'send' && effect.message.type === 'foundAsk') return effect.message.body.round;
    }
    throw new Error('it asks nobody');
  }

  /** Requests the node's pledge; returns the answer. */
  askedBy(founder: NodeId): { granted: boolean; pledgedTo: NodeId } | undefined {
    this.founding.onAsk(founder, { round: 1 });
    for (const effect of this.effects()) {
      if (effect.type === 'send' && effect.to === founder && effect.message.type === 'foundPledge') {
        const { granted, pledgedTo } = effect.message.body;
        return { granted, pledgedTo };
      }
    }
    return undefined;
  }
}

describe('the founding of a cluster', () => {
  test('the node that holds all expected pledges founds the cluster', () => {
    const founder = new Founder('n1', ['n2', 'n3']);
    const round = founder.ask();
    founder.founding.onPledge('n2', { round, granted: true, pledgedTo: 'n1' });
    expect(founder.founded).toEqual([]);
    founder.founding.onPledge('n3', { round, granted: true, pledgedTo: 'n1' });
    expect(founder.founded).toEqual([['n1', 'n2', 'n3']]);
  });

  test('no cluster is founded while an expected node is pledged to another founder', () => {
    const founder = new Founder('n1', ['n2', 'n3']);
    for (let tries = 0; tries < 3; tries++) {
      const round = founder.ask();
      founder.founding.onPledge('n2', { round, granted: true, pledgedTo: 'n1' });
      founder.founding.onPledge('n3', { round, granted: false, pledgedTo: 'n0' });
    }
    expect(founder.founded).toEqual([]);
  });
});

test('nodes that only join neither count for a founding nor delay it', () => {
  const founder = new Founder('n1', ['n2']);
  founder.meet('n0', true);
  expect(() => founder.ask()).toThrow('it asks nobody');
  founder.meet('n3');
  const round = founder.ask();
  for (const node of ['n2', 'n3']) founder.founding.onPledge(node, { round, granted: true, pledgedTo: 'n1' });
  expect(founder.founded).toEqual([['n1', 'n2', 'n3']]);
});

test('a pledge comes back after its founder gave up, even if that message was lost', () => {
  const node = new Founder('n3', ['n2']);
  const founder = new Founder('n2', ['n1', 'n3']);
  node.askedBy('n2');
  const [reminder] = node.after(defaultSettings.rejoinIntervalMs);
  expect(reminder).toMatchObject({ to: 'n2', message: { type: 'foundPledge', body: { granted: true } } });
  founder.founding.onPledge('n3', { round: 1, granted: true, pledgedTo: 'n2' });
  const [release] = founder.sent();
  expect(release).toMatchObject({ to: 'n3', message: { type: 'foundRelease' } });
  node.founding.onRelease('n2', { round: 1 });
  node.meet('n1');
  expect(node.askedBy('n1')).toEqual({ granted: true, pledgedTo: 'n1' });
});

test('a founder that restarts as a node that only joins gives back its own pledge and those of others', () => {
  const [node, former] = [new Founder('n3', []), new Founder('n2', ['n1', 'n3'], 0, 'n2')];
  former.after(1);
  expect(former.founding.mayJoin('5f.n1', 'n1')).toBe(true);
  node.askedBy('n2');
  node.meet('n2', true);
  node.effects();
  const [reminder] = node.after(defaultSettings.rejoinIntervalMs);
  expect(reminder).toMatchObject({ to: 'n2', message: { type: 'foundPledge', body: { granted: true } } });
  former.founding.onPledge('n3', { round: 1, granted: true, pledgedTo: 'n2' });
  expect(former.sent()).toMatchObject([{ to: 'n3', message: { type: 'foundRelease' } }]);
});

describe('pledges of a node', () => {
  test('a pledged node gives its pledge to no other founder', () => {
    const node = new Founder('n3', ['n2']);
    expect(node.askedBy('n2')).toEqual({ granted: true, pledgedTo: 'n2' });
    // Lower than the previous one: a node without a pledge would give its pledge to this founder.
    node.meet('n1');
    expect(node.askedBy('n1')).toEqual({ granted: false, pledgedTo: 'n2' });
    expect(node.askedBy('n2')).toEqual({ granted: true, pledgedTo: 'n2' });
  });

  test('a pledged node joins the cluster of another founder together with its own founder', () => {
    const node = new Founder('n3', ['n2']);
    node.askedBy('n2');
    const cluster = '5f.n1';
    expect(['n1', 'n4', 'n2'].map((member) => node.founding.mayJoin(cluster, member))).toEqual([false, false, true]);
    expect(node.founding.mayJoin('5f.n2', 'n4')).toBe(true);
  });

  test('a node gives its pledge to another founder once the first one, which has not founded, releases it', () => {
    const node = new Founder('n3', ['n2']);
    node.askedBy('n2');
    node.meet('n1');
    node.founding.onRelease('n2', { round: 1 });
    expect(node.askedBy('n1')).toEqual({ granted: true, pledgedTo: 'n1' });
  });

  test('a pledged node may join a cluster that has removed its founder', () => {
    const node = new Founder('n3', [], 3, 'n2');
    node.founding.askAboutFounder('n1');
    expect(node.sent()).toMatchObject([{ to: 'n1', message: { body: { granted: false, pledgedTo: 'n2' } } }]);
    node.founding.onRemoved('n4');
    expect(node.founding.mayJoin('5f.n1', 'n1')).toBe(false);
    node.founding.onRemoved('n2');
    expect(node.founding.mayJoin('5f.n1', 'n1')).toBe(true);
  });

  test('a pledged node may join the cluster that its founder has joined, on the word of another member', () => {
    const node = new Founder('n3', [], 3, 'n2');
    node.meet('n1', false, '5f.n1');
    node.founding.onRelease('n1', { round: 0, founder: 'n4' });
    expect(node.founding.mayJoin('5f.n1', 'n1')).toBe(false);
    node.founding.onRelease('n1', { round: 0, founder: 'n2' });
    expect(['5f.n1', '77.n5'].map((cluster) => node.founding.mayJoin(cluster, 'n5'))).toEqual([true, false]);
  });

  test("a founder's answer about another node does not release a pledge", () => {
    const node = new Founder('n3', [], 3, 'n1');
    node.founding.onRelease('n1', { round: 0, founder: 'n2' });
    expect(node.founding.mayJoin('77.n9', 'n9')).toBe(false);
  });

  test('a member answers for another founder', () => {
    const node = new Founder('n1', ['n3']);
    node.founding.answerFor('n2', 'n3');
    expect(node.sent()).toMatchObject([{ to: 'n3', message: { type: 'foundRelease', body: { founder: 'n2' } } }]);
  });

  test('a pledged node that meets a cluster helps nobody to found another one, and gets its pledge back', () => {
    const node = new Founder('n3', ['n2']);
    expect(node.askedBy('n2')).toEqual({ granted: true, pledgedTo: 'n2' });
    node.meet('n1', false, '5f.n1');
    expect(node.askedBy('n2')).toEqual({ granted: false, pledgedTo: 'n2' });
    const founder = new Founder('n2', ['n3'], 2);
    const round = founder.ask();
    founder.founding.onPledge('n3', { round, granted: false, pledgedTo: 'n2' });
    expect(founder.sent()).toMatchObject([{ to: 'n3', message: { type: 'foundRelease' } }]);
    expect(founder.founded).toEqual([]);
  });
});
