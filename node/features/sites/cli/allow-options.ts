import { type Command, InvalidArgumentError } from 'commander';
import { whole } from '../../../cli/options/values.ts';
import type { AllowBody } from '../http/site-json.ts';
import type { Runtime } from '../model/allowance.ts';

export interface AllowOptions {
  code?: boolean;
  types?: string[];
  runtimes?: Runtime[];
  agents?: number;
  resources?: Record<string, number>;
  tasks?: boolean;
  stateReads?: boolean;
  movesIn?: boolean;
  movesOut?: boolean;
}

const runtimes: readonly string[] = ['worker', 'process', 'container', 'remote'] satisfies Runtime[];

function yesOrNo(text: string): boolean {
  if (text === 'yes' || text === 'no') return text === 'yes';
  throw new InvalidArgumentError('Give yes or no.');
}

const names = (text: string): string[] => (text === 'none' ? [] : text.split(',').map((name) => name.trim()));

function runtimesIn(text: string): string[] {
  if (names(text).every((name) => runtimes.includes(name))) return names(text);
  throw new InvalidArgumentError(`Give some of ${runtimes.join(',')}, or none.`);
}

function amountIn(pair: string): [string, number] {
  const [name = '', amount = ''] = pair.split(/=(.*)/s);
  if (name !== '' && Number.isFinite(Number(amount)) && Number(amount) > 0) return [name, Number(amount)];
  throw new InvalidArgumentError('Give amounts above 0, as in cpu=2,memory=2048, or none.');
}

/** Adds the options for what the owner of a site allows its home. */
export const withAllowOptions = (command: Command): Command =>
  command
    .option('--code <yes|no>', 'whether home may run code of its own here', yesOrNo)
    .option('--types <name,...>', 'types of this site that home may run, or none', names)
    .option('--runtimes <name,...>', `of ${runtimes.join(', ')}`, runtimesIn)
    .option('--agents <n>', "largest number of home's agents", whole(0, 1_000))
    .option('--resources <list>', 'what they may reserve together: cpu=2,memory=2048', (text) =>
      Object.fromEntries(names(text).map(amountIn)),
    )
    .option('--tasks <yes|no>', 'whether home may give them tasks', yesOrNo)
    .option('--state-reads <yes|no>', 'whether home may read their states', yesOrNo)
    .option('--moves-in <yes|no>', 'whether agents may move here from home', yesOrNo)
    .option('--moves-out <yes|no>', 'whether they may move from here to home', yesOrNo);

/** The fields for the options that were given. */
export function allowBodyOf(options: AllowOptions): AllowBody {
  const { code, types, runtimes: kinds, agents, resources, tasks, stateReads, movesIn, movesOut } = options;
  const all = { code, types, runtimes: kinds, agents_max: agents, resources, tasks };
  const fields = Object.entries({ ...all, state_reads: stateReads, moves_in: movesIn, moves_out: movesOut });
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined));
}
