import { describe, expect, test } from 'vitest';
import { whatIsWrongWithConstraints } from '../../../node/agents/model/constraints.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import type { Profile } from '../../../node/kernel/wire/message.ts';
import type { Constraints } from '../../../strategies/need.ts';
import { Usage } from '../../../strategies/usage.ts';
import { createAgent } from '../../kernel/create-agent.ts';

const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [] };

/** A log of two nodes with 1,000 MB each, and agents that need some of it. */
class Log {
  readonly state = new ClusterState();

  constructor(offer: Partial<NonNullable<Profile['offer']>> = {}) {
    for (const node of ['n1', 'n2']) {
      const capacity = [{ name: 'memory', amount: 1_000 }];
      const more = { offer: { labels: [], taints: [], dedicated: [], capacity, ...offer } };
      const profile = { name: node, addresses: [], site: 's', capabilities: [], admin: '', agentsMax: 10, ...more };
      this.apply({ kind: 'memberJoin', node, boot: 1, start: node, profile });
    }
  }

  apply(draft: Draft) {
    const index = this.state.index + 1;
    this.state.index = index;
    return apply(this.state, { ...draft, atMs: 0 }, index);
  }

  create(name: string, constraints: Constraints): void {
    this.apply(createAgent(name, { constraints }));
  }

  place(agent: string, host: string) {
    const after = this.state.agents.get(agent)?.placement?.epoch ?? 0;
    const placed = this.apply({
      kind: 'agentPlace',
      agent,
      after,
      host,
      boot: 1,
      holders: [host],
      reason: '',
      decision,
    });
    if (placed.ok) this.apply({ kind: 'agentActive', agent, epoch: this.state.index });
    return placed;
  }
}

const refused = (message: RegExp) => ({ ok: false, error: { message: expect.stringMatching(message) } });

describe('constraints when a placement is applied', () => {
  test('a resource of a node is given away once, and again when it is free', () => {
    const log = new Log();
    for (const name of ['a', 'b']) log.create(name, { resources: { memory: 600 }, ports: [80] });
    expect(log.place('a', 'n1')).toMatchObject({ ok: true });
    expect(log.place('b', 'n1')).toMatchObject(refused(/the host lacks 200 MB of memory/));
    expect(log.place('a', 'n2')).toMatchObject({ ok: true });
    expect(log.place('b', 'n1')).toMatchObject({ ok: true });
    expect(log.place('a', 'n1')).toMatchObject(refused(/the host lacks/));
    log.apply({ kind: 'agentDelete', agent: 'b' });
    expect(log.place('a', 'n1')).toMatchObject({ ok: true });
    expect(log.state.reservations.on('n2').used).toEqual({ memory: 0 });
  });

  test("a move's target reserves capacity for the agent before it arrives", () => {
    const log = new Log();
    for (const name of ['a', 'b']) log.create(name, { resources: { memory: 600 } });
    log.place('a', 'n1');
    const after = log.state.agents.get('a')?.placement?.epoch ?? 0;
    expect(log.apply({ kind: 'migrationBegin', agent: 'a', after, target: 'n2', boot: 1, reason: '' })).toMatchObject({
      ok: true,
    });
    expect(log.place('b', 'n2')).toMatchObject(refused(/the host lacks/));
    log.apply({ kind: 'migrationCancel', agent: 'a' });
    expect(log.place('b', 'n2')).toMatchObject({ ok: true });
  });

  test.each<[string, Partial<NonNullable<Profile['offer']>>, Constraints, RegExp]>([
    ['taints', { taints: ['gpu=only'] }, {}, /has taint gpu=only/],
    ['other types', { dedicated: ['other'] }, {}, /is kept for other/],
    [
      'labels',
      { labels: ['disk=hdd'] },
      { affinities: [{ kind: 'label', to: 'disk=ssd', weight: 1, required: true }] },
      /is not with label/,
    ],
  ])('%s of a node keep an agent away', (_what, offer, constraints, message) => {
    const log = new Log(offer);
    log.create('a', constraints);
    expect(log.place('a', 'n1')).toMatchObject(refused(message));
  });

  test('a state from a snapshot knows all reservations', () => {
    const log = new Log();
    for (const name of ['a', 'b']) log.create(name, { resources: { memory: 600 } });
    log.place('a', 'n1');
    loadState(log.state, encodeState(log.state));
    expect(log.state.reservations.on('n1')).toMatchObject({ agents: 1, used: { memory: 600 } });
    expect(log.place('b', 'n1')).toMatchObject(refused(/the host lacks/));
  });
});

test.each<[unknown, RegExp | undefined]>([
  [{ resources: { cpu: 500, licence: 1 }, ports: [80], tolerations: ['gpu'], spread: {}, perNodeMax: 1 }, undefined],
  [{ affinities: [{ kind: 'site', to: 'eu', weight: -5 }] }, undefined],
  ['cpu', /an object/],
  [{ resources: { cpu: 0.5 } }, /"resources": .*whole numbers/],
  [{ resources: { cpu: -1 } }, /"resources"/],
  [{ ports: [0] }, /"ports"/],
  [{ ports: Array(17).fill(80) }, /"ports": at most 16/],
  [{ affinities: [{ kind: 'moon', to: 'eu', weight: 5 }] }, /"affinities"/],
  [{ affinities: [{ kind: 'site', to: 'eu', weight: 0 }] }, /"affinities"/],
  [{ spread: { skewMax: 0 } }, /"spread"/],
  [{ perNodeMax: 0 }, /"perNodeMax"/],
  [{ colour: 'red' }, /"colour": one of/],
  [{ toString: 'red' }, /"toString": one of/],
])('the constraints %j are accepted or refused as documented', (constraints, wrong) => {
  const said = whatIsWrongWithConstraints(constraints);
  if (wrong === undefined) expect(said).toBeUndefined();
  else expect(said).toMatch(wrong);
});

test('a port that two agents share for a moment is taken until both have left it', () => {
  const usage = new Usage();
  const need = { agentType: 't', capabilities: [], ports: [80] };
  for (const agent of ['a', 'b']) usage.add(agent, need);
  usage.remove('a', need);
  expect([...usage.portsUsed]).toEqual([80]);
  usage.remove('b', need);
  expect([...usage.portsUsed]).toEqual([]);
});
