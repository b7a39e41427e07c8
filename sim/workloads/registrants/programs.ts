import type { RemoteSpec } from '../../../node/agents/model/placement-target.ts';
import {
  type Registrant,
  type Registration,
  registrantLimits,
  registrantProtocols,
} from '../../../node/features/registrants/registrant.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Affinity } from '../../../strategies/need.ts';
import type { Random } from '../../engine/random.ts';
import { addressIndexOf } from '../../engine/reach.ts';
import type { RegistrantAccess } from '../../world/host.ts';
import type { World } from '../../world/world.ts';
import { RegistrantProgram } from './program.ts';

/** What a registrant registers beside its name and address. */
export type Offer = Pick<Registration, 'protocol' | 'capabilities' | 'resources'> &
  Partial<Pick<Registration, 'metadata'>>;

/** A further registrant that claims the address of the last one while faults strike. */
export interface Rival {
  protocol: Registration['protocol'];
  /** Whether it registers with the token of the last registrant. */
  hasSameOwner: boolean;
}

/** The offer of a registrant for which the plan has none. */
export const plainOffer: Offer = { protocol: 'conclave', capabilities: [], resources: {} };

/** Draws an offer for each registrant, and perhaps a rival. The first registrant can take all remote counters. */
function drawOffers(random: Random, programs: number): { offers: Offer[]; rival?: Rival } {
  const first = random.pick(registrantProtocols);
  const offers = Array.from({ length: programs }, (_, i): Offer => {
    const protocol = i === 0 ? first : random.pick([first, ...registrantProtocols]);
    const capabilities = random.pick([
      ['gpu'],
      ['gpu'],
      ['gpu', 'type:remote'],
      ...(i === 0 ? [] : [[], ['type:other']]),
    ]);
    // An agent keeps its protocol, so it could wait forever for a full registrant of another protocol than the first.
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

/**
 * Adds `memory_limit` and `metadata`. The first registrant has just enough memory for the most counters, which are
 * four.
 */
function withDetails(random: Random, offer: Offer, i: number, first: Offer['protocol']): Offer {
  const enough = 4 * memory * 1e6;
  // Only a registrant of the first protocol may be small, as above. One byte is lacking for one agent, or for two.
  const small = offer.protocol === first ? [memory * 1e6 - 1, memory * 1e6, 2 * memory * 1e6 - 1] : [];
  const bytes = i === 0 ? enough : random.pick([enough, undefined, ...small]);
  // Only string values become labels.
  const tier = i === 0 ? '1' : random.pick(['1', '1', '2', 1]);
  const site = i === 0 ? 'east' : random.pick(['east', 'west']);
  const resources = { ...offer.resources, ...(bytes && { memory_limit: bytes }) };
  return { ...offer, resources, metadata: { site, tier, build: { number: i } } };
}

/** The first registrant meets each of these. */
const affinities: readonly Affinity[] = [
  { kind: 'label', to: 'tier=1', weight: 100, required: true },
  { kind: 'label', to: 'tier=2', weight: -100, required: true },
  { kind: 'site', to: 'east', weight: 100, required: true },
  { kind: 'site', to: 'west', weight: -100, required: true },
];

/** Draws what the remote counters ask for. The preferred registrant need not be able to take them. */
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

export interface RegistrantSettings {
  programs: number;
  leaseMs: number;
  /**
   * Which machines reach the registrants: all, or every second one, as the others are not allowed to or have no route.
   */
  reach: 'all' | 'someAllowed' | 'someRouted';
  /** Whether registrants fall silent and deregister while faults strike. */
  areFickle: boolean;
  /** Whether the other registrants deregister right behind one that does, as when their machine shuts down. */
  leaveTogether?: boolean;
  /** How the nodes have found the first registrant; it registers by itself when omitted. */
  foundBy?: 'discovered' | 'scanned';
  /** Number of counters that run in the registrants; none when omitted. */
  remoteAgents?: number;
  /** What each registrant registers; `plainOffer` when omitted. */
  offers?: Offer[];
  /** Only with `offers`. */
  rival?: Rival;
  /** Whether the remote counters name their preferred registrant, if they have one, by its id. */
  prefersById?: true;
  /** Whether the registrants' scores rise and fall, while an operator gives the remote counters other hosts. */
  scoresVary?: true;
  /** Whether the operator who moves the remote counters also names registrants as targets. */
  namesTargets?: true;
}

const networks = ['10.99.0.0/24'];
const probeTimeoutMs = 2_000;
const lookEveryMs = 500;
/** About as long as a commit takes, ms: the leader then places agents in a registrant whose end is proposed already. */
const followsWithinMs = 6;

/** Draws the registrants, which only some of the runs have, since they raise the version of the log. */
export function drawRegistrants(random: Random): RegistrantSettings | undefined {
  if (!random.chance(0.3)) return undefined;
  const remoteAgents = random.fork('remote agents').pick([0, 1, 2, 4]);
  const foundBy = random.fork('found by').pick([undefined, undefined, 'discovered', 'scanned'] as const);
  const programs = random.pick([1, 2, 3]);
  const variety = random.fork('variety');
  return {
    programs,
    leaseMs: random.pick([1_000, 2_000, 4_000]),
    reach: random.pick(['all', 'someAllowed', 'someRouted'] as const),
    areFickle: true,
    leaveTogether: random.fork('together').chance(0.5),
    remoteAgents,
    ...(foundBy && { foundBy }),
    ...(variety.chance(0.6) && drawOffers(variety, programs)),
    ...(remoteAgents > 0 && random.fork('preference by id').chance(0.3) && { prefersById: true }),
    ...(remoteAgents > 0 && programs > 1 && random.fork('scores').chance(0.3) && { scoresVary: true }),
    ...(remoteAgents > 0 && programs > 1 && random.fork('named targets').chance(0.5) && { namesTargets: true }),
  };
}

/**
 * The registrants of a run, and what nodes find when they probe them.
 *
 * Checks `eventually-registered`: every registrant that sends heartbeats is active, through exactly the nodes that reach
 * it.
 */
export class RegistrantPrograms {
  readonly programs: readonly RegistrantProgram[];
  readonly #world: World;
  readonly #settings: RegistrantSettings;
  readonly #random: Random;
  readonly #rival: RegistrantProgram | undefined;
  readonly #viaMax: number;
  #haveEnded = false;

  constructor(world: World, settings: RegistrantSettings, viaMax: number = registrantLimits.viaMax) {
    this.#viaMax = viaMax;
    this.#world = world;
    this.#settings = settings;
    this.#random = world.random.fork('registrants');
    this.programs = Array.from({ length: settings.programs }, (_, i) => {
      const own = { name: `program-${i + 1}`, url: `http://10.99.0.${i + 1}:8001`, leaseMs: settings.leaseMs };
      const source = (i === 0 && settings.foundBy) || 'registered';
      return new RegistrantProgram(world, { metadata: {}, ...(settings.offers?.[i] ?? plainOffer), ...own, source });
    });
    const last = this.programs.at(-1)?.registration;
    // A registration would replace a registrant that was found, whose lease the simulator keeps under one id.
    if (settings.rival === undefined || last?.source !== 'registered') return;
    const { protocol, hasSameOwner } = settings.rival;
    const claim = { ...last, name: 'rival', protocol, capabilities: ['type:other'] };
    this.#rival = new RegistrantProgram(world, claim, hasSameOwner ? last.name : claim.name);
  }

  /** Starts the registrants; fickle ones go down now and then until `untilMs`. */
  begin(untilMs: number): void {
    const world = this.#world;
    for (const node of world.nodes) this.#allow(node);
    world.watch({ started: (node) => this.#allow(node) });
    // The rival ends with the faults, so that the address is free for the registrant that has to be active then.
    if (this.#rival) world.timeline.after(Math.max(0, untilMs - world.nowMs), () => this.#rival?.end());
    for (const program of this.#all) {
      program.begin();
      if (this.#settings.areFickle) this.#interrupt(program, untilMs);
    }
    if (this.#settings.scoresVary) this.#varyScores(world.random.fork('scores of registrants'), untilMs);
  }

  #varyScores(random: Random, untilMs: number): void {
    this.#world.timeline.after(random.between(200, 2_000), () => {
      if (this.#world.nowMs >= untilMs) return;
      // A low score counts only while another registrant has a high one.
      const unhealthy = random.pick(this.programs);
      for (const program of this.programs) program.score = random.pick(program === unhealthy ? [0, 50] : [51, 100]);
      this.#varyScores(random, untilMs);
    });
  }

  get #all(): readonly RegistrantProgram[] {
    return this.#rival ? [...this.programs, this.#rival] : this.programs;
  }

  reaches(node: NodeId): boolean {
    return this.#settings.reach === 'all' || addressIndexOf(this.#world.host(node).profile) % 2 === 0;
  }

  /** Whether a node can be the host of remote agents: it reaches the registrants, and these have not ended. */
  serves(node: NodeId): boolean {
    return !this.#haveEnded && this.reaches(node);
  }

  #allow(node: NodeId): void {
    if (this.#settings.reach === 'someAllowed' && !this.reaches(node)) return;
    this.#world.host(node).allowRegistrants({
      networks,
      probe: (registrant) => this.#probe(node, registrant),
      openSession: ({ agent, epoch, target }) => {
        const { id = '', url } = target?.registrant ?? {};
        const program = this.programs.find(({ registration }) => registration.url === url);
        return this.reaches(node) && program !== undefined ? program.open(id, agent, epoch) : `${url} does not answer`;
      },
    });
  }

  #probe(node: NodeId, { id, name, url }: Registrant): ReturnType<RegistrantAccess['probe']> {
    if (!this.reaches(node)) return { afterMs: probeTimeoutMs, failure: { reason: `${url} did not answer in time` } };
    const program = name === 'rival' ? this.#rival : this.programs.find(({ registration }) => registration.url === url);
    const afterMs = this.#random.between(1, 20);
    if (program?.isUp !== true) return { afterMs, failure: { reason: `${url} does not answer` } };
    return program.id === id
      ? { afterMs }
      : { afterMs, failure: { reason: `${url} does not confirm the registration` } };
  }

  /** Silences last from a fraction of the lease, which must not matter, to several leases. */
  #interrupt(program: RegistrantProgram, untilMs: number): void {
    const world = this.#world;
    const random = this.#random;
    const { name, leaseMs } = program.registration;
    world.timeline.after(random.between(0.5, 3) * leaseMs, () => {
      if (world.nowMs >= untilMs) return;
      const leaves = random.chance(0.25);
      world.act('fault', 'world', `${name} ${leaves ? 'deregisters' : 'falls silent'}`);
      if (leaves) program.leave();
      else program.crash();
      this.#bringBack(program, () => this.#interrupt(program, untilMs));
      if (leaves && this.#settings.leaveTogether) for (const other of this.programs) this.#follow(other);
    });
  }

  /** Lets a registrant deregister in a moment, if it is up by then. */
  #follow(program: RegistrantProgram): void {
    this.#world.timeline.after(this.#random.between(0, followsWithinMs), () => {
      if (!program.isUp) return;
      this.#world.act('fault', 'world', `${program.registration.name} deregisters, too`);
      program.leave();
      this.#bringBack(program);
    });
  }

  #bringBack(program: RegistrantProgram, then?: () => void): void {
    const { name, leaseMs } = program.registration;
    this.#world.timeline.after(this.#random.between(0.2, 2.5) * leaseMs, () => {
      this.#world.act('mend', 'world', `${name} is back`);
      program.isUp = true;
      then?.();
    });
  }

  /** Whether the registrant is active, with as many of the nodes that reach it as `via` holds, and no others. */
  #isServed({ id, view }: RegistrantProgram): boolean {
    const reaching = this.#world.running.filter((node) => this.reaches(node));
    if (view === undefined || view.id !== id || !view.via.every((node) => reaching.includes(node))) return false;
    return view.state === 'active' && view.via.length === Math.min(reaching.length, this.#viaMax);
  }

  awaitActive(withinMs: number): void {
    const what = 'that every program is active, through the nodes that reach it';
    const areServed = (): boolean => this.programs.every((program) => this.#isServed(program));
    this.#world.runUntil(areServed, withinMs, what, 'eventually-registered');
  }

  /**
   * In a healthy cluster all registrants must be active. Then they end without a word, perhaps just before another node
   * leads, and `anytime-leased` judges when their leases expire.
   */
  judge(withinMs: number): void {
    const world = this.#world;
    const random = this.#random;
    this.awaitActive(withinMs);
    for (const program of this.programs) program.end();
    this.#haveEnded = true;
    const lead = (): unknown =>
      world.request(random.pick(world.running), { type: 'lead', node: random.pick(world.running) });
    if (random.chance(0.5)) world.timeline.after(random.between(0, 0.9) * this.#settings.leaseMs, lead);
    let areExpired = false;
    const look = (): void =>
      void world.request(random.pick(world.running), { type: 'registrants', consistency: 'leader' }, ({ outcome }) => {
        areExpired =
          outcome?.ok === true && (outcome.result as Registrant[]).every(({ state }) => state === 'inactive');
        if (!areExpired) world.timeline.after(lookEveryMs, look);
      });
    look();
    world.runUntil(() => areExpired, withinMs, 'the expiry of every lease', 'eventually-registered');
  }
}
