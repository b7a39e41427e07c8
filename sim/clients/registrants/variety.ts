import { type Registration, registrantProtocols } from '../../../node/core/model/registrants/registrant.ts';
import type { RemoteSpec } from '../../../node/core/model/registrants/remote-spec.ts';
import type { Random } from '../../engine/random.ts';

/** What a program registers beside its name and address. */
export type Offer = Pick<Registration, 'protocol' | 'capabilities' | 'resources'>;

/** A further program that claims the address of the last one while faults strike. */
export interface Rival {
  protocol: Registration['protocol'];
  /** Whether it registers with the token of the last program. */
  hasSameOwner: boolean;
}

/** The offer of a program for which the plan has none. */
export const plainOffer: Offer = { protocol: 'conclave', capabilities: [], resources: {} };

/** Draws an offer for each program, and perhaps a rival. The first program can take all remote counters. */
export function drawOffers(random: Random, programs: number): { offers: Offer[]; rival?: Rival } {
  const first = random.pick(registrantProtocols);
  const offers = Array.from({ length: programs }, (_, i): Offer => {
    const protocol = i === 0 ? first : random.pick([first, ...registrantProtocols]);
    const capabilities = random.pick([
      ['gpu'],
      ['gpu'],
      ['gpu', 'type:remote'],
      ...(i === 0 ? [] : [[], ['type:other']]),
    ]);
    // An agent keeps its protocol, so it could wait forever for a full program of another protocol than the first.
    const isSmall = i > 0 && protocol === first && random.chance(0.6);
    const small = random.pick([{ cpu_count: 4, agents: 1 }, { cpu_count: 0.5 }, { cpu_count: 1 }, {}]);
    return { protocol, capabilities, resources: isSmall ? small : { cpu_count: 4, agents: 4 } };
  });
  const rival = {
    protocol: random.pick(['earlier', ...registrantProtocols] as const),
    hasSameOwner: random.chance(0.7),
  };
  return { offers, ...(random.chance(0.5) && { rival }) };
}

/** Draws what the remote counters ask for. The preferred program need not be able to take them. */
export const drawRemoteSpec = (random: Random, offers: readonly Offer[]): RemoteSpec => ({
  capabilities: random.pick([[], ['gpu']]),
  ...(random.chance(0.5) && { constraints: { resources: { cpu: 500 } } }),
  ...(random.chance(0.7) && { preferredContainer: `program-${1 + random.below(offers.length)}` }),
  ...(random.chance(0.3) && { protocol: offers[0]?.protocol }),
  ...(random.chance(0.5) && { config: `{"start":${random.below(100)}}` }),
});
