import { Command, CommanderError, Option } from 'commander';
import { registerAccess, registerRemoveNode } from '../features/access/cli.ts';
import { registerAccounts } from '../features/accounts/cli.ts';
import { registerRecoverCommand } from '../features/backup/cli/recover.ts';
import { registerRestore } from '../features/backup/cli/restore.ts';
import { registerBackup } from '../features/backup/cli.ts';
import { registerFlowCommands } from '../features/flows/cli.ts';
import { registerGateway } from '../features/gateway/cli.ts';
import { registerHub } from '../features/hub/cli.ts';
import { registerKvCommands } from '../features/kv/cli.ts';
import { registerObservability } from '../features/observability/cli.ts';
import { registerContainers } from '../features/registrants/cli.ts';
import { registerSites } from '../features/sites/cli.ts';
import { registerToken } from '../features/tokens/cli.ts';
import type { Client } from './client/client.ts';
import { type Globals, Session } from './client/session.ts';
import { registerAgentCommands } from './commands/agents/agent-commands.ts';
import { registerApiCommand } from './commands/api.ts';
import { registerApply } from './commands/apply.ts';
import { registerDev } from './commands/dev/dev.ts';
import { type DownOptions, down } from './commands/down.ts';
import { registerGroupCommands } from './commands/group-commands.ts';
import { registerHelp } from './commands/help.ts';
import { registerImage } from './commands/image.ts';
import { registerInit } from './commands/init/init.ts';
import { isRemote, logs, remoteLogs } from './commands/logs.ts';
import { kill, registerDrain, registerLead, registerRejoin, registerTimeouts } from './commands/nodes.ts';
import { registerOpen } from './commands/open.ts';
import { registerPlan, registerRebalance } from './commands/placement.ts';
import { registerSimCommand } from './commands/sim.ts';
import { type AgentJson, agentsTable, nodesTable, type StatusJson, statusText } from './commands/status.ts';
import { registerTop } from './commands/top.ts';
import { clusterNameDefault, type UpOptions, up } from './commands/up.ts';
import { registerNodesWait, registerUpgradeNodes } from './commands/upgrade-nodes.ts';
import { registerVerify } from './commands/verify.ts';
import { readVersion } from './commands/version.ts';
import {
  allowPauseOption,
  forgetHostOption,
  joinAddressOf,
  upTimeoutS,
  withEngine,
  withFleetOptions,
} from './options/fleet-options.ts';
import { addTrustOptions } from './options/trust-options.ts';
import { whole } from './options/values.ts';
import { type Console, exitCodes, print, standardConsole } from './output/output.ts';
import { programLines } from './output/program-text.ts';
import { completeUsageError } from './output/wrong-usage.ts';

const upExamples = `
Examples:
  conclave up 5
  conclave up 3 --join-address host-1.example:7000
  conclave up 5 --host ssh://ops@host-1 --host tcp://host-2:2376
  CONCLAVE_LOG_LEVEL=debug conclave up 5 --rolling
  conclave up 5 --docker --interpreters node=/usr/local/bin/node
  conclave up 5 --docker --interpreters python3=/usr/bin/python3 --base my-node-python:1
  conclave up 5 --docker --containers conversation-agent:1`;

/** Headings of `conclave help` and of the manual, with those of their commands that call no `helpGroup`. */
const commandGroups: Record<string, readonly string[]> = {
  Development: ['init', 'dev', 'sim'],
  'Local cluster': ['up', 'upgrade-nodes', 'down', 'kill', 'logs', 'keys'],
  'Several hosts': ['invite', 'invitations', 'join', 'image'],
  'Remote sites': [],
  'Cluster and nodes': [
    'status',
    'top',
    'open',
    'nodes',
    'agents',
    'containers',
    'events',
    'audit',
    'drain',
    'lead',
    'rebalance',
    'timeouts',
    'plan',
    'api',
    'verify',
  ],
  Agents: ['deploy', 'agent', 'explain', 'state', 'migrate', 'topics', 'delete', 'forks'],
  'Groups and versions': ['apply', 'groups', 'scale', 'upgrade', 'type', 'types'],
  Tasks: ['task', 'publish', 'tasks', 'hub'],
  Flows: ['flows', 'run', 'runs', 'approvals', 'approve', 'reject'],
  Models: [],
  'Keys and values': [],
  Failures: ['rejoin', 'recover-agent', 'recover', 'backup', 'restore'],
};

/** The commands of the kernel and of each feature, in the order of `conclave help`. */
const commands: readonly ((program: Command, session: Session) => void)[] = [
  registerInit,
  registerFleetCommands,
  registerToken,
  registerAccounts,
  registerAccess,
  registerImage,
  registerSites,
  registerRestore,
  registerViewCommands,
  registerObservability,
  registerTop,
  registerVerify,
  registerAgentCommands,
  registerFlowCommands,
  registerDev,
  registerApply,
  registerGroupCommands,
  registerContainers,
  registerOpen,
  registerDrain,
  registerPlan,
  registerLead,
  registerHub,
  registerRebalance,
  registerTimeouts,
  registerRejoin,
  registerGateway,
  registerKvCommands,
  registerApiCommand,
  registerSimCommand,
  registerRecoverCommand,
  registerBackup,
];

/** The commands under each heading, for the manual. */
export function groupsOf({ commands: all }: Command): [heading: string, commands: Command[]][] {
  const own = Map.groupBy(all, (command) => command.helpGroup().slice(0, -1));
  const headings = new Set([...Object.keys(commandGroups), ...own.keys()]);
  return [...headings.values().filter(Boolean)].map((heading) => {
    const named = commandGroups[heading]?.flatMap((name) => all.filter((command) => command.name() === name)) ?? [];
    return [heading, [...new Set([...named, ...(own.get(heading) ?? [])])]];
  });
}

/** Runs one command line, without the program's name, and resolves with the exit code. */
export async function runCommandLine(argv: readonly string[], console: Console = standardConsole): Promise<number> {
  const { program, session } = createProgram(console);
  try {
    await program.parseAsync(argv, { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    // commander ends help and version with 0, and wrong usage with other codes.
    return error.exitCode === 0 ? exitCodes.ok : completeUsageError(program, argv, console, error);
  }
  return session.exitCode;
}

/** All commands and options. `npm run docs` lists them in the manual. */
export function createProgram(console: Console): { program: Command; session: Session } {
  const program = new Command('conclave');
  const session = new Session(console, () => program.opts<Globals>());
  program
    .description('Stateful agents and durable flows on a cluster without a central manager.')
    .version(readVersion())
    .option('--name <cluster>', 'name of the cluster', clusterNameDefault)
    .option('--admin <url,...>', 'addresses of nodes to ask (default: all nodes that "up" started)')
    .option('--token <jwt>', 'bearer token (default: a new one, signed with the key from "up")')
    .option('--timeout <seconds>', `time limit for retries (default: 15, for "up" ${upTimeoutS})`, whole(1, 3_600))
    .option('--json', 'print JSON instead of text')
    .showSuggestionAfterError()
    .showHelpAfterError('Nothing was changed. Add --help to see the arguments and options, with examples.')
    .exitOverride()
    .configureOutput({
      writeOut: (text) => void console.out.write(text),
      writeErr: (text) => void console.err.write(text),
    })
    .configureHelp({ showGlobalOptions: true });
  addTrustOptions(program);
  for (const register of commands) register(program, session);
  registerHelp(program, groupsOf);
  for (const command of program.commands) {
    const [heading] = Object.entries(commandGroups).find(([, names]) => names.includes(command.name())) ?? [];
    if (heading !== undefined) command.helpGroup(`${heading}:`);
  }
  return { program, session };
}

function registerFleetCommands(program: Command, session: Session): void {
  const { console } = session;
  const upCommand = program
    .command('up')
    .argument('[count]', 'number of nodes (default: those that the cluster has)', whole(1, 100))
    .description('start a cluster on this machine, or its missing nodes')
    // The option has no default, because an existing cluster keeps its ports.
    .option(
      '--port <port>',
      'admin port of the first node of a new cluster (default: 8000); processes also take peer ports from 20000 on',
      whole(1, 65_535),
    )
    .option(
      '--join-address <host:port>',
      'where other hosts reach the first node; the others get the next ports',
      joinAddressOf,
    )
    .option('--host <engine>', 'a Docker engine for the nodes, as ssh://… or tcp://…; repeat it for each', withEngine)
    .addOption(forgetHostOption());
  withFleetOptions(upCommand)
    .option('--rolling', 'give running nodes these settings too, by restarting one after the other')
    .addOption(allowPauseOption())
    .addHelpText('after', upExamples)
    .action(async (count: number | undefined, options: UpOptions) => {
      const { name, json, token, timeout = upTimeoutS } = session.globals;
      session.exitCode = await up(count, { ...options, name, json, token, timeoutMs: timeout * 1_000 }, console);
    });
  registerUpgradeNodes(program, session);
  program
    .command('down')
    .description('stop the nodes that "up" or "join" started; "up" brings them back')
    .option('--volumes', 'delete the nodes, with all states and the keys of the cluster')
    .option('--yes', 'confirm the deletion')
    .addOption(forgetHostOption())
    .action(async (options: DownOptions) => {
      const { name, json } = session.globals;
      session.exitCode = await down({ ...options, name, json }, console);
    });
  program
    .command('kill')
    .argument('<node>', 'name, or beginning or end of an id')
    .description('kill a node (SIGKILL), to see how the cluster recovers')
    .action(async (node: string) => {
      const { name, json } = session.globals;
      session.exitCode = await kill(node, { name, json }, console);
    });
  program
    .command('logs')
    .argument('<agent-or-node>')
    .description('print the output of an agent, or the log of a node')
    .option('--lines <n>', 'number of lines, from the end', whole(1, 10_000), 100)
    .addHelpText(
      'after',
      '\nExamples:\n  conclave logs trading-1\n  conclave logs node-2 --lines 20\n' +
        '  conclave logs trading-1 --admin 10.0.0.5:8000   # the latest lines on its host',
    )
    .action(async (wanted: string, { lines }: { lines: number }) => {
      const { name, json } = session.globals;
      if (await isRemote(wanted, session.globals)) return remoteLogs(session, wanted, lines);
      session.exitCode = await logs(wanted, { name, json, lines }, console);
    });
}

interface Reading {
  consistency?: string;
}

/**
 * Consistency of a read. Without this option the leader is asked first, then any node, whose answer may be slightly
 * stale.
 */
const consistencyOption = (): Option =>
  new Option(
    '--consistency <how>',
    'how up to date the answer must be (default: as the leader knows it, if it answers soon)',
  ).choices(['linearizable', 'leader', 'stale']);

const queryOf = ({ consistency }: Reading): string => (consistency === undefined ? '' : `?consistency=${consistency}`);

/** Asks the leader first unless a consistency is given, because it knows most about agents and the health of nodes. */
const readOf = <T>(client: Client, path: string, given: Reading): Promise<T> =>
  given.consistency === undefined ? client.getFromLeader<T>(path) : client.get<T>(`${path}${queryOf(given)}`);

function registerViewCommands(program: Command, session: Session): void {
  const { console } = session;
  program
    .command('status')
    .description('show the leader, the nodes and the agents, or a summary of many')
    .addOption(consistencyOption())
    .action((given: Reading) =>
      session.withClient(async (client, { json }) => {
        const status = await readOf<StatusJson>(client, '/status', given);
        print(console, json, status, () => statusText(status));
      }),
    );
  const nodes = program
    .command('nodes')
    .description('list the nodes')
    .addOption(consistencyOption())
    .action((given: Reading) =>
      session.withClient(async (client, { json }) => {
        const answer = await readOf<Pick<StatusJson, 'nodes'>>(client, '/nodes', given);
        print(console, json, answer, () => [nodesTable(answer.nodes), ...programLines(answer.nodes)].join('\n'));
      }),
    );
  registerRemoveNode(nodes, session);
  registerNodesWait(nodes, session);
  program
    .command('agents')
    .description('list the agents')
    .addOption(consistencyOption())
    .action((given: Reading) =>
      session.withClient(async (client, { json }) => {
        const answer = await readOf<{ agents: AgentJson[] }>(client, '/agents', given);
        print(console, json, answer, () => agentsTable(answer.agents));
      }),
    );
}
