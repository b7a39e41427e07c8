import type { Command } from 'commander';
import type { InvitationAnswer } from '../../../features/access/http.ts';
import { partOf } from '../../client/agent-path.ts';
import type { Session } from '../../client/session.ts';
import { print, tableOf } from '../../output/output.ts';
import { printable } from '../../output/printable.ts';

const help = `
The nodes that have used a withdrawn invitation stay.

Example:
  conclave invitations --withdraw 5f0c2a9e41d7b386`;

function invitationsText(invitations: readonly InvitationAnswer[]): string {
  if (invitations.length === 0) return 'The cluster lists no invitation. "conclave invite" makes one.';
  const rows = invitations.map(({ id, status, admitted, uses, expires_ms: expiresMs, invited_by: by }) => {
    const end = `${new Date(expiresMs).toISOString().slice(0, 16)}Z`;
    return [id, status.replace('_', ' '), `${admitted.length} of ${uses}`, end, printable(by)];
  });
  return tableOf(['ID', 'STATUS', 'USED', 'EXPIRES', 'INVITED BY'], rows);
}

export function registerInvitations(program: Command, session: Session): void {
  program
    .command('invitations')
    .description('list the invitations, or withdraw one')
    .option('--withdraw <id>', 'withdraw the invitation with this id')
    .addHelpText('after', help)
    .action(({ withdraw }: { withdraw?: string }) =>
      session.withClient(async (client, { json }) => {
        if (withdraw !== undefined) await client.delete(`/invitations/${partOf(withdraw)}`);
        const answer = await client.get<{ invitations: InvitationAnswer[] }>('/invitations');
        print(session.console, json, answer, () => invitationsText(answer.invitations));
      }),
    );
}
