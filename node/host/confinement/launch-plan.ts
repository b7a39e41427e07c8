import type { Reach } from './reach.ts';

/** What the node tells the launcher. */
export interface LaunchPlan extends Reach {
  /** Version of Landlock's ABI to use; 0: none. */
  abi: number;
  /** Undefined in a namespace in which the node has no pid. */
  nodePid: number | undefined;
  /** File descriptors beyond the standard three that the program inherits. */
  inherited: number[];
  /** The absolute path of the program, and its arguments. */
  command: string[];
  variables: Record<string, string>;
}

/** Linux takes at most 128 kB in one variable. */
const partLength = 100_000;
const nameOf = (part: number): string => `CONCLAVE_LAUNCH_${part}`;

/**
 * Encodes the plan as the launcher's whole environment. Arguments would show the secrets among `variables` to every
 * user, and `variables` themselves, such as `NODE_OPTIONS` and `LD_PRELOAD`, would run code before the confinement.
 */
export function planAsVariables(plan: LaunchPlan): Record<string, string> {
  const text = Buffer.from(JSON.stringify(plan)).toString('base64');
  const parts = Array.from({ length: Math.ceil(text.length / partLength) }, (_, part) => [
    nameOf(part),
    text.slice(part * partLength, (part + 1) * partLength),
  ]);
  return Object.fromEntries(parts);
}

export function planIn(variables: Readonly<Record<string, string | undefined>>): LaunchPlan {
  let text = '';
  for (let part = 0; nameOf(part) in variables; part++) text += variables[nameOf(part)];
  return JSON.parse(Buffer.from(text, 'base64').toString());
}
