import { type Command, InvalidArgumentError, Option } from 'commander';
import type { Isolation, Partition } from '../../agents/model/agent-spec.ts';
import type { ConstraintsBody } from '../../agents/operations/answers.ts';
import type { Client } from '../client/client.ts';
import { UsageError } from '../output/command-error.ts';
import { type Module, readModule } from '../packaging/bundle.ts';
import { uploadLargeCode } from '../packaging/large-code.ts';
import { duration, whole } from './values.ts';

export interface ConstraintOptions {
  resource?: string[];
  port?: string[];
  tolerate?: string[];
  with?: string[];
  without?: string[];
  near?: string[];
  far?: string[];
  spread?: string | true;
  perNode?: number;
}

const kinds = ['type', 'agent', 'node', 'site', 'label'] as const;
/** Weight of a preference: half of the largest weight. */
const preferredWeight = 50;
const requiredWeight = 100;

/** Adds the options for what agents need of their nodes. */
export const withConstraintOptions = (command: Command): Command =>
  command
    .option(
      '--resource <name=amount...>',
      'resources that each agent needs: cpu=0.5 (cores), memory=200 (MB), licence=1',
    )
    .option('--port <number...>', 'ports of the node that the agent needs for itself')
    .option('--with <what...>', 'required: label:disk=ssd, site:eu, node:node-3, type:cache or agent:cache-1')
    .option('--without <what...>', 'forbidden, in the same form as --with')
    .option('--near <what...>', 'preferred, by the strategy affinity_based')
    .option('--far <what...>', 'avoided, by the strategy affinity_based')
    .option('--tolerate <taint...>', 'taints of nodes that the agent tolerates')
    .option('--spread [most]', 'spread the type over the sites; the number is the largest difference between two sites')
    .option('--per-node <n>', 'largest number of agents of the type on a node', whole(1, 50_000));

const wrong = (option: string, text: string, example: string): UsageError =>
  new UsageError(
    `${option} "${text}" is not understood. Nothing was changed. Write, for example: ${option} ${example}`,
  );

function affinities(option: string, texts: readonly string[] = [], weight: number, required: boolean) {
  return texts.map((text) => {
    const [named = '', to = ''] = text.split(/:(.*)/s);
    const kind = kinds.find((each) => each === named);
    if (kind === undefined || to === '') throw wrong(option, text, 'label:disk=ssd');
    return { kind, to, weight, required };
  });
}

function numberIn(option: string, text: string, example: string): number {
  const value = Number(text);
  if (text === '' || !Number.isFinite(value) || value <= 0) throw wrong(option, text, example);
  return value;
}

/** Converts the options to constraints of the API; undefined when none is given. Throws `UsageError`. */
export function constraintsOf(options: ConstraintOptions): ConstraintsBody | undefined {
  const { resource, port, tolerate, spread, perNode } = options;
  const all = [
    ...affinities('--with', options.with, requiredWeight, true),
    ...affinities('--without', options.without, -requiredWeight, true),
    ...affinities('--near', options.near, preferredWeight, false),
    ...affinities('--far', options.far, -preferredWeight, false),
  ];
  const resources = resource?.map((text): [string, number] => {
    const [name = '', amount = ''] = text.split(/=(.*)/s);
    return [name, numberIn('--resource', amount === '' ? text : amount, 'memory=200')];
  });
  const skewMax = typeof spread === 'string' ? numberIn('--spread', spread, '1') : undefined;
  const constraints: ConstraintsBody = {
    ...(resources !== undefined && { resources: Object.fromEntries(resources) }),
    ...(port !== undefined && { ports: port.map((text) => numberIn('--port', text, '9000')) }),
    ...(tolerate !== undefined && { tolerations: tolerate }),
    ...(all.length > 0 && { affinities: all }),
    ...(spread !== undefined && { spread: skewMax === undefined ? {} : { skew_max: skewMax } }),
    ...(perNode !== undefined && { per_node_max: perNode }),
  };
  return Object.keys(constraints).length > 0 ? constraints : undefined;
}

/** The values that the API accepts. */
const isolations: Isolation[] = ['agent', 'type'];
const partitions: Partition[] = ['fenced', 'autonomous'];

export interface DeployOptions extends ConstraintOptions {
  count: number;
  strategy: string;
  capability?: string[];
  holders: number;
  topic?: string[];
  as?: string;
  isolation?: Isolation;
  keepIds?: number;
  partition?: Partition;
  together?: boolean;
  priority?: number;
  preempt?: true;
  remote?: true;
  prefer?: string;
  config?: unknown;
}

/** Adds the argument and the options of a deployment, for commands that deploy agents or plan to. */
export const withDeployOptions = (command: Command): Command =>
  withConstraintOptions(command)
    .argument(
      '<folder-or-type>',
      'a folder with an agent.ts, .js, .mjs, .py or .json, or a type that was deployed before',
    )
    .option('--count <n>', 'number of agents; flows get 3, or keep theirs', whole(1, 1_000), 1)
    .option('--strategy <name>', 'placement strategy, or several as name=weight,…', 'least_loaded')
    .option('--capability <name...>', 'capabilities that the node must have, also with a version: gpu>=2')
    .option('--topic <name...>', 'topics whose messages the agents receive')
    .option('--holders <n>', 'number of nodes that keep the state', whole(1, 5), 3)
    .option('--as <name>', 'name of the agent, or prefix for several (default: the type, as in counter-1)')
    .addOption(
      new Option('--isolation <what>', 'what gets a thread of its own: each agent, or only each type').choices(
        isolations,
      ),
    )
    .addOption(
      new Option(
        '--partition <policy>',
        'without a majority, the agent waits (fenced) or continues as a branch (autonomous) (default: fenced)',
      ).choices(partitions),
    )
    .option(
      '--keep-ids <duration>',
      'how long agents of the type know a task id that a caller chose (default: 24h)',
      duration(3_650, 3_600),
    )
    .option('--priority <n>', '0 to 9; agents with a higher one are placed first (default: 5)', whole(0, 9))
    .option('--preempt', 'preempt agents of lower priority if no node has room')
    .option('--together', 'place all agents or none: they wait until there is room for all');

function json(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new InvalidArgumentError(`It is not JSON: ${(error as Error).message}.`);
  }
}

/** Adds the options for agents of the runtime `remote`. */
export const withRemoteOptions = (command: Command): Command =>
  command
    .option('--remote', 'run the agents in registered containers, which have the code of the type')
    .addOption(
      new Option('--prefer <container>', 'with --remote: the container that gets them if it can').implies({
        remote: true,
      }),
    )
    .addOption(
      new Option('--config <json>', 'with --remote: what the agents get at each start')
        .argParser(json)
        .implies({ remote: true }),
    );

/**
 * Converts the argument and the options to a deployment of the API. With `client`, large code is uploaded. Throws
 * `UsageError`.
 */
export async function deploymentOf(argument: string, options: DeployOptions, client?: Client) {
  const module: Module = options.remote ? { type: argument, source: undefined } : await readModule(argument);
  const { type, source, interpreter, container } = module;
  const { count, strategy, capability, holders, topic, as, isolation, partition } = options;
  const constraints = constraintsOf(options);
  if (client !== undefined) await uploadLargeCode(client, module);
  return {
    agent_type: type,
    deployment_strategy: strategy,
    count,
    holders,
    ...(topic !== undefined && { topics: topic }),
    ...(source !== undefined && { source }),
    ...(interpreter !== undefined && { runtime: 'process', interpreter }),
    ...(container !== undefined && { runtime: 'container', container }),
    ...(options.remote && { runtime: 'remote', preferred_container: options.prefer, config: options.config }),
    ...(isolation !== undefined && { isolation }),
    ...(options.keepIds !== undefined && { ids_kept_ms: options.keepIds }),
    ...(partition !== undefined && { partition }),
    ...(options.priority !== undefined && { priority: options.priority }),
    ...(options.preempt && { preempt: true }),
    ...(options.together && { together: true }),
    ...(as !== undefined && { name: as }),
    ...(capability !== undefined && { capabilities: capability }),
    ...(constraints !== undefined && { constraints }),
  };
}
