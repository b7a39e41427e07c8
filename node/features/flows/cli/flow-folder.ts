import { existsSync, statSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pythonFile } from '../../../cli/packaging/python-pack.ts';
import { fileText } from '../../../lib/file-text.ts';
import type { Code } from '../../flows/model/manifest.ts';

/** A folder whose code defines flows. */
export interface FlowFolder {
  folder: string;
  /** The file that exports the main flow. */
  entry: string;
  runtime: Code['runtime'];
  /** The program that loads Python code here; `python3` when omitted. */
  python?: string;
}

const flowModule = 'conclave/flow';
/** The files of ordinary agents come first, so that a flow.ts beside one of them changes nothing. */
const entries = ['agent.json', 'agent.ts', 'agent.js', 'agent.mjs', pythonFile, 'flow.ts', 'flow.js', 'flow.mjs'];
const pythonImport =
  /^[ \t]*(?:from[ \t]+conclave(?:\.\w+)*[ \t]+import\b|import[ \t]+(?:[\w.]+[ \t]*,[ \t]*)*conclave\b)/m;
const variableRead = /\b(?:process\.env\.|(?:process\.env|environ)\[['"]|(?:environ\.get|getenv)\(['"])(\w+)/g;

/** Undefined unless the argument is a folder whose entry imports the module of flows, itself or through own files. */
export async function flowFolderOf(folder: string): Promise<FlowFolder | undefined> {
  if (!existsSync(folder) || !statSync(folder).isDirectory()) return undefined;
  const name = entries.find((each) => existsSync(join(folder, each)));
  if (name === undefined || name === 'agent.json') return undefined;
  const entry = join(folder, name);
  if (name === pythonFile) {
    // An ordinary agent may have a module of that name.
    const isFlows = pythonImport.test(fileText(await readFile(entry))) && !existsSync(join(folder, 'conclave.py'));
    return isFlows ? { folder, entry, runtime: 'python3' } : undefined;
  }
  return name.startsWith('flow.') || (await importsFlows(entry)) ? { folder, entry, runtime: 'node' } : undefined;
}

/** The environment variables that the entry reads by name. It is a guess from the text, and good only for advice. */
export async function variablesOf({ entry }: FlowFolder): Promise<string[]> {
  const text = await readFile(entry, 'utf8').catch(() => '');
  return [...new Set([...text.matchAll(variableRead)].map(([, name]) => name as string))];
}

async function importsFlows(entry: string): Promise<boolean> {
  const { build } = await import('esbuild');
  const probe = { bundle: true, write: false, metafile: true, packages: 'external', logLevel: 'silent' } as const;
  try {
    const { metafile } = await build({
      ...probe,
      external: [flowModule],
      entryPoints: [entry],
      format: 'esm',
      platform: 'node',
    });
    return Object.values(metafile.outputs).some(({ imports }) => imports.some(({ path }) => path === flowModule));
  } catch {
    // The bundler reports the error later.
    return fileText(await readFile(entry)).includes(flowModule);
  }
}
