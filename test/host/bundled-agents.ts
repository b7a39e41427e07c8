import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';

/** Names the directory of the bundles to the tests and their child processes. */
export const bundlesVariable = 'CONCLAVE_TEST_AGENTS';

const runtime = fileURLToPath(new URL('../../node/host', import.meta.url));

/**
 * Bundles the process of `worker` agents once for all test files, which start it some hundred times: its sources take
 * four times as long to load. Vitest calls this before the tests, and the result after them.
 */
export default function bundleAgents(): () => void {
  const outdir = mkdtempSync(join(tmpdir(), 'conclave-agents-'));
  buildSync({
    entryPoints: {
      program: join(runtime, 'worker-process', 'program.ts'),
      launcher: join(runtime, 'confinement', 'launcher.ts'),
      worker: join(runtime, 'threads', 'worker.ts'),
    },
    outdir,
    outExtension: { '.js': '.mjs' },
    bundle: true,
    platform: 'node',
    format: 'esm',
  });
  process.env[bundlesVariable] = outdir;
  return () => {
    delete process.env[bundlesVariable];
    rmSync(outdir, { recursive: true, force: true });
  };
}
