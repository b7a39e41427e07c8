import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { BuildFailure, BuildOptions, BuildResult, Message, Plugin, PluginBuild } from 'esbuild';
import { packageDirectory } from '../../../cli/local-cluster/package-directory.ts';
import { UsageError } from '../../../cli/output/command-error.ts';
import { quoted } from '../../../cli/output/terminal-text.ts';
import { bundleTarget } from '../../../cli/packaging/bundle.ts';
import type { FlowFolder } from './flow-folder.ts';

const bind = 'process.getBuiltinModule("node:async_hooks").AsyncLocalStorage.bind';

/** For each library: its file, the place that takes a job, and the same place with the job bound. */
const queues: readonly [file: RegExp, place: RegExp, bound: string][] = [
  [/[\\/]p-queue[\\/]dist[\\/]index\.js$/, /async add\((\w+), options = \{\}\) \{/, `$& $1 = ${bind}($1);`],
  // From version 5 on, p-limit keeps the context by itself.
  [/[\\/]p-limit[\\/]index\.js$/, /enqueue\(fn, resolve,/, `enqueue(${bind}(fn), resolve,`],
  [/[\\/]bottleneck[\\/](lib[\\/]Job|light)\.js$/, /this\.task = task;/, `this.task = ${bind}(task);`],
];

/**
 * These queues start a job in the asynchronous context of the job that has made room for it. If runs share the queue, as
 * they do with each module-level model of LangChain, that context may be a step of another run, which would be charged for
 * the job's model calls. The executor cannot reach the classes inside a bundle, so the bundler binds each job to its caller.
 */
const boundQueues: Plugin = {
  name: 'conclave-bound-queues',
  setup({ onLoad }): void {
    for (const [filter, place, bound] of queues)
      onLoad({ filter }, async ({ path }) => ({ contents: (await readFile(path, 'utf8')).replace(place, bound) }));
  },
};

const errorsShownMax = 5;
const installers = [
  ['pnpm-lock.yaml', 'pnpm'],
  ['yarn.lock', 'yarn'],
  ['bun.lock', 'bun'],
] as const;

/** What packages in CommonJS expect. As globals, the names collide with no declaration of the bundle. */
const commonJs =
  'import{createRequire as $createRequire}from"node:module";' +
  'Object.assign(globalThis,{require:$createRequire(import.meta.url),__filename:import.meta.filename,__dirname:import.meta.dirname});';

/** Provides `conclave/flow` from this program, so that the folder needs no installation of Conclave. */
const ownModule = {
  name: 'conclave-flow',
  setup({ onResolve, onLoad }: PluginBuild): void {
    onResolve({ filter: /^conclave\/flow$/ }, ({ path }) => ({ path, namespace: 'conclave' }));
    onLoad({ filter: /.*/, namespace: 'conclave' }, async () => ({
      contents: await readFile(join(packageDirectory(), 'dist', 'flow.mjs')),
    }));
  },
};

/** Names stay and lines are short, so that stack traces help. */
export const flowBuildOptions = ({ folder, entry }: FlowFolder) =>
  ({
    // The bundle has the paths of its modules, which must not depend on where the command runs.
    absWorkingDir: realpathSync(folder),
    entryPoints: [`./${basename(entry)}`],
    bundle: true,
    write: false,
    minifyWhitespace: true,
    keepNames: true,
    lineLimit: 200,
    legalComments: 'none',
    format: 'esm',
    platform: 'node',
    target: bundleTarget,
    logLevel: 'silent',
    banner: { js: commonJs },
    plugins: [ownModule, boundQueues],
  }) satisfies BuildOptions;

/** Bundles the flows with their packages. `rebuild`: of an incremental context. Throws `UsageError`. */
export async function bundleFlows(flows: FlowFolder, rebuild?: () => Promise<BuildResult>): Promise<string> {
  const { build } = await import('esbuild');
  try {
    return (await (rebuild?.() ?? build(flowBuildOptions(flows)))).outputFiles?.[0]?.text ?? '';
  } catch (error) {
    const { errors = [], message } = error as BuildFailure;
    const lines = errors.slice(0, errorsShownMax).map((each) => lineOf(flows.folder, each));
    const advice = installAdvice(flows.folder, errors);
    throw new UsageError(
      `${flows.entry} cannot be bundled:\n${lines.join('\n') || message}\nNothing was changed.${advice}`,
    );
  }
}

const lineOf = (folder: string, { location: at, text }: Message): string =>
  at === null ? `  ${text}` : `  ${join(folder, at.file)}:${at.line}:${at.column + 1}: ${text}`;

/** Says which command installs the packages that were not found. */
function installAdvice(folder: string, errors: readonly Message[]): string {
  const names = errors.flatMap(({ text }) => /^Could not resolve "((?:@[\w.-]+\/)?\w[\w.-]*)/.exec(text)?.[1] ?? []);
  if (names.length === 0) return '';
  const project = projectOf(folder) ?? folder;
  const tool = installers.find(([lock]) => existsSync(join(project, lock)))?.[1] ?? 'npm';
  const declared = dependenciesOf(project);
  const others = [...new Set(names.filter((name) => !declared.includes(name)))];
  const command = others.length === 0 ? 'install' : `${tool === 'npm' ? 'install' : 'add'} ${others.join(' ')}`;
  return ` Install the packages first: cd ${quoted(project)} && ${tool} ${command}`;
}

/** The nearest directory with a package.json. */
function projectOf(folder: string): string | undefined {
  if (existsSync(join(folder, 'package.json'))) return folder;
  const parent = dirname(realpathSync(folder));
  return parent === realpathSync(folder) ? undefined : projectOf(parent);
}

function dependenciesOf(project: string): string[] {
  try {
    const { dependencies, devDependencies } = JSON.parse(readFileSync(join(project, 'package.json'), 'utf8'));
    return Object.keys({ ...dependencies, ...devDependencies });
  } catch {
    return [];
  }
}
