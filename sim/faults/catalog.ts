import { agentFaults } from './agents.ts';
import { aimedFaults } from './aimed.ts';
import { copyFaults, diskFaults } from './disks.ts';
import type { Fault, FaultGroup, Variant } from './fault.ts';
import { clockFaults, machineFaults } from './machines.ts';
import { networkFaults } from './network.ts';
import { operatorFaults } from './operators.ts';
import { replicaFaults } from './replicas.ts';
import { rowFaults } from './rows.ts';

const all = {
  ...networkFaults,
  ...machineFaults,
  ...diskFaults,
  ...replicaFaults,
  ...clockFaults,
  ...agentFaults,
  ...operatorFaults,
  ...copyFaults,
  ...aimedFaults,
  ...rowFaults,
};

/** Kinds of faults that strike at certain moments. */
export type FaultKind = keyof typeof all;

export const faults: Readonly<Record<FaultKind, Fault>> = all;
export const faultKinds = Object.keys(all) as FaultKind[];

/** Kinds of faults that last for the whole run, at a rate drawn for that run. */
export const ambientKinds = {
  loss: { group: 'network', what: 'frames are lost on an open connection' },
  delay: { group: 'network', what: 'frames take up to 20 times as long' },
  duplicate: { group: 'network', what: 'frames come a second time, late' },
  reorder: { group: 'network', what: 'frames are overtaken by those behind them' },
  drift: { group: 'clock', what: 'every clock has a rate of its own' },
} as const satisfies Record<string, { group: FaultGroup; what: string }>;

export type AmbientKind = keyof typeof ambientKinds;

/** All names that `--faults` accepts, each with its kinds of faults. */
export const faultNames: ReadonlyMap<string, readonly (FaultKind | AmbientKind)[]> = namesOf();

function namesOf(): Map<string, (FaultKind | AmbientKind)[]> {
  const kinds = [...Object.entries(all), ...Object.entries(ambientKinds)] as [FaultKind | AmbientKind, Fault][];
  const names = new Map<string, (FaultKind | AmbientKind)[]>();
  for (const [kind, { group }] of kinds) names.set(group, [...(names.get(group) ?? []), kind]);
  // A kind with the same name as its group means the whole group.
  for (const [kind] of kinds) if (!names.has(kind)) names.set(kind, [kind]);
  return names;
}

/** One fault at one moment. The nodes that it affects are drawn from its own random generator. */
export interface Strike {
  /** Time since the faults began, ms. */
  atMs: number;
  kind: FaultKind;
  lastsMs: number;
  /** Seed of the strike's random generator. */
  draw: number;
  variant?: Variant;
}
