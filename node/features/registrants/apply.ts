import { type ConclaveError } from '../../kernel/model/errors.ts';
import type { EventCode } from '../../kernel/model/event-codes.ts';
import { belongsTo, nameOfOwner } from '../../kernel/model/requester.ts';
import { type Applied, accepted, refuse } from '../../kernel/state/applied.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { registrantErrors } from './codes.ts';
import {
  mayActFor,
  type ReachFailure,
  type Registrant,
  type RegistrantCommand,
  type RegistrantState,
  registrantLimits,
} from './registrant.ts';
import { type RegistrantTable, registrantsOf, viaMaxOf } from './state.ts';

type Of<K extends RegistrantCommand['kind']> = Extract<RegistrantCommand, { kind: K }> & { atMs: number };
/** Log index and time of a command. */
type When = Pick<Registrant, 'since' | 'sinceMs'>;

const refused = (error: ConclaveError): Applied => ({ ok: false, error });
const unknown = (registrant: string): Applied => refused(registrantErrors.registrantUnknown({ registrant }));

const inState = (registrant: Registrant, state: RegistrantState, when: When): Registrant =>
  registrant.state === state ? registrant : { ...registrant, state, reason: '', ...when };

function announce(kind: EventCode, { id, name, url, state, reason, via }: Registrant, what: string): Applied {
  return accepted(kind, `the container ${id} ${what}`, { registrant: id, name, url, state, reason, via });
}

function store(state: ClusterState, kind: EventCode, registrant: Registrant, what: string): Applied {
  const registrants = registrantsOf(state);
  registrants.set(registrant.id, registrant);
  return announce(kind, registrant, what);
}

/** An id fits into a path, and is never used again. */
const idOf = (name: string, index: number): string =>
  `${/[A-Za-z0-9][\w.-]{0,63}/.exec(name.replaceAll(' ', '-'))?.[0] ?? 'container'}-${index}`;

/** A number that the registration chose may be taken. The loop ends, as the table is limited. */
function freeId(state: ClusterState, name: string, first: number): string {
  const registrants = registrantsOf(state);
  let number = first;
  while (registrants.has(idOf(name, number))) number += 1;
  return idOf(name, number);
}

/** Forgets the registrant that has been inactive longest if the table is full. Returns whether one more fits. */
function makeSpace(state: ClusterState): boolean {
  const registrants = registrantsOf(state);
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
  const registrants = registrantsOf(state);
  if (known.via.includes(node) || known.via.length >= viaMaxOf(state)) return refuse('enough nodes reach it');
  if (!registrants.networks.has(node)) return refuse('that node may call no registrants');
  if (registrants.addressOwner(known) !== undefined) return refuse('its address belongs to another registrant');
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

function add(state: ClusterState, command: Of<'registrantAdd'>, index: number): Applied {
  const { registration, owner, idNumber, atMs } = command;
  const { name, url, source } = registration;
  const known = registrantsOf(state).sameAs(registration);
  // The name and address of an inactive registrant are free, but its id stays its owner's.
  const isOwn = known !== undefined && mayActFor(known, command);
  const holder =
    registrantsOf(state).addressOwner({ ...registration, owner }) ??
    (!isOwn && known?.state === 'active' ? known : undefined);
  if (holder !== undefined) return refused(registrantErrors.addressTaken({ url, holder: holder.id }));
  const when = { since: index, sinceMs: atMs };
  if (isOwn && idNumber === undefined) {
    const { secret: _, ...next } = inState(known, known.state === 'active' ? 'active' : 'registering', when);
    // A record that has only its owner's name gets the id. An admin who is not the owner takes nothing over.
    const own = belongsTo(known.owner, owner) ? { owner } : {};
    return store(state, 'registrantAdded', { ...next, ...registration, ...own }, `registered again at ${url}`);
  }
  const id = freeId(state, name, idNumber ?? index);
  if (known !== undefined) registrantsOf(state).delete(known.id);
  if (!makeSpace(state)) return refused(registrantErrors.registrantsTooMany({ max: registrantLimits.registrantsMax }));
  const fresh = { owner, via: [], state: 'registering', reason: '', ...when, registeredMs: atMs } as const;
  const what = source === 'registered' ? `registered at ${url}` : `was found at ${url}`;
  return store(state, 'registrantAdded', { ...registration, id, ...fresh }, what);
}

function remove(state: ClusterState, command: Of<'registrantRemove'>): Applied {
  const registrants = registrantsOf(state);
  const { registrant, owner } = command;
  const known = registrants.get(registrant);
  if (known === undefined) return unknown(registrant);
  if (!mayActFor(known, command))
    return refused(registrantErrors.ownerForbids({ registrant, name: nameOfOwner(owner) }));
  registrants.delete(registrant);
  return announce('registrantRemoved', known, 'was deregistered');
}

function recordReach(state: ClusterState, command: Of<'registrantReach'>, index: number): Applied {
  const { registrant, node, failure, atMs } = command;
  const known = registrantsOf(state).get(registrant);
  if (known === undefined) return unknown(registrant);
  if (known.state === 'inactive') return refuse('its lease has expired');
  const when = { since: index, sinceMs: atMs };
  return failure === undefined ? reached(state, known, node, when) : missed(state, known, node, failure, when);
}

function expire(state: ClusterState, { registrant, atMs }: Of<'registrantExpire'>, index: number): Applied {
  const known = registrantsOf(state).get(registrant);
  if (known === undefined || known.state === 'inactive') return refuse('it has no lease');
  const reason = `no heartbeat for ${known.leaseMs} ms${known.reason === '' ? '' : `; before that, ${known.reason}`}`;
  const next = { ...inState(known, 'inactive', { since: index, sinceMs: atMs }), via: [], reason };
  return store(state, 'registrantInactive', next, `is inactive: ${reason}`);
}

function reactivate(state: ClusterState, { registrant, atMs }: Of<'registrantReturn'>, index: number): Applied {
  const known = registrantsOf(state).get(registrant);
  if (known?.state !== 'inactive') return refuse('it is not inactive');
  const next = inState(known, 'registering', { since: index, sinceMs: atMs });
  return store(state, 'registrantReturned', next, 'sends heartbeats again');
}

function forget(state: ClusterState, { registrant }: Of<'registrantForget'>): Applied {
  const registrants = registrantsOf(state);
  const known = registrants.get(registrant);
  if (known?.state !== 'inactive') return refuse('it is not inactive');
  registrants.delete(registrant);
  return announce('registrantRemoved', known, 'was inactive for long, and is forgotten');
}

function setNetworks(state: ClusterState, command: Of<'registrantNetworks'>, index: number): Applied {
  const { node, boot, networks, atMs } = command;
  const registrants = registrantsOf(state);
  const name = nameOf(state, node);
  if (networks.length > 0) {
    if (!state.isAlive(node) || state.members.get(node)?.boot !== boot) return refuse('that start of the node is over');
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
}

function whyLost(state: ClusterState, before: Registrant, host: NodeId): string | undefined {
  const now = registrantsOf(state).get(before.id);
  const its = `its container ${before.name}`;
  if (now === undefined) return `${its} deregistered`;
  if (now.state === 'inactive') return `${its} became inactive`;
  if (now.secret !== before.secret || now.protocol !== before.protocol) return `${its} registered again`;
  return now.via.includes(host) ? undefined : `its host ${nameOf(state, host)} no longer reaches ${its}`;
}

/** Ends the placements that a change of a registrant has made void, and returns their agents. */
function evictFrom(state: ClusterState, before: Registrant): string[] {
  const evicted: string[] = [];
  for (const agent of state.agents.named(state.reservations.onTarget(before.id).agentIds)) {
    const { placement } = agent;
    const lost = placement?.registrant === before.id ? whyLost(state, before, placement.host) : undefined;
    if (placement === undefined || lost === undefined) continue;
    state.changeAgent(agent, { placement: { ...placement, lost } });
    evicted.push(agent.id);
  }
  return evicted;
}

/**
 * Makes an applier void the placements in the registrants that its command has closed. Their hosts stop calling such a
 * registrant when they apply the same entry, and the leader places the agents again.
 */
const evicting =
  <C>(apply: (state: ClusterState, command: C, index: number) => Applied) =>
  (registrants: RegistrantTable, command: C, index: number, state: ClusterState): Applied => {
    const before = [...registrants.values()];
    const applied = apply(state, command, index);
    if (!applied.ok) return applied;
    const changed = before.filter((registrant) => registrants.get(registrant.id) !== registrant);
    const agents = changed.flatMap((registrant) => evictFrom(state, registrant));
    return agents.length === 0 ? applied : { ...applied, details: { ...applied.details, agents }, agents };
  };

export const appliers = {
  registrantAdd: evicting(add),
  registrantRemove: evicting(remove),
  registrantReach: evicting(recordReach),
  registrantExpire: evicting(expire),
  registrantReturn: evicting(reactivate),
  registrantForget: evicting(forget),
  registrantNetworks: evicting(setNetworks),
};
