import type { Amounts } from '../../../strategies/candidate.ts';
import type { NodeProfile } from '../../../strategies/planner/slot.ts';
import {
  type PlacementTarget,
  type PlacementTargets,
  protocolCapability,
} from '../../agents/model/placement-target.ts';
import type { ConclaveError } from '../../kernel/model/errors.ts';
import { belongsTo } from '../../kernel/model/requester.ts';
import type { Slice } from '../../kernel/registry.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { registrantErrors } from './codes.ts';
import type { AllowedNetworks, Registrant, RegistrantState, Registration } from './registrant.ts';
import { type RegistrantCommand, registrantLimits, sizeCapabilities } from './registrant.ts';

interface StoredRegistrants {
  records: Registrant[];
  networks: [NodeId, AllowedNetworks][];
}

/** The `agentsMax` of a registrant that declares none. */
const agentsMaxDefault = 1_000;
/** Prefix of the capabilities by which a registrant names the only agent types that it serves. */
const typePrefix = 'type:';

/** Converts the resources of a registration to the units of nodes: thousandths of a core, and MB. */
function capacityOf(resources: Registrant['resources']): Amounts {
  const { agents: _, cpu_count: cores, memory_limit: bytes, ...others } = resources;
  const all = { ...others, ...(cores && { cpu: cores * 1_000 }), ...(bytes && { memory: bytes / 1e6 }) };
  const whole = Object.entries(all).map(([name, amount]) => [name, Math.floor(amount)] as const);
  return Object.fromEntries(whole.filter(([, amount]) => amount > 0));
}

/** A registrant as the strategies see it, from the log alone. The texts in its metadata are its labels and its site. */
function profileOf(registrant: Registrant): NodeProfile {
  const { id, name, protocol, capabilities, resources, metadata } = registrant;
  const texts = Object.entries(metadata).filter((entry): entry is [string, string] => typeof entry[1] === 'string');
  const labels = Object.fromEntries(texts);
  const size = protocol === 'earlier' ? sizeCapabilities('=', resources['cpu_count'], resources['memory_limit']) : [];
  return {
    node: id,
    name,
    site: labels['site'] ?? '',
    capabilities: [...capabilities, protocolCapability(protocol), ...size],
    dedicated: capabilities.filter((each) => each.startsWith(typePrefix)).map((each) => each.slice(typePrefix.length)),
    labels,
    capacity: capacityOf(resources),
    agentsMax: Math.floor(resources['agents'] ?? agentsMaxDefault),
    draining: false,
    cpu: 0,
  };
}

/** The registrants by id, oldest first, and the nodes that may call them. */
export class RegistrantTable extends Map<string, Registrant> implements Slice, PlacementTargets {
  readonly networks = new Map<NodeId, AllowedNetworks>();

  /** The registrant with this id, or else those with this name; inactive ones only if there are no others. */
  named(wanted: string): Registrant[] {
    const byId = this.get(wanted);
    if (byId !== undefined) return [byId];
    const all = [...this.values()].filter(({ name }) => name === wanted);
    const leased = all.filter(({ state }) => state !== 'inactive');
    return leased.length > 0 ? leased : all;
  }

  find(registrant: string): Registrant | ConclaveError {
    const [first, ...others] = this.named(registrant);
    if (first === undefined) return registrantErrors.registrantUnknown({ registrant });
    const ids = [first, ...others].map(({ id }) => id);
    return others.length === 0 ? first : registrantErrors.registrantAmbiguous({ registrant, ids });
  }

  profileOf(registrant: Registrant): NodeProfile {
    return profileOf(registrant);
  }

  mayReplace(proposed: { kind: string }, { id, url }: PlacementTarget): boolean {
    const command = proposed as RegistrantCommand;
    if (command.kind === 'registrantAdd') return command.registration.url === url;
    // A full table forgets an inactive registrant at the next registration.
    if (command.kind === 'registrantRemove' || command.kind === 'registrantExpire') return command.registrant === id;
    // A registration that is confirmed takes the place of a program that was found at its address.
    if (command.kind !== 'registrantReach' || command.registrant === id) return false;
    return this.get(command.registrant)?.url === url;
  }

  countByState(): Record<RegistrantState, number> {
    const counts = { registering: 0, active: 0, inactive: 0 };
    for (const { state } of this.values()) counts[state] += 1;
    return counts;
  }

  at(url: string): Registrant[] {
    return [...this.values()].filter((registrant) => registrant.url === url);
  }

  /** The record that a registration repeats. A program that registers is never the same as what a node has found. */
  sameAs({ name, url, source }: Registration): Registrant | undefined {
    const isFound = source !== 'registered';
    return this.at(url).find((known) => known.name === name && (known.source !== 'registered') === isFound);
  }

  /**
   * The other registrant to which the address belongs. Only an active one holds its address, so that a false claim blocks
   * nobody, and a program's own registration goes before what a node has found. The earlier system's clients register
   * one address under several names, so one owner may do that with their protocol.
   */
  addressOwner(claim: Registration & { owner: string }): Registrant | undefined {
    const same = this.sameAs(claim);
    const isShared = ({ protocol, owner }: Registrant): boolean =>
      claim.source === 'registered' &&
      claim.protocol === 'earlier' &&
      protocol === 'earlier' &&
      belongsTo(owner, claim.owner);
    return this.at(claim.url).find((other) => {
      if (other === same || other.state !== 'active') return false;
      return other.source === 'registered' ? !isShared(other) : claim.source !== 'registered';
    });
  }

  /** The record that answers a registration: its own, or for a program that a node found, the one that has its address. */
  recordFor(claim: Registration & { owner: string }): Registrant | undefined {
    return (claim.source === 'registered' ? undefined : this.addressOwner(claim)) ?? this.sameAs(claim);
  }

  /** Undefined while the table is empty. */
  encode(): StoredRegistrants | undefined {
    if (this.size + this.networks.size === 0) return undefined;
    return { records: [...this.values()], networks: [...this.networks] };
  }

  load(stored: StoredRegistrants | undefined): void {
    this.clear();
    this.networks.clear();
    for (const record of stored?.records ?? []) this.set(record.id, record);
    for (const [node, allowed] of stored?.networks ?? []) this.networks.set(node, allowed);
  }
}

export const registrantsOf = ({ slices }: ClusterState): RegistrantTable => slices['registrants'] as RegistrantTable;

/** The number of nodes that the `via` of a registrant lists at most. */
export const viaMaxOf = ({ quotas }: ClusterState): number => quotas.viaMax ?? registrantLimits.viaMax;
