import type { NodeId, Profile } from '../../node/kernel/wire/message.ts';

const hostNumber = (index: number): string => `10.0.${Math.floor(index / 250)}.${(index % 250) + 1}`;
/** Multiaddress of the machine at `index`, counted from 0. */
export const addressOf = (index: number): string => `/ip4/${hostNumber(index)}/tcp/4001`;

/** Inverse of `addressOf`: the index of the machine with this profile. */
export function addressIndexOf({ addresses: [address = ''] }: Profile): number {
  const [, block, place] = /10\.0\.(\d+)\.(\d+)/.exec(address) ?? [];
  return Number(block) * 250 + Number(place) - 1;
}

/** Default profile of a node. */
export function profileOf(id: NodeId, index: number): Profile {
  const admin = `http://${hostNumber(index)}:8000`;
  return { name: id, addresses: [addressOf(index)], site: 'site-1', capabilities: [], admin, agentsMax: 100 };
}
