import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { packageDirectory } from '../local-cluster/package-directory.ts';
import { pythonFilesIn, pythonText } from './python-pack.ts';

const loaderFile = 'conclave/executor/loader.py';

/**
 * Packs a folder of flows into one Python program, an executor with the package `conclave` and the folder's modules.
 * `sdk` is the folder that has the package. Its client packs the same bytes, so that both deploy the same version.
 * Throws `UsageError` when there are too many files.
 */
export async function packPythonFlows(
  folder: string,
  sdk = join(packageDirectory(), 'dist', 'python'),
): Promise<string> {
  const found = await readdir(join(sdk, 'conclave'), { recursive: true });
  const paths = found.filter((path) => path.endsWith('.py')).map((path) => `conclave/${path.replaceAll('\\', '/')}`);
  const own = paths.sort().map(async (path) => [path, pythonText(await readFile(join(sdk, path)))] as const);
  const { [loaderFile]: loader, ...files } = Object.fromEntries([
    ...(await Promise.all(own)),
    ...(await pythonFilesIn(folder)),
  ]);
  // A JSON object of strings is valid Python.
  return `_files = ${JSON.stringify(files)}\n${loader}`;
}
