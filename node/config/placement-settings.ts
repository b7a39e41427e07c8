import { readFileSync } from 'node:fs';
import { cpus, hostname } from 'node:os';
import type { Profile } from '../kernel/wire/message.ts';
import { ownResources } from './control-groups.ts';
import { perCore } from './forms.ts';
import { readSection, type Variables } from './setting.ts';
import { placementSettings } from './settings.ts';

const bytesPerMb = 1e6;
/** Largest number of resources that a node announces to the others. */
const resourcesMax = 32;

/** Returns a name that all containers of a machine share: the id that their common kernel gave to this boot. */
function machineName(): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').slice(0, 8);
  } catch {
    return hostname();
  }
}

/** Returns the resources that this process may use on its machine or in its container. */
function ownCapacity(): Map<string, number> {
  const { cores, memoryBytes } = ownResources();
  return new Map([
    ['cpu', Math.floor(cores * perCore)],
    ['memory', Math.floor(memoryBytes / bytesPerMb)],
  ]);
}

/** Reads where a node is, and what it offers to agents. Throws `EnvironmentError`. */
export function readPlacement(variables: Variables) {
  const values = readSection(placementSettings, variables);
  const { site, machine, capabilities, agentsMax, labels, taints, dedicated, strategiesDirectory } = values;
  const capacity = new Map([...ownCapacity(), ...values.resources]);
  if (capacity.size > resourcesMax)
    throw placementSettings.resources.invalid(`has too many resources, at most ${resourcesMax} are taken`);
  const offer: NonNullable<Profile['offer']> = {
    labels,
    taints,
    dedicated,
    capacity: [...capacity].map(([name, amount]) => ({ name, amount })),
  };
  return {
    site,
    machine: machine ?? machineName(),
    /** Number of processors of the machine; undefined if a user has named it, since the name may be that of a whole rack. */
    machineCores: machine === undefined ? cpus().length || undefined : undefined,
    capabilities: [...new Set(capabilities)],
    agentsMax,
    offer,
    strategiesDirectory,
  };
}
