import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import type { Command } from 'commander';
import { Client, givenAddresses } from '../../../cli/client/client.ts';
import type { Globals, Session } from '../../../cli/client/session.ts';
import { fleetOptions, type UpOptions, up } from '../../../cli/commands/up.ts';
import { type Fleet, openFleet } from '../../../cli/local-cluster/fleet.ts';
import { upTimeoutS, withFleetOptions } from '../../../cli/options/fleet-options.ts';
import { readInvitation } from '../../../cli/options/secret-input.ts';
import { whole } from '../../../cli/options/values.ts';
import { CallRefused, UsageError } from '../../../cli/output/command-error.ts';
import { print } from '../../../cli/output/output.ts';
import {
  formatSiteInvitation,
  isLoopbackAddress,
  parseSiteInvitation,
  type SiteInvitation,
} from '../../../lib/site-invitation-text.ts';
import type { HomeAnswer } from '../http/site-json.ts';
import { type AllowOptions, allowBodyOf, withAllowOptions } from './allow-options.ts';
import { homeText } from './site-text.ts';

const nodesDefault = 3;
/** The node tries all addresses, waits for a home that elects a leader, and has each step answered. */
const joinMsMax = 40_000;
const link = { withinMs: 20_000, pollMs: 25 };

type StartOptions = UpOptions & { nodes?: number };

const help = `
Where there is no cluster yet, the command starts one as "conclave up" does, and
removes it again if home cannot be joined. The nodes use the proxy that
CONCLAVE_SITE_PROXY or HTTPS_PROXY named when they were started.

Examples:
  conclave site join conclave-site-CAESEDFi…
  conclave site join --file invitation.txt --name eu-1 --port 8100 --nodes 1`;

export function registerSiteJoin(site: Command, session: Session): void {
  const command = site
    .command('join')
    .argument('[invitation...]', 'what "conclave site invite" printed, or - for standard input')
    .description('make the cluster here a site of the home that has invited it')
    .option('--file <path>', 'read the invitation from a file');
  withAllowOptions(command);
  const ownOptions = command.options.length;
  command
    .option('--nodes <n>', `number of nodes of a new cluster (default: ${nodesDefault})`, whole(1, 100))
    .option('--port <port>', 'admin port of the first node of a new cluster (default: 8000)', whole(1, 65_535));
  withFleetOptions(command)
    .addHelpText('after', help)
    .action((words: string[], options: StartOptions & AllowOptions & { file?: string }) =>
      session.run(async (globals) => {
        const invitation = await readInvitation(words, options.file, parseSiteInvitation, 'conclave site invite');
        if (invitation === undefined)
          throw new UsageError(
            'No invitation was given. Nothing was changed. "conclave site invite" at home makes one.',
          );
        const body = { invitation: formatSiteInvitation(invitation), allow: allowBodyOf(options) };
        if (await hasCluster(globals, options)) {
          const given = command.options.slice(ownOptions).find((one) => one.attributeName() in options);
          if (given !== undefined) throw onlyForNew(given.long ?? '');
          return join(session, body, undefined);
        }
        const started = await start(session, options, invitation);
        if (started !== undefined) await join(session, body, started);
      }),
    );
}

const onlyForNew = (option: string): UsageError =>
  new UsageError(
    `There is a cluster here already, and "${option}" is for a new one. Nothing was changed. Leave the option out to make ` +
      'that cluster the site, or start another one with "--name".',
  );

async function hasCluster(globals: Globals, options: StartOptions): Promise<boolean> {
  if (givenAddresses(globals) !== undefined) return true;
  const { fleet } = await openFleet(fleetOptions({ ...options, name: globals.name }));
  return (await fleet.list()).length > 0;
}

/** Starts a cluster as `up` does. Returns undefined when that has failed, and has said why. */
async function start(session: Session, given: StartOptions, { addresses }: SiteInvitation): Promise<Fleet | undefined> {
  const { name, json, timeout = upTimeoutS } = session.globals;
  const { out, err } = session.console;
  const options = { ...given, name };
  const isOpen = !given.docker && !given.processes && given.base === undefined;
  if (isOpen && process.platform === 'linux' && addresses.every(isLoopbackAddress)) {
    err.write("Home is on this machine's loopback, which containers do not reach: the nodes run as processes.\n");
    options.processes = true;
  }
  // The table of `up` and its next steps are not the result of this command.
  const answer = new PassThrough({ encoding: 'utf8' });
  const quiet = { ...options, json: true, timeoutMs: timeout * 1_000 };
  session.exitCode = await up(given.nodes ?? nodesDefault, quiet, { out: answer, err });
  if (session.exitCode === 0) return (await openFleet(fleetOptions(options))).fleet;
  if (json) out.write(await text(answer.end()));
  return undefined;
}

/** `started`: the cluster, if this command has started it. */
async function join(session: Session, body: object, started: Fleet | undefined): Promise<void> {
  const client = await Client.open(session.globals);
  let home = await client.post<HomeAnswer>('/home', body, joinMsMax).catch(async (error: unknown) => {
    // After any other failure, home may have accepted this cluster's key, and the same command goes on from there.
    if (started === undefined || !(error instanceof CallRefused) || error.status >= 500) throw error;
    await started.down();
    session.console.err.write('The cluster that this command had started is removed again.\n');
    throw error;
  });
  for (const untilMs = performance.now() + link.withinMs; home.state !== 'connected' && performance.now() < untilMs;) {
    await delay(link.pollMs);
    home = await client.getFromLeader<HomeAnswer>('/home');
  }
  print(session.console, session.globals.json, home, () => homeText(home));
}
