import { existsSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { AxeBuilder } from '@axe-core/playwright';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { agentErrors } from '../../node/agents/model/errors.ts';
import { ReportLog } from '../../node/features/observability/host/event-log.ts';
import { nodeKey, nodesInOrder, pageOf } from '../../node/kernel/rpc/page.ts';
import { flow } from '../../sdk/flow/flow.ts';
import { chromiumPath, launchChromium } from '../chromium.ts';
import { run } from '../cli/run.ts';
import { hostFlows } from '../features/flows/http/flow-node.ts';
import { MemoryCluster } from '../fixtures/memory-cluster.ts';
import type { MemoryNode } from '../fixtures/memory-node.ts';
import { joinSite, loseSite } from '../fixtures/remote-site.ts';
import { makeToken } from '../fixtures/tokens.ts';
import { agentView, directiveView, homeView, nodeView, siteView } from '../fixtures/views.ts';

const pageDirectory = new URL('../../dist/web/', import.meta.url);
const hostile = '<img src=x onerror=alert(1)><b>bold</b>';
/** Beside other tests on two cores a browser takes many times as long as alone. */
const timeout = 120_000;

/** A proxy in front of a node that can stop passing bytes on, as a paused process does. */
async function pausable(url: string) {
  const sockets = new Set<Socket>();
  let isPaused = false;
  const proxy = createServer((outer) => {
    const inner = connect(Number(new URL(url).port), '127.0.0.1');
    for (const [from, to] of [
      [outer, inner],
      [inner, outer],
    ] as const) {
      sockets.add(from);
      from
        .on('data', (bytes) => to.write(bytes))
        .on('error', () => {})
        .on('close', () => to.destroy());
      if (isPaused) from.pause();
    }
  });
  await new Promise<void>((listening) => proxy.listen(0, '127.0.0.1', listening));
  onTestFinished(() => {
    proxy.close();
    for (const socket of sockets) socket.destroy();
  });
  const setPaused = (value: boolean): void => {
    isPaused = value;
    for (const socket of sockets) socket[value ? 'pause' : 'resume']();
  };
  return { url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`, setPaused };
}

describe.skipIf(!existsSync(chromiumPath))(`the page in a browser (needs ${chromiumPath})`, { timeout }, () => {
  const wrong: string[] = [];
  let browser: Browser;
  let cluster: MemoryCluster;
  let node: MemoryNode;
  let url: string;

  beforeAll(async () => {
    browser = await launchChromium();
  }, timeout);

  beforeEach(async () => {
    cluster = await MemoryCluster.start({ nodes: [{}, { CONCLAVE_SITE: hostile }, {}], server: { pageDirectory } });
    node = cluster.node();
    url = node.url;
    await cluster.deploy('counter', { on: 2 });
  });

  afterEach(async () => {
    for (const context of browser.contexts()) await context.close();
    if (wrong.length > 0) throw new Error(`the page was not silent: ${wrong.splice(0).join(', ')}`);
  });

  afterAll(() => browser?.close());

  const tokenFor = (role: string): Promise<string> => makeToken({ audience: 'conclave', claims: { role } });
  const id = (number: number): string => cluster.node(number).id;
  const addPending = async (): Promise<void> => {
    await cluster.call('PUT', '/groups/render', { type: 'counter', replicas: 1, capabilities: ['gpu'] });
    await cluster.pass(1_000);
  };
  const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
  const link = (page: Page, name: string) => page.getByRole('link', { name, exact: true });
  const findings = async (page: Page) => (await new AxeBuilder({ page }).analyze()).violations.map(({ id }) => id);

  /** An exception, a refusal by the content security policy, and a request to another address count as errors. */
  async function open(token: string, options: BrowserContextOptions = {}): Promise<Page> {
    const page = await (await browser.newContext(options)).newPage();
    page.setDefaultTimeout(timeout / 2);
    page.on('console', (message) => message.text().startsWith('Failed to load') || wrong.push(message.text()));
    page.on('pageerror', (error) => wrong.push(error.message));
    page.on('request', (request) => request.url().startsWith(url) || wrong.push(request.url()));
    await page.goto(`${url}/#token=${token}`);
    return page;
  }

  /** Lets `open` use a server whose events the test writes. */
  async function withOwnEvents() {
    const reports = new ReportLog();
    url = await (await node.serve({ reports })).listen({ host: '127.0.0.1', port: 0 });
    const report = (index: number, kind: string, details: Record<string, unknown>, atMs = 1_700_000_000_000 + index) =>
      reports.append({ index, atMs, kind, text: `${kind} at ${index}`, details });
    return { reports, report };
  }

  test('a reader on a phone finds out why an agent waits, sees text as text, and is offered no action', async () => {
    await addPending();
    node.intercepts.agents = async (_, real) => (await real()).map((agent) => ({ ...agent, reason: hostile }));
    node.intercepts.explain = async (_, real) => ({ ...(await real()), reason: hostile, text: hostile });
    const page = await open(await tokenFor('read'), { viewport: { width: 360, height: 740 }, colorScheme: 'dark' });
    await page.getByText('render-1 waits for a node').waitFor();
    expect(page.url()).toBe(`${url}/#/cluster`);
    expect(await findings(page)).toEqual([]);
    await link(page, 'Show why').click();
    await page
      .getByText(/^fits /)
      .first()
      .waitFor();
    expect(await page.locator('main').innerText()).toContain(hostile);
    expect(await page.locator('main :is(img, b, button)').count()).toBe(0);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(360);
    await expect(page.evaluate("document.body.innerHTML = '<b>'")).rejects.toThrow('TrustedHTML');
    wrong.splice(0, wrong.length, ...wrong.filter((text) => !text.includes('TrustedHTML')));
  });

  test('the view Time has the events from before the page was opened and after, and leads to their agent', async () => {
    const { report } = await withOwnEvents();
    report(1, 'agentPlaced', { agent: 'counter', host: id(2) });
    const page = await open(await tokenFor('read'));
    await link(page, 'Time').click();
    await page.getByText('of 1 events in view').waitFor();
    report(43, 'agentActive', { agent: 'counter', host: id(2) });
    await page.getByText('of 2 events in view').waitFor();
    await page.keyboard.press('/');
    await page.locator('#filter:focus').waitFor();
    await button(page, 'Next event').click();
    await page.getByText('The story: 2 events').waitFor();
    await button(page, 'Open counter').click();
    await page.waitForURL(/#\/agents\/counter$/);
  });

  test('the view Time marks a gap only if the node has forgotten the last event that the page has', async () => {
    const { reports, report } = await withOwnEvents();
    report(1, 'agentPlaced', { agent: 'counter', host: id(2) });
    const page = await open(await tokenFor('read'));
    const setHidden = (value: boolean) =>
      page.evaluate(`Object.defineProperty(document, 'hidden', { value: ${value}, configurable: true });
        document.dispatchEvent(new Event('visibilitychange'))`);
    await link(page, 'Time').click();
    await page.getByText('of 1 events in view').waitFor();
    await setHidden(true);
    report(50, 'agentActive', { agent: 'counter', host: id(2) });
    await setHidden(false);
    await page.getByText('of 2 events in view').waitFor();
    await setHidden(true);
    const since = reports.since.bind(reports);
    reports.since = (index) => since(Math.max(index, 59));
    report(60, 'agentActive', { agent: 'counter', host: id(3) });
    await setHidden(false);
    // The fourth event is the mark of the gap.
    await page.getByText('of 4 events in view').waitFor();
  });

  test('a cut connection is a problem on both sides, and the text of a site stays text', async () => {
    const intents = [directiveView({ outcome: 'refused', reason: hostile })];
    const site = siteView({ state: 'autonomous', pending: 1, intents });
    node.intercepts.sites = () => [site];
    node.intercepts.site = () => site;
    node.intercepts.home = () => homeView({ site: 'edge', state: 'autonomous', lastError: hostile });
    const page = await open(await tokenFor('read'), { viewport: { width: 360, height: 740 } });
    await page.getByText('This site is autonomous since').waitFor();
    await link(page, 'Show the sites').click();
    await page.getByRole('region', { name: 'Intents' }).getByText(hostile).waitFor();
    expect(await page.locator('main :is(img, b)').count()).toBe(0);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(360);
    await link(page, 'What if it is lost?').click();
    await expect.poll(() => node.askedFor('plan'), { timeout }).toMatchObject([{ asked: { remoteSite: 'eu-1' } }]);
  });

  test('the page asks for the tasks of an agent at a remote site', async () => {
    await joinSite(cluster);
    await run([url], 'migrate', 'counter', '--at', 'eu-1', '--wait');
    const page = await open(await tokenFor('read'));
    await page.goto(`${url}/#/agents/counter?panel=tasks`);
    await page
      .getByText(/Dead-lettered: none|runs nowhere/)
      .first()
      .waitFor();
    expect(await page.locator('main').innerText()).not.toContain('runs nowhere');
  });

  test('a drain is drawn as a plan, is sent only after its confirmation, and is repeated under the same key', async () => {
    await cluster.call('POST', '/agents/counter/migrate', { target: 'node-3' });
    await cluster.pass(5_000);
    const page = await open(await tokenFor('operate'));
    await link(page, 'node-3').click();
    await link(page, 'Plan a drain').click();
    await page.getByRole('row', { name: 'counter node-3 node-1' }).waitFor();
    expect(await findings(page)).toEqual([]);
    await button(page, 'Drain…').click();
    expect(await page.getByRole('dialog').innerText()).toMatch(/Drain node-3\?\s+1 agent would move/);
    await page.keyboard.press('Escape');
    await button(page, 'Drain…').click();
    expect(node.askedFor('applyPlan')).toEqual([]);
    await page.route('**/plan/apply', (route) => route.fetch().then(() => route.abort()), { times: 1 });
    await button(page, 'Drain').click();
    await page.getByText('Whether the request took effect is unknown').waitFor();
    await button(page, 'Back').click();
    await button(page, 'Drain…').click();
    await button(page, 'Drain').click();
    await page.getByText('node-3 is draining.').waitFor();
    const [first, repeat] = node.askedFor('applyPlan');
    expect(first).toMatchObject({ drain: id(3), moves: [{ agent: 'counter' }] });
    expect(first).toHaveProperty('request', expect.any(String));
    expect(repeat).toEqual(first);
  });

  test('the page says at once what a pending agent, a lost host and a lost majority prevent', async () => {
    await addPending();
    const page = await open(await tokenFor('operate'));
    await page.goto(`${url}/#/agents/render-1?panel=state`);
    await page.getByText('render-1 runs nowhere').waitFor();
    await link(page, 'counter').click();
    await button(page, 'Move…').waitFor();
    for (const number of [2, 3]) cluster.network.isolate(id(number));
    await cluster.pass(5_000);
    await page.getByRole('alert').getByText('hears no leader with a majority').waitFor();
    await page.getByText(/node-2.* cannot be reached/).waitFor();
    expect(await page.locator('.status.good, main button').allInnerTexts()).toEqual([]);
    await page.getByRole('row', { name: 'counter host down' }).waitFor();
    await link(page, 'Placement').click();
    await page.getByText('Only a leader can explain').waitFor();
    cluster.network.heal();
    await cluster.pass(10_000);
    await button(page, 'Delete…').waitFor();
    await expect.poll(() => page.getByRole('alert').count()).toBe(0);
  });

  test('a deletion names the unfinished work, and is forced only once its loss is ticked', async () => {
    node.intercepts.unfinishedWork = () => ({ runs: 2, approvals: 1, tasks: 0, messages: 0, forks: 0 });
    const page = await open(await tokenFor('operate'));
    await page.goto(`${url}/#/agents/counter`);
    await button(page, 'Delete…').click();
    const consent = page.getByLabel('Also lose 2 unfinished runs and 1 open approval');
    await consent.waitFor();
    await button(page, 'Delete').click();
    await consent.check();
    await button(page, 'Delete').click();
    await page.getByText('counter is deleted.').waitFor();
    expect(node.askedFor('delete')).toMatchObject([{ agent: 'counter', force: true }]);
  });

  test('an open confirmation ends with its token', async () => {
    const page = await open(await tokenFor('operate'));
    await page.goto(`${url}/#/agents/counter`);
    await button(page, 'Delete…').click();
    const json = { error: { code: 'tokenInvalid', message: 'it has expired' } };
    await page.route('**/agents/counter', (route) => route.fulfill({ status: 401, json }), { times: 1 });
    await button(page, 'Delete').click();
    await page.getByLabel('Or paste a token').fill(await tokenFor('read'));
    await page.keyboard.press('Enter');
    await page.getByText('role read').waitFor();
    expect(await page.getByRole('dialog').count()).toBe(0);
    expect(await page.getByText('it has expired').count()).toBe(0);
  });

  test('a dead-lettered task is a problem until it is cancelled', async () => {
    await addPending();
    const page = await open(await tokenFor('task'));
    await page.getByText('1 thing needs attention').waitFor();
    await cluster.deadLetter('counter');
    await link(page, 'Show the tasks').click();
    await page.getByRole('listitem').filter({ hasText: 'poison' }).getByText('Cancel task…').click();
    expect(await button(page, 'Delete…').count()).toBe(0);
    await button(page, 'Cancel task').click();
    await page.getByText('Dead-lettered: none').waitFor();
    expect(node.askedFor('taskCancel')).toMatchObject([{ agent: 'counter', task: 'poison' }]);
    await link(page, 'Cluster').click();
    await page.getByText('1 thing needs attention').waitFor();
  });

  test('a run shows its called runs, cost and text, and goes on when a person approves with the keyboard', async () => {
    const flows = hostFlows(node);
    const helper = flow('helper', (run) =>
      run.step(hostile, () => flows.pause(1).then(() => flows.model('question', () => 'answer'))),
    );
    const report = flow('report', async (run) => {
      await run.call(helper, null);
      await run.stream('draft', async function* () {
        yield* ['live ', hostile];
      });
      return `${(await run.approval(hostile, { text: hostile })).comment} is the comment`;
    });
    flows.deploy('report', [report, helper]);
    await flows.service.start('report', JSON.stringify(hostile), { id: 'q-17', by: 'test' });
    const page = await open(await tokenFor('operate'), { viewport: { width: 360, height: 740 } });
    await link(page, 'Runs').click();
    await page.getByRole('region', { name: 'Waiting for a person' }).getByRole('link').press('Enter');
    await page.getByRole('row', { name: hostile }).filter({ hasText: '100' }).first().waitFor();
    await page.getByText(`live ${hostile}`).waitFor();
    expect(await page.locator('main :is(img, b)').count()).toBe(0);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(360);
    expect(await findings(page)).toEqual([]);
    await button(page, 'Approve…').press('Enter');
    await page.getByLabel('Comment').fill('this');
    expect(node.askedFor('noteRun')).toEqual([]);
    await page.keyboard.press('Enter');
    await page.getByText('this is the comment').waitFor();
    expect(node.askedFor('noteRun')).toMatchObject([{ note: { event: 'approvalGiven' } }]);
  });

  test('with 1,000 nodes and 10,000 agents, only the rows in view are drawn and only changes are asked for', async () => {
    const nodes = Array.from({ length: 1_000 }, (_, at) =>
      nodeView(1, { id: `n${at}`, name: `node-${at}`, leader: !at }),
    );
    const agents = Array.from({ length: 10_000 }, (_, at) => agentView(`a-${at}`, { host: `n${at % 1_000}` }));
    node.intercepts = {
      nodes: (page) => pageOf(nodes, nodeKey, page, nodesInOrder),
      agents: (page) => pageOf(agents, (agent) => agent.id, page),
      agent: ({ agent }) => agents.find((one) => one.id === agent) ?? agentErrors.agentUnknown({ agent }),
    };
    const { report } = await withOwnEvents();
    const page = await open(await tokenFor('read'));
    await page.getByText('10,000 of 10,000').waitFor();
    expect(await page.locator('tr').count()).toBeLessThan(60);
    await link(page, 'Agents').click();
    await link(page, 'a-0').press('End');
    await page.locator('a:focus', { hasText: 'a-9999' }).waitFor();
    expect(await page.locator('tr').count()).toBeLessThan(60);
    await page.keyboard.press('Enter');
    await page.locator('h2:focus').waitFor();
    await page.keyboard.press('Escape');
    await page.locator('a:focus', { hasText: 'a-9999' }).waitFor();
    await page.keyboard.press('/');
    await page.keyboard.type('pending');
    await page.getByText('No agent matches').waitFor();

    const lists = node.askedFor('agents').length;
    agents[7] = agentView('a-7', { status: 'pending', host: undefined });
    report(43, 'agentPending', { agent: 'a-7' });
    await page.getByText('1 of 10,000 agents').waitFor();
    agents.splice(7, 1);
    report(44, 'agentDeleted', { agent: 'a-7' });
    await page.getByText('0 of 9,999 agents').waitFor();
    expect(node.askedFor('agents')).toHaveLength(lists);
  });

  test('the page says what to do about an expired token and a lost node, and continues when the node is back', async () => {
    await addPending();
    const page = await open(await makeToken({ expires: '-1h' }));
    await page.getByText('it has expired').waitFor();
    await link(page, 'API').click();
    await page.getByText('/api/v1/cluster/agents/deploy').click();
    await page.getByText('agent_type', { exact: true }).waitFor();
    await link(page, 'Cluster').click();
    await page.getByLabel('Or paste a token').fill(` ${url}/#token=${await tokenFor('read')} `);
    await page.keyboard.press('Enter');
    await page.getByText('render-1 waits for a node').waitFor();

    await node.api.close();
    await page.getByText('The page keeps trying').waitFor();
    expect(await page.getByRole('row', { name: 'node-3' }).count()).toBe(1);
    const server = await node.serve();
    await cluster.node(3).kill();
    await cluster.pass(10_000);
    await server.listen({ host: '127.0.0.1', port: Number(new URL(url).port) });
    await page.getByText('node-3 is dead', { exact: true }).waitFor();
    await page.getByText('The page keeps trying').waitFor({ state: 'detached' });
  });

  test.for(['paused', 'dead'])(
    'with its own node %s, the page knows nothing, offers no action and links to the others',
    async (fate) => {
      node.intercepts.nodes = async (_, real) =>
        (await real()).map((one) => (one.id === id(3) ? { ...one, admin: 'javascript:alert(1)' } : one));
      const proxy = await pausable(url);
      url = proxy.url;
      const page = await open(await tokenFor('operate'));
      await page.getByText('Nothing needs attention').waitFor();
      await link(page, 'node-2').click();
      await button(page, 'Make leader…').click();
      if (fate === 'paused') proxy.setPaused(true);
      else await node.api.close();
      // Well below the 35 s after which the page gives a silent connection up.
      await page.locator('header').getByText('unknown').waitFor({ timeout: 20_000 });
      expect(await page.getByRole('dialog').getByRole('button').allInnerTexts()).toEqual(['Back']);
      await button(page, 'Back').click();
      const alert = page.getByRole('alert');
      expect(await alert.innerText()).toMatch(/node-1 last answered at \d\d:\d\d:\d\d/);
      expect(await alert.getByRole('link').evaluateAll((all) => all.map((one) => one.getAttribute('href')))).toEqual([
        `${cluster.node(2).url}/#/cluster/${id(2)}`,
      ]);
      await page.getByRole('row', { name: 'node-2 unknown' }).waitFor();
      expect(await page.locator('body').innerText()).not.toMatch(/Nothing needs attention|live from|3 of 3/);
      expect(await page.locator('.status.good, main :is(button, a.button)').allInnerTexts()).toEqual(['Close']);
      await link(page, 'Agents').click();
      await page.getByRole('row', { name: 'counter unknown' }).waitFor();
      if (fate === 'dead') return;
      proxy.setPaused(false);
      await page.getByRole('row', { name: 'counter active' }).waitFor();
      await expect.poll(() => alert.count()).toBe(0);
    },
  );

  test('the agents and nodes of a site without a link are unknown', async () => {
    const site = await joinSite(cluster);
    await run([url], 'migrate', 'counter', '--at', 'eu-1', '--wait');
    await expect.poll(() => cluster.call('GET', '/sites/eu-1')).toMatchObject({ agents: [{ status: 'active' }] });
    await loseSite(cluster, site);
    const page = await open(await tokenFor('read'));
    await page.goto(`${url}/#/sites/eu-1`);
    const rows = page.getByLabel('Agents at the site');
    await rows.getByRole('link').first().waitFor();
    expect(await rows.locator('.status').allInnerTexts()).toEqual(['unknown']);
    expect(await page.locator('main').innerText()).not.toMatch(/\d of \d/);
    await page.goto(`${url}/#/agents/counter`);
    await page.locator('.details .status', { hasText: 'unknown' }).waitFor();
  });

  test('a move is announced only when it has ended, and as failed if it has', async () => {
    await cluster.hang('counter');
    const moving = () => expect.poll(async () => (await cluster.agent('counter')).migration).not.toBeNull();
    const page = await open(await tokenFor('operate'));
    await page.goto(`${url}/#/agents/counter`);
    await button(page, 'Move…').click();
    await button(page, 'Move').click();
    await moving();
    await cluster.call('DELETE', '/agents/counter/migration');
    await page.locator('dialog .note, .outcome:not(:empty)').waitFor();
    expect(await page.locator('.outcome').innerText()).toBe('');
    expect(await page.getByRole('dialog').innerText()).toContain('counter was not moved: an operator cancelled it');
    await button(page, 'Move').click();
    await moving();
    await cluster.call('DELETE', '/agents/counter/tasks/now');
    await page.getByText('counter has moved to node-1.').waitFor();
  });

  test.for([
    { how: 'its node stood still', kind: 'stoodStill', details: { ms: 19_000, seen_by: 'node-2' } },
    { how: 'it was recovered', kind: 'agentActive', details: undefined },
  ])('the view Time breaks the bar of an agent and says how long it was away when $how', async ({ kind, details }) => {
    const nowMs = Date.now();
    const place = { agent: 'counter', host: id(2) };
    const { report } = await withOwnEvents();
    report(1, 'agentPlaced', place, nowMs - 60_000);
    report(2, 'agentActive', place, nowMs - 60_000);
    if (kind === 'agentActive') report(3, 'agentPlaced', place, nowMs - 39_000);
    report(4, kind, details ?? place, nowMs - 20_000);
    const page = await open(await tokenFor('read'));
    await page.evaluate(`window.labels = new Set();
      const { fillText } = CanvasRenderingContext2D.prototype;
      CanvasRenderingContext2D.prototype.fillText = function (text, ...place) {
        labels.add(text);
        fillText.call(this, text, ...place);
      }; undefined`);
    await link(page, 'Time').click();
    await button(page, 'All').click();
    const labels = () => page.evaluate('[...labels]');
    await expect.poll(labels, { timeout: timeout / 4 }).toContainEqual(expect.stringMatching(/^counter away 19 s/));
  });

  test('the form of a deployment shows what is deployed, and the outcome says which agents wait and why', async () => {
    cluster = await MemoryCluster.start({
      nodes: 3,
      agents: ['first'],
      variables: { CONCLAVE_AGENTS_MAX: '1' },
      server: { pageDirectory },
    });
    node = cluster.node();
    url = node.url;
    const page = await open(await tokenFor('operate'));
    await page.goto(`${url}/#/what-if/deploy?type=counter`);
    await page.getByText('1 agent would be placed').waitFor();
    await page.getByRole('textbox', { name: 'Agents' }).fill('3');
    await button(page, 'Deploy…').click();
    expect(await page.getByRole('dialog').innerText()).toContain('Deploy 3 agents');
    await button(page, 'Deploy').click();
    await page
      .locator('.outcome', { hasText: /1 of them waits: no node can take it: node-\d has reached its limit/ })
      .waitFor();
    expect(node.askedFor('deploy')).toMatchObject([{ count: 3 }]);
  });

  test('after the death of a node, an agent keeps the reason for its place, and a drain that cannot finish says so', async () => {
    await cluster.add({});
    const affinities = [{ kind: 'node', to: id(1), weight: 100, required: true }];
    const { holders } = await cluster.deploy('still', { constraints: { affinities } });
    const [lost, other] = holders.includes(id(3)) ? [3, 4] : [4, 3];
    await cluster.lose(lost);
    await cluster.until(async () => !(await cluster.agent('still')).holders.includes(id(lost)));
    const page = await open(await tokenFor('operate'));
    await page.goto(`${url}/#/agents/still`);
    expect(await page.locator('h3:has-text("Why on") + p').innerText()).toBe('Deployed.');

    await cluster.pass(60_000);
    await cluster.node(other).kill();
    await cluster.pass(8_000);
    await page.goto(`${url}/#/what-if/drain?node=${id(2)}`);
    const outcome = page.getByRole('region', { name: 'Outcome' });
    expect(await outcome.locator('.status').getAttribute('class')).toBe('status bad');
    expect(await outcome.innerText()).toMatch(/This drain cannot finish[^]*its vote: only 1 other/);
  });

  test('a filter begins at the newest runs, and a run shows all its streams', async () => {
    const flows = hostFlows(node);
    const talk = flow('talk', async (run, streams: number) => {
      for (let n = 1; n <= streams; n++) {
        await run.stream(`part-${n}`, async function* () {
          yield `text ${n}.`;
        });
      }
    });
    flows.deploy('talk', [talk]);
    await flows.service.start('talk', '25', { id: 'new', by: 'test', labels: { team: 'a', tier: '<b>' } });
    const page = await open(await tokenFor('read'));
    await page.goto(`${url}/#/runs/new?type=talk`);
    await page.getByText('text 25.').waitFor();
    await expect.poll(() => page.getByRole('heading', { name: /^Stream/ }).count()).toBe(25);
    await page.goto(`${url}/#/runs?before=1_old`);
    await page.getByText('There are no such runs').waitFor();
    await page.getByLabel('Status').selectOption('succeeded');
    expect(page.url()).not.toContain('before');
    await link(page, 'new').waitFor();
    await page.setViewportSize({ width: 1_600, height: 900 });
    for (const name of ['team=a, tier=<b>', '25']) await page.getByRole('cell', { name, exact: true }).waitFor();
  });

  test('of two persons with one token name the second is told that the answer was dropped, and the verdict is shown', async () => {
    const flows = hostFlows(node);
    const ask = flow('ask', async (run) => [await run.approval('Ship?', {}), await run.approval('Refund?', {})]);
    flows.deploy('ask', [ask]);
    await flows.service.start('ask', 'null', { id: 'q', by: 'test' });
    const approver = await makeToken({ audience: 'conclave', claims: { role: 'read', rights: ['approve'] } });
    const [first, second] = [await open(await tokenFor('operate')), await open(approver)];
    for (const page of [first, second]) {
      await page.goto(`${url}/#/runs/q?type=ask`);
      await button(page, 'Approve…').click();
    }
    await button(first, 'Approve').click();
    await first.getByText('The run q has your answer').waitFor();
    await button(second, 'Approve').click();
    const told = await second.locator('dialog .note.bad, .outcome:not(:empty)').innerText();
    expect.soft(told).toMatch(/was given by operator before this answer came. Nothing was changed/);
    await first.getByRole('listitem').filter({ hasText: 'Refund?' }).getByText('Reject…').click();
    await first.getByLabel('Comment').fill(hostile);
    await button(first, 'Reject').click();
    await first.locator('.details .status', { hasText: 'succeeded' }).waitFor();
    const notes = first.getByRole('table', { name: 'Steps' }).locator('small');
    await expect
      .poll(() => notes.allInnerTexts())
      .toEqual(['approved by operator', `rejected by operator: ${hostile}`]);
    expect(await first.locator('.step-bar.rejected').count()).toBe(1);
  });

  test('the duration of a step leaves out the time in which its run lay failed', async () => {
    const flows = hostFlows(node);
    let isBroken = true;
    const flaky = flow('flaky', (run) =>
      run.step(
        'fetch',
        () => {
          if (isBroken) throw new Error('down');
        },
        { retries: 0 },
      ),
    );
    flows.deploy('flaky', [flaky]);
    await flows.service.start('flaky', 'null', { id: 'f', by: 'test' });
    const page = await open(await tokenFor('operate'));
    await page.goto(`${url}/#/runs/f?type=flaky`);
    await button(page, 'Retry…').click();
    await flows.pass(600_000);
    isBroken = false;
    await button(page, 'Retry').click();
    await page.locator('.details .status', { hasText: 'succeeded' }).waitFor();
    expect(await page.getByRole('row', { name: 'fetch' }).locator('.number').first().innerText()).toMatch(
      /^[\d.]+ m?s$/,
    );
    await page.getByText('Hatched stretches had no step').waitFor();
  });
});
