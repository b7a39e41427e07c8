import type { Serial } from '../../../consensus/sessions.ts';
import type { Manager } from '../../agents/controllers/manager.ts';
import type { Done, OperationOf, Outcome } from '../../kernel/interface/operation.ts';
import type { Decisions } from '../../kernel/log/decisions.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import { nameOfOwner } from '../../kernel/model/requester.ts';
import type { Draft } from '../../kernel/state/command.ts';
import { nameOf } from '../../kernel/state/member-name.ts';
import { mayActFor, type Registrant, type RegistrantView } from './registrant.ts';

/** Carries out the operations about registrants. All but a stale read run on the leader. */
export class Registry {
  readonly #decisions: Decisions;
  readonly #manager: Manager;

  constructor(decisions: Decisions, manager: Manager) {
    this.#decisions = decisions;
    this.#manager = manager;
  }

  #view(record: Registrant): RegistrantView {
    const { secret: _, ...registrant } = record;
    const { state } = this.#decisions;
    const viaNames = registrant.via.map((node) => nameOf(state, node));
    const there = state.agents.named(state.reservations.onRegistrant(registrant.id).agentIds);
    // An agent that is only on its way to the registrant has a reservation there, too.
    const agents = there.filter(({ placement }) => placement?.registrant === registrant.id).map(({ id }) => id);
    return { ...registrant, ...this.#manager.term.leases.heartbeatOf(registrant.id), viaNames, agents };
  }

  /**
   * Whether the leader may propose the agent's activation now; the host asks again. The first activation of a remote
   * agent takes the protocol from its registrant's record. If that record were gone or replaced by then, the state
   * could later go to a program of another protocol.
   */
  mayActivate(agent: string): boolean {
    const { state } = this.#decisions;
    const { remote, placement } = state.agents.get(agent) ?? {};
    if (remote === undefined || remote.protocol !== undefined) return true;
    const registrant = state.registrants.get(placement?.registrant ?? '');
    if (registrant === undefined || placement?.lost !== undefined) return false;
    return !this.#decisions.proposedDrafts().some((draft) => this.#mayReplace(draft, registrant));
  }

  /** Whether a command may remove the record of an active registrant, or change its protocol. */
  #mayReplace(draft: Draft, { id, url }: Registrant): boolean {
    if (draft.kind === 'registrantAdd') return draft.registration.url === url;
    // A full table forgets an inactive registrant at the next registration.
    if (draft.kind === 'registrantRemove' || draft.kind === 'registrantExpire') return draft.registrant === id;
    // A registration that is confirmed takes the place of a program that was found at its address.
    if (draft.kind !== 'registrantReach' || draft.registrant === id) return false;
    return this.#decisions.state.registrants.get(draft.registrant)?.url === url;
  }

  list({ registrant }: OperationOf<'registrants'>): Outcome<'registrants'> {
    const { registrants } = this.#decisions.state;
    const found = registrant === undefined ? [...registrants.values()] : registrants.named(registrant);
    if (registrant !== undefined && found.length === 0) return refusal(errors.registrantUnknown({ registrant }));
    if (registrant !== undefined && found.length > 1)
      return refusal(errors.registrantAmbiguous({ registrant, ids: found.map(({ id }) => id) }));
    return { ok: true, result: found.map((one) => this.#view(one)) };
  }

  networks(): Outcome<'registrantNetworks'> {
    const announced = [...this.#decisions.state.registrants.networks.values()];
    return { ok: true, result: [...new Set(announced.flatMap(({ networks }) => networks))] };
  }

  register(operation: OperationOf<'register'>, by: Serial, done: Done<'register'>): void {
    const { registration, owner, asAdmin, idNumber } = operation;
    const { registrants } = this.#decisions.state;
    // Without this, an expiry could be proposed behind the registration, and end the lease that the answer promises.
    const known = registrants.sameAs(registration);
    if (known !== undefined && mayActFor(known, { owner, asAdmin })) this.#manager.term.leases.renew(known.id);
    this.#decisions.propose({ kind: 'registrantAdd', registration, owner, asAdmin, idNumber, by }, (result) => {
      const standing = registrants.standingFor({ ...registration, owner });
      const isFoundTwice = !result.ok && result.error.code === 'addressTaken' && registration.source !== 'registered';
      if (!result.ok && !isFoundTwice) return done(result);
      // The command is a repetition, and the registrant has been removed since.
      if (standing === undefined) return done(refusal(errors.outcomeUnknown({ what: 'registration' })));
      if (result.ok) this.#manager.term.leases.renew(standing.id);
      done({ ok: true, result: this.#view(standing) });
    });
  }

  /** A heartbeat may be carried out twice, so it needs no serial number. */
  heartbeat(operation: OperationOf<'heartbeat'>, done: Done<'heartbeat'>): void {
    const { registrant: id, score, load, owner } = operation;
    const decisions = this.#decisions;
    const { registrants } = decisions.state;
    const answer = (): void => {
      const known = registrants.get(id);
      done(known ? { ok: true, result: this.#view(known) } : refusal(errors.registrantUnknown({ registrant: id })));
    };
    // A leader that was deposed without knowing it must not promise a lease: its successor would not honour it.
    decisions.read((leads) => {
      if (!leads) return done(refusal(errors.notLeader({ leader: '' })));
      const known = registrants.get(id);
      if (known === undefined) return answer();
      if (!mayActFor(known, operation))
        return done(refusal(errors.ownerForbids({ registrant: id, name: nameOfOwner(owner) })));
      this.#manager.term.leases.renew(id, { score, load });
      if (known.state !== 'inactive' && !this.#manager.term.leases.isExpiring(id)) return answer();
      decisions.propose({ kind: 'registrantReturn', registrant: id }, (result) =>
        // The log refuses the command if another heartbeat has brought the registrant back.
        result.ok || result.error.code === 'commandInvalid' ? answer() : done(result),
      );
    });
  }

  deregister({ registrant, owner, asAdmin }: OperationOf<'deregister'>, by: Serial, done: Done<'deregister'>): void {
    this.#decisions.propose({ kind: 'registrantRemove', registrant, owner, asAdmin, by }, (result) =>
      done(result.ok ? { ok: true, result: { registrant } } : result),
    );
  }

  announceNetworks(operation: OperationOf<'announceNetworks'>, by: Serial, done: Done<'announceNetworks'>): void {
    const { node, boot, networks } = operation;
    this.#decisions.propose({ kind: 'registrantNetworks', node, boot, networks, by }, (result) =>
      done(result.ok ? { ok: true, result: { node } } : result),
    );
  }

  reportReach({ registrant, node, failure }: OperationOf<'reportReach'>, by: Serial, done: Done<'reportReach'>): void {
    this.#decisions.propose({ kind: 'registrantReach', registrant, node, failure, by }, (result) =>
      done(result.ok ? { ok: true, result: { registrant } } : result),
    );
  }
}
