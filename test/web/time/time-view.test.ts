/// <reference lib="dom" />
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { AxeBuilder } from '@axe-core/playwright';
import { build } from 'esbuild';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { policy } from '../../../node/http/page-files.ts';
import { chromiumPath, launchChromium } from '../../chromium.ts';
import type { Stand } from './stand.tsx';

declare const stand: Stand;

const html = `<!doctype html><html lang="en"><title>Time</title><meta name="viewport" content="width=device-width">
<link rel="stylesheet" href="stand.css"><script type="module" src="stand.js"></script>`;
const patiently = { timeout: 60_000 };

describe.skipIf(!existsSync(chromiumPath))(`the view Time in a browser (needs ${chromiumPath})`, () => {
  const wrong: string[] = [];
  const files = new Map([['/', { body: html, contentType: 'text/html' }]]);
  let browser: Browser;

  beforeAll(async () => {
    const entryPoints = [join(import.meta.dirname, 'stand.tsx')];
    const { outputFiles } = await build({ entryPoints, bundle: true, write: false, format: 'esm', outdir: '/' });
    for (const { path, text } of outputFiles) {
      files.set(path, { body: text, contentType: path.endsWith('.css') ? 'text/css' : 'text/javascript' });
    }
    browser = await launchChromium();
  });

  afterEach(async () => {
    for (const context of browser.contexts()) await context.close();
    if (wrong.length > 0) throw new Error(`the page was not silent: ${wrong.splice(0).join(', ')}`);
  });

  afterAll(() => browser?.close());

  /** Opens the view under the content security policy of the nodes. The browser's requests reach no socket. */
  async function open(nodes: number, agents: number, options: BrowserContextOptions = {}): Promise<Page> {
    const page = await (await browser.newContext({ viewport: { width: 1280, height: 800 }, ...options })).newPage();
    page.setDefaultTimeout(patiently.timeout);
    page.on('console', (message) => wrong.push(message.text()));
    page.on('pageerror', (error) => wrong.push(error.message));
    await page.route('**/*', (route) =>
      route.fulfill({
        ...files.get(new URL(route.request().url()).pathname),
        headers: { 'content-security-policy': policy },
      }),
    );
    await page.goto('http://127.0.0.1/');
    await page.evaluate((size) => stand.found(size.nodes, size.agents), { nodes, agents });
    await page.locator('#names li').nth(nodes).waitFor();
    return page;
  }

  const following = (page: Page, is: boolean): Promise<void> => page.locator(`#now[aria-pressed=${is}]`).waitFor();
  const summary = (page: Page, text: string): Promise<void> => page.locator('#summary', { hasText: text }).waitFor();
  const killLeader = (page: Page): Promise<void> =>
    page.evaluate(() => {
      stand.cluster.elect(2);
      stand.cluster.about('memberDead', 1);
      stand.show();
    });

  test('the view follows new events until a key moves it into the past, and "Now" returns', async () => {
    const page = await open(3, 3);
    await killLeader(page);
    await summary(page, '13 of 13 events');
    await page.locator('#scroller').press('+');
    await summary(page, '2 of 13 events');
    await following(page, true);
    await page.keyboard.press('Home');
    await following(page, false);
    await page.evaluate(() => {
      stand.cluster.place('agent-1', [2, 3]);
      stand.show();
    });
    await summary(page, '11 of 15 events');
    await page.click('#now');
    await summary(page, '4 of 15 events');
    await following(page, true);
  });

  test('a selected event has a story that grows and leads to the agent, and axe finds nothing in both themes', async () => {
    const page = await open(3, 3);
    await killLeader(page);
    await page.locator('.row', { hasText: 'memberDead' }).click();
    await page.locator('h4', { hasText: 'The story: 2 events' }).waitFor();
    await page.evaluate(() => {
      stand.cluster.place('agent-1', [2, 3], '<img src=x>');
      stand.show();
    });
    await page.locator('.story button', { hasText: '<img src=x>' }).press('Enter');
    await page.getByRole('button', { name: 'Open agent-1' }).click();
    expect(await page.evaluate(() => stand.opened)).toEqual(['agent-1']);
    expect(await page.locator('#details pre').innerText()).toContain('"host": "node-2"');
    const findings = async (axe: AxeBuilder): Promise<string[]> =>
      (await axe.analyze()).violations.flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html}`));
    expect(await findings(new AxeBuilder({ page }))).toEqual([]);
    const brightness = (): Promise<number | undefined> =>
      page.locator('#lanes').evaluate((lanes: HTMLCanvasElement) => {
        const pen = new OffscreenCanvas(1, 1).getContext('2d');
        pen?.drawImage(lanes, -20, -2);
        return pen?.getImageData(0, 0, 1, 1).data[0];
      });
    expect(await brightness()).toBeGreaterThan(200);
    await page.emulateMedia({ colorScheme: 'dark' });
    await expect.poll(brightness, patiently).toBeLessThan(60);
    expect(await findings(new AxeBuilder({ page }).withRules('color-contrast'))).toEqual([]);
  });

  test('on a phone, two fingers zoom and one moves into the past', async () => {
    const page = await open(3, 3, { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true });
    const y = ((await page.locator('#lanes').boundingBox())?.y ?? 0) + 100;
    const input = await page.context().newCDPSession(page);
    const swipe = async (...steps: number[][]): Promise<void> => {
      for (const [at, xs] of [...steps, []].entries()) {
        const type = at === 0 ? 'touchStart' : xs.length === 0 ? 'touchEnd' : 'touchMove';
        await input.send('Input.dispatchTouchEvent', { type, touchPoints: xs.map((x, id) => ({ x, y, id })) });
      }
    };
    await swipe([280, 320], [260, 340], [230, 370]);
    await summary(page, '0 of 11 events');
    await page.locator('#scroller').press('End');
    await following(page, true);
    await swipe([100], [140], [200]);
    await following(page, false);
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(390);
  });

  test('among 1,000 nodes and 10,000 agents, the filter finds the lanes of one agent while events arrive', async () => {
    const page = await open(1_000, 10_000);
    await summary(page, '21,002 of 21,002 events');
    expect(await page.locator('.row').count()).toBeLessThan(100);
    await page.fill('#filter', 'agent-7777');
    await page.evaluate(() => {
      stand.cluster.move('agent-7777', 777, 12);
      stand.show();
    });
    await summary(page, '5 of 21,005 events');
    expect(await page.locator('#names li').allInnerTexts()).toEqual(['Cluster', 'node-12', 'node-777']);
  });
});
