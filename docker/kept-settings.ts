import { programVariables } from './agent-programs.ts';
import { FleetError } from './fleet.ts';
import { given, settingNames } from './node-settings.ts';
import type { AgentPrograms } from './upgrade/node-setup.ts';

/** An existing node that `up` does not replace, with the settings that it was created with. */
export interface KeptNode {
  name: string;
  variables: Readonly<Record<string, string | undefined>>;
  /** Options and variables that the node lacks, and that its variables do not show. */
  lacking?: readonly string[];
}

interface Given {
  programs: AgentPrograms;
  /** The variables that `up` passes on. Default: those that it passes on to containers and processes alike. */
  settings?: Readonly<Record<string, string>>;
}

export interface KeptSettings extends Given {
  cluster: string;
  /** Existing nodes that keep their settings. */
  kept: readonly KeptNode[];
  /** Number of nodes that this call starts with the current settings. */
  taking: number;
}

const optionOf: Readonly<Record<string, string>> = {
  CONCLAVE_EARLIER_API: '--earlier-api',
  CONCLAVE_ADMIN_HOST: '--expose',
  CONCLAVE_SITE_ADDRESS: '--site-address',
  CONCLAVE_INTERPRETERS: '--interpreters',
  CONCLAVE_CONTAINER_IMAGES: '--containers',
  CONCLAVE_DISCOVERY_NETWORKS: '--discover',
  CONCLAVE_REGISTRANT_NETWORKS: '--registrant-networks',
};

/** Largest number of nodes that a message names. */
const toldMax = 5;

/** Advice on how running nodes get other settings. */
export const rollingAdvice =
  'With "--rolling", the same command restarts one node after the other with the new settings';

/** Sorts a comma-separated list, because its order does not matter. A switch that is off equals one that is not set. */
const sorted = (value = ''): string => value.replace(/^off$/, '').split(',').sort().join();

/** Names the given options and variables that a node does not have. */
export function differingOf(
  { variables, lacking = [] }: KeptNode,
  { programs, settings = given(settingNames) }: Given,
): string[] {
  const options = programVariables(programs);
  const differs = ([name, value]: [string, string]): boolean => sorted(variables[name]) !== sorted(value);
  const optionWords = Object.entries(options)
    .filter(differs)
    .flatMap(([name, value]) => optionOf[name]?.replace('--', value === 'off' ? '--no-' : '--') ?? []);
  const names = Object.entries(settings)
    .filter((one) => !(one[0] in optionOf && one[0] in options) && differs(one))
    .map(([name]) => name);
  return [...new Set([...lacking, ...optionWords, ...names])];
}

/**
 * Says which of the settings that `up` got now differ from those of existing nodes, which keep theirs while they run;
 * empty when none differ. Throws `FleetError` when an option would change no node at all.
 */
export function describeKept({ cluster, kept, taking, ...told }: KeptSettings): string {
  const nodes = kept.filter((node) => differingOf(node, told).length > 0);
  if (nodes.length === 0) return '';
  const more = nodes.length > toldMax ? ` and ${nodes.length - toldMax} more` : '';
  const names = `${nodes
    .slice(0, toldMax)
    .map(({ name }) => name)
    .join(', ')}${more}`;
  const differing = [...new Set(nodes.flatMap((node) => differingOf(node, told)))];
  const refused = differing.filter((word) => word.startsWith('--'));
  if (taking === 0 && refused.length > 0) {
    throw new FleetError(
      `Cluster "${cluster}" runs, and ${names} ${nodes.length === 1 ? 'keeps the settings that it was' : 'keep the settings that they were'} created with, so ` +
        `"${refused.join('" and "')}" would change nothing. Nothing was changed. ${rollingAdvice}.`,
    );
  }
  return `; ${names} ${nodes.length === 1 ? 'keeps its' : 'keep their'} own ${differing.join(', ')}. ${rollingAdvice}`;
}

/** Mentions existing nodes whose build is not `own`, that of this command: `up` does not change their program. */
export function describeOtherBuilds(builds: readonly (string | undefined)[], own: string, cluster: string): string {
  const count = builds.filter((build) => build !== own).length;
  if (count === 0) return '';
  return `; ${count} of them with another build than ${own}: "conclave upgrade-nodes --name ${cluster}" changes that`;
}
