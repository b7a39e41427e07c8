import type { Command } from 'commander';
import type { ConstraintsBody } from '../../http/json/constraints-json.ts';
import { UsageError } from '../output/command-error.ts';
import { whole } from './whole-number.ts';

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
