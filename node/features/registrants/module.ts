import type { TargetLoad } from '../../agents/model/placement-target.ts';
import { type Controller, PerTerm } from '../../kernel/controller.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import { nameOfOwner } from '../../kernel/model/requester.ts';
import type { Hooks, Module } from '../../kernel/module.ts';
import { nameOf } from '../../kernel/state/members.ts';
import { appliers } from './apply.ts';
import { registrantErrors, registrantEvents } from './codes.ts';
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

interface Lease {
  /** Monotonic time of the last renewal, or at which this leader first saw the registrant, ms. */
  renewedMs: number;
  heartbeat?: TargetLoad & { atMs: number };
}

/** A longer pause between two passes means that this process stood still, and could take no heartbeats. */
const stallMs = 1_000;

/**
 * Keeps the leases of registrants, as the lessor of etcd does: renewals stay in the leader's memory, a new leader grants
 * every registrant a full lease, and only an expiry goes through the log. Also takes nodes that are gone out of `via`.
 */
class LeaseController implements Controller {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #leases = new Map<string, Lease>();
  #passMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context, log: ReplicatedLog) {
    this.#context = context;
    this.#log = log;
  }

  renew(id: string, load?: TargetLoad): void {
    const { nowMs } = this.#context;
    const heartbeat = load && { heartbeat: { ...load, atMs: nowMs } };
    this.#leases.set(id, { ...this.#leases.get(id), renewedMs: nowMs, ...heartbeat });
  }

  /** Whether the expiry is on its way to the log, so that a renewal comes too late. */
  isExpiring(id: string): boolean {
    return this.#log.isProposed('registrantExpire', id);
  }

  /** The last heartbeat that this leader got. */
  heartbeatOf(id: string): (TargetLoad & { heartbeatAgeMs: number }) | undefined {
    const heartbeat = this.#leases.get(id)?.heartbeat;
    if (heartbeat === undefined) return undefined;
    const { score, load, atMs } = heartbeat;
    return { score, load, heartbeatAgeMs: Math.round(this.#context.nowMs - atMs) };
  }

  reconcile(): void {
    const { nowMs } = this.#context;
    const { state } = this.#log;
    const registrants = registrantsOf(state);
    const pauseMs = nowMs - this.#passMs;
    this.#passMs = nowMs;
    for (const [id, lease] of this.#leases) {
      if (!registrants.has(id)) this.#leases.delete(id);
      else if (pauseMs > stallMs) lease.renewedMs = Math.min(nowMs, lease.renewedMs + pauseMs);
    }
    for (const registrant of registrants.values()) this.#expireIfDue(registrant);
    for (const [node, { boot }] of registrants.networks) {
      if (state.isAlive(node) && state.members.get(node)?.boot === boot) continue;
      this.#log.proposeOnce('registrantNetworks', node, { kind: 'registrantNetworks', node, boot, networks: [] });
    }
  }

  #expireIfDue({ id, state, leaseMs }: Registrant): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return this.renew(id);
    const silentMs = this.#context.nowMs - lease.renewedMs;
    const isInactive = state === 'inactive';
    if (silentMs < leaseMs + (isInactive ? registrantLimits.forgottenAfterMs : 0)) return;
    const kind = isInactive ? 'registrantForget' : 'registrantExpire';
    this.#log.proposeOnce(kind, id, { kind, registrant: id });
  }
}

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

function viewOf({ state }: ReplicatedLog, leases: LeaseController, record: Registrant): RegistrantView {
  const { secret: _, ...registrant } = record;
  const viaNames = registrant.via.map((node) => nameOf(state, node));
  const reserved = state.agents.named(state.reservations.onTarget(registrant.id).agentIds);
  // An agent that is only on its way to the registrant has a reservation there, too.
  const agents = reserved.filter(({ placement }) => placement?.registrant === registrant.id).map(({ id }) => id);
  return { ...registrant, ...leases.heartbeatOf(registrant.id), viaNames, agents };
}

/** The handlers that grant and renew leases. They run on the leader. */
function leaseHandlers(log: ReplicatedLog, leases: PerTerm<LeaseController>): Pick<Handlers, 'register' | 'heartbeat'> {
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

/** Outside workers and discovered containers. They hold leases, and are the placement targets of remote agents. */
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
