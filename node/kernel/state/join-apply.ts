import { admitProfile } from '../../core/state-machine/access/invitation-apply.ts';
import { isKeyHolder } from '../../core/state-machine/access/key-apply.ts';
import { type Applied, accepted, refuse } from './applied.ts';
import { whyNoMember } from './cluster-limits.ts';
import type { ClusterState } from './cluster-state.ts';
import type { Command, CommandOf, Joiner } from './command.ts';
import { drainOfNextStart } from './drain-apply.ts';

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
