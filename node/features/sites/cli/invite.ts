import { type Command, InvalidArgumentError } from 'commander';
import type { Session } from '../../../cli/client/session.ts';
import { clusterNameDefault } from '../../../cli/commands/up.ts';
import { duration } from '../../../cli/options/values.ts';
import { print } from '../../../cli/output/output.ts';
import { printableLines } from '../../../cli/output/terminal-text.ts';
import { isLoopbackAddress, toSiteAddress } from '../../../lib/site-invitation-text.ts';
import type { SiteInviteAnswer } from '../http/join-routes.ts';

/** The node may try a relay first. */
const inviteMsMax = 20_000;

interface InviteOptions {
  expires?: number;
  address?: string[];
  relay?: string;
}

const help = `
Standard output is the line to type at the site. It has a secret, which admits
one cluster.

Examples:
  conclave site invite eu-1
  conclave site invite eu-1 --address wss://sites.example.com --expires 7d
  conclave site invite eu-1 --relay "$RELAY_SECRET@meet.example.com:7100"`;

function withAddress(text: string, before: string[] = []): string[] {
  if (toSiteAddress(text) !== undefined) return [...before, text];
  throw new InvalidArgumentError('Give a host and a port, or a URL without a path, such as wss://sites.example.com.');
}

export function registerSiteInvite(site: Command, session: Session): void {
  site
    .command('invite')
    .argument('<site>', 'name of the site here, such as eu-1')
    .description('print an invitation, with which another cluster becomes a site')
    .option('--expires <duration>', 'how long it is valid, such as 15m or 7d (default: 1h)', duration(366))
    .option('--address <host:port...>', "where the site calls (default: the nodes' own addresses)", withAddress)
    .option('--relay <secret@host:port>', 'meet the site at a relay, which "site relay" runs')
    .addHelpText('after', help)
    .action((name: string, { expires, address, relay }: InviteOptions) =>
      session.withClient(async (client, { name: cluster, json }) => {
        const body = { site: name, expires_in_ms: expires, addresses: address, relay };
        const answer = await client.post<SiteInviteAnswer>('/sites/invitations', body, inviteMsMax);
        if (!json) session.console.err.write(`${printableLines(describe(answer, cluster))}\n`);
        print(session.console, json, answer, () => `npx conclave site join ${answer.text}`);
      }),
    );
}

function describe({ site, expires_in_ms: validMs, addresses }: SiteInviteAnswer, cluster: string): string {
  const until = `${new Date(Date.now() + validMs).toISOString().slice(0, 19)}Z`;
  const admits = `The invitation admits one cluster as ${site} until ${until}, through ${addresses.join(', ')}.`;
  if (!addresses.every(isLoopbackAddress)) return `${admits} Type this at the site:`;
  const option = cluster === clusterNameDefault ? '' : ` --name ${cluster}`;
  return (
    `${admits}\nOnly this machine reaches these addresses. For a site on another host, open a port for sites with ` +
    `"conclave up <nodes> --site-address 7100 --rolling${option}" and invite it again, or give "--relay".\n` +
    `For a site on this machine, type this and add "--name ${site} --port <a free port>":`
  );
}
