import { existsSync, mkdirSync, readFileSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { type Command, InvalidArgumentError } from 'commander';
import type * as Simulator from '../../../sim/main.ts';
import { fileText, isGarbled, withLineFeeds } from '../../lib/file-text.ts';
import { UsageError } from '../output/command-error.ts';
import { quoted } from '../output/terminal-text.ts';
import { similarName } from '../output/wrong-usage.ts';
import { readModule } from '../packaging/bundle.ts';
import { whole } from './values.ts';

/** The checked options of `conclave sim`. */
export interface SimOptions {
  seed: number;
  runs: number;
  jobs: number;
  /** Time after which no more seeds are started, ms. */
  forMs: number;
  /** Whether consensus alone is simulated instead of the whole program. */
  consensus: boolean;
  /** Whether a home and two sites are simulated instead of one cluster. */
  sites: boolean;
  /** Whether the cluster runs flows. */
  flows: boolean;
  wishes: NonNullable<Parameters<typeof Simulator.drawPlan>[1]>;
  /** Code of the user's own agents, by type. */
  modules: Record<string, string>;
  collect: boolean;
  shrink: boolean;
  force: boolean;
  replay?: string;
  scenario?: string;
  report?: string;
  /** Directory for replay files. */
  out: string;
  /** Command that repeats the run, without its seed. */
  command: string;
}

/** Options as commander parsed them. */
export interface Given {
  seed?: number;
  nodes?: number;
  minutes?: number;
  faults?: string;
  consensus?: boolean;
  sites?: boolean;
  takeOver?: boolean;
  flows?: boolean;
  runs: number;
  jobs: number;
  for?: number;
  replay?: string;
  scenario?: string;
  report?: string;
  out: string;
  agent?: string;
  tasks?: string;
  count: number;
  collect?: boolean;
  shrink: boolean;
  force?: boolean;
}

const seedMax = 2 ** 48;
const runsMax = 10_000_000;
const nodesMax = 200;
const tasksMax = 100_000;

const examples = `
Examples:
  conclave sim                                   one run, told as a story
  conclave sim --seed 42 --nodes 5 --minutes 10 --faults partition,crash,disk
  conclave sim --runs 2000 --jobs 2              until a promise is broken
  conclave sim --replay conclave-sim-42.json     the same run, event by event
  conclave sim --scenario examples/scenarios/split-brain.ts
  conclave sim --report out.html                 a page with a lane per node
  conclave sim --consensus --runs 5000 --jobs 2  consensus alone: more elections
  conclave sim --sites --runs 300                home and two sites, lines cut
  conclave sim --flows --runs 300                flows, with crashing executors
  conclave sim --agent examples/trading --tasks examples/trading/tasks.jsonl

Exit codes: 0 every promise held, 1 one was broken, 2 wrong usage,
130 interrupted.`;

/** Adds the options and the help of `conclave sim` to a command. */
export function addSimOptions(command: Command): Command {
  return command
    .description('simulate a cluster with failures, from one seed')
    .option('--seed <number>', 'seed of the run (default: a new one each time)', whole(0, seedMax))
    .option('--nodes <count>', 'nodes at the beginning (default: 3 to 7, by the seed)', whole(1, nodesMax))
    .option('--minutes <minutes>', 'virtual minutes of faults (default: 0.2)', minutes)
    .option(
      '--faults <names>',
      'kinds or groups of faults, separated by commas; "none" for no faults, "list" to list them',
    )
    .option('--consensus', 'simulate only consensus, without agents')
    .option('--sites', 'simulate a home and two sites, with faults of their lines')
    .option('--take-over', 'with --sites: lose home or a site in the end, and restore it')
    .option('--flows', 'simulate a cluster that runs flows')
    .option('--runs <count>', 'number of seeds to run', whole(1, runsMax), 1)
    .option('--jobs <count>', 'number of seeds that run at the same time', whole(1, 64), 1)
    .option('--for <seconds>', 'start no new seeds after this time', whole(1, 1_000_000))
    .option('--collect', 'continue after a broken promise, and list all at the end')
    .option('--replay <file>', 'repeat the run of a replay file')
    .option('--force', 'accept a replay file of another version of this program')
    .option('--scenario <file>', 'run a scenario')
    .option('--agent <folder>', 'also run your own agents, from a folder as for "deploy"')
    .option('--tasks <file>', 'tasks for your agents: one JSON value per line')
    .option('--count <count>', 'number of your agents', whole(1, 100), 3)
    .option('--report <file>', 'write an HTML page about the run')
    .option('--out <folder>', 'folder for replay files of broken promises', '.')
    .option('--no-shrink', 'do not search for a smaller run that breaks the same promise')
    .addHelpText('after', examples);
}

function minutes(text: string): number {
  const value = Number(text);
  if (Number.isFinite(value) && value > 0 && value <= 10_000) return value;
  throw new InvalidArgumentError('Give a number above 0, at most 10000.');
}

/** Checks the options, and reads the files that they name. Throws `UsageError` before anything is run. */
export async function readSimOptions(given: Given, simulator: typeof Simulator): Promise<SimOptions> {
  const several = given.runs > 1;
  const alone = ['replay', 'scenario'].filter((name) => given[name as 'replay' | 'scenario'] !== undefined);
  if (alone.length > 1) throw new UsageError('--replay and --scenario exclude each other. Nothing was run.');
  if (several && alone.length > 0) throw new UsageError(`--${alone[0]} is one run: leave --runs out. Nothing was run.`);
  if (given.consensus && (given.agent ?? given.scenario) !== undefined) {
    throw new UsageError(
      '--consensus runs no agents and no scenario: leave --agent and --scenario out. Nothing was run.',
    );
  }
  if (given.sites && (given.consensus ?? given.agent ?? given.scenario) !== undefined)
    throw new UsageError('--sites has its own agents: leave --consensus, --agent and --scenario out. Nothing was run.');
  if (given.takeOver && !given.sites)
    throw new UsageError('--take-over replaces home or a site: add --sites. Nothing was run.');
  if (given.flows && (given.consensus ?? given.sites ?? given.agent ?? given.scenario) !== undefined) {
    throw new UsageError(
      '--flows has its own agents: leave --consensus, --sites, --agent and --scenario out. Nothing was run.',
    );
  }
  checkOutputs(given);
  const guests = await readGuests(given);
  const { nodes, minutes, faults, seed = Math.floor(Math.random() * 1_000_000_000) } = given;
  const wishes = {
    ...(nodes !== undefined && { nodes }),
    ...(minutes !== undefined && { minutes }),
    ...(faults !== undefined && { faults: readFaults(faults, simulator) }),
    ...(guests && { guests: guests.settings }),
    ...(given.takeOver && { takeOver: true }),
  };
  return {
    seed,
    consensus: given.consensus === true,
    sites: given.sites === true,
    flows: given.flows === true,
    runs: given.runs,
    jobs: given.jobs,
    forMs: given.for === undefined ? Number.POSITIVE_INFINITY : given.for * 1_000,
    wishes,
    modules: guests?.modules ?? {},
    collect: given.collect === true,
    shrink: given.shrink,
    force: given.force === true,
    ...(given.replay !== undefined && { replay: given.replay }),
    ...(given.scenario !== undefined && { scenario: given.scenario }),
    ...(given.report !== undefined && { report: given.report }),
    out: given.out,
    command: commandOf(given),
  };
}

const isFolder = (path: string): boolean => existsSync(path) && statSync(path).isDirectory();

/** Checks before a run, which may take hours, that its files can be written in the end. Throws `UsageError`. */
function checkOutputs({ report, out }: Pick<Given, 'report' | 'out'>): void {
  if (existsSync(out) && !isFolder(out))
    throw new UsageError(`--out names the file ${out}. Nothing was run. Name a folder.`);
  if (report === undefined) return;
  if (isFolder(report)) throw new UsageError(`--report names the folder ${report}. Nothing was run. Name a file.`);
  try {
    mkdirSync(dirname(report), { recursive: true });
  } catch (error) {
    throw new UsageError(`There is no folder for --report: ${(error as Error).message}. Nothing was run.`);
  }
}

function readFaults(text: string, { faultNames }: typeof Simulator): NonNullable<SimOptions['wishes']['faults']> {
  if (text === 'none') return [];
  if (text === 'all') return [...faultNames.values()].flat();
  return text.split(',').flatMap((name) => {
    const kinds = faultNames.get(name.trim());
    if (kinds !== undefined) return kinds;
    const known = [...faultNames.keys()].join(', ');
    const similar = similarName(name.trim(), faultNames.keys());
    throw new UsageError(
      `There is no fault "${name.trim()}". Nothing was run. ${similar === '' ? '' : `${similar} `}Choose from: ${known}, all, none.`,
    );
  });
}

async function readGuests({ agent, tasks, count }: Given) {
  if (agent === undefined && tasks === undefined) return undefined;
  if (agent === undefined)
    throw new UsageError('--tasks needs --agent, the folder of the agents that get the tasks. Nothing was run.');
  if (tasks === undefined) {
    throw new UsageError('--agent needs --tasks, a file with one JSON value per line. Nothing was run.');
  }
  const { type, source } = await readModule(agent, 'iife');
  if (source === undefined) throw new UsageError(`There is no folder ${agent}. Nothing was run.`);
  return { settings: { type, count, tasks: readTasks(tasks) }, modules: { [type]: source } };
}

/** Reads a text file in any encoding and with any line ends that people save. Throws `UsageError`. */
export function readTextFile(file: string): string {
  if (!existsSync(file)) throw new UsageError(`There is no file ${file}. Nothing was run.`);
  if (isFolder(file)) throw new UsageError(`${file} is a folder. Nothing was run. Name a file.`);
  let text: string;
  try {
    text = withLineFeeds(fileText(readFileSync(file)));
  } catch (error) {
    throw new UsageError(`${file} cannot be read: ${(error as Error).message}. Nothing was run.`);
  }
  if (!isGarbled(text)) return text;
  throw new UsageError(`Some characters of ${file} are not valid UTF-8. Nothing was run. Save it as UTF-8.`);
}

function readTasks(file: string): unknown[] {
  const lines = readTextFile(file).split('\n');
  const tasks = lines.flatMap((line, at) => {
    if (line.trim() === '') return [];
    try {
      return [JSON.parse(line) as unknown];
    } catch {
      throw new UsageError(`Line ${at + 1} of ${file} is not JSON. Nothing was run. Give one JSON value a line.`);
    }
  });
  if (tasks.length === 0) throw new UsageError(`${file} holds no task. Nothing was run. Give one JSON value a line.`);
  return tasks.slice(0, tasksMax);
}

/** Returns the command line for these options, without the seed. */
function commandOf({ consensus, sites, takeOver, flows, nodes, minutes, faults, agent, tasks, count }: Given): string {
  const parts = ['npx conclave sim'];
  if (consensus) parts.push('--consensus');
  if (sites) parts.push('--sites');
  if (takeOver) parts.push('--take-over');
  if (flows) parts.push('--flows');
  if (nodes !== undefined) parts.push(`--nodes ${nodes}`);
  if (minutes !== undefined) parts.push(`--minutes ${minutes}`);
  if (faults !== undefined) parts.push(`--faults ${faults}`);
  if (agent !== undefined) parts.push(`--agent ${quoted(agent)} --tasks ${quoted(tasks ?? '')} --count ${count}`);
  return parts.join(' ');
}
