import { PerTerm } from '../../kernel/controller.ts';
import type { Decisions } from '../../kernel/log/decisions.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import { nameOfOwner } from '../../kernel/model/requester.ts';
import type { Hooks, Module } from '../../kernel/module.ts';
import { nameOf } from '../../kernel/state/member-name.ts';
import { appliers } from './apply.ts';
import { registrantErrors, registrantEvents } from './codes.ts';
import { LeaseController } from './leases.ts';
import { operations } from './operations.ts';
import { RegistrantProbes } from './probes.ts';
import {
  mayActFor,
  type Registrant,
  type RegistrantCommand,
  type RegistrantView,
  registrantLimits,
} from './registrant.ts';
import { RegistrantTable, registrantsOf } from './state.ts';

const declared = {
  name: 'registrants',
  title: 'Containers',
  state: () => new RegistrantTable(),
  quotas: { viaMax: registrantLimits.viaMax },
  errors: registrantErrors,
  events: registrantEvents,
  operations,
};

type Handlers = Hooks<typeof operations, RegistrantCommand>['handle'];

function viewOf({ state }: Decisions, leases: LeaseController, record: Registrant): RegistrantView {
  const { secret: _, ...registrant } = record;
  const viaNames = registrant.via.map((node) => nameOf(state, node));
  const reserved = state.agents.named(state.reservations.onTarget(registrant.id).agentIds);
  // An agent that is only on its way to the registrant has a reservation there, too.
  const agents = reserved.filter(({ placement }) => placement?.registrant === registrant.id).map(({ id }) => id);
  return { ...registrant, ...leases.heartbeatOf(registrant.id), viaNames, agents };
}

/** The handlers that grant and renew leases. They run on the leader. */
function leaseHandlers(log: Decisions, leases: PerTerm<LeaseController>): Pick<Handlers, 'register' | 'heartbeat'> {
  const table = registrantsOf(log.state);
  return {
    register({ registration, owner, asAdmin, idNumber }, { by, done }) {
      // Without this, an expiry could be proposed behind the registration, and end the lease that the answer promises.
      const known = table.sameAs(registration);
      if (known !== undefined && mayActFor(known, { owner, asAdmin })) leases.current.renew(known.id);
      log.propose({ kind: 'registrantAdd', registration, owner, asAdmin, idNumber, by }, (result) => {
        const record = table.recordFor({ ...registration, owner });
        const isFoundTwice = !result.ok && result.error.code === 'addressTaken' && registration.source !== 'registered';
        if (!result.ok && !isFoundTwice) return done(result);
        // The command is a repetition, and the registrant has been removed since.
        if (record === undefined) return done(refusal(errors.outcomeUnknown({ what: 'registration' })));
        if (result.ok) leases.current.renew(record.id);
        done({ ok: true, result: viewOf(log, leases.current, record) });
      });
    },

    heartbeat({ registrant, score, load, ...ownership }, { done }) {
      const answer = (): void => {
        const known = table.get(registrant);
        if (known === undefined) return done(refusal(registrantErrors.registrantUnknown({ registrant })));
        done({ ok: true, result: viewOf(log, leases.current, known) });
      };
      // A leader that was deposed without knowing it must not promise a lease: its successor would not honour it.
      log.read((leads) => {
        if (!leads) return done(refusal(errors.notLeader({ leader: '' })));
        const known = table.get(registrant);
        if (known === undefined) return answer();
        if (!mayActFor(known, ownership))
          return done(refusal(registrantErrors.ownerForbids({ registrant, name: nameOfOwner(ownership.owner) })));
        leases.current.renew(registrant, { score, load });
        if (known.state !== 'inactive' && !leases.current.isExpiring(registrant)) return answer();
        log.propose({ kind: 'registrantReturn', registrant }, (result) =>
          // The log refuses the command if another heartbeat has brought the registrant back.
          result.ok || result.error.code === 'commandInvalid' ? answer() : done(result),
        );
      });
    },
  };
}

/** Outside workers and discovered containers. They hold leases (ADR 60), and are the placement targets of remote agents. */
export const registrants: Module<typeof declared, RegistrantCommand> = {
  ...declared,
  apply: appliers,
  unaudited: ['registrantReach', 'registrantNetworks'],
  placementTargets: registrantsOf,

  start({ state: table, context, log, ask }) {
    const leases = new PerTerm(() => new LeaseController(context, log));
    const probes = new RegistrantProbes(context, log.state, ask);
    return {
      handle: {
        ...leaseHandlers(log, leases),
        deregister: ({ registrant, owner, asAdmin }, { propose }) =>
          propose({ kind: 'registrantRemove', registrant, owner, asAdmin }, () => ({ registrant })),
        registrants({ registrant }) {
          if (registrant === undefined) return [...table.values()].map((each) => viewOf(log, leases.current, each));
          const found = table.find(registrant);
          return found instanceof Error ? found : [viewOf(log, leases.current, found)];
        },
        registrantNetworks: () => [...new Set(table.networks.values().flatMap(({ networks }) => networks))],
        announceNetworks: ({ node, boot, networks }, { propose }) =>
          propose({ kind: 'registrantNetworks', node, boot, networks }, () => ({ node })),
        reportReach: ({ registrant, node, failure }, { propose }) =>
          propose({ kind: 'registrantReach', registrant, node, failure }, () => ({ registrant })),
      },
      events: {
        networksAllowed: ({ networks }) => probes.onNetworks(networks),
        registrantProbed: ({ registrant, failure }) => probes.onProbed(registrant, failure),
      },
      views: { counts: () => ({ registrants: table.countByState() }) },
      loadOfTarget: (id) => leases.current.heartbeatOf(id),
      lead: leases,
      tick: () => probes.tick(),
    };
  },
};
