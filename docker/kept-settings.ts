import { type AgentPrograms, programVariables } from './agent-programs.ts';
import { FleetError } from './fleet.ts';
import { given, settingNames } from './node-settings.ts';

/** An existing node that `up` does not replace, with the settings that it was created with. */
export interface KeptNode {
  name: string;
  variables: Readonly<Record<string, string | undefined>>;
  /** Whether the node's image is built on the one that `--base` names; undefined without that option. */
  hasBase?: boolean | undefined;
}

export interface KeptSettings {
  cluster: string;
  programs: AgentPrograms;
  /** Existing nodes that keep their settings. */
  kept: readonly KeptNode[];
  /** Number of nodes that this call starts with the current settings. */
  taking: number;
  /** Advice on how existing nodes get other settings. */
  remedy: string;
}

const optionOf: Readonly<Record<string, string>> = {
  CONCLAVE_EARLIER_API: '--earlier-api',
  CONCLAVE_ADMIN_HOST: '--expose',
  CONCLAVE_INTERPRETERS: '--interpreters',
  CONCLAVE_CONTAINER_IMAGES: '--containers',
  CONCLAVE_DISCOVERY_NETWORKS: '--discover',
  CONCLAVE_REGISTRANT_NETWORKS: '--registrant-networks',
};

/** Largest number of nodes that a message names. */
const toldMax = 5;

/** Sorts a comma-separated list, because its order does not matter. A switch that is off equals one that is not set. */
const sorted = (value = ''): string => value.replace(/^off$/, '').split(',').sort().join();

/**
 * Says which of the settings that `up` got now differ from those of existing nodes, which keep theirs while they run;
 * empty when none differ. Throws `FleetError` when an option would change no node at all.
 */
export function describeKept({ cluster, programs, kept, taking, remedy }: KeptSettings): string {
  const options = Object.entries(programVariables(programs)).filter(([name]) => name in optionOf);
  const told = [...options, ...Object.entries(given(settingNames))];
  const isKeptBy = ({ variables }: KeptNode, [name, value]: [string, string]): boolean =>
    sorted(variables[name]) !== sorted(value);
  const wordOf = ([name, value]: [string, string]): string =>
    optionOf[name]?.replace('--', value === 'off' ? '--no-' : '--') ?? name;
  const nodes = kept.filter((node) => node.hasBase === false || told.some((one) => isKeptBy(node, one)));
  if (nodes.length === 0) return '';
  const more = nodes.length > toldMax ? ` and ${nodes.length - toldMax} more` : '';
  const names = `${nodes
    .slice(0, toldMax)
    .map(({ name }) => name)
    .join(', ')}${more}`;
  const differing = [...new Set(told.filter((one) => nodes.some((node) => isKeptBy(node, one))).map(wordOf))];
  if (nodes.some(({ hasBase }) => hasBase === false)) differing.unshift('--base');
  const refused = differing.filter((word) => word.startsWith('--'));
  if (taking === 0 && refused.length > 0) {
    throw new FleetError(
      `Cluster "${cluster}" runs, and ${names} ${nodes.length === 1 ? 'keeps the settings that it was' : 'keep the settings that they were'} created with, so ` +
        `"${refused.join('" and "')}" would change nothing. Nothing was changed. ${remedy}`,
    );
  }
  return `; ${names} ${nodes.length === 1 ? 'keeps its' : 'keep their'} own ${differing.join(', ')}`;
}
