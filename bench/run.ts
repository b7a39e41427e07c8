// `npm run bench -- NAME…` measures the named figures, or all, and prints a line of JSON for each.
// `--page` measures those of docs/benchmarks.md and writes that page. `--tiny` only tries each figure: see size.ts.
import { cp } from 'node:fs/promises';
import { enableCompileCache } from 'node:module';
import { availableParallelism, cpus, totalmem, type } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { figures } from './catalog.ts';
import type { Bench, Figure, Line, Measured } from './figure.ts';
import { headlineFigures, publish } from './page.ts';
import { median, quantile, rounded } from './sample.ts';
import { Scratch } from './scratch.ts';

const root = fileURLToPath(new URL('..', import.meta.url));
const exitCodes = { failed: 1, usage: 2, interrupted: 130 };

function chooseFigures(names: readonly string[]): readonly Figure[] {
  const unknown = names.filter((name) => !figures.some((figure) => figure.name === name));
  if (unknown.length > 0) {
    const known = figures.map((figure) => figure.name).join(', ');
    console.error(`There is no figure ${unknown.join(', ')}. Nothing was measured. Choose from: ${known}.`);
    process.exit(exitCodes.usage);
  }
  return names.length === 0 ? figures : names.flatMap((name) => figures.filter((figure) => figure.name === name));
}

function lineOf({ name, unit, better }: Figure, { values, floor, peer, extra }: Measured): Line {
  const value = median(values);
  const isKnown = peer !== undefined && value !== undefined;
  const ratio = isKnown ? (better === 'higher' ? value / peer : peer / value) : undefined;
  return {
    figure: name,
    value: rounded(value),
    unit,
    n: values.length,
    p99: rounded(quantile(values, better === 'higher' ? 0.01 : 0.99)),
    floor: rounded(floor),
    peer: rounded(peer),
    ratio: rounded(ratio),
    ...extra,
  };
}

/**
 * Builds the program if necessary and copies it, so that other changes to the working tree do not affect the
 * measurement.
 */
async function copyProgram(scratch: Scratch): Promise<string> {
  const { buildAll, isStale } = await import(new URL('../scripts/build.js', import.meta.url).href);
  if (isStale()) await buildAll();
  const distDirectory = join(scratch.directory, 'dist');
  await cp(join(root, 'dist'), distDirectory, { recursive: true });
  return distDirectory;
}

async function measureOne(figure: Figure, bench: Bench): Promise<Line> {
  bench.say(`${figure.name}:`);
  try {
    return lineOf(figure, await figure.measure({ ...bench, say: (text) => bench.say(`  ${text}`) }));
  } catch (error) {
    bench.signal.throwIfAborted();
    bench.say(`  failed: ${(error as Error).stack}`);
    return { ...lineOf(figure, { values: [] }), failure: (error as Error).message };
  }
}

const describeMachine = (): string =>
  `${availableParallelism()} cores (${cpus()[0]?.model}) with ${Math.round(totalmem() / 2 ** 30)} GiB of memory, ` +
  `${type()} and Node.js ${process.versions.node}`;

const words = process.argv.slice(2);
const isForPage = words.includes('--page');
if (isForPage && words.length > 1) {
  console.error('The page shows one whole run, so "--page" takes no other argument. Nothing was measured.');
  process.exit(exitCodes.usage);
}
const chosen = chooseFigures(isForPage ? headlineFigures : words.filter((word) => word !== '--tiny'));
const interruption = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  process.on(signal, () => interruption.abort(new Error(`ended by ${signal}`)));
}
const scratch = await Scratch.open();
// As under `conclave up`, the first nodes leave their compiled code for the later ones.
enableCompileCache(join(scratch.directory, 'compiled'));
let exitCode = 0;
try {
  const bench: Bench = {
    distDirectory: await copyProgram(scratch),
    dockerfile: join(root, 'docker', 'Dockerfile'),
    scratch,
    signal: interruption.signal,
    say: (text) => console.error(text),
  };
  const lines: Line[] = [];
  for (const figure of chosen) {
    const line = await measureOne(figure, bench);
    console.log(JSON.stringify(line));
    lines.push(line);
  }
  if (lines.some(({ failure }) => failure !== undefined)) exitCode = exitCodes.failed;
  else if (isForPage) publish({ machine: describeMachine(), lines });
} catch (error) {
  console.error((error as Error).message);
  exitCode = interruption.signal.aborted ? exitCodes.interrupted : exitCodes.failed;
} finally {
  await scratch.clear();
}
process.exit(exitCode);
