import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { type BuildFailure, build, type Plugin } from 'esbuild';
import { flowsCode } from '../sim/workloads/flows/flows-code.ts';
import { applyMutant, type Mutant } from './mutant.ts';

const folders = ['consensus', 'strategies', 'node', 'sdk/flow', 'sim', 'test/mutants'] as const;

/**
 * Runs a range of a swarm's seeds, prints a line of JSON for each that it does not skip, and ends with the first failed
 * one. Only the parent decides when it ends, since a Ctrl-C at the terminal reaches both.
 */
const driver = `
import { writeSync } from 'node:fs';
import { drawConsensusPlan } from './sim/consensus/plan.ts';
import { ConsensusSimulation } from './sim/consensus/simulation.ts';
import { drawFlowsPlan } from './sim/workloads/flows/plan.ts';
import { drawPlan, runPlan } from './sim/workloads/all.ts';
import { drawSitesPlan } from './sim/workloads/sites/plan.ts';
import { mutants } from './test/mutants/catalog.ts';

process.on('SIGINT', () => {});
const [swarm, first, last] = process.argv.slice(2);
const [draw, run] = {
  program: [(seed) => drawPlan(seed, { minutes: 0.3 }), runPlan],
  consensus: [(seed) => drawConsensusPlan(seed, { minutes: 0.75 }), (plan) => new ConsensusSimulation(plan).verdict()],
  sites: [drawSitesPlan, runPlan],
  flows: [drawFlowsPlan, (plan) => runPlan(plan, { flowsCode: FLOWS_CODE })],
}[swarm];
const { needs = () => true } = mutants.find(({ name }) => name === MUTANT) ?? {};
for (let seed = Number(first); seed <= Number(last); seed++) {
  const plan = draw(String(seed));
  if (!needs(plan)) continue;
  let verdict;
  try {
    verdict = run(plan);
  } catch (error) {
    verdict = { ok: false, violation: { checker: '', what: String(error?.stack ?? error), atMs: 0, crash: true } };
  }
  const { ok, violation } = verdict;
  writeSync(1, JSON.stringify({ seed, ok, violation }) + '\\n');
  if (!ok) break;
}
`;

/** Globals that CommonJS dependencies expect inside an ES module. */
const commonJs = "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);";

/**
 * A copy of the program and its simulator, from which mutants are built, so that other work on the tree does not change
 * it.
 */
export class MutantBuilds {
  readonly #root: string;
  readonly #directory: string;

  private constructor(root: string, directory: string) {
    this.#root = root;
    this.#directory = directory;
  }

  /** Copies the folders that make up the simulated program; `root` is their tree. */
  static async begin(root: string): Promise<MutantBuilds> {
    const { generateWire } = (await import(new URL('../../scripts/wire.js', import.meta.url).href)) as {
      generateWire(): void;
    };
    generateWire();
    const directory = await mkdtemp(join(tmpdir(), 'conclave-mutants-'));
    for (const folder of folders) await cp(join(root, folder), join(directory, folder), { recursive: true });
    await writeFile(join(directory, 'package.json'), '{"type":"module"}');
    await mkdir(join(directory, 'bundles'));
    return new MutantBuilds(root, directory);
  }

  /** Removes all created files. */
  async end(): Promise<void> {
    await rm(this.#directory, { recursive: true, force: true });
  }

  /** Throws if the mutant's place no longer exists in the code. */
  async expectToFit(mutant: Mutant): Promise<void> {
    await this.#textOf(mutant);
  }

  /** Builds the program with a mutant; returns its file. Throws if the mutant does not fit or does not compile. */
  async compile(mutant: Mutant): Promise<string> {
    const outfile = join(this.#directory, 'bundles', `${mutant.name}.mjs`);
    const plugins = [inPlaceOf(join(this.#directory, mutant.file), await this.#textOf(mutant))];
    const code = mutant.area === 'flows' ? await flowsCode(this.#directory, plugins) : '';
    await build({
      stdin: { contents: driver, resolveDir: this.#directory, loader: 'ts' },
      bundle: true,
      platform: 'node',
      format: 'esm',
      target: 'node26',
      banner: { js: commonJs },
      nodePaths: [join(this.#root, 'node_modules')],
      define: { FLOWS_CODE: JSON.stringify(code), MUTANT: JSON.stringify(mutant.name) },
      plugins,
      logLevel: 'silent',
      outfile,
    }).catch((error: BuildFailure) => {
      const [first] = error.errors;
      throw new Error(`${mutant.name} does not compile: ${first?.text ?? error.message}`, { cause: error });
    });
    return outfile;
  }

  async #textOf({ name, file, edits }: Mutant): Promise<string> {
    const text = await readFile(join(this.#directory, file), 'utf8');
    try {
      return applyMutant(text, edits);
    } catch (error) {
      throw new Error(`${name}: ${file}: ${(error as Error).message}`, { cause: error });
    }
  }
}

/** Gives the compiler a text in place of a file's content. */
function inPlaceOf(file: string, contents: string): Plugin {
  return {
    name: 'mutant',
    setup({ onLoad }) {
      onLoad({ filter: /\.ts$/ }, ({ path }) => (resolve(path) === file ? { contents, loader: 'ts' } : undefined));
    },
  };
}
