import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { connectEngine } from '../../../docker/engine.ts';
import { ensureImage } from '../../../docker/image.ts';
import type { SiteAnswer } from '../../../node/features/sites/http/site-json.ts';
import { describeWithDocker } from '../../docker-engine.ts';
import { startProxy } from '../../features/sites/host/tunnel-proxy.ts';
import { freePorts } from '../../ports.ts';
import { OwnedCluster, pollOptions, Ticker } from './owned-cluster.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const prefix = `test-sites-${process.pid}`;
/** The length of the fault, which outlasts every timeout and back-off of the link. */
const cutMsMin = 30_000;
const password = 'a password of this test';

/** Home and eu-1 have three nodes, us-1 has one. eu-1 dials through a proxy, at which its line is cut. */
async function prepare() {
  const engine = await connectEngine();
  const source = { distDirectory: join(root, 'dist'), dockerfile: join(root, 'docker', 'Dockerfile') };
  await ensureImage(engine, { ...source, pull: 'never' }, () => {});
  const directory = await mkdtemp(join(tmpdir(), 'conclave-sites-'));
  onTestFinished(() => rm(directory, { recursive: true, force: true }));
  await writeFile(join(directory, 'password'), password);
  // No container is in this network. It only gives this machine an address that is not loopback.
  const outside = await engine.createNetwork({ Name: `conclave-${prefix}-outside` });
  onTestFinished(async () => void (await outside.remove()));
  const address = (await outside.inspect()).IPAM?.Config?.[0]?.Gateway ?? '';
  const port = await freePorts(10);
  return {
    directory,
    address,
    sitePort: port + 7,
    line: await startProxy('eu:secret-of-eu', address),
    home: new OwnedCluster(engine, directory, `${prefix}-home`, port, 3),
    eu: new OwnedCluster(engine, directory, `${prefix}-eu`, port + 3, 3),
    us: new OwnedCluster(engine, directory, `${prefix}-us`, port + 6, 1),
  };
}

type World = Awaited<ReturnType<typeof prepare>>;

const siteAt = (home: OwnedCluster, site: string): Promise<SiteAnswer> => home.get(`/sites/${site}`);

/** The agents that are active at a site; others are listed with what keeps them from it, as are open intents. */
async function activeAt(home: OwnedCluster, site: string): Promise<string[]> {
  const { agents, intents, state } = await siteAt(home, site);
  const open = intents.filter(({ outcome }) => outcome !== 'applied');
  return [
    ...agents.map(({ id, status, reason }) => (status === 'active' ? id : `${id} is ${status}: ${reason}`)).sort(),
    ...open.map(({ text, outcome, reason }) => `"${text}" is ${outcome} while the site is ${state}: ${reason}`),
  ];
}

async function logIn({ home, directory }: World): Promise<void> {
  expect((await fetch(`${home.admin}/health`)).status).toBe(200);
  await home.conclave(['accounts', 'add', 'admin', '--role', 'admin', '--password-file', join(directory, 'password')]);
  const body = new URLSearchParams({ username: 'admin', password });
  expect((await fetch(`${home.admin}/api/v1/auth/token`, { method: 'POST', body })).status).toBe(200);
}

const startEu = ({ eu, line }: World, nodes: number): Promise<string> =>
  eu.conclave(['up', `${nodes}`, ...eu.startOptions], { HTTPS_PROXY: `http://eu:secret-of-eu@${line.host}` });

/** Gives eu-1 the three voters and replicas with which it survives the death of its leader. */
async function growEu(world: World): Promise<void> {
  const { home, eu } = world;
  await startEu(world, 3);
  const voters = async () => (await eu.get('/nodes')).nodes.filter(({ voter }: { voter: boolean }) => voter).length;
  await expect.poll(voters, pollOptions).toBe(3);
  await expect.poll(async () => (await eu.get('/agents/trading-1')).holders.length, pollOptions).toBe(3);
  await eu.conclave(['nodes', 'wait', '--timeout', '120']);
  await expect.poll(async () => (await siteAt(home, 'eu-1')).nodes.length, pollOptions).toBe(3);
}

/** The six phases of the earlier system's test, in which each site is one container. Returns the line that us-1 has used. */
async function runSixPhases(world: World): Promise<string> {
  const { home, eu, us, address, sitePort } = world;
  // 1 to 3: the manager and the sites start.
  await Promise.all([
    home.conclave(['up', '3', ...home.startOptions, '--earlier-api', '--site-address', `${address}:${sitePort}`]),
    startEu(world, 1),
    us.conclave(['up', '1', ...us.startOptions]),
  ]);
  const joinAs = async (site: OwnedCluster, invite: string[]) => {
    const typed = (await home.conclave(['site', 'invite', ...invite])).trim();
    await site.conclave([...typed.split(' ').slice(2), '--code', 'yes']);
    return typed;
  };
  // us-1 is told only of the node that will be killed.
  const ofLeader = `${address}:${sitePort + (await home.leader()) - 1}`;
  const [usLine] = await Promise.all([joinAs(us, ['us-1', '--address', ofLeader]), joinAs(eu, ['eu-1']), logIn(world)]);
  // 4: registration.
  const states = async () =>
    (await home.get('/sites')).sites.map(({ site, state }: SiteAnswer) => `${site} ${state}`).sort();
  await expect.poll(states, pollOptions).toEqual(['eu-1 connected', 'us-1 connected']);
  // 5: one agent for each site. The earlier system put both at its first site.
  const source = await readFile(join(root, 'dist', 'agents', 'trading.mjs'), 'utf8');
  await home.insist('PUT', '/sites/eu-1/groups/trading', { type: 'trading', replicas: 1 }, 'first');
  await home.insist('PUT', '/sites/us-1/groups/analysis', { type: 'analysis', source, replicas: 1 }, 'first');
  await expect.poll(() => activeAt(home, 'eu-1'), pollOptions).toEqual(['trading-1']);
  await expect.poll(() => activeAt(home, 'us-1'), pollOptions).toEqual(['analysis-1']);
  // 6: both sites are healthy, and home counts their nodes.
  for (const site of [eu, us]) expect((await fetch(`${site.admin}/health/ready`)).status).toBe(200);
  expect([(await siteAt(home, 'eu-1')).nodes.length, (await siteAt(home, 'us-1')).nodes.length]).toEqual([1, 1]);
  return usLine;
}

async function expectSitesOutOfReach({ home, eu, us, address, sitePort }: World): Promise<void> {
  const containers = (await Promise.all([eu.inspect(), us.inspect()])).flat();
  const portsOf = ({ NetworkSettings }: (typeof containers)[number]): string[] =>
    Object.values(NetworkSettings.Networks).flatMap(({ IPAddress }) => [`${IPAddress}:7000`, `${IPAddress}:8000`]);
  const published = [0, 1, 2, 3].map((offset) => `${address}:${eu.port + offset}`);
  const own = containers.slice(0, 1).flatMap(portsOf);
  const forSites = `${address}:${sitePort}`;
  const fromHome = home.reaches([...containers.flatMap(portsOf), ...published]);
  // The ports are open, and of home a site reaches that for sites, but not the API.
  await expect
    .poll(() => eu.reaches([...own, forSites, `${address}:${home.port}`]), pollOptions)
    .toEqual([...own, forSites]);
  expect(await fromHome).toEqual([]);
  expect(JSON.stringify(containers)).not.toContain('secret-of-eu');
}

async function expectRefusals({ home, eu }: World, usLine: string): Promise<void> {
  const codeAt = async (at: OwnedCluster) => (await at.send('POST', '/home', { invitation: usLine })).body.error.code;
  expect([await codeAt(home), await codeAt(eu)]).toEqual(['homeIsSelf', 'homeExists']);
}

/** Cuts the line of eu-1, and kills both leaders meanwhile. Home gives one intent before and two after its leader's death. */
async function cutAndKill({ home, eu, line }: World, tickers: readonly Ticker[]): Promise<void> {
  const allGoOn = () => Promise.all(tickers.map((ticker) => ticker.goesOn()));
  await allGoOn();
  line.cut();
  const isLongEnough = delay(cutMsMin);
  await home.insist('PUT', '/sites/eu-1/groups/trading', { replicas: 3 }, 'second');
  const [homeLeader, siteLeader] = [await home.leader(), await eu.leader()];
  // The agent then has to recover from the death of its host, which makes events for home.
  if ((await eu.get('/agents/trading-1')).host_name !== `node-${siteLeader}`)
    await eu.conclave(['migrate', 'trading-1', `node-${siteLeader}`, '--wait', '--timeout', '120']);
  await Promise.all([home.kill(homeLeader), eu.kill(siteLeader)]);
  await home.insist('PUT', '/sites/eu-1/groups/trading', { replicas: 2 }, 'third');
  await home.insist('PUT', '/sites/eu-1/groups/late', { type: 'trading', replicas: 1 }, 'fourth');
  await expect.poll(async () => (await siteAt(home, 'eu-1')).state, pollOptions).toBe('autonomous');
  await expect.poll(async () => (await eu.get('/home')).state, pollOptions).toBe('autonomous');
  const [atHome, atSite] = await Promise.all([home.conclave(['sites']), eu.conclave(['status'])]);
  expect(atHome).toMatch(/eu-1 .*autonomous since \d{4}-/);
  expect(atSite).toMatch(/site eu-1 .*autonomous since \d{4}-/);
  await isLongEnough;
  await allGoOn();
  expect(await siteAt(home, 'eu-1')).toMatchObject({ state: 'autonomous', intents_pending: 3 });
  const waiting = await eu.get('/home');
  expect([waiting.intents, waiting.events_waiting > 0]).toEqual([1, true]);
  line.heal();
}

async function expectReconciled({ home, eu }: World): Promise<void> {
  await expect.poll(() => activeAt(home, 'eu-1'), pollOptions).toEqual(['late-1', 'trading-1', 'trading-2']);
  await expect
    .poll(() => eu.get('/home'), pollOptions)
    .toMatchObject({ state: 'connected', intents: 4, events_waiting: 0 });
  const { intents } = await siteAt(home, 'eu-1');
  expect(intents.map(({ number, outcome }) => `${number} ${outcome}`)).toEqual([1, 2, 3, 4].map((n) => `${n} applied`));
  const events: { kind: string; details: { site?: string; number: number } }[] = await home.get('/events?follow=false');
  const numbers = events.flatMap(({ kind, details }) =>
    kind === 'siteEvent' && details.site === 'eu-1' ? [details.number] : [],
  );
  expect(numbers.length).toBeGreaterThan(0);
  expect(numbers).toEqual(numbers.map((_, at) => at + 1));
}

describeWithDocker('home and two sites that can only dial out', () => {
  test("pass the earlier system's six phases, and lose nothing when a connection is cut and both leaders die", async () => {
    const world = await prepare();
    const { home, eu, us } = world;
    const startMs = performance.now();
    const usLine = await runSixPhases(world);
    console.log(`sites: the six phases took ${((performance.now() - startMs) / 1_000).toFixed(1)} s`);

    await growEu(world);
    await home.insist('PUT', '/groups/desk', { type: 'trading', replicas: 1 });
    await expect.poll(async () => (await home.send('GET', '/agents/desk-1')).status, pollOptions).toBe(200);
    // At home, at the site that will be cut off, and from home to the other site.
    const agents = [
      [home, 'desk-1'],
      [eu, 'trading-1'],
      [home, 'us-1:analysis-1'],
    ] as const;
    const tickers = agents.map(([at, agent]) => new Ticker(at, agent));
    await Promise.all([expectSitesOutOfReach(world), expectRefusals(world, usLine)]);
    await cutAndKill(world, tickers);
    await expectReconciled(world);

    const counts = await Promise.all(tickers.map((ticker) => ticker.end()));
    const countOf = async (agent: string) => (await home.insist('GET', `/agents/${agent}/state`)).state.MSFT.count;
    expect(await Promise.all(['desk-1', 'eu-1:trading-1', 'us-1:analysis-1'].map(countOf))).toEqual(counts);
    console.log(`sites: ${counts.join(' + ')} acknowledged tasks, all in the states`);

    // A removed site is told so, and no longer has a home.
    await home.insist('DELETE', '/sites/us-1');
    await expect.poll(async () => (await us.send('GET', '/home')).body.error?.code, pollOptions).toBe('homeUnknown');
  });
});
