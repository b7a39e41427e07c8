import { registrantProtocols } from '../../../node/features/registrants/registrant.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Actor, Participant } from '../../harness/actor.ts';
import { settleWithinMs } from '../../harness/run.ts';
import { dropping, droppingFrom, omit, type Workload } from '../../harness/workload.ts';
import { counterUntil } from '../../world/counter.ts';
import { remoteCounter } from '../counters/counters.ts';
import { ActiveRegistrant, AsRegistered, Leased, SameRegistrant } from './checkers.ts';
import { drawRegistrants, drawRemoteSpec, RegistrantPrograms, type RegistrantSettings } from './programs.ts';
import { RemoteCounters } from './remote-counters.ts';

declare module '../../faults/plan.ts' {
  interface Plan {
    /** Programs that register and hold leases; none when omitted. */
    registrants?: RegistrantSettings;
  }
}

/** Programs that are no node: they register, hold leases, fall silent and deregister. */
export const registrantsWorkload: Workload<(Actor & { registrants: RegistrantPrograms }) | undefined> = {
  draw({ random, hasAllFaults }) {
    const registrants = hasAllFaults && drawRegistrants(random.fork('registrants'));
    return registrants && { registrants };
  },
  // Remote agents need capacity to spare, as only a few nodes may reach their registrants.
  adapt: (_draw, plan) => (plan.registrants?.remoteAgents ? { ...plan, agentsMax: 100 } : plan),
  validate: ({ registrants }) => ({ registrants: !registrants || areRegistrants(registrants) }),
  simplifications: [
    ...dropping('registrants'),
    ...droppingFrom('workload', 'remoteSpec'),
    // The remote counters may need what the registrants offer.
    ({ registrants, ...plan }) =>
      registrants?.offers && !plan.workload.remoteSpec
        ? { ...plan, registrants: omit(registrants, 'offers', 'rival') }
        : undefined,
    ...droppingFrom('registrants', 'foundBy', 'rival', 'prefersById', 'scoresVary', 'namesTargets'),
  ],
  start({ world, plan, proposals, limits }) {
    const settings = plan.registrants;
    if (settings === undefined) return undefined;
    const registrants = new RegistrantPrograms(world, settings, limits.quotas.viaMax);
    const participant: Participant = {
      set entryNodes(nodes: readonly NodeId[] | undefined) {
        for (const program of registrants.programs) program.entryNodes = nodes;
      },
      begin: (untilMs) => registrants.begin(untilMs),
      finish: (withinMs) => settings.remoteAgents && registrants.awaitActive(withinMs),
    };
    return {
      registrants,
      participants: [participant],
      checkers: [
        new Leased({ nowMs: () => world.nowMs, proposedMs: (index) => proposals.of(index) }),
        settings.offers && new AsRegistered(plan.workload.remoteSpec),
        ...(settings.remoteAgents ? [new ActiveRegistrant()] : []),
        (settings.scoresVary ?? settings.namesTargets) && new SameRegistrant(),
      ],
      windDown: () => registrants.judge(settleWithinMs),
    };
  },
};

/** Counter agents that run in the registrants. They are deployed when these registrants start, with the faults. */
export const remoteAgentsWorkload: Workload = {
  draw: ({ random }, { registrants, workload }) =>
    registrants?.offers && registrants.remoteAgents
      ? { workload: { ...workload, remoteSpec: drawRemoteSpec(random.fork('remote spec'), registrants.offers) } }
      : undefined,
  validate: ({ workload }) => ({
    workload: workload?.remoteSpec === undefined || Array.isArray(workload.remoteSpec?.capabilities),
  }),
  programs: () => ({ [remoteCounter]: counterUntil(() => true) }),
  start(cluster) {
    const { world, plan, oracle, linearizable } = cluster;
    const { remoteAgents: agents, prefersById, namesTargets, scoresVary } = plan.registrants ?? {};
    const registrants = cluster.of(registrantsWorkload)?.registrants;
    if (!agents || registrants === undefined) return undefined;
    let load: RemoteCounters | undefined;
    return {
      get load() {
        return load;
      },
      excludes: (agent, node) => load?.agents.includes(agent) === true && !registrants.serves(node),
      disturb(untilMs) {
        load = new RemoteCounters(world, oracle, { ...plan.workload, agents }, linearizable.clients);
        if (prefersById) load.preferById(registrants.programs);
        load.begin();
        load.moveUntil(untilMs, namesTargets && registrants.programs);
        if (scoresVary) load.changeHostsUntil(untilMs);
      },
      windDown: () => load?.finish(settleWithinMs),
    };
  },
};

function areRegistrants({
  foundBy,
  offers = [],
  rival,
  prefersById = true,
  scoresVary = true,
  namesTargets = true,
}: RegistrantSettings): boolean {
  if (prefersById !== true || scoresVary !== true || namesTargets !== true) return false;
  if (![undefined, 'discovered', 'scanned'].includes(foundBy) || !Array.isArray(offers)) return false;
  if (!offers.every((offer) => Array.isArray(offer?.capabilities) && offer.resources)) return false;
  return [...offers, ...(rival ? [rival] : [])].every(({ protocol }) => registrantProtocols.includes(protocol));
}
