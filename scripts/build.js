// Builds dist/: the node program, the command line, the agents' thread, the modules for authors of agents, the page, the
// script of the report page, and the agent types of examples/. The output runs without node_modules; only the command
// line needs esbuild, for a user's own agents.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { declarations } from './types.js';
import { generateWire } from './wire.js';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const dist = join(root, 'dist');
const note = join(dist, 'build.json');
const require = createRequire(import.meta.url);

/** Loads the native part of LevelDB for this system; if there are two for Linux, the C library decides. */
const loadNativeLevel = `
const load = (variant) =>
  require(require('node:path').join(__dirname, 'native', process.platform + '-' + process.arch + variant + '.node'));
try {
  module.exports = load('');
} catch (error) {
  try {
    module.exports = load('-musl');
  } catch {
    throw error;
  }
}`;

/** LevelDB's native parts are beside the bundle, because a container has no node_modules. */
const nativeLevel = {
  name: 'native-level',
  setup({ onLoad }) {
    onLoad({ filter: /classic-level[\\/]binding\.js$/ }, () => ({ contents: loadNativeLevel, loader: 'js' }));
  },
};

/**
 * Loads Node's HTTP module as CommonJS. An `import` of it also loads a client, a WebSocket and more for their names, which
 * takes 50 ms of each start.
 */
const lightHttp = {
  name: 'light-http',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^(node:)?https?$/ }, ({ path, kind }) =>
      kind === 'import-statement' ? { path, namespace: 'required' } : undefined,
    );
    onLoad({ filter: /.*/, namespace: 'required' }, ({ path }) => ({
      contents: `module.exports = require(${JSON.stringify(path)});`,
      loader: 'js',
    }));
  },
};

/** The proxy's client would load this native package for a kind of login that is never switched on. */
const noKerberos = {
  name: 'no-kerberos',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^kerberos$/ }, ({ path }) => ({ path, namespace: 'absent' }));
    onLoad({ filter: /.*/, namespace: 'absent' }, () => ({ contents: 'throw new Error("not bundled");' }));
  },
};

/** Half of the packed table of prices is prose about models, which the gateway never reads. */
const barePrices = {
  name: 'bare-prices',
  setup({ onLoad }) {
    onLoad({ filter: /genai-prices.dist.index\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace(/^ +(?:description|price_comments|name): (["']).*\1,\n/gm, ''),
    }));
  },
};

/** Globals that CommonJS dependencies expect inside an ES module. */
const commonJs = [
  "import { createRequire as $createRequire } from 'node:module';",
  "import { dirname as $dirname } from 'node:path';",
  "import { fileURLToPath as $fileURLToPath } from 'node:url';",
  'const require = $createRequire(import.meta.url);',
  'const __filename = $fileURLToPath(import.meta.url);',
  'const __dirname = $dirname(__filename);',
].join('\n');

const shared = {
  bundle: true,
  write: false,
  platform: 'node',
  format: 'esm',
  target: 'node26',
  logLevel: 'error',
  legalComments: 'none',
  absWorkingDir: root,
};

/** A node keeps its source in memory, and the package has a size limit. Names stay for stack traces. */
const compact = { minifyWhitespace: true, minifySyntax: true };

/** For bundles that are mostly libraries, the command line, and the simulator, whose seeds repeat a failure in the sources. */
const smallest = { minify: true };

/** Makes a bundle the function that node/start/loader.ts calls. */
const forLoader = {
  format: 'cjs',
  banner: { js: '(function (loader, require, __dirname, $url) { "use strict";' },
  footer: { js: '})' },
  define: { 'import.meta.url': '$url' },
};

/** Every bundle whose source exists. */
function bundles() {
  const program = { ...shared, banner: { js: commonJs } };
  // An example of flows is deployed from its folder, with its packages.
  const builtIn = readdirSync(join(root, 'examples')).filter(
    (name) => !existsSync(join(root, 'examples', name, 'package.json')),
  );
  const agents = builtIn.map((name) => ({
    ...shared,
    entryPoints: [`examples/${name}/agent.ts`],
    outfile: `dist/agents/${name}.mjs`,
  }));
  return [
    {
      ...shared,
      ...forLoader,
      entryPoints: ['node/main.ts'],
      outfile: 'dist/node-program.js',
      plugins: [nativeLevel],
      ...compact,
    },
    {
      ...program,
      entryPoints: ['node/cli/main.ts'],
      outfile: 'dist/cli.mjs',
      external: ['esbuild'],
      plugins: [lightHttp],
      ...smallest,
      keepNames: true,
      // Node prints the whole line of an uncaught error.
      lineLimit: 160,
    },
    {
      ...program,
      entryPoints: ['node/features/observability/host/tracing.ts'],
      outfile: 'dist/tracing.mjs',
      // Unused code can be dropped only from the ES modules of OpenTelemetry. It is three quarters of the bundle.
      mainFields: ['module', 'main'],
      ...smallest,
    },
    {
      ...program,
      entryPoints: ['node/features/backup/host/node-backups.ts'],
      outfile: 'dist/backup.mjs',
      ...compact,
    },
    ...['links', 'relay'].map((name) => ({
      ...program,
      entryPoints: [`node/features/sites/host/${name}.ts`],
      outfile: `dist/${name}.mjs`,
      plugins: [lightHttp, noKerberos],
      ...compact,
    })),
    { ...program, entryPoints: ['node/http/self-signed.ts'], outfile: 'dist/self-signed.mjs', ...smallest },
    {
      ...program,
      entryPoints: ['node/features/earlier/http.ts'],
      outfile: 'dist/earlier.mjs',
      ...smallest,
    },
    ...['a2a', 'mcp'].map((name) => ({
      ...program,
      entryPoints: [`node/features/protocols/http/${name}.ts`],
      outfile: `dist/${name}.mjs`,
      ...smallest,
    })),
    { ...shared, entryPoints: ['node/start/loader.ts'], outfile: 'dist/node.mjs' },
    { ...shared, entryPoints: ['docker/warm-up.ts'], outfile: 'dist/warm-up.mjs' },
    { ...shared, entryPoints: ['node/host/store/rows-writer.ts'], outfile: 'dist/rows-writer.mjs', ...compact },
    { ...shared, entryPoints: ['node/host/threads/worker.ts'], outfile: 'dist/worker.mjs' },
    { ...shared, entryPoints: ['node/host/worker-process/program.ts'], outfile: 'dist/agents-program.mjs' },
    { ...shared, entryPoints: ['node/host/confinement/launcher.ts'], outfile: 'dist/launcher.mjs' },
    { ...shared, entryPoints: ['node/host/agent-api/agent.ts'], outfile: 'dist/agent.mjs' },
    { ...shared, entryPoints: ['node/features/flows/model/schedule.ts'], outfile: 'dist/schedules.mjs', ...compact },
    {
      ...program,
      entryPoints: ['node/cli/library/connect.ts'],
      outfile: 'dist/client.mjs',
      plugins: [lightHttp],
    },
    {
      ...shared,
      platform: 'browser',
      target: 'es2022',
      entryPoints: ['sdk/client/browser.ts'],
      outfile: 'dist/client-browser.mjs',
    },
    { ...shared, entryPoints: ['examples/mock-provider/provider.ts'], outfile: 'dist/mock-provider.mjs' },
    { ...shared, entryPoints: ['sdk/flow/flow.ts'], outfile: 'dist/flow.mjs' },
    { ...shared, entryPoints: ['sdk/flow/executor-program.ts'], outfile: 'dist/executor.mjs' },
    {
      ...program,
      entryPoints: ['node/features/flows/host/node-flows.ts'],
      outfile: 'dist/flows.mjs',
      ...compact,
    },
    {
      ...program,
      entryPoints: ['node/features/gateway/host/node-gateway.ts'],
      outfile: 'dist/gateway.mjs',
      plugins: [lightHttp, noKerberos, barePrices],
      ...compact,
    },
    { ...shared, entryPoints: ['node/host/tested-agent.ts'], outfile: 'dist/testing.mjs' },
    {
      ...program,
      entryPoints: ['node/features/registrants/host/discovery/discovery.ts'],
      outfile: 'dist/survey.mjs',
      ...compact,
    },
    {
      ...program,
      // What the command line loads on demand. Each has the kernel and all modules, so they share those in `dist/chunks/`.
      entryPoints: [
        { in: 'sim/main.ts', out: 'sim' },
        { in: 'node/http/routes/all-routes.ts', out: 'api' },
        { in: 'node/features/backup/host/opened-backup.ts', out: 'restore' },
        { in: 'node/features/backup/host/recover/main.ts', out: 'recover' },
      ],
      outdir: 'dist',
      outExtension: { '.js': '.mjs' },
      splitting: true,
      chunkNames: 'chunks/[hash]',
      plugins: [nativeLevel, lightHttp],
      ...smallest,
      lineLimit: 160,
    },
    {
      ...shared,
      platform: 'browser',
      format: 'iife',
      entryPoints: ['sim/workloads/flows/code.ts'],
      outfile: 'dist/sim-flows.js',
      ...compact,
      lineLimit: 160,
    },
    {
      ...shared,
      platform: 'browser',
      format: 'iife',
      target: 'es2022',
      entryPoints: ['sim/report/viewer.ts'],
      outfile: 'dist/report-viewer.js',
      minify: true,
    },
    {
      ...shared,
      platform: 'browser',
      target: 'es2023',
      entryPoints: ['web/main.tsx'],
      outfile: 'dist/web/page.js',
      minify: true,
    },
    ...agents,
  ].filter(({ entryPoints: [source] }) => existsSync(join(root, source.in ?? source)));
}

/** Nodes in containers run on Linux, whatever this machine is, and a remote engine may have another architecture. */
const containerSystems = ['linux-x64', 'linux-arm64'];

/** The native part of LevelDB for this machine and for containers: name in dist/ → bytes. */
function readNativeLevels() {
  const prebuilds = join(dirname(require.resolve('classic-level/package.json')), 'prebuilds');
  const own = `${process.platform}-${process.arch}`;
  const files = new Map();
  for (const folder of readdirSync(prebuilds)) {
    const [system, archs = ''] = folder.split('-');
    for (const name of archs.split('+').map((arch) => `${system}-${arch}`)) {
      if (name !== own && !containerSystems.includes(name)) continue;
      for (const file of readdirSync(join(prebuilds, folder))) {
        const variant = file.includes('musl') ? '-musl' : '';
        files.set(join('native', `${name}${variant}.node`), readFileSync(join(prebuilds, folder, file)));
      }
    }
  }
  if (files.has(join('native', `${own}.node`))) return files;
  throw new Error(`classic-level has no binary for ${own}. Nothing was built. Use a platform it has.`);
}

/** The Python package, which pip installs: path in its folder → bytes. */
function readPythonPackage() {
  const folder = join(root, 'sdk', 'python');
  const isSource = (path) => /^(conclave[\\/].*|[^\\/]*)\.(py|typed|toml)$/.test(path);
  const paths = readdirSync(folder, { recursive: true }).filter(isSource);
  return paths.map((path) => [path, readFileSync(join(folder, path))]);
}

/** The executor of Python flows as one program. A JSON object of strings is valid Python. */
function pythonExecutorOf(pythonPackage) {
  const modules = pythonPackage
    .map(([path, bytes]) => [path.replaceAll('\\', '/'), String(bytes)])
    .filter(([path]) => /^conclave\/.*\.py$/.test(path))
    .sort(([a], [b]) => (a < b ? -1 : 1));
  const files = Object.fromEntries(modules);
  return Buffer.from(`_files = ${JSON.stringify(files)}\n${files['conclave/executor/loader.py']}`);
}

/** Files that only the command line needs: no part of an image. */
const notForNodes = new Set([
  'cli.mjs',
  'api.mjs',
  'agent.mjs',
  'flow.mjs',
  'mock-provider.mjs',
  'client.mjs',
  'client-browser.mjs',
  'testing.mjs',
  'sim.mjs',
  'sim-flows.js',
  'survey.mjs',
  'relay.mjs',
  'recover.mjs',
  'restore.mjs',
  'report-viewer.js',
]);

/** Whether a node in a container needs the file. */
const isForNodes = (name) =>
  !notForNodes.has(name) && !name.startsWith('chunks') && (!name.startsWith('native') || name.includes('linux-'));

/** The version, and name and bytes of every file that a node runs. */
function hashOf(files, version) {
  const hash = createHash('sha256').update(version);
  for (const [name, bytes] of [...files].sort(([a], [b]) => (a < b ? -1 : 1))) {
    if (isForNodes(name)) hash.update(`${name}\0${bytes.length}\0`).update(bytes);
  }
  return hash.digest('hex');
}

/** Each file is replaced atomically: a program that starts from dist/ meanwhile finds the old or the new one. */
function writeDist(files) {
  for (const [name, bytes] of files) {
    const file = join(dist, name);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(`${file}.${process.pid}`, bytes);
    renameSync(`${file}.${process.pid}`, file);
  }
  for (const entry of readdirSync(dist, { recursive: true, withFileTypes: true })) {
    const file = join(entry.parentPath, entry.name);
    const age = Date.now() - (statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0);
    const ofAnotherBuild = /\.\d+$/.test(entry.name) && age < 60_000;
    if (entry.isFile() && !files.has(relative(dist, file)) && !ofAnotherBuild) rmSync(file, { force: true });
  }
}

/** The formats that the program knows. "conclave upgrade-nodes" reads them before it starts the program. */
async function readFormats() {
  const { outputFiles } = await build({ ...shared, entryPoints: ['node/host/program.ts'] });
  return (await import(`data:text/javascript,${encodeURIComponent(outputFiles[0].text)}`)).formats;
}

/** Builds everything and writes dist/build.json last. Throws if a source does not compile; dist/ is unchanged then. */
export async function buildAll() {
  generateWire();
  const [types, ...made] = await Promise.all([declarations(), ...bundles().map((options) => build(options))]);
  const files = new Map();
  for (const { outputFiles } of made) {
    for (const { path, contents } of outputFiles) files.set(relative(dist, path), contents);
  }
  for (const name of ['web/index.html', 'web/icon.svg']) files.set(name, readFileSync(join(root, name)));
  for (const [name, bytes] of readNativeLevels()) files.set(name, bytes);
  const pythonPackage = readPythonPackage();
  files.set('executor.py', pythonExecutorOf(pythonPackage));
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  // After the files of the hash, because no node runs them.
  const hash = hashOf(files, version);
  for (const [path, text] of types) files.set(join('types', path), Buffer.from(text));
  for (const [path, bytes] of pythonPackage) files.set(join('python', path), bytes);
  files.set('build.json', Buffer.from(`${JSON.stringify({ version, hash, formats: await readFormats() })}\n`));
  writeDist(files);
}

/** Whether dist/ is older than its sources. The time of a folder shows added and removed files. */
export function isStale() {
  const builtAtMs = statSync(note, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const sources = ['package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.types.json', 'scripts'];
  for (const room of [
    'consensus',
    'strategies',
    'node',
    'sdk',
    'docker',
    'examples',
    'sim',
    'timeline',
    'web',
    'scripts',
  ]) {
    sources.push(room, ...readdirSync(join(root, room), { recursive: true }).map((name) => join(room, name)));
  }
  return sources.some((name) => (statSync(join(root, name), { throwIfNoEntry: false })?.mtimeMs ?? 0) > builtAtMs);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await buildAll();
