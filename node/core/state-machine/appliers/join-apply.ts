import { admitProfile } from '../access/invitation-apply.ts';
import { isKeyHolder } from '../access/key-apply.ts';
import { type Applied, accepted, refuse } from '../applied.ts';
import { whyNoMember } from '../cluster-limits.ts';
import type { ClusterState } from '../cluster-state.ts';
import type { Command, CommandOf, Joiner } from '../command.ts';
import { drainOfNextStart } from './drain-apply.ts';

function whyNotAdmitted(state: ClusterState, { node, boot, start, profile }: Joiner): string | undefined {
  const known = state.members.get(node);
  if (state.admissions.removals.has(node)) return `node ${profile.name} was removed`;
  if (state.isOutdated(node, boot, start)) return `node ${profile.name} asked to join from an older disk`;
  const refused = whyNoMember(state, profile, known === undefined);
  if (refused !== undefined) return refused;
  if (state.keys.due?.isExposed && !isKeyHolder(state, node)) return 'the network key is being replaced';
  return known?.start === start && known.membership === 'alive'
    ? `node ${profile.name} is a member already`
    : undefined;
}

export function applyJoin(state: ClusterState, command: CommandOf<'memberJoin'>, index: number): Applied {
  const refused = whyNotAdmitted(state, command);
  if (refused !== undefined) return refuse(refused);
  const { node, boot, start, profile, skipped } = command;
  const known = state.members.get(node);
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

function* joinsOf(state: ClusterState, { joiners, atMs }: CommandOf<'membersJoin'>): Generator<Command> {
  let isFirst = true;
  for (const joiner of joiners) {
    if (whyNotAdmitted(state, joiner) !== undefined) continue;
    if (!isFirst) state.skipTo(state.index + 1);
    yield { kind: 'memberJoin', ...joiner, atMs, ...(!isFirst && { skipped: state.skipped }) };
    isFirst = false;
  }
}
