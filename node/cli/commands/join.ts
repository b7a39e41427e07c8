import { type Command, InvalidArgumentError } from 'commander';
import type { InvitationAnswer } from '../../features/access/http.ts';
import { parseInvitation } from '../../lib/invitation-text.ts';
import { nodeNamePattern, nodeNameRule } from '../../lib/name-text.ts';
import { partOf } from '../client/agent-path.ts';
import type { Session } from '../client/session.ts';
import { joinAddressOf, upTimeoutS, withFleetOptions } from '../options/fleet-options.ts';
import { readInvitation } from '../options/secret-input.ts';
import { whole } from '../options/values.ts';
import { print, tableOf } from '../output/output.ts';
import { printable } from '../output/terminal-text.ts';
import { type JoinOptions, join } from './up.ts';

const joinHelp = `
Without an invitation, the command starts the node that has joined from here.

Examples:
  conclave join conclave-join-ChUxYjQ…
  conclave join --file invitation.txt --processes --node-name guest
  ssh host-1 npx conclave invite | conclave join -`;

function nodeNameOf(text: string): string {
  if (nodeNamePattern.test(text)) return text;
  throw new InvalidArgumentError(`Give ${nodeNameRule}.`);
}

export function registerJoin(program: Command, session: Session): void {
  const command = program
    .command('join')
    .argument('[invitation...]', 'what "conclave invite" printed, or - for standard input')
    .description('start a node on this host that joins a cluster by invitation')
    .option('--file <path>', 'read the invitation from a file')
    .option('--node-name <name>', 'name of the node (default: the name of this host)', nodeNameOf)
    .option('--port <port>', 'admin port of the node (default: 8000)', whole(1, 65_535))
    .option(
      '--join-address <host:port>',
      "where the members reach this node (default: this host's address on the way to them, and a free port from 7000)",
      joinAddressOf,
    );
  withFleetOptions(command)
    .addHelpText('after', joinHelp)
    .action((words: string[], { file, ...options }: JoinOptions & { file?: string }) =>
      session.run(async ({ name, json, timeout = upTimeoutS }) => {
        const invitation = await readInvitation(words, file, parseInvitation, 'conclave invite');
        session.exitCode = await join(
          { ...options, invitation, name, json, timeoutMs: timeout * 1_000 },
          session.console,
        );
      }),
    );
}

const invitationsHelp = `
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
    .addHelpText('after', invitationsHelp)
    .action(({ withdraw }: { withdraw?: string }) =>
      session.withClient(async (client, { json }) => {
        if (withdraw !== undefined) await client.delete(`/invitations/${partOf(withdraw)}`);
        const answer = await client.get<{ invitations: InvitationAnswer[] }>('/invitations');
        print(session.console, json, answer, () => invitationsText(answer.invitations));
      }),
    );
}
