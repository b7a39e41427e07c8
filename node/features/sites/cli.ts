import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { type Command, InvalidArgumentError } from 'commander';
import { joinAddressText } from '../../../docker/join-address.ts';
import { Client, givenAddresses } from '../../cli/client/client.ts';
import type { Globals, Session } from '../../cli/client/session.ts';
import { loadBundle } from '../../cli/commands/load-bundle.ts';
import { clusterNameDefault, fleetOptions, type UpOptions, up } from '../../cli/commands/up.ts';
import { type Fleet, openFleet } from '../../cli/local-cluster/fleet.ts';
import { homeDirectory, writePrivately } from '../../cli/local-cluster/home.ts';
import { ignoreStateFolder } from '../../cli/local-cluster/ignore-files.ts';
import { upTimeoutS, withFleetOptions } from '../../cli/options/fleet-options.ts';
import { readInvitation } from '../../cli/options/secret-input.ts';
import { duration, whole } from '../../cli/options/values.ts';
import { CallRefused, CommandRefused, Unconfirmed, UsageError } from '../../cli/output/command-error.ts';
import { onInterrupt } from '../../cli/output/interrupt.ts';
import { print } from '../../cli/output/output.ts';
import { printableLines } from '../../cli/output/terminal-text.ts';
import {
  formatSiteInvitation,
  isLoopbackAddress,
  parseSiteInvitation,
  readRelay,
  type SiteInvitation,
  toSiteAddress,
} from '../../lib/site-invitation-text.ts';
import { pathOfSite } from './cli/directives.ts';
import { homeText, sitesTable, siteText } from './cli/site-text.ts';
import type { AllowBody, HomeAnswer, PartedAnswer, SiteAnswer } from './http/site-json.ts';
import type { SiteInviteAnswer } from './http.ts';
import type { Runtime } from './model.ts';

interface AllowOptions {
  code?: boolean;
  types?: string[];
  runtimes?: Runtime[];
  agents?: number;
  resources?: Record<string, number>;
  tasks?: boolean;
  stateReads?: boolean;
  movesIn?: boolean;
  movesOut?: boolean;
}

const runtimes: readonly string[] = ['worker', 'process', 'container', 'remote'] satisfies Runtime[];

function yesOrNo(text: string): boolean {
  if (text === 'yes' || text === 'no') return text === 'yes';
  throw new InvalidArgumentError('Give yes or no.');
}

const names = (text: string): string[] => (text === 'none' ? [] : text.split(',').map((name) => name.trim()));

function runtimesIn(text: string): string[] {
  if (names(text).every((name) => runtimes.includes(name))) return names(text);
  throw new InvalidArgumentError(`Give some of ${runtimes.join(',')}, or none.`);
}

function amountIn(pair: string): [string, number] {
  const [name = '', amount = ''] = pair.split(/=(.*)/s);
  if (name !== '' && Number.isFinite(Number(amount)) && Number(amount) > 0) return [name, Number(amount)];
  throw new InvalidArgumentError('Give amounts above 0, as in cpu=2,memory=2048, or none.');
}

/** Adds the options for what the owner of a site allows its home. */
const withAllowOptions = (command: Command): Command =>
  command
    .option('--code <yes|no>', 'whether home may run code of its own here', yesOrNo)
    .option('--types <name,...>', 'types of this site that home may run, or none', names)
    .option('--runtimes <name,...>', `of ${runtimes.join(', ')}`, runtimesIn)
    .option('--agents <n>', "largest number of home's agents", whole(0, 1_000))
    .option('--resources <list>', 'what they may reserve together: cpu=2,memory=2048', (text) =>
      Object.fromEntries(names(text).map(amountIn)),
    )
    .option('--tasks <yes|no>', 'whether home may give them tasks', yesOrNo)
    .option('--state-reads <yes|no>', 'whether home may read their states', yesOrNo)
    .option('--moves-in <yes|no>', 'whether agents may move here from home', yesOrNo)
    .option('--moves-out <yes|no>', 'whether they may move from here to home', yesOrNo);

/** The fields for the options that were given. */
function allowBodyOf(options: AllowOptions): AllowBody {
  const { code, types, runtimes: kinds, agents, resources, tasks, stateReads, movesIn, movesOut } = options;
  const all = { code, types, runtimes: kinds, agents_max: agents, resources, tasks };
  const fields = Object.entries({ ...all, state_reads: stateReads, moves_in: movesIn, moves_out: movesOut });
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined));
}

/** The node may try a relay first. */
const inviteMsMax = 20_000;

interface InviteOptions {
  expires?: number;
  address?: string[];
  relay?: string;
}

const inviteHelp = `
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

function registerSiteInvite(site: Command, session: Session): void {
  site
    .command('invite')
    .argument('<site>', 'name of the site here, such as eu-1')
    .description('print an invitation, with which another cluster becomes a site')
    .option('--expires <duration>', 'how long it is valid, such as 15m or 7d (default: 1h)', duration(366))
    .option('--address <host:port...>', "where the site calls (default: the nodes' own addresses)", withAddress)
    .option('--relay <secret@host:port>', 'meet the site at a relay, which "site relay" runs')
    .addHelpText('after', inviteHelp)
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

const nodesDefault = 3;
/** The node tries all addresses, waits for a home that elects a leader, and has each step answered. */
const joinMsMax = 40_000;
const link = { withinMs: 20_000, pollMs: 25 };

type StartOptions = UpOptions & { nodes?: number };

const joinHelp = `
Where there is no cluster yet, the command starts one as "conclave up" does, and
removes it again if home cannot be joined. The nodes use the proxy that
CONCLAVE_SITE_PROXY or HTTPS_PROXY named when they were started.

Examples:
  conclave site join conclave-site-CAESEDFi…
  conclave site join --file invitation.txt --name eu-1 --port 8100 --nodes 1`;

function registerSiteJoin(site: Command, session: Session): void {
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
    .addHelpText('after', joinHelp)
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
          return joinHome(session, body, undefined);
        }
        const started = await start(session, options, invitation);
        if (started !== undefined) await joinHome(session, body, started);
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
async function joinHome(session: Session, body: object, started: Fleet | undefined): Promise<void> {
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

const portDefault = 7_100;

interface RelayOptions {
  port: number;
  host?: string;
  secretFile?: string;
}

interface RelayBundle {
  startRelay(options: {
    host: string | undefined;
    port: number;
    secret: string;
    log(text: string): void;
  }): Promise<{ port: number; close(): Promise<void> }>;
}

const relayHelp = `
Home and its sites both call the relay, so it must run where both reach it. It
passes on ciphertext, connects to nothing, and serves only homes that know its
secret. The secret is made at the first start, and printed only then.

Examples:
  conclave site relay --port 7100
  conclave site relay --secret-file /etc/conclave/relay.secret`;

function registerSiteRelay(site: Command, session: Session): void {
  site
    .command('relay')
    .description('run a meeting point for a home and sites that cannot be reached')
    .option('--port <port>', 'port to listen on', whole(0, 65_535), portDefault)
    .option('--host <ip>', 'address to listen on (default: all)')
    .option('--secret-file <path>', 'file with the secret (default: .conclave/relay.secret)')
    .addHelpText('after', relayHelp)
    .action(({ port, host, secretFile }: RelayOptions) =>
      session.run(async ({ name, json }) => {
        const file = resolve(secretFile ?? join(dirname(homeDirectory(name)), 'relay.secret'));
        const isNew = !existsSync(file);
        const secret = isNew ? randomBytes(24).toString('hex') : await readSecret(file);
        const { startRelay } = await loadBundle<RelayBundle>('relay.mjs');
        const log = (text: string): void => void session.console.err.write(`${new Date().toISOString()} ${text}\n`);
        const relay = await startRelay({ host, port, secret, log }).catch(({ message }: Error) => {
          throw new CommandRefused(
            `The relay cannot listen (${message}). Nothing was changed. Give another "--port" or "--host".`,
          );
        });
        try {
          if (isNew) await keepSecret(file, secret);
          const address = joinAddressText({ host: host ?? hostname(), port: relay.port });
          const answer = { port: relay.port, secret_file: file, ...(isNew && { relay: `${secret}@${address}` }) };
          print(session.console, json, answer, () =>
            [
              `The relay listens on port ${relay.port}; its secret is in ${file}. At home:`,
              `npx conclave site invite <site> --relay ${answer.relay ?? `<secret>@${address}`}`,
            ].join('\n'),
          );
          const interrupted = Promise.withResolvers<void>();
          using _listening = onInterrupt(interrupted.resolve);
          // As the first process of a container, the relay has no default handler for this signal.
          process.once('SIGTERM', () => interrupted.resolve());
          await interrupted.promise;
        } finally {
          await relay.close();
        }
      }),
    );
}

async function readSecret(file: string): Promise<string> {
  const secret = (await readFile(file, 'utf8').catch(() => '')).trim();
  if (readRelay(`${secret}@localhost:${portDefault}`) !== undefined) return secret;
  throw new CommandRefused(
    `${file} cannot be read, or is not 16 to 128 letters, digits and dashes. Nothing was started. Correct the file, or ` +
      'remove it to get a new secret.',
  );
}

async function keepSecret(file: string, secret: string): Promise<void> {
  try {
    await mkdir(dirname(file), { recursive: true, mode: 0o700 });
    await ignoreStateFolder(dirname(file));
    await writePrivately(file, `${secret}\n`);
  } catch (error) {
    throw new CommandRefused(
      `The secret cannot be stored (${(error as Error).message}). Nothing was started. Give another "--secret-file".`,
    );
  }
}

const allowHelp = `
Options that are left out keep their values. A change stops no agent. With
"--code yes", home's code is confined, but it reaches this site's network unless
"--runtimes container" is the only runtime.

At first, home may run 16 worker agents of the type trading, with
cpu=2,memory=2048, give them tasks and read their states.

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
