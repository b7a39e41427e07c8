import { type Command, InvalidArgumentError } from 'commander';
import { addressOf } from '../../../docker/container.ts';
import type { JoinAddress } from '../../../docker/fleet.ts';
import { announcedOf, isLoopback } from '../../../docker/join-address.ts';
import type { Client } from '../../cli/client/client.ts';
import type { Session } from '../../cli/client/session.ts';
import type { StatusJson } from '../../cli/commands/status.ts';
import { clusterNameDefault } from '../../cli/commands/up.ts';
import { homeDirectory, openHome } from '../../cli/local-cluster/home.ts';
import { joinAddressOf } from '../../cli/options/fleet-options.ts';
import { duration, whole } from '../../cli/options/values.ts';
import { CommandRefused } from '../../cli/output/command-error.ts';
import { print } from '../../cli/output/output.ts';
import { printable } from '../../cli/output/terminal-text.ts';
import {
  addressText,
  endpointOf,
  invitationAddressesMax,
  parseInvitation,
  rightsText,
} from '../../lib/invitation-text.ts';
import type { InviteAnswer } from './http.ts';

const validMsDefault = 3_600_000;
const loopback = new Set(['127.0.0.1', '::1', 'localhost']);

interface InviteOptions {
  expires?: number;
  uses: number;
  site?: string;
  label?: Record<string, string>;
  vote: boolean;
  joinAddress?: JoinAddress[];
}

const help = `
Standard output is the line to type on the other host. It has a secret, with
which a host gets the network key.

Examples:
  conclave invite --expires 1h --uses 2 --site eu
  conclave invite --label disk=ssd --no-vote > invitation.txt`;

function withLabel(text: string, before: Record<string, string> = {}): Record<string, string> {
  const [, key, value = ''] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
  if (key === undefined) throw new InvalidArgumentError('Give a name and a value, such as disk=ssd.');
  return { ...before, [key]: value };
}

export function registerInvite(program: Command, session: Session): void {
  program
    .command('invite')
    .description('print an invitation, with which other hosts can join')
    .option('--expires <duration>', 'how long it is valid, such as 15m or 7d (default: 1h)', duration(366))
    .option('--uses <n>', 'number of nodes that it admits', whole(1, 1_000), 1)
    .option('--site <site>', 'site of these nodes (default: their own setting)')
    .option('--label <name=value...>', 'labels of these nodes (default: their own setting)', withLabel)
    .option('--no-vote', 'these nodes never become voters')
    .option(
      '--join-address <host:port...>',
      'where the new hosts find the cluster (default: the addresses of members)',
      (text, before: JoinAddress[] = []) => [...before, joinAddressOf(text)],
    )
    .addHelpText('after', help)
    .action(({ expires = validMsDefault, uses, site, label, vote, joinAddress }: InviteOptions) =>
      session.withClient(async (client, { name, json }) => {
        const addresses = joinAddress?.map((one) => announcedOf(one, 1)) ?? (await findAddresses(client, name));
        const body = { expires_in_ms: expires, uses, site, labels: label, may_vote: vote, addresses };
        const answer = await client.post<InviteAnswer>('/invitations', body);
        if (!json) session.console.err.write(`${printable(describe(answer))}\n`);
        print(session.console, json, answer, () => `npx conclave join ${answer.text}`);
      }),
    );
}

function describe({ invitation: { id, uses, expires_ms: expiresMs }, text }: InviteAnswer): string {
  const content = parseInvitation(text);
  const until = `${new Date(expiresMs).toISOString().slice(0, 19)}Z`;
  return (
    `Invitation ${id} admits ${uses} ${uses === 1 ? 'node' : 'nodes'} (${rightsText(content)}) until ${until}, through ` +
    `${content.addresses.map(addressText).join(', ')}. Type this on the other host:`
  );
}

/**
 * Returns an address for other hosts of each of some members. Throws `CommandRefused` when a member has none: a new node
 * must be able to connect to all of them.
 */
async function findAddresses(client: Client, cluster: string): Promise<string[]> {
  const { nodes } = await client.getFromLeader<Pick<StatusJson, 'nodes'>>('/nodes');
  const { joinAddress } = await openHome(homeDirectory(cluster)).hostSettings();
  // A join address on loopback is meant for nodes on this machine.
  const takesLoopback = joinAddress !== undefined && isLoopback(joinAddress);
  const members = nodes
    .filter(({ membership }) => membership === 'alive')
    .map(({ name, addresses, voter }) => {
      const inContainers = addressOf(cluster, Number(/^node-(\d+)$/.exec(name)?.[1]));
      const isForOthers = (address: string): boolean => {
        const host = endpointOf(address)?.host;
        return host !== undefined && address !== inContainers && (takesLoopback || !loopback.has(host));
      };
      return { name, addresses, voter, address: addresses.find(isForOthers) };
    });
  const hidden = members.filter(({ address }) => address === undefined);
  const [first] = hidden;
  if (first === undefined) {
    const votersFirst = members.sort((a, b) => Number(b.voter) - Number(a.voter));
    return votersFirst.flatMap(({ address }) => address ?? []).slice(0, invitationAddressesMax);
  }
  const option = cluster === clusterNameDefault ? '' : ` --name ${cluster}`;
  throw new CommandRefused(
    `Other hosts cannot reach ${hidden.map(({ name }) => name).join(', ')}: ${first.name} is only at ` +
      `${first.addresses.map(addressText).join(', ')}. No invitation was made. Start a new cluster with "conclave up ${members.length} ` +
      `--join-address <this host>:7000${option}". To keep this one, run "conclave kill ${first.name}${option}" and then that command, for one ` +
      'node after the other. Nodes that "up" did not start need CONCLAVE_LISTEN and CONCLAVE_ANNOUNCE.',
  );
}
