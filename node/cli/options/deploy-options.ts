import { type Command, InvalidArgumentError, Option } from 'commander';
import type { Isolation, Partition } from '../../agents/model/agent-spec.ts';
import type { Client } from '../client/client.ts';
import { type Module, readModule } from '../packaging/bundle.ts';
import { uploadLargeCode } from '../packaging/large-code.ts';
import { type ConstraintOptions, constraintsOf, withConstraintOptions } from './constraint-options.ts';
import { whole } from './whole-number.ts';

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
    ...(partition !== undefined && { partition }),
    ...(options.priority !== undefined && { priority: options.priority }),
    ...(options.preempt && { preempt: true }),
    ...(options.together && { together: true }),
    ...(as !== undefined && { name: as }),
    ...(capability !== undefined && { capabilities: capability }),
    ...(constraints !== undefined && { constraints }),
  };
}
