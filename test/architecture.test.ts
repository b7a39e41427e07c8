import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';

const root = join(import.meta.dirname, '..');
const depcruise = join(root, 'node_modules', '.bin', 'depcruise');
const config = join(root, '.dependency-cruiser.cjs');

interface Result {
  modules: { source: string }[];
  summary: { violations: { from: string; to: string; rule: { name: string } }[] };
}

/** Applies the import rule to the sources in these folders of a tree. */
function cruise(root: string, folders: readonly string[]): Result {
  const args = [depcruise, '--config', config, '--output-type', 'json', ...folders];
  const { stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: root,
    encoding: 'utf8',
    maxBuffer: 64 * 1024 * 1024,
  });
  if (!stdout.startsWith('{')) throw new Error(`dependency-cruiser gave no result: ${stderr}`);
  return JSON.parse(stdout) as Result;
}

/** An import from one file to another, and the rule that forbids it; undefined if it is allowed. */
interface Import {
  from: string;
  to: string;
  how?: 'type';
  forbiddenBy?: string;
}

const imports: Import[] = [
  // the leaves
  { from: 'consensus/a1.ts', to: 'consensus/raft.ts' },
  { from: 'consensus/a2.ts', to: 'strategies/strategy.ts', forbiddenBy: 'leaves-know-nobody' },
  { from: 'strategies/a3.ts', to: 'node/kernel/module.ts', how: 'type', forbiddenBy: 'leaves-know-nobody' },
  { from: 'strategies/a4.ts', to: 'fastify', forbiddenBy: 'leaves-without-packages' },
  { from: 'consensus/a5.ts', to: 'node:fs', forbiddenBy: 'pure-without-builtins' },
  // the core
  { from: 'node/kernel/b1.ts', to: 'consensus/raft.ts' },
  { from: 'node/kernel/b2.ts', to: 'strategies/strategy.ts' },
  { from: 'node/kernel/b3.ts', to: 'node/host/store/store.ts', how: 'type', forbiddenBy: 'core-knows-leaves-only' },
  { from: 'node/kernel/b4.ts', to: 'sim/world/world.ts', forbiddenBy: 'core-knows-leaves-only' },
  { from: 'node/kernel/b5.ts', to: 'node:crypto', forbiddenBy: 'pure-without-builtins' },
  { from: 'node/kernel/b6.ts', to: 'fastify', forbiddenBy: 'core-with-pure-packages' },
  { from: 'node/kernel/b7.ts', to: 'pbf' },
  { from: 'node/kernel/b8.ts', to: 'crypto', forbiddenBy: 'pure-without-builtins' },
  { from: 'node/agents/b10.ts', to: 'node/features/kv/module.ts', how: 'type', forbiddenBy: 'core-knows-leaves-only' },
  { from: 'node/kernel/rpc/b11.ts', to: 'node/agents/model/task.ts', forbiddenBy: 'kernel-knows-no-agents' },
  { from: 'node/kernel/state/apply.ts', to: 'node/agents/registry/agent-apply.ts' },
  { from: 'node/kernel/registry.ts', to: 'node/agents/parts.ts', how: 'type', forbiddenBy: 'kernel-knows-no-agents' },
  // the features
  { from: 'node/features/kv/i1.ts', to: 'node/kernel/module.ts' },
  { from: 'node/features/kv/i2.ts', to: 'node/features/tokens/module.ts', forbiddenBy: 'modules-know-kernel-only' },
  { from: 'node/features/kv/i3.ts', to: 'node/features/kv/http.ts', forbiddenBy: 'modules-know-kernel-only' },
  { from: 'node/features/kv/i4.ts', to: 'node:fs', forbiddenBy: 'pure-without-builtins' },
  // the hosts
  {
    from: 'node/host/c16.ts',
    to: 'node/features/backup/host/recover/main.ts',
    forbiddenBy: 'live-node-knows-no-recovery',
  },
  { from: 'node/outgoing/c17.ts', to: 'node/kernel/module.ts', forbiddenBy: 'outgoing-knows-lib-only' },
  { from: 'node/host/c1.ts', to: 'node/kernel/module.ts' },
  { from: 'node/host/c2.ts', to: 'node/http/server.ts', how: 'type', forbiddenBy: 'host-knows-no-other-host' },
  { from: 'node/http/c3.ts', to: 'node/host/store/store.ts', forbiddenBy: 'routes-know-no-other-host' },
  { from: 'node/http/c3a.ts', to: 'node/features/kv/http.ts', how: 'type', forbiddenBy: 'server-knows-no-feature' },
  { from: 'node/http/routes/all-routes.ts', to: 'node/features/kv/http.ts' },
  { from: 'sim/c4.ts', to: 'node/host/store/store.ts', how: 'type', forbiddenBy: 'simulator-knows-no-other-host' },
  { from: 'sim/c5.ts', to: 'node/http/server.ts', forbiddenBy: 'simulator-knows-no-other-host' },
  { from: 'sim/c6.ts', to: 'node/kernel/module.ts' },
  { from: 'node/kernel/log/snapshots.ts', to: 'node/migrations/snapshots.ts' },
  { from: 'node/kernel/m1.ts', to: 'node/migrations/snapshots.ts', forbiddenBy: 'only-readers-know-migrations' },
  { from: 'node/migrations/store.ts', to: 'node/host/store/store.ts', forbiddenBy: 'migrations-are-pure' },
  { from: 'sim/c8.ts', to: 'node/store/ledger.ts' },
  { from: 'node/kernel/b9.ts', to: 'node/store/ledger.ts', how: 'type', forbiddenBy: 'core-knows-leaves-only' },
  { from: 'node/store/c9.ts', to: 'node/kernel/module.ts', how: 'type' },
  { from: 'node/store/c10.ts', to: 'node/host/store/store.ts', how: 'type', forbiddenBy: 'store-knows-core-only' },
  { from: 'node/store/c11.ts', to: 'node:fs', forbiddenBy: 'store-without-disk' },
  { from: 'node/store/c12.ts', to: 'node:zlib' },
  { from: 'node/http/c7.ts', to: 'node/main.ts', forbiddenBy: 'nobody-knows-main' },
  { from: 'node/config/c13.ts', to: 'node/host/store/store.ts', forbiddenBy: 'config-knows-no-host' },
  {
    from: 'node/features/backup/host/file/c14.ts',
    to: 'node/host/store/store.ts',
    forbiddenBy: 'backup-format-knows-no-host',
  },
  {
    from: 'node/features/backup/host/file/c15.ts',
    to: 'node/kernel/module.ts',
    forbiddenBy: 'outside-takes-types-only',
  },
  // the file that wires everything together
  { from: 'node/main.ts', to: 'node/host/store/store.ts' },
  { from: 'node/main.ts', to: 'node/cli/commands/up.ts', forbiddenBy: 'main-stays-inside' },
  { from: 'node/start/d2.ts', to: 'node/kernel/module.ts', forbiddenBy: 'start-stands-alone' },
  // outside of the node
  { from: 'docker/e1.ts', to: 'node/kernel/module.ts', how: 'type' },
  { from: 'docker/e2.ts', to: 'node/kernel/module.ts', forbiddenBy: 'outside-takes-types-only' },
  { from: 'docker/e3.ts', to: 'node/cli/commands/up.ts', forbiddenBy: 'outside-stays-outside' },
  { from: 'node/cli/e4.ts', to: 'docker/fleet.ts' },
  { from: 'node/cli/e5.ts', to: 'node/http/server.ts', how: 'type' },
  { from: 'node/cli/e6.ts', to: 'node/http/server.ts', forbiddenBy: 'outside-takes-types-only' },
  { from: 'node/cli/e7.ts', to: 'node/host/store/store.ts', how: 'type', forbiddenBy: 'cli-stays-outside' },
  { from: 'node/cli/e17.ts', to: 'node/lib/file-text.ts' },
  { from: 'web/e18.ts', to: 'node/lib/backoff.ts', forbiddenBy: 'outside-takes-types-only' },
  { from: 'web/e8.ts', to: 'node/kernel/module.ts', forbiddenBy: 'outside-takes-types-only' },
  { from: 'node/cli/e10.ts', to: 'node/features/backup/host/recover/main.ts', how: 'type' },
  { from: 'node/cli/e11.ts', to: 'node/features/backup/host/recover/main.ts', forbiddenBy: 'outside-takes-types-only' },
  { from: 'node/features/backup/host/recover/e12.ts', to: 'node/host/store/store.ts' },
  {
    from: 'node/features/backup/host/recover/e13.ts',
    to: 'node/http/server.ts',
    how: 'type',
    forbiddenBy: 'host-knows-no-other-host',
  },
  { from: 'sim/e15.ts', to: 'node/features/backup/host/recover/advice.ts' },
  {
    from: 'node/http/e16.ts',
    to: 'node/features/backup/host/recover/advice.ts',
    forbiddenBy: 'routes-know-no-other-host',
  },
  {
    from: 'node/features/backup/host/recover/survivor.ts',
    to: 'node/host/store/store.ts',
    forbiddenBy: 'recovery-decides-without-disk',
  },
  { from: 'examples/e9/agent.ts', to: 'node/host/store/store.ts', how: 'type' },
  { from: 'examples/f1/agent.ts', to: 'node/host/store/store.ts', forbiddenBy: 'examples-take-types-only' },
  { from: 'sim/f2.ts', to: 'test/world.ts', forbiddenBy: 'product-without-tests' },
  // the timeline
  { from: 'sim/report/h1.ts', to: 'timeline/timeline.ts' },
  { from: 'web/time/h2.ts', to: 'timeline/timeline.ts' },
  { from: 'timeline/h3.ts', to: 'sim/run/run.ts', how: 'type', forbiddenBy: 'timeline-knows-nobody' },
  { from: 'timeline/h4.ts', to: 'node/kernel/module.ts', how: 'type', forbiddenBy: 'timeline-knows-nobody' },
  { from: 'timeline/h5.ts', to: 'node:fs', forbiddenBy: 'timeline-knows-nobody' },
  { from: 'node/http/h6.ts', to: 'timeline/timeline.ts', forbiddenBy: 'timeline-in-browsers-only' },
  // inside a room
  { from: 'node/kernel/membership/g1.ts', to: 'node/kernel/model/errors.ts' },
  { from: 'node/agents/model/g2.ts', to: 'node/kernel/membership/peers.ts', forbiddenBy: 'folders-know-those-before' },
  { from: 'node/agents/requests/g3.ts', to: 'node/node.ts', how: 'type', forbiddenBy: 'folders-know-those-before' },
  { from: 'node/host/store/g4.ts', to: 'node/host/threads/thread.ts', forbiddenBy: 'folders-know-those-before' },
  { from: 'sim/harness/g9.ts', to: 'sim/workloads/all.ts', how: 'type', forbiddenBy: 'folders-know-those-before' },
  { from: 'sim/engine/g5.ts', to: 'sim/run/run.ts', how: 'type', forbiddenBy: 'folders-know-those-before' },
  // anywhere
  { from: 'sim/f3.ts', to: 'sim/absent.ts', forbiddenBy: 'nothing-missing' },
];

const planted = mkdtempSync(join(tmpdir(), 'conclave-imports-'));
afterAll(() => rmSync(planted, { recursive: true, force: true }));

function write(file: string, text: string): void {
  mkdirSync(dirname(join(planted, file)), { recursive: true });
  writeFileSync(join(planted, file), text, { flag: 'a' });
}

/** A tree in which every file exists and contains only its one import. */
function plant(): Result {
  for (const name of ['fastify', 'pbf']) {
    write(`node_modules/${name}/package.json`, JSON.stringify({ name, version: '1.0.0', main: 'index.js' }));
    write(`node_modules/${name}/index.js`, 'exports.x = 1;\n');
  }
  const names = ['fastify', 'pbf'];
  write('package.json', JSON.stringify({ dependencies: Object.fromEntries(names.map((name) => [name, '1.0.0'])) }));
  for (const { from, to, how } of imports) {
    const isOurs = to.endsWith('.ts');
    if (isOurs && !to.includes('absent')) write(to, 'export interface T { x: 1 }\nexport const x = 1;\n');
    const path = isOurs ? `${'../'.repeat(from.split('/').length - 1)}${to}` : to;
    const line = how === 'type' ? `import type { T } from '${path}';\nexport type U = T;\n` : `import '${path}';\n`;
    write(from, line);
  }
  write('sim/loop.ts', "import type { B } from './loop-back.ts';\nexport interface A { b: B }\n");
  write('sim/loop-back.ts', "import type { A } from './loop.ts';\nexport interface B { a: A }\n");
  return cruise(planted, ['consensus', 'strategies', 'node', 'sim', 'docker', 'timeline', 'web', 'examples', 'test']);
}

describe('the import rule', () => {
  const { violations } = plant().summary;
  const against = (from: string, to: string): string[] =>
    violations
      .filter((each) => each.from === from && (each.to === to || each.to.includes(to.replace(/^node:/, ''))))
      .map(({ rule }) => rule.name);

  it.each(imports)('$from → $to ($how): $forbiddenBy', ({ from, to, forbiddenBy }) => {
    if (forbiddenBy === undefined) expect(against(from, to)).toEqual([]);
    else expect(against(from, to)).toContain(forbiddenBy);
  });

  it('the import rule forbids cycles, also of types', () => {
    // A cycle is reported once, from either end.
    const cycles = violations.filter(({ rule }) => rule.name === 'no-cycle').map(({ from }) => from);
    expect(cycles.some((from) => from.startsWith('sim/loop'))).toBe(true);
  });
});
