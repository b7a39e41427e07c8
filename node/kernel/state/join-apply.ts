import { newestOf } from '../model/keys.ts';
import type { NodeId, Profile } from '../wire/message.ts';
import type { NodeGrant } from './admissions.ts';
import { type Applied, accepted, refuse } from './applied.ts';
import { whyNoMember } from './cluster-limits.ts';
import type { ClusterState } from './cluster-state.ts';
import type { Command, CommandOf, Joiner } from './command.ts';
import { drainOfNextStart } from './drain-apply.ts';

/** An invited node that was given a key within this time before it was replaced may still join with it, ms. */
const invitedWithinMs = 600_000;

/** Whether a node is entitled to the keys: a member, a founder, or a node that has just used an invitation. */
export function isKeyHolder({ members, voters, admissions, keys }: ClusterState, node: NodeId): boolean {
  if (admissions.removals.has(node)) return false;
  const rotatedMs = Math.max(keys.network.at(-1)?.madeMs ?? 0, keys.signing.at(-1)?.madeMs ?? 0);
  const { redeemedMs = Number.NEGATIVE_INFINITY } = admissions.grants.get(node) ?? {};
  return members.has(node) || voters.has(node) || redeemedMs + invitedWithinMs > rotatedMs;
}

/** Whether a node may join with that generation of the network key: a new identity needs the newest, and none be due. */
export function hasNetworkKey(state: ClusterState, node: NodeId, generation: number): boolean {
  return isKeyHolder(state, node) || (state.keys.due === undefined && generation >= newestOf(state.keys.network));
}

export function bindGrant({ admissions, members }: ClusterState, node: NodeId, grant: NodeGrant): void {
  admissions.grant(node, grant, (other) => members.has(other));
  // The leader keeps a list of the members that may vote.
  const member = members.get(node);
  if (member !== undefined) members.change(member, {});
}

/**
 * The profile under which a joining node is listed: its own, with the site and the labels of its grant. A new id with
 * the name and an address of an invited member gets the limits of that member.
 */
export function admitProfile(state: ClusterState, node: NodeId, profile: Profile): Profile {
  const { grants } = state.admissions;
  if (!grants.has(node) && !state.members.has(node) && !state.voters.has(node)) {
    const [, inherited] = grants.entries().find(([former]) => isAtSamePlace(state, former, profile)) ?? [];
    if (inherited !== undefined) bindGrant(state, node, inherited);
  }
  const grant = grants.get(node);
  if (grant === undefined) return profile;
  const { site = profile.site, labels } = grant;
  const offer = labels && { taints: [], dedicated: [], capacity: [], ...profile.offer, labels };
  return { ...profile, site, ...(offer && { offer }) };
}

/** Whether a member has the name and an address of this profile, as the identities of one host do. */
export function isAtSamePlace(state: ClusterState, former: NodeId, { name, addresses }: Profile): boolean {
  const profile = state.members.get(former)?.profile;
  return profile?.name === name && profile.addresses.some((address) => addresses.includes(address));
}

/** The leader has checked the signatures of a node, but an entry before this one may have ended what they proved. */
function whyProofsEnded(state: ClusterState, { node, host, joinKey }: Joiner): string | undefined {
  const { admissions, members, voters } = state;
  if (admissions.isSuperseded(node)) return 'its host has a later id';
  if (members.has(node) || voters.has(node)) return undefined;
  if (joinKey !== undefined && joinKey !== (admissions.joinKey?.key ?? joinKey)) return 'the join key was replaced';
  if (host === undefined) return undefined;
  const predecessor = admissions.presentIdOf(host);
  if (admissions.isOusted(predecessor)) return 'its host was removed';
  return state.isAlive(predecessor) ? 'its host has a living member' : undefined;
}

function whyNotAdmitted(state: ClusterState, joiner: Joiner): string | undefined {
  const { node, boot, start, profile } = joiner;
  const known = state.members.get(node);
  if (state.admissions.isOusted(node)) return `node ${profile.name} was removed`;
  if (state.isOutdated(node, boot, start)) return `node ${profile.name} asked to join from an older disk`;
  const refused = whyProofsEnded(state, joiner) ?? whyNoMember(state, profile, known === undefined);
  if (refused !== undefined) return refused;
  if (state.keys.due?.isExposed && !isKeyHolder(state, node)) return 'the network key is being replaced';
  return known?.start === start && known.membership === 'alive'
    ? `node ${profile.name} is a member already`
    : undefined;
}

export function applyJoin(state: ClusterState, command: CommandOf<'memberJoin'>, index: number): Applied {
  const refused = whyNotAdmitted(state, command);
  if (refused !== undefined) return refuse(refused);
  const { node, boot, start, profile, host, joinKey, skipped } = command;
  const known = state.members.get(node);
  if (joinKey !== undefined) state.admissions.joinKey ??= { generation: 1, key: joinKey, madeMs: 0 };
  if (host !== undefined && known === undefined) state.admissions.succeed(host, node, (one) => state.members.has(one));
  if (known !== undefined) state.changeMembership(known, 'alive', index);
  const drain = drainOfNextStart(known, index);
  const admitted = admitProfile(state, node, profile);
  state.members.set(node, { node, boot, start, profile: admitted, membership: 'alive', since: index, drain });
  state.sessions.open(String(index), index);
  const text = `${profile.name} joined${drain === undefined ? '' : ', and is drained as before'}`;
  const details = { node, boot, name: profile.name, draining: drain !== undefined };
  return accepted('memberJoined', text, skipped === undefined ? details : { ...details, skipped });
}

/**
 * The commands that an entry stands for. Each has to be applied at `state.index` before the next is taken. A member's session
 * and its event are named by a log index, so every further node that a batch admits gets an index that Raft skips (ADR 81).
 */
export function commandsOf(state: ClusterState, command: Command): Iterable<Command> {
  return command.kind === 'membersJoin' ? joinsOf(state, command) : [command];
}

/** Each join keeps the `format` of its batch, since `applyStored` takes a command without one for that of an old log. */
function* joinsOf(state: ClusterState, { joiners, atMs, format }: CommandOf<'membersJoin'>): Generator<Command> {
  let isFirst = true;
  for (const joiner of joiners) {
    if (whyNotAdmitted(state, joiner) !== undefined) continue;
    if (!isFirst) state.skipTo(state.index + 1);
    yield {
      kind: 'memberJoin',
      ...joiner,
      atMs,
      ...(format !== undefined && { format }),
      ...(!isFirst && { skipped: state.skipped }),
    };
    isFirst = false;
  }
}
