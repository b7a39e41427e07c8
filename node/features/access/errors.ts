import { defineError, defineErrors } from '../../kernel/model/errors.ts';

/** `command`: given for the invitation of a site. */
const inviteAnew = ({ command = 'invite' }: { command?: string }): string => `"conclave ${command}" makes a new one.`;

/** The invitations of remote sites share these. */
export const accessErrors = defineErrors({
  /** `silent`: the other voters that do not answer; empty when the node is the only voter. */
  removalLosesMajority: defineError<{ node: string; silent: readonly string[] }>(
    409,
    'the voters that answer would be no majority without the node',
    (d) =>
      d.silent.length === 0
        ? `Node "${d.node}" is the only voter. Nothing was changed. Add a node that may vote first.`
        : `Without "${d.node}" the voters that answer would be no majority: ${d.silent.join(', ')} cannot be reached. Nothing ` +
          'was changed. Start those nodes again, or remove them first.',
  ),
  removalLosesState: defineError<{ node: string; agents: readonly string[]; count: number }>(
    409,
    'agents cannot be recovered without the node',
    (d) =>
      `Without "${d.node}" the acknowledged state of ${d.agents.join(', ')}` +
      `${d.count > d.agents.length ? ` and ${d.count - d.agents.length} more` : ''} cannot be recovered. Nothing was changed. ` +
      `Bring back the nodes that are down or silent, and move the state away with "conclave drain ${d.node}". For a node that is lost or ` +
      'stolen, "--force" removes it all the same; "conclave recover-agent" then goes on with what is left.',
  ),
  nodeNameTaken: defineError<{ name: string }>(
    409,
    'a living member has the name under which a node wants to join',
    (d) => `A member has the name "${d.name}" already. The invitation was not used. Join under another name.`,
  ),
  invitationUnknown: defineError<{ id: string; command?: string }>(
    404,
    'the cluster has no such invitation, or its secret is another one',
    (d) =>
      `The cluster knows no invitation ${d.id}: it is mistyped, or it ended long ago. Nothing was changed. ` +
      inviteAnew(d),
  ),
  invitationExpired: defineError<{ id: string; agoS: number; command?: string }>(
    410,
    'the time of the invitation is over',
    (d) =>
      `The invitation ${d.id} expired ${d.agoS} s ago, by the clock of the cluster's leader. Nothing was changed. ` +
      inviteAnew(d),
  ),
  invitationUsedUp: defineError<{ id: string; uses: number; command?: string }>(
    410,
    'the invitation has admitted as many nodes as it may',
    (d) =>
      `The invitation ${d.id} is used up: it has admitted ${d.uses} ${d.command ? 'site' : 'node'}${d.uses === 1 ? '' : 's'}. ` +
      `Nothing was changed. ${inviteAnew(d)}`,
  ),
  invitationWithdrawn: defineError<{ id: string; command?: string }>(
    410,
    'an operator withdrew the invitation, or removed a node, which withdraws all open invitations',
    (d) =>
      `The invitation ${d.id} was withdrawn, by an operator or with the removal of a ${d.command ? 'site that had used it' : 'node'}. ` +
      `Nothing was changed. ${inviteAnew(d)}`,
  ),
});
