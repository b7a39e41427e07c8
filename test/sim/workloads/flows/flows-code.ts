import { join } from 'node:path';
import { build, type Plugin } from 'esbuild';

/** The code that runs in the realm of a simulation with flows, as the build puts it into dist/sim-flows.js. */
export async function flowsCode(
  root = join(import.meta.dirname, '../../../..'),
  plugins: Plugin[] = [],
): Promise<string> {
  const entryPoints = [join(root, 'sim/workloads/flows/code.ts')];
  const { outputFiles } = await build({ entryPoints, bundle: true, format: 'iife', write: false, plugins });
  return outputFiles[0]?.text ?? '';
}
