import { pythonFilesIn } from '../../../cli/packaging/python-pack.ts';

/**
 * Packs the modules of a folder of flows for `sdk/python/conclave/executor/loader.py`. The Python client packs the same
 * bytes, so that both deploy the same version. Throws `UsageError` when there are too many files.
 */
export async function packPythonFlows(folder: string): Promise<string> {
  return `_files = ${JSON.stringify(Object.fromEntries(await pythonFilesIn(folder)))}\n`;
}
