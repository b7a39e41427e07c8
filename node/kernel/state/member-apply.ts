import { isFork, isOpen } from '../../agents/model/branch.ts';
import { takePlan } from '../../agents/registry/plan-apply.ts';
import { errors } from '../model/errors.ts';
import { newestOf } from '../model/keys.ts';
import type { Drain, DrainCommand, ExitReason, ExitReasonCommand } from '../model/node-status.ts';
import { isTimeoutProfile, timeoutProfiles } from '../model/settings.ts';
import type { NodeId, Profile } from '../wire/message.ts';
import type { NodeGrant } from './admissions.ts';
import { type Applied, accepted, refuse } from './applied.ts';
import type { ClusterState, Member, Placement } from './cluster-state.ts';
import type { Command, CommandOf, Joiner, MembersForgetCommand } from './command.ts';
import { whyNoMember } from './member-limits.ts';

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
 * The commands that an entry stands for. Each has to be applied at `state.index` before the next is taken. A member's
 * session and its event are named by a log index, so every further node that a batch admits gets an index that Raft
 * skips.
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

type DrainAppliers = {
  [K in DrainCommand['kind']]: (
    state: ClusterState,
    command: Extract<DrainCommand, { kind: K }>,
    index: number,
  ) => Applied;
};

const textMax = 32;

/**
 * The drain that a node has after a restart: a drain that an operator asked for begins anew, and the deadline of a stop
 * is over.
 */
export function drainOfNextStart(known: Member | undefined, index: number): Drain | undefined {
  if (known?.drain?.asked !== true) return undefined;
  const { stopping, deadlineMs } = known.drain;
  const again = { stopping: false, deadlineMs: stopping ? undefined : deadlineMs, overdue: undefined, done: false };
  return { ...known.drain, since: index, ...again };
}

/** Applies the commands about drains. Deterministic, like `apply`. */
export const drainAppliers: DrainAppliers = {
  drainBegin(state, { node, boot, deadlineMs, plan }, index) {
    const member = state.members.get(node);
    if (member === undefined || member.membership === 'left') return unknown(node);
    const { name } = member.profile;
    const before = member.drain;
    const stopping = boot !== undefined;
    if (stopping && (member.membership !== 'alive' || member.boot !== boot))
      return refuse('the node has stopped or started again since');
    if (stopping && before?.stopping) return refuse(`node ${name} is stopping already`);
    const error = plan && takePlan(state, plan, true);
    if (error !== undefined) return { ok: false, error };
    const drain = {
      since: index,
      // A node that was asked to stop keeps the deadline of that stop.
      deadlineMs: !stopping && before?.stopping ? before.deadlineMs : deadlineMs,
      asked: !stopping || before?.asked === true,
      stopping: stopping || before?.stopping === true,
      overdue: undefined,
      done: false,
    };
    state.members.change(member, { drain });
    const within = deadlineMs === undefined ? '' : ` within ${deadlineMs / 1_000} s`;
    const text = `${name} is being drained${within}: ${stopping ? 'it was asked to stop' : 'an operator asked for it'}`;
    return accepted('drainBegun', text, {
      node,
      name,
      deadlineMs: drain.deadlineMs,
      stopping: drain.stopping,
    });
  },

  drainUndo(state, { node }) {
    const member = state.members.get(node);
    if (member === undefined || member.membership === 'left') return unknown(node);
    const { name } = member.profile;
    const wasStopping = member.drain?.stopping === true;
    if (member.drain === undefined) return refuse(`node ${name} is not draining`);
    state.members.change(member, { drain: undefined });
    const text = `${name} is no longer drained${wasStopping ? ' and does not stop' : ''}: an operator cancelled it`;
    return accepted('drainUndone', text, { node, name, wasStopping });
  },

  drainOverdue(state, { node, since, waitsFor }) {
    const member = state.members.get(node);
    const drain = member?.drain;
    if (member === undefined || drain?.since !== since || drain.overdue !== undefined || drain.done)
      return refuse('that drain is over');
    state.members.change(member, { drain: { ...drain, overdue: waitsFor.slice(0, textMax) } });
    const { name } = member.profile;
    const next = drain.stopping ? 'it leaves anyway' : 'the drain continues, and the rest stays where it is meanwhile';
    const text = `${name} was not drained in time: ${next}; it waits for ${waitsFor.join('; ')}`;
    return accepted('drainOverdue', text, { node, name, waitsFor });
  },

  drainDone(state, { node, since, kept }) {
    const member = state.members.get(node);
    const drain = member?.drain;
    if (member === undefined || drain?.since !== since || drain.done) return refuse('that drain is over');
    for (const { id, placement, active, crashLoop, gaveWay } of state.agents.on([node])) {
      // A preempted agent, or one in a crash loop on another node, has only its state here.
      const isThere = placement?.host === node || (active?.host === node && crashLoop === undefined);
      if (gaveWay !== undefined) continue;
      if (isThere) return refuse(`agent ${id} is still there`);
    }
    state.members.change(member, { drain: { ...drain, done: true } });
    const { name } = member.profile;
    const keeps = kept.length > 0 ? `, and keeps ${kept.join('; ')}` : '';
    return accepted('drainDone', `${name} is drained: it may be switched off${keeps}`, { node, name, kept });
  },
};

const unknown = (node: string): Applied => ({ ok: false, error: errors.nodeUnknown({ node }) });

/**
 * Whether an exit report is about the member's last start. A report may arrive late: when the node runs again, or when
 * it has ended once more.
 */
export const isCurrent = (member: Member | undefined, start: string): member is Member =>
  member !== undefined && (start === '' ? member.membership !== 'alive' : member.start === start);

export const isKnown = ({ exit }: Member, { code, reason }: ExitReason): boolean =>
  exit?.code === code && exit.reason === reason;

export const exitReasonAppliers = {
  nodeEnded(state: ClusterState, { node, start, code, reason, endedMs }: ExitReasonCommand): Applied {
    const member = state.members.get(node);
    const exit = { code, reason, endedMs };
    if (!isCurrent(member, start)) return refuse('the node has started again since');
    if (state.admissions.removals.has(node)) return refuse('the node was removed');
    if (isKnown(member, exit)) return refuse('that exit is already recorded');
    state.members.change(member, { exit });
    const { name } = member.profile;
    // Exit code 0 means that the node stopped because it was asked to.
    return accepted(code === 0 ? 'nodeStopped' : 'nodeEnded', `${name} ended: ${reason}`, { node, name, code, reason });
  },
};

/**
 * Applies the command. Deterministic, like `apply`. A forgotten node that comes back joins as a new member: its session
 * ended when it was gone, and no epoch that it knows of relies on it.
 */
export const goneMembersAppliers = {
  membersForget(state: ClusterState, { members }: MembersForgetCommand): Applied {
    const named = namedNodes(state);
    const forgotten = members.flatMap(({ node, since }) => {
      const member = state.members.get(node);
      return member?.since === since && member.membership !== 'alive' && !named.has(node) ? [member] : [];
    });
    if (forgotten.length === 0) return refuse('each of these nodes has returned or is still needed');
    for (const { node } of forgotten) state.members.delete(node);
    const names = forgotten.map(({ profile }) => profile.name);
    const text = `${names.join(', ')} ${names.length === 1 ? 'is' : 'are'} gone and removed from the members`;
    return accepted('membersForgotten', text, { nodes: forgotten.map(({ node }) => node), names });
  },
};

/** Nodes on which something in the state may still depend, whether they are alive or not. */
export function namedNodes(state: ClusterState): Set<NodeId> {
  const named = new Set<NodeId>(state.voters.keys());
  const add = (placement: Placement | undefined): void => {
    if (placement === undefined) return;
    named.add(placement.host);
    for (const node of [...placement.holders, ...(placement.learners ?? [])]) named.add(node);
  };
  if (state.voterNote !== undefined) named.add(state.voterNote.node);
  for (const { placement, active, migration, seat, branches = [] } of state.agents.values()) {
    add(placement);
    add(active);
    if (migration !== undefined) named.add(migration.target);
    if (seat !== undefined && placement === undefined) named.add(seat);
    for (const branch of branches)
      if (isOpen(branch) || isFork(branch)) for (const keeper of branch.keepers) named.add(keeper);
  }
  for (const { holders } of state.deletedAgents.values()) for (const holder of holders) named.add(holder);
  for (const { from, to } of state.plannedMoves.values()) named.add(from).add(to);
  for (const { node, membership, drain } of state.members.values())
    if (membership === 'dead' && drain?.done === false) named.add(node);
  return named;
}

/** Applies the choice of a timeout profile. Deterministic, like `apply`. */
export function applyTimeoutsSet(state: ClusterState, { profile, by }: CommandOf<'timeoutsSet'>): Applied {
  if (!isTimeoutProfile(profile)) return refuse(`"${String(profile)}" is no timeout profile`);
  // A leader proposes its own setting only as the first profile. An operator may have been faster.
  if (by === undefined && state.timeouts !== undefined) return refuse('the cluster has a timeout profile already');
  const before = state.timeouts?.slowest ?? 'lan';
  const slowest = timeoutProfiles[profile].host > timeoutProfiles[before].host ? profile : before;
  state.timeouts = { profile, slowest };
  const why = by === undefined ? "the leader's setting CONCLAVE_TIMEOUTS" : 'an operator asked for it';
  return accepted('timeoutsChanged', `the timeout profile is "${profile}": ${why}`, { profile });
}
