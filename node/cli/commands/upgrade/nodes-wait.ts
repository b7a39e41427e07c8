import { type Command, InvalidArgumentError } from 'commander';
import { FleetError } from '../../../../docker/fleet.ts';
import type { Session } from '../../client/session.ts';
import { upTimeoutS } from '../../options/fleet-options.ts';
import { UsageError } from '../../output/command-error.ts';
import { print } from '../../output/output.ts';
import { printableLines } from '../../output/printable.ts';
import { watch } from '../../rolling/watch.ts';
import { memberOf, type Status, wellnessCheck, whyNotThere } from '../../rolling/wellness.ts';

interface WaitOptions {
  build?: string;
  ignoreFailing?: boolean;
}

const exitCodeTimedOut = 124;

const help = `
A cluster is well if it has a leader, all voters answer, and every agent that
has a node runs with all its holders up to date. The exit code is 124 if that
takes longer than --timeout (default: ${upTimeoutS}).

Examples:
  conclave nodes wait
  conclave nodes wait node-3 --build 4e39b3ed160b --timeout 300`;

function buildIn(text: string): string {
  const build = text.replace(/^.*\+/, '');
  if (/^[0-9a-f]{4,64}$/.test(build)) return build;
  throw new InvalidArgumentError('Give at least four digits of the hash in dist/build.json.');
}

/** Registers `conclave nodes wait` below the command `nodes`. */
export function registerNodesWait(nodes: Command, session: Session): void {
  nodes
    .command('wait')
    .argument('[node]', 'name, id or end of an id')
    .description('wait until the cluster is well, with this node as a member')
    .option('--build <hash>', 'also until the node runs this build', buildIn)
    .option('--ignore-failing', 'do not wait for agents that keep failing or have lost their holders')
    .addHelpText('after', help)
    .action((node: string | undefined, { build, ignoreFailing = false }: WaitOptions) =>
      session.withClient(async (client, { json, timeout = upTimeoutS }) => {
        if (build !== undefined && node === undefined)
          throw new UsageError('"--build" needs a node. Nothing was changed. Name the node that is to run it.');
        const whyUnwell = wellnessCheck(({ status }) => ignoreFailing || status === 'pending');
        const missing = (status: Status | undefined): string[] => {
          if (status === undefined) return [];
          const away = node === undefined ? undefined : whyNotThere(status, node, build);
          return away === undefined ? whyUnwell(status) : [away];
        };
        const onWaiting = (reasons: string): void => void session.console.err.write(`${printableLines(reasons)}\n`);
        const seen = await watch({ client: async () => client, withinMs: timeout * 1_000, missing, onWaiting });
        if (!seen.ok) {
          throw new FleetError(
            `The cluster is not well after ${timeout} s: ${seen.reasons}. Nothing was changed. Stop no further node; ` +
              '"conclave verify" says what to do.',
            exitCodeTimedOut,
          );
        }
        const member = node === undefined ? undefined : memberOf(seen.status, node);
        const text =
          member === undefined ? 'The cluster is well.' : `${member.name} is a member, and the cluster is well.`;
        print(session.console, json, { ok: true, node: member ?? null }, () => text);
      }),
    );
}
