import { type Command, InvalidArgumentError } from 'commander';
import { addressOf } from '../../../docker/container.ts';
import type { JoinAddress } from '../../../docker/fleet.ts';
import { announcedOf, isLoopback } from '../../../docker/join-address.ts';
import { partOf } from '../../cli/client/agent-path.ts';
import type { Client } from '../../cli/client/client.ts';
import { callRoute } from '../../cli/client/declared-routes.ts';
import type { Session } from '../../cli/client/session.ts';
import type { StatusJson } from '../../cli/commands/status.ts';
import { clusterNameDefault, type JoinOptions, join } from '../../cli/commands/up.ts';
import { homeDirectory, openHome } from '../../cli/local-cluster/home.ts';
import { joinAddressOf, upTimeoutS, withFleetOptions } from '../../cli/options/fleet-options.ts';
import { readInvitation } from '../../cli/options/secret-input.ts';
import { duration, whole } from '../../cli/options/values.ts';
import { shortId } from '../../cli/output/cluster-table.ts';
import { CommandRefused } from '../../cli/output/command-error.ts';
import { print, tableOf } from '../../cli/output/output.ts';
import { printable } from '../../cli/output/terminal-text.ts';
import type { AnswerOf } from '../../http/json/route-types.ts';
import {
  addressText,
  endpointOf,
  invitationAddressesMax,
  parseInvitation,
  rightsText,
} from '../../lib/invitation-text.ts';
import { nodeNamePattern, nodeNameRule } from '../../lib/name-text.ts';
import { registerKeys } from './cli/keys.ts';
import type { InviteAnswer, RemovalAnswer } from './http.ts';

export function registerAccess(program: Command, session: Session): void {
  for (const register of [registerKeys, registerInvite, registerInvitations, registerJoin]) register(program, session);
}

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

const inviteHelp = `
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

function registerInvite(program: Command, session: Session): void {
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
    .addHelpText('after', inviteHelp)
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

const joinHelp = `
Without an invitation, the command starts the node that has joined from here.

Examples:
  conclave join conclave-join-ChUxYjQ…
  conclave join --file invitation.txt --processes --node-name guest
  ssh host-1 npx conclave invite | conclave join -

If the cluster refuses the node, the command ends with the node's exit code.`;

function nodeNameOf(text: string): string {
  if (nodeNamePattern.test(text)) return text;
  throw new InvalidArgumentError(`Give ${nodeNameRule}.`);
}

function registerJoin(program: Command, session: Session): void {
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

function invitationsText({ invitations }: AnswerOf<'GET /api/v1/cluster/invitations'>): string {
  if (invitations.length === 0) return 'The cluster lists no invitation. "conclave invite" makes one.';
  const rows = invitations.map(({ id, status, admitted, uses, expires_ms: expiresMs, invited_by: by }) => {
    const end = `${new Date(expiresMs).toISOString().slice(0, 16)}Z`;
    return [id, status.replace('_', ' '), `${admitted.length} of ${uses}`, end, printable(by)];
  });
  return tableOf(['ID', 'STATUS', 'USED', 'EXPIRES', 'INVITED BY'], rows);
}

function registerInvitations(program: Command, session: Session): void {
  program
    .command('invitations')
    .description('list the invitations, or withdraw one')
    .option('--withdraw <id>', 'withdraw the invitation with this id')
    .addHelpText('after', invitationsHelp)
    .action(({ withdraw }: { withdraw?: string }) =>
      session.withClient(async (client, { json }) => {
        if (withdraw !== undefined)
          await callRoute(client, 'DELETE /api/v1/cluster/invitations/:invitation', { path: [withdraw] });
        const answer = await callRoute(client, 'GET /api/v1/cluster/invitations', {});
        print(session.console, json, answer, () => invitationsText(answer));
      }),
    );
}

const removalHelp = `
The node need not answer. Its agents are recovered on other nodes, and no member
accepts its identity again. To move the agents without a pause, drain it first.

Examples:
  conclave nodes remove node-3
  conclave nodes remove host-2 --force   # stolen, with the only copy of a state`;

/** Registers `conclave nodes remove` below the command `nodes`. */
export function registerRemoveNode(nodes: Command, session: Session): void {
  nodes
    .command('remove')
    .argument('<node>', 'name, id or end of an id')
    .description('remove a node from the cluster for good')
    .option('--force', 'even if agents cannot be recovered without the node')
    .addHelpText('after', removalHelp)
    .action((wanted: string, { force }: { force?: boolean }) =>
      session.withClient(async (client, { json }) => {
        const removal = await client.delete<RemovalAnswer>(`/nodes/${partOf(wanted)}${force ? '?force=true' : ''}`);
        const text = (): string =>
          `${removal.name} (${shortId(removal.node)}) is removed for good. "conclave agents" shows where its agents go on.`;
        print(session.console, json, removal, text);
      }),
    );
}
