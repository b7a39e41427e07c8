import type { RemoteSpec } from '../../../node/agents/model/remote-spec.ts';
import { type Registration, registrantProtocols } from '../../../node/features/registrants/registrant.ts';
import type { Affinity } from '../../../strategies/need.ts';
import type { Random } from '../../engine/random.ts';

/** What a program registers beside its name and address. */
export type Offer = Pick<Registration, 'protocol' | 'capabilities' | 'resources'> &
  Partial<Pick<Registration, 'metadata'>>;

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
  const details = random.fork('memory and metadata');
  const detailed = details.chance(0.4) ? offers.map((offer, i) => withDetails(details, offer, i, first)) : offers;
  return { offers: detailed, ...(random.chance(0.5) && { rival }) };
}

/** The memory that a remote counter asks for, MB. */
const memory = 100;

/** Adds `memory_limit` and `metadata`. The first program has just enough memory for the most counters, which are four. */
function withDetails(random: Random, offer: Offer, i: number, first: Offer['protocol']): Offer {
  const enough = 4 * memory * 1e6;
  // Only a program of the first protocol may be small, as above. One byte is lacking for one agent, or for two.
  const small = offer.protocol === first ? [memory * 1e6 - 1, memory * 1e6, 2 * memory * 1e6 - 1] : [];
  const bytes = i === 0 ? enough : random.pick([enough, undefined, ...small]);
  // Only string values become labels.
  const tier = i === 0 ? '1' : random.pick(['1', '1', '2', 1]);
  const site = i === 0 ? 'east' : random.pick(['east', 'west']);
  const resources = { ...offer.resources, ...(bytes && { memory_limit: bytes }) };
  return { ...offer, resources, metadata: { site, tier, build: { number: i } } };
}

/** The first program meets each of these. */
const affinities: readonly Affinity[] = [
  { kind: 'label', to: 'tier=1', weight: 100, required: true },
  { kind: 'label', to: 'tier=2', weight: -100, required: true },
  { kind: 'site', to: 'east', weight: 100, required: true },
  { kind: 'site', to: 'west', weight: -100, required: true },
];

/** Draws what the remote counters ask for. The preferred program need not be able to take them. */
export function drawRemoteSpec(random: Random, offers: readonly Offer[]): RemoteSpec {
  const spec = drawPlainSpec(random, offers);
  if (offers[0]?.metadata === undefined) return spec;
  const details = random.fork('memory and metadata');
  const resources = { ...spec.constraints?.resources, ...(details.chance(0.7) && { memory }) };
  return {
    ...spec,
    constraints: { resources, ...(details.chance(0.7) && { affinities: [details.pick(affinities)] }) },
  };
}

const drawPlainSpec = (random: Random, offers: readonly Offer[]): RemoteSpec => ({
  capabilities: random.pick([[], ['gpu']]),
  ...(random.chance(0.5) && { constraints: { resources: { cpu: 500 } } }),
  ...(random.chance(0.7) && { preferredContainer: `program-${1 + random.below(offers.length)}` }),
  ...(random.chance(0.3) && { protocol: offers[0]?.protocol }),
  ...(random.chance(0.5) && { config: `{"start":${random.below(100)}}` }),
});
