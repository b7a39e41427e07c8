import { type ConclaveError, errors } from '../../kernel/model/errors.ts';
import type { EventCode } from '../../kernel/model/event-codes.ts';
import { belongsTo, nameOfOwner } from '../../kernel/model/requester.ts';
import { type Applied, accepted, refuse } from '../../kernel/state/applied.ts';
import { viaMaxOf } from '../../kernel/state/cluster-limits.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/member-name.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import {
  mayActFor,
  type ReachFailure,
  type Registrant,
  type RegistrantCommand,
  type RegistrantState,
  registrantLimits,
} from './registrant.ts';

type Of<K extends RegistrantCommand['kind']> = Extract<RegistrantCommand, { kind: K }> & { atMs: number };
/** Log index and time of a command. */
type When = Pick<Registrant, 'since' | 'sinceMs'>;

const refused = (error: ConclaveError): Applied => ({ ok: false, error });
const unknown = (registrant: string): Applied => refused(errors.registrantUnknown({ registrant }));

const inState = (registrant: Registrant, state: RegistrantState, when: When): Registrant =>
  registrant.state === state ? registrant : { ...registrant, state, reason: '', ...when };

function announce(kind: EventCode, { id, name, url, state, reason, via }: Registrant, what: string): Applied {
  return accepted(kind, `the container ${id} ${what}`, { registrant: id, name, url, state, reason, via });
}

function store({ registrants }: ClusterState, kind: EventCode, registrant: Registrant, what: string): Applied {
  registrants.set(registrant.id, registrant);
  return announce(kind, registrant, what);
}

/** An id fits into a path, and is never used again. */
const idOf = (name: string, index: number): string =>
  `${/[A-Za-z0-9][\w.-]{0,63}/.exec(name.replaceAll(' ', '-'))?.[0] ?? 'container'}-${index}`;

/** A number that the registration chose may be taken. The loop ends, as the table is limited. */
function freeId({ registrants }: ClusterState, name: string, first: number): string {
  let number = first;
  while (registrants.has(idOf(name, number))) number += 1;
  return idOf(name, number);
}

/** Forgets the registrant that has been inactive longest if the table is full. Returns whether there is room. */
function makeRoom({ registrants }: ClusterState): boolean {
  if (registrants.size < registrantLimits.registrantsMax) return true;
  const inactive = [...registrants.values()].filter(({ state }) => state === 'inactive');
  const [oldest] = inactive.sort((a, b) => a.since - b.since);
  return oldest !== undefined && registrants.delete(oldest.id);
}

function without(registrant: Registrant, node: NodeId, reason: string, when: When): Registrant {
  const via = registrant.via.filter((other) => other !== node);
  return via.length > 0 ? { ...registrant, via } : { ...inState(registrant, 'registering', when), via, reason };
}

function reached(state: ClusterState, known: Registrant, node: NodeId, when: When): Applied {
  const { registrants } = state;
  if (known.via.includes(node) || known.via.length >= viaMaxOf(state)) return refuse('enough nodes reach it');
  if (!registrants.networks.has(node)) return refuse('that node may call no registrants');
  if (registrants.holderAgainst(known) !== undefined) return refuse('its address belongs to another registrant');
  const next = { ...inState(known, 'active', when), via: [...known.via, node] };
  const name = nameOf(state, node);
  if (known.state === 'active') return store(state, 'registrantViaChanged', next, `is reached by ${name}, too`);
  // A confirmed registration takes the place of what nodes have found at the address.
  const found = registrants.at(known.url).filter(({ id, source }) => id !== known.id && source !== 'registered');
  for (const { id } of found) registrants.delete(id);
  const replaces = found.length > 0 ? `; it replaces ${found.map(({ id }) => id).join(', ')}` : '';
  return store(state, 'registrantActive', next, `is active: ${name} reaches it${replaces}`);
}

function missed(state: ClusterState, known: Registrant, node: NodeId, failure: ReachFailure, when: When): Applied {
  const reason = `${nameOf(state, node)}: ${failure.reason}`;
  // A node that has tried the address knows more than one that may not.
  const explains = known.state === 'registering' && (known.reason === '' || failure.isOutside !== true);
  if (!known.via.includes(node) && (!explains || known.reason === reason)) return refuse('that is known');
  const next = without(known, node, reason, when);
  if (next.state === 'active') return store(state, 'registrantViaChanged', next, `is no longer reached by ${reason}`);
  return store(state, 'registrantUnreachable', next, `is reached by no node; ${reason}`);
}

/** Applies the commands about registrants. Deterministic, like `apply`. */
export const registrantAppliers = {
  registrantAdd(state: ClusterState, command: Of<'registrantAdd'>, index: number): Applied {
    const { registration, owner, idNumber, atMs } = command;
    const { name, url, source } = registration;
    const known = state.registrants.sameAs(registration);
    // The name and address of an inactive registrant are free, but its id stays its owner's.
    const isOwn = known !== undefined && mayActFor(known, command);
    const holder =
      state.registrants.holderAgainst({ ...registration, owner }) ??
      (!isOwn && known?.state === 'active' ? known : undefined);
    if (holder !== undefined) return refused(errors.addressTaken({ url, holder: holder.id }));
    const when = { since: index, sinceMs: atMs };
    if (isOwn && idNumber === undefined) {
      const { secret: _, ...next } = inState(known, known.state === 'active' ? 'active' : 'registering', when);
      // A record that has only its owner's name gets the id. An admin who is not the owner takes nothing over.
      const own = belongsTo(known.owner, owner) ? { owner } : {};
      return store(state, 'registrantAdded', { ...next, ...registration, ...own }, `registered again at ${url}`);
    }
    const id = freeId(state, name, idNumber ?? index);
    if (known !== undefined) state.registrants.delete(known.id);
    if (!makeRoom(state)) return refused(errors.registrantsTooMany({ max: registrantLimits.registrantsMax }));
    const fresh = { owner, via: [], state: 'registering', reason: '', ...when, registeredMs: atMs } as const;
    const what = source === 'registered' ? `registered at ${url}` : `was found at ${url}`;
    return store(state, 'registrantAdded', { ...registration, id, ...fresh }, what);
  },

  registrantRemove({ registrants }: ClusterState, command: Of<'registrantRemove'>): Applied {
    const { registrant, owner } = command;
    const known = registrants.get(registrant);
    if (known === undefined) return unknown(registrant);
    if (!mayActFor(known, command)) return refused(errors.ownerForbids({ registrant, name: nameOfOwner(owner) }));
    registrants.delete(registrant);
    return announce('registrantRemoved', known, 'was deregistered');
  },

  registrantReach(state: ClusterState, command: Of<'registrantReach'>, index: number): Applied {
    const { registrant, node, failure, atMs } = command;
    const known = state.registrants.get(registrant);
    if (known === undefined) return unknown(registrant);
    if (known.state === 'inactive') return refuse('its lease has expired');
    const when = { since: index, sinceMs: atMs };
    return failure === undefined ? reached(state, known, node, when) : missed(state, known, node, failure, when);
  },

  registrantExpire(state: ClusterState, { registrant, atMs }: Of<'registrantExpire'>, index: number): Applied {
    const known = state.registrants.get(registrant);
    if (known === undefined || known.state === 'inactive') return refuse('it has no lease');
    const reason = `no heartbeat for ${known.leaseMs} ms${known.reason === '' ? '' : `; before that, ${known.reason}`}`;
    const next = { ...inState(known, 'inactive', { since: index, sinceMs: atMs }), via: [], reason };
    return store(state, 'registrantInactive', next, `is inactive: ${reason}`);
  },

  registrantReturn(state: ClusterState, { registrant, atMs }: Of<'registrantReturn'>, index: number): Applied {
    const known = state.registrants.get(registrant);
    if (known?.state !== 'inactive') return refuse('it is not inactive');
    const next = inState(known, 'registering', { since: index, sinceMs: atMs });
    return store(state, 'registrantReturned', next, 'sends heartbeats again');
  },

  registrantForget({ registrants }: ClusterState, { registrant }: Of<'registrantForget'>): Applied {
    const known = registrants.get(registrant);
    if (known?.state !== 'inactive') return refuse('it is not inactive');
    registrants.delete(registrant);
    return announce('registrantRemoved', known, 'was inactive for long, and is forgotten');
  },

  registrantNetworks(state: ClusterState, command: Of<'registrantNetworks'>, index: number): Applied {
    const { node, boot, networks, atMs } = command;
    const { registrants } = state;
    const name = nameOf(state, node);
    if (networks.length > 0) {
      if (!state.isAlive(node) || state.members.get(node)?.boot !== boot)
        return refuse('that start of the node is over');
      registrants.networks.set(node, { boot, networks });
      return accepted('registrantNetworks', `${name} may call containers in ${networks.join(', ')}`, {
        node,
        networks,
      });
    }
    if (registrants.networks.get(node)?.boot !== boot) return refuse('the node has announced other networks since');
    registrants.networks.delete(node);
    const reason = `${name} was the last node that reached it, and is gone`;
    for (const known of registrants.values()) {
      if (known.via.includes(node))
        registrants.set(known.id, without(known, node, reason, { since: index, sinceMs: atMs }));
    }
    return accepted('registrantNetworks', `${name} no longer calls containers`, { node, networks });
  },
};
