import { setTimeout as delay } from 'node:timers/promises';
import { type Command, Option } from 'commander';
import { deployFlows, flowSettingsOf } from '../../../features/flows/cli/deploy-flows.ts';
import { flowFolderOf } from '../../../features/flows/cli/flow-folder.ts';
import { atOption, deleteAt, deployAt } from '../../../features/sites/cli/directives.ts';
import type { HistoryJson } from '../../../http/json/answers.ts';
import type { FullAgent } from '../../../http/json/views.ts';
import { type Difference, differencesBetween } from '../../../lib/json-differences.ts';
import { pathOf } from '../../client/agent-path.ts';
import type { Client } from '../../client/client.ts';
import type { Session } from '../../client/session.ts';
import {
  type DeployOptions,
  deploymentOf,
  withDeployOptions,
  withRemoteOptions,
} from '../../options/deploy-options.ts';
import { CommandRefused, UsageError } from '../../output/command-error.ts';
import { bytesText, colors, print } from '../../output/output.ts';
import { printable } from '../../output/terminal-text.ts';
import { noteAgentFile } from '../../packaging/bundle.ts';
import { Deletion, forced, yesOption } from '../deletion.ts';
import { agentsTable, agentText } from '../status.ts';
import { registerUpgrade } from '../upgrade.ts';
import { registerExplain } from './explain.ts';
import { registerForks } from './forks.ts';
import { registerMigrate } from './migrate.ts';
import { registerRecoverAgent } from './recover-agent.ts';
import { printRows, type RowOptions, rowOptionNames, withRowOptions } from './rows.ts';
import { printProvisional, registerTaskCommands } from './task-commands.ts';

/** Registers `conclave state`. */
function registerState(program: Command, session: Session): void {
  withRowOptions(program.command('state'))
    .argument('<agent>')
    .description("print an agent's state (in base64 if it is not JSON), or its rows")
    .addOption(new Option('--history', 'print what its latest steps changed, oldest first').conflicts(rowOptionNames))
    .addHelpText(
      'after',
      '\nExamples:\n  conclave state trading-1\n  conclave state trading-1 --history\n  conclave state trading-1 --prefix \'["price"]\' --reverse --limit 20',
    )
    .action((agent: string, { history, ...ofRows }: { history?: boolean } & RowOptions) => {
      if (history) return printHistory(session, agent);
      return Object.keys(ofRows).length === 0 ? printState(session, agent) : printRows(session, agent, ofRows);
    });
}

function printState(session: Session, agent: string): Promise<void> {
  return session.withClient(async (client, { json }) => {
    const answer = await client.get<{ encoding: string; state: unknown; branch?: string }>(pathOf(agent, '/state'));
    const { encoding, state } = answer;
    printProvisional(session, json, answer);
    print(session.console, json, answer, () =>
      encoding === 'base64' ? String(state) : JSON.stringify(state, null, 2),
    );
  });
}

function printHistory(session: Session, agent: string): Promise<void> {
  return session.withClient(async (client, { json }) => {
    const answer = await client.get<HistoryJson>(pathOf(agent, '/history'));
    printProvisional(session, json, answer);
    print(session.console, json, answer, () => historyText(answer));
  });
}

/** Registers `conclave topics`, which sets the topics that an agent subscribes to. */
export function registerTopics(program: Command, session: Session): void {
  program
    .command('topics')
    .argument('<agent>')
    .argument('[topic...]', 'the new list of topics, which replaces the present one')
    .description('set the topics whose messages an agent receives')
    .option('--none', 'remove all topics')
    .addHelpText('after', '\nExamples:\n  conclave topics trading-1 prices trades\n  conclave topics trading-1 --none')
    .action((agent: string, topics: string[], { none }: { none?: boolean }) =>
      session.withClient(async (client, { json }) => {
        if ((none === true) === topics.length > 0) {
          throw new UsageError('Give either the new list of topics or --none. Nothing was changed.');
        }
        const path = pathOf(agent, '/topics');
        const answer = (await client.put<{ agent: FullAgent }>(path, { topics })).agent;
        print(session.console, json, answer, () =>
          answer.topics.length === 0
            ? `${agent} no longer has topics.`
            : `${agent} has the topics ${answer.topics.join(', ')}.`,
        );
      }),
    );
}

/** Pause between two queries. Replicas report to the leader within some 50 ms. */
const failuresPauseMs = 60;
const failuresTries = 10;
const lookedAtMax = 20;

/** Registers the commands for agents. */
export function registerAgentCommands(program: Command, session: Session): void {
  registerDeploy(program, session);
  registerMigrate(program, session);
  registerExplain(program, session);
  registerTopics(program, session);
  registerUpgrade(program, session);
  registerRecoverAgent(program, session);
  registerTaskCommands(program, session);
  registerForks(program, session);
  const { console } = session;
  program
    .command('agent')
    .argument('<agent>')
    .description('show where an agent runs, and why there')
    .action((agent: string) =>
      session.withClient(async (client, { json }) => {
        const answer = await client.getFromLeader<FullAgent>(pathOf(agent));
        print(console, json, answer, () => agentText(answer));
      }),
    );
  registerState(program, session);
  program
    .command('delete')
    .argument('<agent>')
    .description('delete an agent and its state; at a remote site also a group')
    .option(...atOption)
    .option(...yesOption)
    .action((agent: string, { at, yes }: { at?: string; yes?: boolean }) =>
      session.withClient(async (client, { json }) => {
        if (at !== undefined) return deleteAt(session, client, at, agent, yes);
        const answer = await new Deletion({ yes }, console).send((force) =>
          client.delete<{ agent: string }>(forced(pathOf(agent), force)),
        );
        print(console, json, answer, () => `${answer.agent} is deleted.`);
      }),
    );
}

function registerDeploy(program: Command, session: Session): void {
  withRemoteOptions(withDeployOptions(program.command('deploy')))
    .description('create agents and place them on nodes, or deploy a folder of flows')
    .option('--force', 'has no effect: a lower --count of flows deletes no run')
    .option(...atOption)
    .addHelpText(
      'after',
      '\nExamples:\n  conclave deploy examples/trading --count 5\n  conclave deploy examples/conversation\n  conclave deploy counter --as clicks --capability gpu\n  conclave deploy tally --remote --count 4\n  conclave deploy trading --at eu-1 --count 2\n  conclave deploy trading --count 6 --resource memory=200 cpu=0.5 --with label:disk=ssd --spread',
    )
    .action((argument: string, options: DeployOptions & { at?: string }, command: Command) =>
      session.withClient(async (client, { json }) => {
        if (!options.remote) noteAgentFile(argument, session.console);
        const flows = options.remote ? undefined : await flowFolderOf(argument);
        if (flows !== undefined) return deployFlows(session, client, flows, flowSettingsOf(command));
        if (options.at !== undefined) return deployAt(session, client, options.at, argument, options);
        const answer = await client.post<{ agents: FullAgent[] }>(
          '/agents/deploy',
          await deploymentOf(argument, options, client),
        );
        const agents = await withFailures(client, answer.agents);
        print(session.console, json, { ...answer, agents }, () =>
          [agentsTable(agents), ...pendingLines(agents)].join('\n'),
        );
        const failing = agents.find(({ crash_loop: loop }) => loop !== null);
        if (failing === undefined) return;
        throw new CommandRefused(
          `${failing.id} does not run: ${failing.crash_loop?.reason}. It is deployed, and the cluster keeps trying to start it. If its code is the cause, ` +
            `correct it and run "conclave upgrade <folder>"; "conclave delete ${failing.id}" deletes the agent.`,
          { isAnswered: true },
        );
      }),
    );
}

/** The table shortens reasons, so the whole reason of the first pending agent follows it. */
function pendingLines(agents: readonly FullAgent[]): string[] {
  const pending = agents.filter(({ status }) => status === 'pending');
  const [first] = pending;
  if (first === undefined) return [];
  const others = pending.length > 1 ? ` (nor ${pending.length - 1} more)` : '';
  return [
    colors.yellow(`${first.id} does not run yet${others}: ${first.reason}.`),
    `Pending agents start as soon as a node can take them; "conclave explain ${first.id}" says what each node lacks.`,
  ];
}

/**
 * Adds how many failures each agent tolerates, which is known a moment after its start, when all its replicas have
 * caught up. The command does not wait for that with many agents. The agents are deployed, even if this query fails.
 */
async function withFailures(client: Client, deployed: FullAgent[]): Promise<FullAgent[]> {
  if (deployed.length > lookedAtMax) return deployed;
  const isWhole = ({ status, holders, failures }: FullAgent): boolean =>
    status === 'pending' || status === 'crash_looping' || (failures?.caught_up ?? -1) >= holders.length;
  let agents = deployed;
  const look = async (agent: FullAgent): Promise<FullAgent> => {
    if (isWhole(agent)) return agent;
    return client.getFromLeader<FullAgent>(pathOf(agent.id));
  };
  try {
    for (let i = 0; i < failuresTries && !agents.every(isWhole); i++) {
      await delay(failuresPauseMs);
      agents = await Promise.all(agents.map(look));
    }
  } catch {
    // The answer contains what is known so far.
  }
  return agents;
}

type Step = HistoryJson['steps'][number];

/** Number of differences that are printed for one step, and characters of one value. */
const differencesMax = 20;
const valueLengthMax = 100;

/** An agent's steps, oldest first, each with what it changed. */
export function historyText({ note, steps }: HistoryJson): string {
  const parts = steps.map((step, at) => [headOf(step), ...changesOf(steps[at + 1], step).map((line) => `  ${line}`)]);
  return [colors.gray(printable(note)), ...parts.reverse().flat()].join('\n');
}

function headOf({ sequence, epoch, task, at_ms: atMs }: Step): string {
  const cause = task === null ? '' : `  task ${printable(task)}`;
  return `${colors.bold(`step ${sequence}`)}  ${new Date(atMs).toISOString()}  epoch ${epoch}${cause}`;
}

function changesOf(before: Step | undefined, { encoding, bytes, state }: Step): string[] {
  if (encoding === 'omitted') return [`${bytesText(bytes)}, too large for the history`];
  if (encoding === 'base64') return [`${bytesText(bytes)} that are not JSON; --json prints them in base64`];
  if (before?.encoding !== 'json') return [valueText(state)];
  const differences = differencesBetween(before.state, state);
  const more = differences.length - differencesMax;
  const lines = differences.slice(0, differencesMax).map(differenceText);
  return more > 0 ? [...lines, `… and ${more} more; --json prints the whole states`] : lines;
}

function differenceText(difference: Difference): string {
  const path = printable(difference.path) || 'the state';
  if (difference.kind === 'added') return colors.green(`+ ${path}: ${valueText(difference.after)}`);
  if (difference.kind === 'removed') return colors.red(`- ${path}: ${valueText(difference.before)}`);
  return `~ ${path}: ${valueText(difference.before)} → ${valueText(difference.after)}`;
}

function valueText(value: unknown): string {
  const text = printable(JSON.stringify(value));
  return text.length > valueLengthMax ? `${text.slice(0, valueLengthMax)}…` : text;
}
