import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { NodeJson } from '../../../node/cli/commands/status.ts';
import type { ReportJson } from '../../../node/features/observability/cli.ts';
import { describeWithDocker } from '../../docker-engine.ts';
import { freePorts } from '../../ports.ts';
import { say } from '../harness/storm.ts';
import { LoadedCluster, type Place } from './loaded-cluster.ts';

/** Two rolling upgrades of five nodes under load take too long for CI, where rolling.test.ts stands in. */
const isSkipped = process.env['CI'] !== undefined;
const dist = join(import.meta.dirname, '..', '..', '..', 'dist');

/** Each node was empty before its process ended, so agents were away only for planned moves, and never for a recovery. */
async function expectOnlyPlannedMoves(cluster: LoadedCluster, since: number): Promise<number> {
  const { events } = await cluster.conclave<{ events: ReportJson[] }>('events', '--since', `${since}`);
  const logged = events.filter(({ index }) => index > since);
  const told = logged.filter(({ kind }) => /^(drainDone|drainOverdue|memberLeft|memberDead)$/.test(kind));
  const byNode = Map.groupBy(told, ({ details }) => details['node']);
  expect(byNode.size).toBe(5);
  for (const own of byNode.values())
    expect(own.map(({ kind }) => kind).join(' ')).toMatch(/^(drainDone )+member(Left|Dead)( drainDone)*$/);
  expect(logged.filter(({ text }) => /its host .*(died|left|started again|is gone)/.test(text))).toEqual([]);
  return Math.max(...logged.map(({ index }) => index));
}

async function thereAndBack(kind: Place['kind']): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'conclave-upgrade-'));
  const name = `upgrade-${process.pid}-${kind.slice(0, 4)}`;
  const cluster = new LoadedCluster({ kind, name, directory, dist, portFirst: await freePorts(5) });
  const nodes = async () => (await cluster.conclave<{ nodes: NodeJson[] }>('nodes')).nodes;
  try {
    const other = await cluster.up();
    const places = (await nodes()).map(({ id, admin }) => ({ id, admin, status: 'active' }));
    let { index: since } = await cluster.conclave<{ index: number }>('status');
    for (const args of [['--to', other], ['--back']]) {
      const { acknowledged, refused, miscounted, longestMs, tookMs } = await cluster.upgradeUnderLoad(...args);
      say(
        `${kind} ${args[0]}: ${Math.round(tookMs)} ms, ${acknowledged} tasks, the slowest ${Math.round(longestMs)} ms`,
      );
      expect({ refused, miscounted }).toEqual({ refused: [], miscounted: [] });
      since = await expectOnlyPlannedMoves(cluster, since);
      const now = await nodes();
      expect(now).toMatchObject(places);
      expect(now.filter(({ program }) => program?.build === 'b'.repeat(12))).toHaveLength(args[0] === '--to' ? 5 : 0);
    }
  } finally {
    await cluster.conclave('down', '--volumes', '--yes');
    await rm(directory, { recursive: true, force: true });
  }
}

describe('as processes', () => {
  test.skipIf(isSkipped)('fifty agents under load go to another build and back, and lose no task', () =>
    thereAndBack('processes'),
  );
});

describeWithDocker('in containers', () => {
  test.skipIf(isSkipped)('fifty agents under load go to another build and back, and lose no task', () =>
    thereAndBack('docker'),
  );
});
