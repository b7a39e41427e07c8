import { type Command, InvalidArgumentError } from 'commander';
import { parseInvitation } from '../../../lib/invitation-text.ts';
import { nodeNamePattern, nodeNameRule } from '../../../lib/name-text.ts';
import type { Session } from '../../client/session.ts';
import { joinAddressOf, upTimeoutS, withFleetOptions } from '../../options/fleet-options.ts';
import { readInvitation } from '../../options/invitation-input.ts';
import { whole } from '../../options/whole-number.ts';
import { type JoinOptions, join } from '../up.ts';

const help = `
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
    .addHelpText('after', help)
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
