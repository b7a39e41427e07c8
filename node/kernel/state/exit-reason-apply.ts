import type { ExitReason, ExitReasonCommand } from '../model/exit-reason.ts';
import { type Applied, accepted, refuse } from './applied.ts';
import type { ClusterState, Member } from './cluster-state.ts';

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
