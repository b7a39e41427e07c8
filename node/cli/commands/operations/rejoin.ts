import { access, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Command } from 'commander';
import { exitCodeUnusableDisk, FleetError } from '../../../../docker/fleet.ts';
import { checkProtocolOf, protocolVersion } from '../../client/greeting.ts';
import type { Session } from '../../client/session.ts';
import { askAny, waitForMembers } from '../../local-cluster/bring-up.ts';
import { openFleet } from '../../local-cluster/fleet.ts';
import { signToken } from '../../local-cluster/token.ts';
import { CommandRefused, UsageError } from '../../output/command-error.ts';
import { print } from '../../output/output.ts';
import { resolveNode } from '../kill.ts';
import { type ClusterOptions, fleetOptions } from '../up.ts';

/** Files in a data directory; see node/store/quarantine.ts. */
const files = { refused: 'refused', rejoinRequest: 'rejoin' };

const help = `
For a node that exited with code 65 because its disk is an older copy, as after
its machine was restored from a snapshot. The node sets that copy aside, joins
as a new member and gets its state from the others. If most machines were
restored, use "conclave recover --snapshots" instead.

Examples:
  conclave rejoin node-2
  conclave rejoin --data /var/lib/conclave`;

/** Registers `conclave rejoin`, which makes a node whose disk was refused a member again. */
export function registerRejoin(program: Command, session: Session): void {
  program
    .command('rejoin')
    .argument('[node]', 'a node that "up" or "join" started')
    .description('make a node with an outdated disk a member again')
    .option('--data <directory>', 'data directory of a node that you start yourself')
    .addHelpText('after', help)
    .action((node: string | undefined, { data }: { data?: string }) =>
      session.run(async ({ name, json }) => {
        if (node !== undefined && data === undefined) {
          const member = await rejoinFleetNode(node, { name });
          const text = `${member} is a member again, under a new id, and gets its state from the others.`;
          print(session.console, json, { ok: true, node: member }, () => text);
        } else if (data !== undefined && node === undefined) {
          await requestRejoin(resolve(data));
          const text = 'Start the node now: it sets its store aside and joins as a new member.';
          print(session.console, json, { ok: true, directory: resolve(data) }, () => text);
        } else throw new UsageError('Give either a node or "--data". Nothing was changed. See "conclave help rejoin".');
      }),
    );
}

async function rejoinFleetNode(wanted: string, options: ClusterOptions): Promise<string> {
  const { fleet, home } = await openFleet(fleetOptions(options));
  const { name, state, exitCode } = await resolveNode(fleet, home, wanted);
  if (state !== 'exited' || exitCode !== exitCodeUnusableDisk) {
    const next = state === 'exited' ? ' "conclave up" starts it with its data.' : '';
    throw new FleetError(`The cluster has not refused the disk of ${name}. Nothing was changed.${next}`);
  }
  await checkProtocolOf(fleet, protocolVersion);
  const others = (await fleet.list()).filter((node) => node.name !== name);
  // The other members of a host that joined by invitation are out of this fleet's sight.
  const isWholeCluster = others.length > 0 && others.every(({ joinAddress }) => joinAddress === undefined);
  if (isWholeCluster && !(await askAny(others, await signToken(home)))?.leader) {
    throw new FleetError(
      `The other nodes have no leader, so none could admit ${name}. Nothing was changed. Start those that are down ` +
        'first. If they were restored from snapshots too, see "conclave help recover".',
    );
  }
  await fleet.putDataFile(name, files.rejoinRequest, '');
  await fleet.start(name);
  await waitForMembers({ fleet, home, only: name });
  return name;
}

async function requestRejoin(directory: string): Promise<void> {
  const has = (name: string): Promise<boolean> =>
    access(join(directory, name)).then(
      () => true,
      (error: NodeJS.ErrnoException) => (error.code === 'EACCES' ? Promise.reject(error) : false),
    );
  try {
    if (await has(files.refused)) return await writeFile(join(directory, files.rejoinRequest), '', { flush: true });
  } catch (error) {
    throw new CommandRefused(`${(error as Error).message}. Nothing was changed. Run this as the user of the node.`);
  }
  throw new CommandRefused(
    (await has('identity.key'))
      ? `The cluster has not refused the disk in ${directory}. Nothing was changed. Start the node as it is.`
      : `${directory} is no data directory of a node. Nothing was changed. Give the directory that CONCLAVE_DATA names.`,
  );
}
