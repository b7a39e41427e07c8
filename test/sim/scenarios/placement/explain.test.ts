import { expect, test } from 'vitest';
import type { ExplanationView } from '../../../../node/kernel/interface/views.ts';
import { sourceOf } from '../../../../sim/world/counter.ts';
import { Cluster, deployment } from '../../cluster.ts';

const picky = deployment('picky', { capabilities: ['gpu>=2'] });

test('every node explains why an agent is where it is, and what would let a waiting one run', () => {
  const cluster = new Cluster('explain').begin();
  const { world } = cluster;
  const [, asked = '', able = '', , other = ''] = world.nodes;
  const explain = (agent = 'picky'): ExplanationView => {
    const outcome = cluster.ask(asked, { type: 'explain', agent, consistency: 'leader' });
    if (!outcome.ok) throw world.failure(outcome.error.message);
    return outcome.result as ExplanationView;
  };
  expect(cluster.ask(asked, { type: 'explain', agent: 'nobody', consistency: 'leader' })).toMatchObject({
    error: { code: 'agentUnknown' },
  });
  expect(cluster.ask(asked, picky)).toMatchObject({ ok: true });
  const { host = '', now, text } = explain();
  expect(text).toMatch(/would be chosen now/);
  expect(now.rejected.find(({ node }) => node === asked)).toMatchObject({
    hint: 'fits when started with gpu=2 in CONCLAVE_CAPABILITIES',
  });

  // All other suitable nodes drain, and then its host is lost.
  const drained = [...new Set([able, other, ...now.ranked.map(({ node }) => node)])].filter((node) => node !== host);
  for (const node of drained) expect(cluster.ask(asked, { type: 'drain', node })).toMatchObject({ ok: true });
  world.crash(host);
  const waits = () => explain().text.startsWith('it waits for a node: ');
  for (let i = 0; i < 100 && !waits(); i++) world.runFor(100);
  const { text: why, now: then } = explain();
  expect(why).toMatch(/^it waits for a node: n\d is draining, but fits when it no longer drains; /);
  const told = [...world.reports.values()].flat().findLast(({ kind }) => kind === 'agentPending');
  expect(told?.text).toMatch(/^picky waits: no node can take it: n\d .*, but fits /);

  const nearest = then.rejected[0]?.node ?? '';
  expect(cluster.ask(asked, { type: 'undrain', node: nearest })).toMatchObject({ ok: true });
  world.runUntil(() => world.instances().some(({ agent }) => agent === 'picky'), 20_000, 'it is placed');
  expect(cluster.hostOf('picky')).toBe(nearest);
  world.restart(host);
  for (const node of drained) cluster.ask(asked, { type: 'undrain', node });
  expect(cluster.ask(asked, { type: 'delete', agent: 'picky' }).ok).toBe(true);
  cluster.finish();
});

test('an agent that never moved keeps the reason for its place when it gets other replicas or a new version', () => {
  const cluster = new Cluster('never moved', { nodes: 4 }, { agents: 1, clients: 0 }).begin();
  const { world, leader, simulation } = cluster;
  cluster.ask(leader, deployment('still'));
  const active = () => simulation.ledger.agents.get('still')?.active;
  const reasons = (): unknown[] =>
    [
      cluster.ask(cluster.leader, { type: 'explain', agent: 'still', consistency: 'leader' }),
      cluster.ask(cluster.leader, { type: 'agent', agent: 'still' }),
    ].map((outcome) => outcome.ok && (outcome.result as ExplanationView).reason);
  const { host = '', holders = [] } = active() ?? {};
  const lost = holders.find((node) => node !== host) ?? '';
  world.crash(lost);
  world.runUntil(() => active()?.holders.includes(lost) === false, 120_000, 'other replicas');
  world.runFor(1_000);
  expect(reasons()).toEqual(['deployed', 'deployed']);

  const epoch = active()?.epoch;
  const source = sourceOf({ serial: 1, migrates: true, reverses: true, breaks: undefined });
  expect(cluster.ask(cluster.leader, { type: 'upgrade', agentType: 'counter', source, settleMs: 100 })).toMatchObject({
    ok: true,
  });
  world.runUntil(() => active()?.epoch !== epoch, 60_000, 'the new version');
  world.runFor(1_000);
  expect(reasons()).toEqual(['deployed', 'deployed']);

  const target = world.nodes.find((node) => node !== host && node !== lost) ?? '';
  cluster.ask(cluster.leader, { type: 'migrate', agent: 'still', target });
  expect(reasons()).toEqual(['moved by an operator', 'moved by an operator']);
});
