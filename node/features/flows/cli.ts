import { text as readAll } from 'node:stream/consumers';
import type { Command } from 'commander';
import { partOf } from '../../cli/client/agent-path.ts';
import { type Client, wasNeverRun } from '../../cli/client/client.ts';
import type { Session } from '../../cli/client/session.ts';
import { parseTask } from '../../cli/commands/agents/task-commands.ts';
import { Deletion, forced, yesOption } from '../../cli/commands/deletion.ts';
import { brief, print, tableOf } from '../../cli/output/output.ts';
import { printable } from '../../cli/output/terminal-text.ts';
import { followRun } from './cli/follow-run.ts';
import { costText } from './cli/run-text.ts';
import { labels, registerApprovals, registerRuns } from './cli/runs.ts';
import type { FlowAnswer, FlowsAnswer, RunAnswer } from './http/run-json.ts';

const runExamples = `
Ctrl-C ends the command, not the run. The exit code is 1 if the run fails.

Examples:
  conclave run research '"tidal power"'
  conclave run research - --id q-17 --detach < question.json`;

const flowRow = ({ name, type, main, runtime, agents, budget, schedule, description }: FlowAnswer): string[] => [
  name,
  main ? `${type} (main)` : type,
  runtime,
  String(agents.length),
  budget === null ? '-' : costText(budget),
  schedule === null ? '-' : printable(`${schedule.cron} ${schedule.time_zone}`),
  brief(description ?? '', 60),
];

const flowsText = ({ flows }: FlowsAnswer): string =>
  flows.length === 0
    ? 'No flows are deployed. "conclave deploy <folder>" deploys some.'
    : tableOf(['flow', 'type', 'runtime', 'agents', 'budget', 'schedule', 'about'], flows.map(flowRow));

async function startRun(
  session: Session,
  flow: string,
  text: string | undefined,
  options: { id?: string; label?: [string, string][]; detach?: boolean },
) {
  const { id: chosen, detach } = options;
  const given = text === '-' ? await readAll(process.stdin) : text;
  await session.withClient(async (client, { json }) => {
    const body = {
      ...(options.label && { labels: Object.fromEntries(options.label) }),
      ...(given !== undefined && { input: parseTask(given, 'input') }),
    };
    // Each attempt of the request has the same id, and so starts the same run.
    const send = (id: string) => client.api<RunAnswer>('POST', `/flows/${partOf(flow)}/runs`, { id, ...body });
    const run = await (chosen === undefined ? client.ids.use(send, wasNeverRun('runRefuses')) : send(chosen));
    if (detach) return print(session.console, json, run, () => run.id);
    if (!json) session.console.err.write(`Run ${run.id} of ${run.flow}\n`);
    await followRun(session, client, flow, run.id);
  });
}

async function deleteType({ console, globals }: Session, client: Client, type: string, yes: boolean | undefined) {
  const { flows } = await client.api<FlowsAnswer>('GET', '/flows');
  const deletion = new Deletion({ yes }, console);
  await deletion.confirmAgents(client, flows.find((flow) => flow.type === type)?.agents ?? []);
  const answer = await deletion.send((force) => client.api('DELETE', forced(`/flows/${partOf(type)}`, force)));
  print(console, globals.json, answer, () => `${type} is deleted; its agents end one after the other.`);
}

/** Registers the commands for flows, their runs and their approvals. */
export function registerFlowCommands(program: Command, session: Session): void {
  program
    .command('flows')
    .description('list the deployed flows')
    .option('--delete <type>', 'delete a type of flows with its agents and all their runs')
    .option(...yesOption)
    .action(({ delete: type, yes }: { delete?: string; yes?: boolean }) =>
      session.withClient(async (client, { json }) => {
        if (type !== undefined) return deleteType(session, client, type, yes);
        const answer = await client.api<FlowsAnswer>('GET', '/flows');
        print(session.console, json, answer, () => flowsText(answer));
      }),
    );
  program
    .command('run')
    .argument('<flow>')
    .argument('[json]', 'the input; - reads it from standard input')
    .description('start a run of a flow, and print its stream and its result')
    .option('--id <id>', 'id of the run; the same id finds the same run (default: a new id)')
    .option('--label <name=value>', 'a label by which "conclave runs" finds the run; can be repeated', labels)
    .option('--detach', 'print the id, and do not wait')
    .addHelpText('after', runExamples)
    .action((flow: string, text: string | undefined, options) => startRun(session, flow, text, options));
  registerRuns(program, session);
  registerApprovals(program, session);
}
