import { existsSync, statSync } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import type { BuildOptions, BuildResult, PluginBuild } from 'esbuild';
import { flowFolderOf } from '../../features/flows/cli/flow-folder.ts';
import { fileText } from '../../lib/file-text.ts';
import { packageDirectory } from '../local-cluster/package-directory.ts';
import { UsageError } from '../output/command-error.ts';
import type { Console } from '../output/output.ts';
import { type PackedCode, packedCode } from './large-code.ts';
import { packPython, pythonFile } from './python-pack.ts';

/**
 * The esbuild target of users' agents and flows. It stays fixed: another one could change the bundle of an unchanged
 * folder, and so create a new version.
 */
export const bundleTarget = 'node22';

export interface Module extends PackedCode {
  type: string;
  /** Interpreter of a type whose agents run as processes. */
  interpreter?: string;
  /** Container settings from the manifest of a type whose agents run in containers. The cluster checks them. */
  container?: unknown;
}

/**
 * `esm` is an ES module, for nodes; `iife` is a script that assigns the same exports to a global, for the simulator.
 */
export type Format = 'esm' | 'iife';

const manifestFile = 'agent.json';
const files = [manifestFile, 'agent.ts', 'agent.js', 'agent.mjs', pythonFile];
/** Names of agent types, groups and agents. */
export const typePattern = /^[A-Za-z0-9][A-Za-z0-9._:-]{0,127}$/;

/** The error for a folder whose name does not match `typePattern`. */
export const badTypeName = (type: string): UsageError =>
  new UsageError(
    `"${type}" cannot name an agent type. Nothing was changed. Rename the folder: up to 128 letters, digits and ` +
      '". _ : -", with a letter or digit first.',
  );
/** Largest source text that the log takes. The simulator has no blobs for more. */
const sourceBytesMax = 256 * 1024;
/** Global in which the simulator looks for the exports: `agentGlobalName` of its `agent-module.ts`. */
const globalName = 'conclaveAgent';

/**
 * Reads what `deploy` should deploy: the agent of a folder, bundled into one module, or a type that the cluster knows.
 * The simulator needs the format `iife`. Throws `UsageError` for a folder without an agent, or with code that cannot be
 * bundled. `rebuild`: of an incremental bundler.
 */
export async function readModule(
  argument: string,
  format: Format = 'esm',
  rebuild?: () => Promise<BuildResult>,
): Promise<Module> {
  const found = existsSync(argument) ? statSync(argument) : undefined;
  if (found?.isFile() && [...files, 'flow.ts'].includes(basename(argument))) {
    throw new UsageError(`"${argument}" is a file. Nothing was changed. Give its folder: "${dirname(argument)}".`);
  }
  if (!found?.isDirectory()) {
    if (typePattern.test(argument)) return { type: argument, source: undefined };
    // The help names the examples as a checkout has them.
    const example = join(packageDirectory(), argument);
    const advice =
      argument.startsWith('examples/') && existsSync(example)
        ? `Conclave's own example is in "${example}".`
        : 'Give a folder with an agent.ts in it.';
    throw new UsageError(`There is no folder "${argument}". Nothing was changed. ${advice}`);
  }
  if ((await flowFolderOf(argument)) !== undefined) {
    throw new UsageError(`${argument} has flows. Nothing was changed. Use "conclave deploy" or "conclave dev" for it.`);
  }
  const file = agentFileOf(argument);
  if (file === undefined) {
    throw new UsageError(`${argument} has no ${files.join(', ')}. Nothing was changed. Put the agent's code there.`);
  }
  const type = typeOf(argument);
  if (!typePattern.test(type)) {
    throw badTypeName(type);
  }
  const isManifest = basename(file) === manifestFile;
  const isPython = basename(file) === pythonFile;
  if ((isPython || isManifest) && format === 'iife') {
    throw new UsageError(`${file} cannot run in the simulator: it takes JavaScript and TypeScript. Nothing was run.`);
  }
  if (isManifest) return { type, source: undefined, container: await readManifest(file) };
  const source = isPython ? await packPython(argument) : await bundle(file, rebuild);
  if (isPython) return { type, ...packedCode(type, source), interpreter: 'python3' };
  if (format === 'esm') return { type, ...packedCode(type, withRequire(source)) };
  if (Buffer.byteLength(source) > sourceBytesMax) {
    throw new UsageError(
      `The code of ${type} is larger than the ${sourceBytesMax} bytes that the simulator takes. Nothing was run. Simulate it without its large packages.`,
    );
  }
  return { type, source: await asScript(source, file) };
}

/** The file that defines the agent of a folder. */
export const agentFileOf = (folder: string): string | undefined => agentFilesOf(folder)[0];

const agentFilesOf = (folder: string): string[] =>
  files.map((name) => join(folder, name)).filter((path) => existsSync(path));

/**
 * Tells the user which file defines the agent if a folder has several, because a change of another one may have no
 * effect. The files beside a manifest are the sources of its image.
 */
export function noteAgentFile(folder: string, console: Console): void {
  const [used, ...others] = agentFilesOf(folder).map((path) => basename(path));
  if (used === manifestFile || others.length === 0) return;
  console.err.write(`The agent in ${folder} is defined by ${used}, not by ${others.join(' or ')}.\n`);
}

/** Converts a module's code to the fields that the API expects. */
export const codeBody = ({ source, interpreter, container }: Omit<Module, 'type'>) => ({
  ...(source !== undefined && { source }),
  ...(interpreter !== undefined && { runtime: 'process', interpreter }),
  ...(container !== undefined && { runtime: 'container', container }),
});

/** Returns the type that a folder or a type name stands for, without reading the code. */
export const typeOf = (argument: string): string => basename(resolve(argument));

/** Packages in CommonJS load modules of Node with `require`, which an ES module does not have by itself. */
const withRequire = (source: string): string =>
  source.includes('Dynamic require of ')
    ? `import{createRequire as $createRequire}from"node:module";const require=$createRequire("/");${source}`
    : source;

/** Reads the container settings from a manifest. Throws `UsageError` for an invalid manifest. */
async function readManifest(file: string): Promise<unknown> {
  const wrong = (problem: string): UsageError =>
    new UsageError(`${file} ${problem}. Nothing was changed. Write {"container": {"image": "…"}} into it.`);
  if ((await stat(file)).size > sourceBytesMax) throw wrong(`is larger than ${sourceBytesMax} bytes`);
  let manifest: unknown;
  try {
    manifest = JSON.parse(fileText(await readFile(file)));
  } catch (error) {
    throw wrong(`is not JSON (${(error as Error).message})`);
  }
  const isObject = typeof manifest === 'object' && manifest !== null && !Array.isArray(manifest);
  const { container, ...others } = (isObject ? manifest : {}) as Record<string, unknown>;
  const [other] = Object.keys(others);
  if (other !== undefined) throw wrong(`has the unknown field "${other}"`);
  if (container === undefined) throw wrong('has no "container"');
  return container;
}

/** Provides the package's typing helper, `conclave/agent`, to folders outside the package. */
const agentHelper = {
  name: 'conclave-agent',
  setup({ onResolve, onLoad }: PluginBuild): void {
    onResolve({ filter: /^conclave\/agent$/ }, ({ path }) => ({ path, namespace: 'conclave' }));
    onLoad({ filter: /.*/, namespace: 'conclave' }, () => ({
      contents: 'export const defineAgent = (module) => module;',
    }));
  },
};

export const agentBuildOptions = (file: string) =>
  ({
    entryPoints: [file],
    bundle: true,
    write: false,
    minify: true,
    // Errors are named after their classes, and libraries look at the names of functions.
    keepNames: true,
    format: 'esm',
    platform: 'node',
    target: bundleTarget,
    logLevel: 'silent',
    plugins: [agentHelper],
  }) satisfies BuildOptions;

/** Bundles a file and its imports into one ES module. Throws `UsageError` when that fails. */
export async function bundle(file: string, rebuild?: () => Promise<BuildResult>): Promise<string> {
  // esbuild is loaded when needed: it is large, and the one dependency that the built command line does not contain.
  const { build } = await import('esbuild');
  try {
    const { outputFiles } = await (rebuild?.() ?? build(agentBuildOptions(file)));
    return outputFiles?.[0]?.text ?? '';
  } catch (error) {
    throw new UsageError(`${file} cannot be bundled: ${(error as Error).message}. Nothing was changed.`);
  }
}

/** Converts the bundled module to a script. The file is not bundled again, so that both have the same exports. */
async function asScript(source: string, file: string): Promise<string> {
  const { transform } = await import('esbuild');
  // If `import()` stayed in the script, the JavaScript engine would report it with an error message of its own.
  const supported = { 'dynamic-import': false };
  try {
    const { code } = await transform(source, {
      format: 'iife',
      globalName,
      minify: true,
      keepNames: true,
      target: bundleTarget,
      supported,
      platform: 'node',
      logLevel: 'silent',
    });
    return code;
  } catch (error) {
    throw new UsageError(`${file} cannot be bundled as a script: ${(error as Error).message}. Nothing was changed.`);
  }
}
