import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll, describe, expect, test } from 'vitest';
import { figures } from '../../bench/catalog.ts';
import type { Line } from '../../bench/figure.ts';
import { isOnPath } from '../../bench/peer.ts';
import { chromiumPath } from '../chromium.ts';
import { dockerAvailable } from '../docker-engine.ts';

const program = fileURLToPath(new URL('../../bench/run.ts', import.meta.url));
const allFiguresMs = 30 * 60_000;

/** The figures that need something which a machine may lack, and whether this one has it. */
const needs: [figures: RegExp, isThere: boolean][] = [
  [/_vs_etcd/, isOnPath('etcd')],
  [/^(up5_ms|join_40_s|false_deaths|discover_ms|run_search_ms)$|_container_/, await dockerAvailable()],
  [/^(page|watching)_/, existsSync(chromiumPath)],
  [/^idle_(cpu|rss)|_per_gb$/, process.platform === 'linux'],
];

interface Run {
  exitCode: number;
  lines: Line[];
  progress: string;
}

function runTiny(names: readonly string[], env = process.env): Promise<Run> {
  return new Promise((resolve) => {
    execFile(process.execPath, [program, '--tiny', ...names], { env }, (error, stdout, progress) => {
      const lines = stdout.split('\n').filter((line) => line !== '');
      resolve({ exitCode: Number(error?.code ?? 0), lines: lines.map((line) => JSON.parse(line) as Line), progress });
    });
  });
}

describe('at a tiny size', () => {
  let run: Run;
  beforeAll(async () => {
    run = await runTiny([]);
  }, allFiguresMs);

  for (const { name } of figures) {
    test.skipIf(needs.some(([names, isThere]) => names.test(name) && !isThere))(`${name} is measured`, () => {
      const line = run.lines.find(({ figure }) => figure === name);
      expect(line, run.progress.slice(-2_000)).toBeDefined();
      expect(line?.failure).toBeUndefined();
      // The value itself may be a ratio of two times that are too short for the system to count.
      expect(line?.n).toBeGreaterThan(0);
    });
  }
});

test('a benchmark fails with the last words of a peer that is installed and does not start', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'broken-peer-'));
  await writeFile(join(directory.path, 'etcd'), '#!/bin/sh\necho these timers are refused >&2\nexit 1\n', {
    mode: 0o755,
  });
  const PATH = `${directory.path}${delimiter}${process.env.PATH}`;
  const { exitCode, lines } = await runTiny(['raft_writes_vs_etcd_64'], { ...process.env, PATH });
  expect(exitCode).toBe(1);
  expect(lines).toMatchObject([{ value: null, failure: 'etcd has ended with 1: these timers are refused' }]);
});
