import { type Command, InvalidArgumentError, Option } from 'commander';
import type { Client } from '../../../cli/client/client.ts';
import type { Session } from '../../../cli/client/session.ts';
import { parseTask } from '../../../cli/commands/agents/task-commands.ts';
import { duration, whole } from '../../../cli/options/values.ts';
import { CallRefused, CommandRefused, UsageError } from '../../../cli/output/command-error.ts';
import { brief, colors, print, tableOf, terminalWidth } from '../../../cli/output/output.ts';
import { printable } from '../../../cli/output/terminal-text.ts';
import type { RunChartAnswer } from '../http/run-chart.ts';
import type {
  ApprovalAnswer,
  ApprovalsAnswer,
  ListedRunAnswer,
  RunAnswer,
  RunDetailAnswer,
  RunsAnswer,
} from '../http/run-json.ts';
import { type RunStatus, runStatuses } from '../model/views.ts';
import { followRun } from './follow-run.ts';
import {
  chartLines,
  costText,
  momentText,
  runHeadline,
  runNote,
  runPath,
  runSpanMs,
  spanText,
  statusTones,
  valueText,
} from './run-text.ts';

interface RunsOptions {
  status?: string;
  label?: [name: string, value: string][];
  since?: string;
  until?: string;
  prefix?: string;
  before?: string;
  all?: boolean;
  limit: number;
  follow?: boolean;
  cancel?: boolean;
  kill?: boolean;
  retry?: boolean;
  delete?: boolean;
  event?: string;
}

const examples = `
In the chart, █ is a step, ━ a call, ┈ a wait, and ~ a shortened stretch.

Examples:
  conclave runs --status running,waiting
  conclave runs orders --label customer=4711 --since 14d
  conclave runs research q-17
  conclave runs research q-17 --retry --follow
  conclave runs research q-17 --event 'paid={"amount":5}'`;

const valueLengthMax = 300;

function statuses(text: string): string {
  if (text.split(',').every((one) => runStatuses.includes(one as RunStatus))) return text;
  throw new InvalidArgumentError(`Give one or more of ${runStatuses.join(',')}.`);
}

/** Collects the repeated option `--label`. */
export function labels(text: string, before: [string, string][] = []): [string, string][] {
  const [, name, value] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
  if (name === undefined || value === undefined) throw new InvalidArgumentError('Give name=value.');
  return [...before, [name, value]];
}

/** Reads a duration before now, or a time that is UTC unless it says otherwise. */
function moment(text: string): string {
  if (/^\d+[a-z]$/.test(text)) return new Date(Date.now() - duration(18_000)(text)).toISOString();
  const ms = Date.parse(/[T ][\d:.]+$/.test(text) ? `${text}Z` : text);
  if (!/^\d{4}-/.test(text) || Number.isNaN(ms))
    throw new InvalidArgumentError('Give a duration such as 14d, or a time such as 2027-01-04T06:00.');
  return new Date(ms).toISOString();
}

/** Ends the command with a failure after it has printed a list that is not whole, so that no script takes it for whole. */
function failIfIncomplete(silent: readonly string[]): void {
  if (silent.length === 0) return;
  const message = `The list is incomplete: ${silent.join(', ')} did not answer in time. Run the command again.`;
  throw new CommandRefused(message, { isAnswered: true });
}

const runRow = (run: ListedRunAnswer): string[] => [
  run.id,
  run.flow,
  colors[statusTones[run.status]](run.status),
  momentText(run.started_at),
  spanText(runSpanMs(run, Date.now())),
  costText(run.usage) || '-',
  brief(runNote(run), 40),
  brief(run.input_preview, 40),
];

async function listRuns(
  session: Session,
  client: Client,
  flow: string | undefined,
  { status, label = [], since, until, prefix, before, all, limit }: RunsOptions,
) {
  // The runs of a flow that only others call would never be listed otherwise.
  const root = String(!all && flow === undefined);
  const given = Object.entries({ flow, status, since, until, prefix, before }).filter(
    ([, value]) => value !== undefined,
  );
  const filters = [
    ...(given as [string, string][]),
    ...label.map((pair): [string, string] => ['label', pair.join('=')]),
  ];
  const query = new URLSearchParams([['limit', String(limit)], ['root', root], ...filters]);
  const answer = await client.api<RunsAnswer>('GET', `/runs?${query}&partial=true`);
  print(session.console, session.globals.json, answer, () => {
    if (answer.runs.length === 0 && answer.silent_agents.length > 0)
      return 'The agents that answered have no such runs.';
    const more = `More may follow: add --before ${answer.next}, or raise --limit.`;
    if (answer.runs.length === 0)
      return answer.next === null ? `There are no ${filters.length > 0 ? 'such ' : ''}runs.` : more;
    const table = tableOf(
      ['run', 'flow', 'status', 'started (UTC)', 'took', 'cost', 'at', 'input'],
      answer.runs.map(runRow),
    );
    return answer.next === null ? table : `${table}\n${more}`;
  });
  failIfIncomplete(answer.silent_agents);
}

function runText(chart: RunChartAnswer, { input, result, labels = {} }: RunDetailAnswer): string {
  const labelled = Object.entries(labels).map((pair) => printable(pair.join('=')));
  const { started_at: at, started_by: by, parent, agent, error, rows } = chart;
  const questions = rows.filter(({ approval, state }) => approval !== null && state === 'waiting');
  return [
    colors.bold(runHeadline(chart)),
    `started ${momentText(at)} UTC by ${parent ? `the run ${parent.run}` : printable(by ?? '')}, kept by ${agent}`,
    ...(labelled.length === 0 ? [] : [`labels: ${labelled.join(', ')}`]),
    `input: ${valueText(input, valueLengthMax)}`,
    ...(rows.length === 0 ? [] : ['', ...chartLines(chart, terminalWidth()), '']),
    ...(chart.complete ? [] : ['Some steps are left out: the oldest, or those of called runs.']),
    ...questions.map(
      ({ name, approval }) => `${printable(name)} "conclave approve ${approval}" or "conclave reject" answers.`,
    ),
    ...(error === null ? [] : [colors.red(printable(`${error.name}: ${error.message}`))]),
    ...(chart.status === 'succeeded' ? [`result: ${valueText(result, valueLengthMax)}`] : []),
  ].join('\n');
}

async function showRun(session: Session, client: Client, path: string): Promise<void> {
  const { json } = session.globals;
  // The chart is read first, so that a run which it shows as succeeded has its result.
  const chart = json ? undefined : await client.api<RunChartAnswer>('GET', `${path}/chart`);
  const run = await client.api<RunDetailAnswer>('GET', path);
  print(session.console, json, run, () => runText(chart as RunChartAnswer, run));
}

/** The request may be repeated after it has taken effect, and then finds no run. */
async function deleteRun(client: Client, path: string): Promise<RunAnswer> {
  const run = await client.api<RunAnswer>('GET', `${path}?values=false`);
  return client.api<RunAnswer>('DELETE', `${path}?started_at=${run.started_at}`).catch((error: unknown) => {
    if (error instanceof CallRefused && error.body.code === 'runUnknown') return run;
    throw error;
  });
}

/** Carries out `--cancel`, `--retry`, `--delete` or `--event`. Returns the run, and what has happened to it. */
async function change(client: Client, path: string, { cancel, kill, retry, event, ...options }: RunsOptions) {
  if (options.delete) return { run: await deleteRun(client, path), done: 'is deleted, with the runs that it called' };
  const post = (part: string, body?: object) => client.api<RunAnswer>('POST', path + part, body);
  if (cancel) {
    const run = await post('/cancel', { ...(kill && { kill }) });
    if (run.status === 'cancelling')
      return { run, done: 'is still cleaning up. --follow waits for that, and --cancel --kill ends it' };
    return {
      run,
      done:
        run.status === 'failed' ? `has failed in its clean-up: ${printable(run.error?.message ?? '')}` : 'is cancelled',
    };
  }
  if (retry) {
    const { ended_at: endedAt } = await client.api<RunAnswer>('GET', `${path}?values=false`);
    const done = endedAt === null ? 'has not ended since its last retry' : 'goes on after its kept steps';
    return { run: await post('/retry', { ...(endedAt && { ended_at: endedAt }) }), done };
  }
  if (event === undefined) return undefined;
  const [, name = '', value] = /^([^=]*)(?:=(.*))?$/s.exec(event) ?? [];
  if (name === '') throw new UsageError('The event has no name. Nothing was sent. Write --event name or name=json.');
  const body = { ...(value !== undefined && { value: parseTask(value, 'value of the event') }) };
  return { run: await post(`/events/${encodeURIComponent(name)}`, body), done: `has the event ${printable(name)}` };
}

function runs(session: Session, flow: string | undefined, id: string | undefined, options: RunsOptions) {
  return session.withClient(async (client, { json }) => {
    if (options.kill && !options.cancel) throw new UsageError('--kill needs --cancel. Nothing was changed.');
    if (flow === undefined || id === undefined) {
      const given = (['follow', 'cancel', 'retry', 'delete', 'event'] as const).find(
        (name) => options[name] !== undefined,
      );
      if (given === undefined) return listRuns(session, client, flow, options);
      throw new UsageError(
        `--${given} is about one run. Nothing was changed. Write "conclave runs <flow> <id> --${given}".`,
      );
    }
    const filter = (['label', 'since', 'until', 'prefix', 'before'] as const).find((name) => name in options);
    if (filter !== undefined)
      throw new UsageError(`--${filter} is for lists of runs. Nothing was changed. Leave out the option or the id.`);
    const changed = await change(client, runPath(flow, id), options);
    if (options.follow) return followRun(session, client, flow, id, { listsEvents: true, onlyFollows: !changed });
    if (changed === undefined) return showRun(session, client, runPath(flow, id));
    print(session.console, json, changed.run, () => `The run ${id} ${changed.done}.`);
  });
}

/** Registers `conclave runs`. */
export function registerRuns(program: Command, session: Session): void {
  program
    .command('runs')
    .argument('[flow]')
    .argument('[id]')
    .description('list runs, or show one with its steps on a time chart')
    .option('--status <a,b>', `only these of ${runStatuses.join(', ')}`, statuses)
    .option('--label <name=value>', 'only runs with this label; can be repeated', labels)
    .option('--since <time>', 'only runs started since then: a duration such as 14d, or a time in UTC', moment)
    .option('--until <time>', 'only runs started before then', moment)
    .option('--prefix <text>', 'only runs whose id begins with this, in the order of their ids')
    .option('--before <place>', 'the next page of a list, as its last line says')
    .option('--all', 'also the runs that other runs called')
    .option('--limit <n>', 'number of runs, from the newest', whole(1, 1_000), 30)
    .option('--follow', "print the run's stream from its beginning, and its result; with --json, each event")
    .addOption(
      new Option('--cancel', 'cancel the run, and those that it called; their code may clean up').conflicts([
        'retry',
        'event',
      ]),
    )
    .option('--kill', 'with --cancel: end them at once, and run none of their code')
    .addOption(new Option('--retry', 'let a failed or cancelled run go on after its kept steps').conflicts('event'))
    .addOption(
      new Option('--delete', 'delete a finished run, and those that it called').conflicts([
        'cancel',
        'retry',
        'event',
        'follow',
      ]),
    )
    .option('--event <name[=json]>', 'send the run an event')
    .addHelpText('after', examples)
    .action((flow: string | undefined, id: string | undefined, options: RunsOptions) =>
      runs(session, flow, id, options),
    );
}

const detailsLengthMax = 2_000;

function approvalText({ id, flow, run, question, details, asked_at: asked, expires_at: expires }: ApprovalAnswer) {
  const text = valueText(details, detailsLengthMax);
  return [
    `${colors.bold(id)}  ${printable(question)}`,
    `  run ${run} of ${flow}, asked ${momentText(asked)} UTC${expires ? `, expires ${momentText(expires)}` : ''}`,
    ...(['null', '{}'].includes(text) ? [] : [`  ${text}`]),
  ].join('\n');
}

function approvalsText({ approvals, more, silent_agents: silent }: ApprovalsAnswer): string {
  if (approvals.length === 0)
    return `No run${silent.length > 0 ? ' of the agents that answered' : ''} waits for a person.`;
  const next = `${more ? 'These are the oldest. ' : ''}"conclave approve <id>" or "conclave reject <id>" answers.`;
  return [...approvals.map(approvalText), next].join('\n\n');
}

/** Registers `conclave approvals`, `approve` and `reject`. */
export function registerApprovals(program: Command, session: Session): void {
  program
    .command('approvals')
    .argument('[flow]')
    .description('list the questions with which runs wait for a person')
    .option('--limit <n>', 'number of approvals, from the oldest', whole(1, 1_000), 30)
    .action((flow: string | undefined, { limit }: { limit: number }) =>
      session.withClient(async (client, { json }) => {
        const query = new URLSearchParams({ limit: String(limit), ...(flow && { flow }) });
        const answer = await client.api<ApprovalsAnswer>('GET', `/approvals?${query}&partial=true`);
        print(session.console, json, answer, () => approvalsText(answer));
        failIfIncomplete(answer.silent_agents);
      }),
    );
  for (const approved of [true, false]) {
    const verb = approved ? 'approve' : 'reject';
    program
      .command(verb)
      .argument('<id>', 'from "conclave approvals"')
      .description(`${verb} what a run asks, in the name of the token`)
      .option('--comment <text>', 'a text for the run')
      .action((id: string, { comment }: { comment?: string }) =>
        session.withClient(async (client, { json }) => {
          const run = await client.api<RunAnswer>('POST', `/approvals/${encodeURIComponent(id)}`, {
            approved,
            comment,
          });
          const done = `${approved ? 'Approved' : 'Rejected'}. The run ${run.id} of ${run.flow} has the answer.`;
          print(session.console, json, run, () => done);
        }),
      );
  }
}
