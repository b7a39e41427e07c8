import { expect, test } from 'vitest';
import type { Order } from '../../../../node/features/sites/model.ts';
import type { Results } from '../../../../node/kernel/interface/operation.ts';
import { fromBytes } from '../../../../node/lib/text.ts';
import { codeOf, sourceOf } from '../../../../sim/world/counter.ts';
import { needs } from '../../../features/sites/pair.ts';
import { deployment } from '../../cluster.ts';
import { deployAt, Roaming, roamer, task } from './roaming.ts';

/** A task whose agent sends the next serial, and counts the answer under the one after that. */
const writing = (agent: string, serial: number, to: string) =>
  task(agent, serial, { send: { to, serial: serial + 1, reply: serial + 2, countsError: true } });

test("at a site, the site's name reaches home's agents there and no others", () => {
  const roaming = new Roaming('own site', { nodes: 1 });
  const { home, sites } = roaming;
  deployAt(roaming, 'eu-1');
  expect(roaming.move('eu-1')).toBe('ok');
  home.result(writing(roamer, 10, 'eu-1:envoy-1'));
  home.result(writing(roamer, 20, 'eu-1:counter'));
  home.result(writing(roamer, 30, 'us-1:envoy-1'));
  sites.poll(() => roaming.state().total === 6);
  expect(roaming.state().errors).toEqual({ 22: 'agentUnknown', 32: 'agentUnknown' });
  expect(roaming.state('envoy-1').counts).toEqual({ 11: 1 });
});

test("tasks with one key keep their order under both names of a site's agent", () => {
  const roaming = new Roaming('key and names', { nodes: 1 });
  deployAt(roaming, 'eu-1');
  const names = ['envoy-1', 'envoy-1', 'eu-1:envoy-1'];
  const asked = names.map((name, serial) => roaming.send({ ...task(name, serial), key: 'k' }));
  roaming.sites.runUntil(() => asked.every(({ state }) => state !== 'waiting'));
  const results = asked.map(({ outcome }) => outcome?.ok && fromBytes((outcome.result as Results['task']).value));
  expect(results).toEqual(['{"total":1}', '{"total":2}', '{"total":3}']);
});

test("tasks with one key keep their order when a site's agent gets its plain name", () => {
  const roaming = new Roaming('key and new name', { nodes: 1 });
  const { home, sites } = roaming;
  roaming.deploy('envoy-1');
  deployAt(roaming, 'eu-1');
  sites.wan().delay(200);
  const keyed = (name: string, serial: number) => roaming.send({ ...task(name, serial), key: 'k', ttlMs: 60_000 });
  const earlier = Array.from({ length: 20 }, (_, serial) => keyed('eu-1:envoy-1', serial));
  home.result({ type: 'delete', agent: 'envoy-1' });
  // Home gives out free names when the site reports a change.
  const order = { kind: 'deploy', ...needs, agentType: 'envoy', source: 'envoy', group: 'other', replicas: 1 } as const;
  home.result({ type: 'siteOrder', site: 'eu-1', order });
  sites.poll(() => home.ask({ type: 'agent', agent: 'envoy-1' }).ok);
  expect(earlier.at(-1)?.state).toBe('waiting');
  const last = keyed('envoy-1', 20);
  sites.runUntil(() => last.state !== 'waiting', 60_000);
  expect(last.outcome?.ok && fromBytes((last.outcome.result as Results['task']).value)).toBe('{"total":21}');
});

test('an entry node that lags behind the log sends no task to a site by a name that home has taken since', () => {
  const roaming = new Roaming('stale name', { nodes: 1, homeNodes: 3 });
  const { home, site, sites } = roaming;
  deployAt(roaming, 'eu-1');
  const { world, leader } = home;
  const stale = world.nodes.find((node) => node !== leader && node !== sites.wan().homeNode) as string;
  sites.poll(() => home.ask({ type: 'agent', agent: 'envoy-1', consistency: 'stale' }, stale).ok);
  world.partition([[stale], world.nodes.filter((node) => node !== stale)], 'held');
  const order = (order: Order) => home.result({ type: 'siteOrder', site: 'eu-1', order }, leader);
  order({ kind: 'delete', name: 'envoy' });
  sites.poll(() => home.ask(deployment('envoy-1', { agentType: 'roamer', source: 'roamer' }), leader).ok);
  order({ kind: 'deploy', ...needs, agentType: 'envoy', source: 'envoy', group: 'envoy', replicas: 1 });
  sites.poll(() => site.ask({ type: 'state', agent: 'envoy-1', ttlMs: 1_000 }).ok);
  const asked = world.request(stale, task('envoy-1', 1));
  sites.runFor(10);
  world.heal();
  sites.runUntil(() => asked.state !== 'waiting');
  // A call may still be on the WAN.
  sites.runFor(1_000);
  expect([home, site].map((at) => roaming.state('envoy-1', at).counts)).toEqual([{ 1: 1 }, {}]);
});

/** Deploys an `envoy-1` at eu-1 that never starts, so that messages to it stay open. */
function deployStalled({ home, sites }: Roaming): void {
  const source = sourceOf({ ...codeOf(''), breaks: 'stalls' });
  const order = { kind: 'deploy', ...needs, agentType: 'envoy', source, group: 'envoy', replicas: 1 } as const;
  home.result({ type: 'siteOrder', site: 'eu-1', order });
  sites.poll(() => home.result({ type: 'site', site: 'eu-1' }).status?.agents.length === 1);
}

test.each(['envoy-1', 'eu-1:envoy-1'])('a message to %s stays open while its sender moves there and back', (to) => {
  const roaming = new Roaming('along', { nodes: 1 });
  deployStalled(roaming);
  roaming.home.result(writing(roamer, 10, to));
  expect([roaming.move('eu-1'), roaming.move(undefined)]).toEqual(['ok', 'ok']);
  expect(roaming.state().counts).toEqual({ 10: 1 });
});

const namesakeRefusal = /^migrationFailed.*unanswered message to envoy-1.*different agents at home and at eu-1/;

test("an agent does not take an open message along to a site that has its receiver's namesake", () => {
  const roaming = new Roaming('namesake there', { nodes: 1, sites: 2 });
  const { home, sites } = roaming;
  deployAt(roaming, 'us-1');
  deployAt(roaming, 'eu-1');
  const repair = sites.wan('us-1').cut('up');
  home.result(writing(roamer, 10, 'envoy-1'));
  expect(roaming.move('eu-1')).toMatch(namesakeRefusal);
  repair();
  sites.poll(() => roaming.state().counts[12] === 1);
  expect(roaming.move('eu-1')).toBe('ok');
  expect(['us-1', 'eu-1'].map((site) => roaming.state(`${site}:envoy-1`).counts)).toEqual([{ 11: 1 }, {}]);
});

test("an agent does not take an open message home if the receiver's name means another agent there", () => {
  const roaming = new Roaming('namesake at home', { nodes: 1 });
  roaming.deploy('envoy-1');
  deployStalled(roaming);
  expect(roaming.move('eu-1')).toBe('ok');
  roaming.home.result(writing(roamer, 10, 'envoy-1'));
  expect(roaming.move(undefined)).toMatch(namesakeRefusal);
  expect([roaming.state().counts, roaming.state('envoy-1').counts]).toEqual([{ 10: 1 }, {}]);
});
