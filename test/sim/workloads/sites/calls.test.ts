import { expect, onTestFinished, test } from 'vitest';
import { siteLimits } from '../../../../node/features/sites/limits.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { breakLink } from '../../../../sim/workloads/outages/broken-link.ts';
import { codeOf, sourceOf } from '../../../../sim/world/counter.ts';
import { needs } from '../../../features/sites/pair.ts';
import { deployAt, Roaming, roamer, said, task } from './roaming.ts';

const ttlMs = 10_000;

test("every node of home reaches a site's agent by its name, and a task takes effect once", () => {
  const roaming = new Roaming('names');
  const { home } = roaming;
  deployAt(roaming, 'eu-1');
  const results = home.world.nodes.map((node) => home.result(task('envoy-1', 1), node));
  expect(results).toEqual(Array(3).fill(results[0]));
  expect(roaming.state('eu-1:envoy-1').counts).toEqual({ 1: 1 });
  expect(said(home.ask(task('envoy-1', 2, { serial: 'none' })))).toMatch(/^taskFailed/);
  const reads = (['tasks', 'history', 'output', 'mailbox'] as const).map((type) => ({ type, agent: 'envoy-1', ttlMs }));
  for (const read of reads) expect(home.result(read).agent).toBe('envoy-1');
  expect(said(home.ask({ type: 'taskCancel', agent: 'envoy-1', task: 'task-1', ttlMs }))).toMatch(/^taskOver/);
  expect(roaming.view('envoy-1')).toMatchObject({ type: 'envoy', status: 'active', site: { name: 'eu-1' } });
  expect(home.result({ type: 'explain', agent: 'envoy-1', consistency: 'leader' }).site).toBe('eu-1');
});

test('a node of home reaches a site through the leader while its link to the node that the site dialled is broken', () => {
  const roaming = new Roaming('broken link');
  const { home, sites } = roaming;
  deployAt(roaming, 'eu-1');
  const carrier = sites.wan().homeNode as string;
  const [leader = '', entryNode = ''] = home.world.nodes.filter((node) => node !== carrier);
  home.result({ type: 'lead', node: leader });
  breakLink(home.world, entryNode, carrier);
  expect(said(home.ask(task('envoy-1', 1), entryNode))).toBe('ok');
  // Large tasks wait for capacity on the WAN, so that each request gets several answers.
  const large = [2, 3, 4, 5].map((serial) => task('envoy-1', serial, { padding: 'x'.repeat(200_000) }));
  const asked = large.map((each) => home.world.request(entryNode, each));
  sites.runUntil(() => asked.every(({ state }) => state !== 'waiting'), 1_000);
  expect(roaming.state('envoy-1').counts).toEqual({ 1: 1, 2: 1, 3: 1, 4: 1, 5: 1 });
  expect([home.leader, sites.wan().homeNode]).toEqual([leader, carrier]);
});

test('a cancellation crosses a link that is full of tasks', () => {
  const { callsMax } = siteLimits;
  onTestFinished(() => void Object.assign(siteLimits, { callsMax }));
  Object.assign(siteLimits, { callsMax: 8 });
  const roaming = new Roaming('full link', { nodes: 1 });
  deployAt(roaming, 'eu-1');
  roaming.sites.wan().delay(500);
  const tasks = Array.from({ length: 18 }, (_, at) => roaming.send(task('envoy-1', at + 1)));
  roaming.sites.runFor(100);
  const cancel = roaming.send({ type: 'taskCancel', agent: 'envoy-1', task: 'task-1', ttlMs: 30_000 });
  roaming.sites.runUntil(() => cancel.state !== 'waiting');
  expect(tasks.filter(({ state }) => state !== 'waiting')).toHaveLength(6);
});

test.each(['envoy-1', 'eu-1:envoy-1'])(
  'tasks for %s that wait at home for their key are listed and cancelled',
  (agent) => {
    const roaming = new Roaming('keyed', { nodes: 1, homeNodes: 3 });
    const { home, sites } = roaming;
    deployAt(roaming, 'eu-1');
    sites.wan().delay(300);
    const entryNode = home.world.nodes.find(
      (node) => node !== home.result({ type: 'site', site: 'eu-1' }).via,
    ) as string;
    const tasks = [1, 2, 3, 4, 5].map((serial) => home.world.request(entryNode, { ...task(agent, serial), key: 'k' }));
    const { waiting, first } = home.result({ type: 'tasks', agent: 'envoy-1', ttlMs });
    expect([waiting, first.map(({ task: id }) => id)]).toEqual([4, ['task-2', 'task-3', 'task-4', 'task-5']]);
    const cancel = (id: string) => said(home.ask({ type: 'taskCancel', agent: 'envoy-1', task: id, ttlMs }));
    expect([cancel('task-5'), said(tasks[4]?.outcome)]).toEqual(['ok', expect.stringMatching(/^taskCancelled/)]);
    expect(cancel('task-6')).toMatch(/^taskUnknown/);
    expect(said(home.ask(task(agent, 5)))).toMatch(/^taskCancelled/);
    sites.runUntil(() => tasks.every(({ state }) => state !== 'waiting'));
    expect(roaming.state(agent).counts).toEqual({ 1: 1, 2: 1, 3: 1, 4: 1 });
  },
);

test.each([
  ['wait at the site', 64],
  ['are asked for again if the site cannot hold them', 4],
])('large answers beyond the capacity of a link %s, and the link stays', (_name, heldMiB) => {
  const before = { ...siteLimits };
  onTestFinished(() => void Object.assign(siteLimits, before));
  // All sizes are scaled down, to keep the test cheap.
  const mib = 8 * 1024;
  const scaled = (bytes: number): number => (bytes / 2 ** 20) * mib;
  Object.assign(siteLimits, {
    unsentBytesMax: scaled(before.unsentBytesMax),
    windowBytesMin: scaled(before.windowBytesMin),
    answerWindowBytes: scaled(before.answerWindowBytes),
    heldAnswerBytesMax: heldMiB * mib,
  });
  const roaming = new Roaming('large answers', { nodes: 1 });
  const { home, site, sites } = roaming;
  deployAt(roaming, 'eu-1');
  // The counter keeps the code of an error in its state.
  home.result(task('envoy-1', 1, { reply: { serial: 1, countsError: true }, error: { code: 'x'.repeat(mib) } }));
  sites.wan().delay(100);
  const reads = Array.from({ length: 40 }, () => roaming.send({ type: 'state', agent: 'envoy-1', ttlMs }));
  home.result(task('envoy-1', 2));
  const overtaken = reads.filter(({ state }) => state === 'waiting').length;
  sites.runUntil(() => reads.every(({ state }) => state !== 'waiting'));
  expect(sites.wan().acceptedFrom(site.world.nodes)).toBe(1);
  expect(reads.map(({ outcome }) => said(outcome))).toEqual(Array(40).fill('ok'));
  expect(overtaken).toBeGreaterThan(20);
});

test('a name means one agent at home, whichever site has another of that name', () => {
  const roaming = new Roaming('unique', { sites: 2, nodes: 1 });
  const { home, sites } = roaming;
  deployAt(roaming, 'eu-1');
  deployAt(roaming, 'us-1');
  home.result(task('envoy-1', 1));
  home.result(task('us-1:envoy-1', 2));
  expect(roaming.state('envoy-1', sites.site('eu-1')).counts).toEqual({ 1: 1 });
  expect(roaming.state('envoy-1', sites.site('us-1')).counts).toEqual({ 2: 1 });
  const { agents } = home.result({ type: 'deploy', ...needs, agentType: 'envoy', source: 'envoy', count: 1 });
  expect(agents.map(({ id }) => id)).toEqual(['envoy-2']);
  expect(roaming.move('eu-1')).toBe('ok');
  home.result({ type: 'delete', agent: roamer });
  expect(said(home.ask(task(roamer, 1)))).toMatch(/^agentUnknown/);
  expect(sites.site('eu-1').simulation.ledger.agents.has(roamer)).toBe(false);
});

test("the owner's setting refuses tasks and reads, and the owner's agents do not exist for home", () => {
  const roaming = new Roaming('owner', { nodes: 1 });
  const { home, site } = roaming;
  deployAt(roaming, 'eu-1');
  const read: Operation = { type: 'state', agent: 'envoy-1', ttlMs };
  const tried = () => [said(home.ask(task('envoy-1', 1))), said(home.ask(read))];
  site.result({ type: 'homeAllow', allow: { tasks: false } });
  expect(tried()).toEqual([expect.stringMatching(/^siteRefuses.*--tasks.*Nothing was changed/), 'ok']);
  site.result({ type: 'homeAllow', allow: { tasks: true, stateReads: false } });
  expect(tried()).toEqual(['ok', expect.stringMatching(/^siteRefuses.*--state-reads/)]);
  expect(said(home.ask(task('eu-1:counter', 1)))).toMatch(/^agentUnknown/);
  const call = { ...task('counter', 1), kind: 'task' };
  expect(said(home.ask({ type: 'siteCall', site: 'eu-1', call, ttlMs }))).toMatch(/^agentUnknown/);
  expect(said(site.ask(task(roamer, 1)))).toMatch(/^agentUnknown/);
});

test('a cut WAN fails a task with the time, and says whether it may have taken effect', () => {
  const roaming = new Roaming('cut', { nodes: 1 });
  const { home, sites } = roaming;
  deployAt(roaming, 'eu-1');
  const repair = sites.wan().cut('up');
  const sent = home.ask(task('envoy-1', 1));
  expect(said(sent)).toMatch(/^siteUnreachable.*cut since \d{4}-.*may take effect or have taken effect/);
  const cutMs = home.world.nowMs;
  expect(said(home.ask(task('envoy-1', 2)))).toMatch(/^siteUnreachable.*cut since \d{4}-.*Nothing was changed/);
  expect(said(home.ask({ type: 'delete', agent: 'envoy-1' }))).toMatch(/^siteUnreachable.*Nothing was changed/);
  expect(home.world.nowMs - cutMs).toBeLessThan(500);
  expect(roaming.view('envoy-1').site?.cutSinceMs).toBeDefined();
  repair();
  sites.poll(() => home.ask(task('envoy-1', 1)).ok);
  expect(roaming.state('envoy-1').counts).toEqual({ 1: 1 });
});

test("a message from home reaches a site's agent across a cut, and one in the other direction is a dead letter", () => {
  const roaming = new Roaming('messages', { nodes: 1 });
  const { home, site, sites } = roaming;
  deployAt(roaming, 'eu-1');
  const repair = sites.wan().cut();
  home.result(task(roamer, 1, { send: { to: 'envoy-1', serial: 2, reply: 3 } }));
  sites.runFor(7_000);
  repair();
  sites.poll(() => roaming.state().counts[3] === 1);
  home.result(task('envoy-1', 4, { send: { to: roamer, serial: 5 } }));
  sites.runUntil(() => site.world.reports.get('a1')?.some(({ kind }) => kind === 'letterDropped') === true);
  expect([roaming.state().counts, roaming.state('envoy-1').counts]).toEqual([
    { 1: 1, 3: 1 },
    { 2: 1, 4: 1 },
  ]);
});

test("a message that moves with its sender does not reach the owner's agent of its receiver's name", () => {
  const roaming = new Roaming('outbox', { nodes: 1 });
  const { home, site, sites } = roaming;
  // The receiver at home never starts, so the message stays in the outbox.
  roaming.deploy('clerk', { agentType: 'counter', source: sourceOf({ ...codeOf(''), breaks: 'stalls' }) });
  roaming.deploy('clerk', { agentType: 'envoy' }, site);
  home.result(task(roamer, 1, { send: { to: 'clerk', serial: 2 } }));
  expect(roaming.move('eu-1')).toBe('ok');
  sites.runUntil(() => site.world.reports.get('a1')?.some(({ kind }) => kind === 'letterDropped') === true);
  expect(roaming.state('clerk', site).counts).toEqual({});
});

test("a site's deposed leader passes on no task after the site has left its home", () => {
  const roaming = new Roaming('deposed');
  const { sites, site } = roaming;
  const { world, leader } = site;
  deployAt(roaming, 'eu-1');
  const others = world.nodes.filter((node) => node !== leader);
  const [other = ''] = others;
  site.result({ type: 'migrate', agent: 'envoy-1', target: other });
  // The next leader's link must not replace the old one.
  sites.wan().delay(500);
  world.pause(leader, true);
  world.partition([[leader], others]);
  sites.runUntil(() => site.leader !== leader);
  site.result({ type: 'homeLeave' }, other);
  const asked = roaming.send({ ...task('envoy-1', 1), ttlMs });
  sites.runFor(600);
  world.resume(leader);
  sites.runFor(100);
  world.heal();
  sites.runUntil(() => asked.state !== 'waiting');
  expect(roaming.state('envoy-1', site).counts).toEqual({});
});
