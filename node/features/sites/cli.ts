import type { Command } from 'commander';
import type { Session } from '../../cli/client/session.ts';
import { Unconfirmed } from '../../cli/output/command-error.ts';
import { print } from '../../cli/output/output.ts';
import { type AllowOptions, allowBodyOf, withAllowOptions } from './cli/allow-options.ts';
import { pathOfSite } from './cli/intents.ts';
import { registerSiteInvite } from './cli/invite.ts';
import { registerSiteJoin } from './cli/join.ts';
import { registerSiteRelay } from './cli/relay.ts';
import { homeText, sitesTable, siteText } from './cli/site-text.ts';
import type { HomeAnswer, PartedAnswer, SiteAnswer } from './http/site-json.ts';

const allowHelp = `
Options that are left out keep their values. A change stops no agent. Threads
and processes are no sandbox: with "--code yes", home can do what the nodes'
user can, unless "--runtimes container" is the only runtime.

Examples:
  conclave site allow --code yes --agents 50
  conclave site allow --types trading,counter --state-reads no`;

const removeHelp = `
This cluster's agents go on at the site, as its owner's. To end them, delete
them first: "conclave delete <group> --at <site>".

Example:
  conclave site remove eu-1`;

const agentsStay = ({ agents }: PartedAnswer, where: string): string =>
  agents.length === 0 ? '' : ` ${agents.join(', ')} ${agents.length === 1 ? 'goes' : 'go'} on ${where}.`;

/** Registers `conclave sites` and `conclave site`. */
export function registerSites(program: Command, session: Session): void {
  program
    .command('sites')
    .helpGroup('Remote sites:')
    .description('list the remote sites of this cluster')
    .action(() =>
      session.withClient(async (client, { json }) => {
        const answer = await client.getFromLeader<{ sites: SiteAnswer[] }>('/sites');
        print(session.console, json, answer, () => sitesTable(answer.sites));
      }),
    );
  const site = program
    .command('site')
    .helpGroup('Remote sites:')
    .description("connect another owner's cluster to this one, or this one to a home");
  registerSiteInvite(site, session);
  registerSiteJoin(site, session);
  registerShow(site, session);
  registerForOwner(site, session);
  registerRemove(site, session);
  registerSiteRelay(site, session);
}

function registerShow(site: Command, session: Session): void {
  site
    .command('show')
    .argument('[site]', 'a remote site; without it, this cluster as a site')
    .description('show a site: its line, agents, intents, and what its owner allows')
    .addHelpText('after', '\nExamples:\n  conclave site show eu-1\n  conclave site show')
    .action((name: string | undefined) =>
      session.withClient(async (client, { json }) => {
        if (name === undefined) {
          const home = await client.getFromLeader<HomeAnswer>('/home');
          return print(session.console, json, home, () => homeText(home));
        }
        const answer = await client.getFromLeader<SiteAnswer>(pathOfSite(name));
        print(session.console, json, answer, () => siteText(answer));
      }),
    );
}

function registerForOwner(site: Command, session: Session): void {
  withAllowOptions(site.command('allow'))
    .description('at a site: change what its home may do')
    .addHelpText('after', allowHelp)
    .action((options: AllowOptions) =>
      session.withClient(async (client, { json }) => {
        const body = allowBodyOf(options);
        const isChange = Object.keys(body).length > 0;
        const home = await (isChange
          ? client.put<HomeAnswer>('/home/allowance', body)
          : client.get<HomeAnswer>('/home'));
        print(session.console, json, home, () => homeText(home));
      }),
    );
  site
    .command('address')
    .argument('<host:port...>', 'where home is now; also wss://host')
    .description('at a site: dial a home that has moved, as after a restore')
    .addHelpText('after', '\nExample:\n  conclave site address host-4.example:7100')
    .action((addresses: string[]) =>
      session.withClient(async (client, { json }) => {
        const home = await client.put<HomeAnswer>('/home/addresses', { addresses });
        print(session.console, json, home, () => 'The next dial goes there. "conclave site show" has the result.');
      }),
    );
  site
    .command('leave')
    .description("at a site: end the connection to its home; home's agents become the owner's")
    .addHelpText('after', '\nExample:\n  conclave site leave')
    .action(() =>
      session.withClient(async (client, { json }) => {
        const answer = await client.delete<PartedAnswer>('/home');
        const text = `This cluster is no longer the site ${answer.site}.${agentsStay(answer, 'here, as your own')}`;
        print(session.console, json, answer, () => text);
      }),
    );
}

function registerRemove(site: Command, session: Session): void {
  site
    .command('remove')
    .argument('<site>')
    .description('at home: remove a site, or withdraw its invitation')
    .option('--yes', 'confirm that agents are left to the owner of the site')
    .addHelpText('after', removeHelp)
    .action((name: string, { yes }: { yes?: boolean }) =>
      session.withClient(async (client, { json }) => {
        const { agents } = await client.get<SiteAnswer>(pathOfSite(name));
        if (agents.length > 0 && !yes) {
          throw new Unconfirmed(
            `Agents of this cluster would stay at ${name} with their states, as its owner's: ` +
              `${agents.map(({ id }) => id).join(', ')}. Nothing was changed. Delete them first, or add --yes.`,
          );
        }
        const answer = await client.delete<PartedAnswer>(pathOfSite(name));
        print(session.console, json, answer, () => `${name} is removed.${agentsStay(answer, "there, as its owner's")}`);
      }),
    );
}
