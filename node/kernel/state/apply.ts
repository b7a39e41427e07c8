import { agentAppliers } from '../../agents/registry/agent-apply.ts';
import { notePlans } from '../../agents/registry/plan-apply.ts';
import { recoverAgents } from '../../agents/registry/recovery.ts';
import type { ModuleCommand } from '../../kernel/declared.ts';
import { type Applied, accepted, refuse } from './applied.ts';
import type { ClusterState } from './cluster-state.ts';
import type { Command, CommandKind, CommandOf } from './command.ts';
import { applyJoin, applyTimeoutsSet, drainAppliers, exitReasonAppliers, goneMembersAppliers } from './member-apply.ts';
import { nameOf } from './members.ts';

type Appliers = {
  [K in Exclude<CommandKind, ModuleCommand['kind']>]: (
    state: ClusterState,
    command: CommandOf<K>,
    index: number,
  ) => Applied;
};

/** Whether the event of an applied command says that the members of the cluster changed. */
export const changesMembers = (kind: string): boolean => kind.startsWith('member') || kind === 'clusterRecovered';

/**
 * Applies one command to the state at its log index. Deterministic: the same state and command give the same result on
 * every node. A command that no longer fits the state is refused here, whatever its proposer assumed.
 */
export function apply(state: ClusterState, command: Command, index: number): Applied {
  const applied = applyKind(state, command, index) ?? refuse(`unknown kind of decision "${String(command.kind)}"`);
  notePlans(state, command, index, applied);
  return applied;
}

function applyKind(state: ClusterState, command: Command, index: number): Applied | undefined {
  const module = state.modules.commands.get(command.kind);
  if (module === undefined) return appliers[command.kind as keyof Appliers]?.(state, command as never, index);
  const slice = state.slices[module.name] ?? state;
  return module.apply?.[command.kind]?.(slice as never, command as never, index, state as never);
}

const appliers: Appliers = {
  ...drainAppliers,
  ...agentAppliers,
  ...goneMembersAppliers,
  ...exitReasonAppliers,
  timeoutsSet: applyTimeoutsSet,
  memberJoin: applyJoin,
  membersJoin: () => refuse('a batch is applied node by node'),

  memberDead(state, { node, boot, accusers }, index) {
    const member = state.members.get(node);
    if (member?.membership !== 'alive' || member.boot !== boot) return refuse('that node is not alive at that start');
    state.changeMembership(member, 'dead', index);
    const names = accusers.map((accuser) => nameOf(state, accuser));
    const { exit } = member;
    const why = exit === undefined ? '' : `; it had ended: ${exit.reason}`;
    return accepted('memberDead', `${member.profile.name} is dead: ${names.join(', ')} cannot reach it${why}`, {
      node,
      boot,
      accusers,
      name: member.profile.name,
    });
  },

  memberLeft(state, { node, boot }, index) {
    const member = state.members.get(node);
    if (member?.membership !== 'alive' || member.boot !== boot) return refuse('that node is not alive at that start');
    if (member.drain?.stopping !== true) return refuse('that node is not to stop');
    state.changeMembership(member, 'left', index);
    return accepted('memberLeft', `${member.profile.name} left`, { node, boot, name: member.profile.name });
  },

  logVersionRaise(state, { version }) {
    if (version <= state.logVersion) return refuse(`the log has version ${state.logVersion} already`);
    state.logVersion = version;
    return accepted('logVersionRaised', `the log has version ${version}: older programs are not admitted`, { version });
  },

  voterNote(state, { node, votes, reason }) {
    // A founder can be lost before it has joined as a member, and is a voter all the same.
    if (votes && !state.members.has(node)) return refuse('there is no such member');
    state.voterNote = { node, votes, reason };
    const name = nameOf(state, node);
    const verb = state.voters.has(node) ? 'stays' : 'becomes';
    const text = `${name} ${votes ? verb : 'stops being'} a voter: ${reason}`;
    return accepted('voterChosen', text, { node, votes, reason, name });
  },

  clusterRecovered(state, command, index) {
    const { from, cluster, lastTerm, lastIndex, survivors, lostVoters } = command;
    for (const member of state.members.values()) {
      if (member.membership !== 'alive' || survivors.includes(member.node)) continue;
      state.changeMembership(member, 'dead', index);
    }
    // The operator's choice counts, also of a snapshot from before its host rejoined.
    for (const node of survivors)
      if (state.admissions.isSuperseded(node)) state.admissions.succeed(node, node, (one) => state.members.has(one));
    const [first = ''] = survivors;
    state.voterNote = { node: first, votes: true, reason: 'the cluster was recovered from its log' };
    const older = recoverAgents(state, command, index);
    const lost = lostVoters.map((node) => nameOf(state, node)).join(', ');
    const text =
      `cluster ${from} lost its majority (${lost}) and was recovered as ${cluster} by an operator, from the log of ` +
      `${nameOf(state, first)} up to index ${lastIndex} of term ${lastTerm}` +
      (older.length > 0 ? `; from a state that may be older: ${older.join(', ')}` : '');
    const details = { from, cluster, lastTerm, lastIndex, survivors, lostVoters, olderState: older };
    return accepted('clusterRecovered', text, details);
  },

  outcome: () => refuse('it decides nothing'),
};
