import type { TypeRuntime } from '../../../agents/model/agent-type.ts';

export const runtimes = ['worker', 'process', 'container', 'remote'] as const;
export type Runtime = (typeof runtimes)[number];

/** What the owner of a site allows its home. A change applies to later intents and calls; it stops no agent. */
export interface Allowance {
  /** Whether home may run code of its own. */
  code: boolean;
  /** Types of the site, deployed or built in, that home may run with the site's code. */
  types: string[];
  runtimes: Runtime[];
  /** Number of home's agents. */
  agentsMax: number;
  /** What home's agents may reserve together; nothing of a resource that is not listed. */
  resources: Record<string, number>;
  tasks: boolean;
  stateReads: boolean;
  movesIn: boolean;
  movesOut: boolean;
}

/** Threads and processes are no sandbox, so no code of home runs before the owner says so. `trading` is built in. */
export const allowanceDefault: Allowance = {
  code: false,
  types: ['trading'],
  runtimes: ['worker'],
  agentsMax: 16,
  resources: { cpu: 2_000, memory: 2_048 },
  tasks: true,
  stateReads: true,
  movesIn: false,
  movesOut: false,
};

export const allowanceFields = Object.keys(allowanceDefault) as (keyof Allowance)[];

/** An allowance with some fields replaced. Other fields of `changes` are left out. */
export const changedAllowance = (allow: Allowance, changes: Partial<Allowance>): Allowance =>
  Object.fromEntries(allowanceFields.map((field) => [field, changes[field] ?? allow[field]])) as unknown as Allowance;

export function runtimeKind({ interpreter, container, remote }: TypeRuntime): Runtime {
  if (remote) return 'remote';
  if (container !== undefined) return 'container';
  return interpreter === undefined ? 'worker' : 'process';
}
