import { belongsTo } from '../../kernel/model/requester.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { AllowedNetworks, Registrant, RegistrantState, Registration } from './registrant.ts';

export interface StoredRegistrants {
  records: Registrant[];
  networks: [NodeId, AllowedNetworks][];
}

/** The registrants by id, oldest first, and the nodes that may call them. */
export class RegistrantTable extends Map<string, Registrant> {
  readonly networks = new Map<NodeId, AllowedNetworks>();

  /** The registrant with this id, or else those with this name; inactive ones only if there are no others. */
  named(wanted: string): Registrant[] {
    const byId = this.get(wanted);
    if (byId !== undefined) return [byId];
    const all = [...this.values()].filter(({ name }) => name === wanted);
    const leased = all.filter(({ state }) => state !== 'inactive');
    return leased.length > 0 ? leased : all;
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
  holderAgainst(claim: Registration & { owner: string }): Registrant | undefined {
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
  standingFor(claim: Registration & { owner: string }): Registrant | undefined {
    return (claim.source === 'registered' ? undefined : this.holderAgainst(claim)) ?? this.sameAs(claim);
  }

  /** Undefined while the cluster has nothing to do with registrants. */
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
