import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { expositionOf } from '../../node/features/observability/http/metrics.ts';
import { Random } from '../../sim/engine/random.ts';
import { readExposition } from './exposition-reader.ts';
import { Served } from './served.ts';

const served = new Served('');
const root = new URL('../..', import.meta.url);
const promtool = (words: string[], input = '') => spawnSync('promtool', words, { cwd: root, input, encoding: 'utf8' });
const hasPromtool = promtool(['--version']).status === 0;

async function scrape() {
  const answer = await served.send('GET', '/metrics');
  expect([answer.statusCode, answer.headers['content-type']]).toEqual([
    200,
    'text/plain; version=0.0.4; charset=utf-8',
  ]);
  return readExposition(answer.payload);
}

/** The values of a metric by their labels. */
async function valuesOf(name: string): Promise<Record<string, number>> {
  const { samples } = (await scrape()).find((family) => family.name === name) ?? { samples: [] };
  return Object.fromEntries(samples.map(({ labels, value }) => [Object.values(labels).join(' '), value]));
}

describe('GET /metrics', () => {
  it('the state of the cluster is counted as the node sees it', async () => {
    const { cluster } = served;
    await cluster.add({}, {});
    const large = { constraints: { resources: { cpu: 1.5 } } };
    await cluster.deploy('small', { on: 2 });
    await cluster.lose(3);
    await cluster.call('PUT', '/groups/large', { type: 'counter', replicas: 3, ...large });
    await cluster.pass(5_000);
    expect(await valuesOf('conclave_nodes')).toEqual({ registering: 0, active: 2, inactive: 1, draining: 0, left: 0 });
    expect(await valuesOf('conclave_agents')).toEqual({
      pending: 1,
      recovering: 0,
      active: 3,
      crash_looping: 0,
      paused: 0,
    });
    expect(await valuesOf('conclave_agents_here')).toEqual({ '': 1 });
    // One of each active agent, and all three of the pending one.
    expect(await valuesOf('conclave_replicas_missing')).toEqual({ '': 6 });
    expect(await valuesOf('conclave_agents_waiting_for_room')).toEqual({ '': 1 });
    expect(await valuesOf('conclave_term')).toEqual({ '': (await cluster.call('GET', '/status')).leader.term });
    expect((await valuesOf('conclave_log_size_bytes'))['']).toBeGreaterThan(1_000);
    expect(await valuesOf('conclave_snapshot_size_bytes')).toEqual({ '': 0 });
    expect(await valuesOf('conclave_agent_moves_total')).toEqual({ planned: 1, unplanned: 0 });
  });

  it('events are counted by code, without those from before the start', async () => {
    const report = { index: 1, atMs: 1, kind: 'memberDead', text: 'node-2 is dead', details: {} };
    for (const each of [report, report, { ...report, isHistory: true }]) served.node.reports.append(each);
    expect(await valuesOf('conclave_events_total')).toMatchObject({ clusterFounded: 1, memberDead: 2 });
  });

  it('names, units and histograms are as Prometheus wants them', async () => {
    const families = await scrape();
    expect(families.length).toBeGreaterThan(25);
    for (const { name, type, help, samples } of families) {
      expect(name).toMatch(/^(conclave|process)_[a-z_]+$/);
      expect(name.endsWith('_total')).toBe(type === 'counter');
      expect(help).toMatch(/^[A-Z].*[^.]$/);
      expect(name).not.toMatch(/_(ms|mb|percent|milliseconds)\b/);
      if (type !== 'histogram') continue;
      const buckets = samples.filter((sample) => sample.name === `${name}_bucket`).map(({ value }) => value);
      expect(buckets).toEqual(buckets.toSorted((a, b) => a - b));
      expect(buckets.at(-1)).toBe(samples.find((sample) => sample.name === `${name}_count`)?.value);
    }
  });

  it.skipIf(!hasPromtool)('promtool finds no fault in the metrics and the alerts', async () => {
    const { payload } = await served.send('GET', '/metrics');
    expect(promtool(['check', 'metrics'], payload)).toMatchObject({ status: 0, stderr: '' });
    expect(promtool(['check', 'rules', 'docs/alerts.yml'])).toMatchObject({ status: 0, stderr: '' });
  });

  it('every row and panel of the dashboard has an explanation', () => {
    const text = readFileSync(new URL('docs/grafana/conclave.json', root), 'utf8');
    const { panels } = JSON.parse(text) as { panels: { title: string; description?: string }[] };
    expect(panels.length).toBeGreaterThan(10);
    expect(panels.filter(({ description = '' }) => !description.endsWith('.')).map(({ title }) => title)).toEqual([]);
  });

  it('the alerts and the dashboard take the state of the cluster from ready nodes only', () => {
    const ofCluster =
      'nodes|agents|replicas_missing|webhook_backlog|webhook_backlog_age_seconds|audit_backlog|backup_failed';
    const selector = new RegExp(String.raw`conclave_(?:${ofCluster})\{[^)]*\)[^)]*`, 'g');
    for (const file of ['docs/alerts.yml', 'docs/grafana/conclave.json']) {
      const used = readFileSync(new URL(file, root), 'utf8').match(selector) ?? [];
      expect(used.length).toBeGreaterThan(3);
      expect(used.filter((text) => !text.endsWith('and on (job, instance) conclave_ready == 1'))).toEqual([]);
    }
  });

  it('a scrape needs a token', async () => {
    expect((await served.server.inject('/metrics')).statusCode).toBe(401);
  });

  it('the alerts and the dashboard use metrics that exist', async () => {
    const known = new Set((await scrape()).map(({ name }) => name));
    for (const file of ['docs/alerts.yml', 'docs/grafana/conclave.json']) {
      const used = readFileSync(new URL(file, root), 'utf8').match(/\b(conclave|process)_[a-z_]+/g) ?? [];
      const names = used.map((name) => name.replace(/_(bucket|sum|count)$/, ''));
      expect(names.length).toBeGreaterThan(7);
      expect(names.filter((name) => !known.has(name))).toEqual([]);
    }
  });
});

it('any text is read back from a label as it was', () => {
  const random = new Random('labels');
  const characters = ['"', '\\', '\n', 'n', ' ', '{', '}', ',', '=', 'ä'];
  for (let round = 0; round < 300; round++) {
    const text = Array.from({ length: random.below(10) }, () => characters[random.below(10)]).join('');
    const values = [{ value: round, labels: { name: text, other: 'x' } }];
    const [family] = readExposition(expositionOf([{ name: 'some', help: `Help ${text}.`, type: 'gauge', values }]));
    expect(family).toMatchObject({
      help: `Help ${text}.`,
      samples: [{ value: round, labels: { name: text, other: 'x' } }],
    });
  }
});
