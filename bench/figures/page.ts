import { existsSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import type { Browser, Page } from 'playwright-core';
import type { FleetNode } from '../../docker/fleet.ts';
import { Cluster } from '../cluster.ts';
import type { Bench, Figure, Measured } from '../figure.ts';
import { cpuPerMinute } from '../load/cpu-time.ts';
import { median, rounded } from '../sample.ts';
import { sized } from '../size.ts';
import { untilAllRun } from './deploy_1000_s.ts';

const chromiumPath = '/usr/bin/chromium';
const flags = ['--disable-gpu', '--no-first-run', '--disable-background-networking', '--disable-component-update'];
const nodes = sized(5, 1);
const agents = sized(1_000, 5);
const deployWithinMs = 120_000;
const views = sized(7, 1);
const scrapeEveryMs = 5_000;
/** Processor time is counted in steps of 10 ms, and an idle node uses few of them. */
const periodMs = sized(40_000, 500);
const periods = sized(3, 1);
/** By then, the work of the deployment and of the page's first requests is over. */
const settleMs = sized(10_000, 0);

interface Scene {
  cluster: Cluster;
  leader: FleetNode;
  /** Opens the leader's page without anything cached, and waits until the nodes are drawn. */
  open(): Promise<{ page: Page; drawnMs: number }>;
}

async function openPage(browser: Browser, url: string) {
  const page = await browser.newPage();
  const start = performance.now();
  await page.goto(url, { waitUntil: 'commit' });
  await page.waitForFunction((count) => document.querySelectorAll('table[aria-label=Nodes] a').length === count, nodes);
  return { page, drawnMs: performance.now() - start };
}

/** Measures in Chromium, at the leader of 5 nodes with 1,000 agents. */
const inBrowser =
  (measure: (scene: Scene, bench: Bench) => Promise<Measured>) =>
  async (bench: Bench): Promise<Measured> => {
    if (process.platform !== 'linux' || !existsSync(chromiumPath)) {
      bench.say(`this figure needs Linux with ${chromiumPath}`);
      return { values: [] };
    }
    const cluster = await Cluster.open(bench, nodes);
    await cluster.deploy(agents, 'bench', { isolation: 'type' });
    const { leader } = await cluster.settled();
    await untilAllRun(bench, cluster, leader, agents, performance.now() + deployWithinMs);
    const { chromium } = await import('playwright-core');
    const browser = await chromium.launch({ executablePath: chromiumPath, chromiumSandbox: false, args: flags });
    const closeBrowser = bench.scratch.defer(() => browser.close());
    const open: Scene['open'] = () => openPage(browser, `${leader.admin}/#token=${cluster.token}`);
    const measured = await measure({ cluster, leader, open }, bench);
    await closeBrowser();
    await cluster.close();
    return measured;
  };

/** Time from the navigation of a running browser until the nodes are drawn. */
export const pageFirstView: Figure = {
  name: 'page_first_view_ms',
  unit: 'ms',
  measure: inBrowser(async ({ open }) => {
    const values: number[] = [];
    for (let i = 0; i < views; i++) {
      const { page, drawnMs } = await open();
      values.push(drawnMs);
      await page.close();
    }
    return { values };
  }),
};

/** All that the page loads for its first view, as it is sent: its files, and the answers about the cluster. */
export const pageSize: Figure = {
  name: 'page_kb',
  unit: 'KB',
  measure: inBrowser(async ({ open }) => {
    const { page } = await open();
    await page.getByText(`of ${agents.toLocaleString('en')}`).waitFor();
    const loaded = (await page.evaluate(
      `performance.getEntries().filter((e) => 'transferSize' in e).map((e) => [e.name, e.transferSize])`,
    )) as [url: string, bytes: number][];
    const kbOf = (some: typeof loaded): number => some.reduce((sum, [, bytes]) => sum + bytes, 0) / 1_000;
    const answers = kbOf(loaded.filter(([url]) => url.includes('/api/')));
    return {
      values: [kbOf(loaded)],
      extra: { files_kb: rounded(kbOf(loaded) - answers), answers_kb: rounded(answers) },
    };
  }),
};

/**
 * Processor time of the leader with one page open and a scrape every 5 s, in percent above that without. The agents are
 * idle, which makes the share as large as it gets.
 */
export const watchingCost: Figure = {
  name: 'watching_cost_pct',
  unit: '%',
  measure: inBrowser(async ({ cluster, leader, open }, { signal, say }) => {
    const perMinute = async (): Promise<number> => {
      await delay(settleMs, undefined, { signal });
      return (await cpuPerMinute([Number(leader.handle)], periodMs, signal))[0] ?? 0;
    };
    const [alone, watched]: [number[], number[]] = [[], []];
    for (let i = 0; i < periods; i++) {
      alone.push(await perMinute());
      const { page } = await open();
      const scrapes: Promise<string>[] = [];
      const timer = setInterval(() => scrapes.push(cluster.scrape(leader)), scrapeEveryMs);
      watched.push(await perMinute().finally(() => clearInterval(timer)));
      await Promise.all(scrapes);
      await page.close();
      say(`${alone[i]?.toFixed(2)} s a minute alone, ${watched[i]?.toFixed(2)} s watched`);
    }
    return {
      values: watched.map((seconds, i) => (seconds / (alone[i] ?? seconds) - 1) * 100),
      extra: { alone_s_per_min: rounded(median(alone) ?? 0), watched_s_per_min: rounded(median(watched) ?? 0) },
    };
  }),
};
