import type { Command } from 'commander';
import type { branchJson, branchOutputsJson } from '../../../http/json/views.ts';
import { partOf, pathOf } from '../../client/agent-path.ts';
import type { Session } from '../../client/session.ts';
import { UsageError } from '../../output/command-error.ts';
import { print, tableOf } from '../../output/output.ts';

export type BranchJson = ReturnType<typeof branchJson>;

/** Formats the branches of an agent: what each side of a partition did, and how it was reconciled. */
export function branchesTable(branches: readonly BranchJson[]): string {
  const rows = branches.map(({ fork, since_ms, until_ms, tasks, main_steps, outcome, reason }) => [
    fork,
    new Date(since_ms).toISOString(),
    until_ms === 0 ? '-' : new Date(until_ms).toISOString(),
    String(tasks),
    main_steps === null ? '-' : String(main_steps),
    outcome ?? 'to be reconciled',
    reason ?? '',
  ]);
  return tableOf(['branch', 'since', 'until', 'tasks there', 'steps of the majority', 'outcome', 'why'], rows);
}

type ForkJson = { encoding: string; state: unknown } & ReturnType<typeof branchOutputsJson>;

/** Formats the messages that a fork's tasks wanted to send, and the fork's timers. */
function wantedTables({ letters, timers, timers_taken_back: takenBack }: ForkJson): string {
  const sent = letters.map(({ to, key, priority, task }) => [to || '-', key, String(priority), JSON.stringify(task)]);
  const set = timers.map(({ name, at_ms, every_ms, task }) => [
    name,
    new Date(at_ms).toISOString(),
    every_ms === null ? '-' : `${every_ms} ms`,
    JSON.stringify(task),
  ]);
  return [
    sent.length === 0 ? 'It has no unsent messages.' : tableOf(['to', 'key', 'priority', 'task'], sent),
    set.length === 0 ? 'It has no timers.' : tableOf(['timer', 'at', 'every', 'task'], set),
    ...(takenBack.length === 0 ? [] : [`It cancelled timers: ${takenBack.join(', ')}`]),
  ].join('\n');
}

/** Registers `conclave forks`, for the results of branches that are kept beside an agent's history. */
export function registerForks(program: Command, session: Session): void {
  program
    .command('forks')
    .argument('<agent>')
    .description('list what an agent did without a majority and could not be merged')
    .option('--get <fork>', 'print the final state of a fork (in base64 if it is not JSON)')
    .option('--mail <fork>', 'list the messages and timers of a fork; none of them was sent')
    .option('--delete <fork>', 'delete a fork for good')
    .addHelpText(
      'after',
      '\nExamples:\n  conclave forks trading-1\n  conclave forks trading-1 --get b0opzzd4ktbzf.2034942548\n' +
        '  conclave forks trading-1 --mail b0opzzd4ktbzf.2034942548\n' +
        '  conclave forks trading-1 --delete b0opzzd4ktbzf.2034942548',
    )
    .action((agent: string, { get, mail, delete: gone }: { get?: string; mail?: string; delete?: string }) =>
      session.withClient(async (client, { json }) => {
        if ([get, mail, gone].filter((wish) => wish !== undefined).length > 1) {
          throw new UsageError('Give only one of --get, --mail and --delete.');
        }
        if (get !== undefined) {
          const answer = await client.get<ForkJson>(pathOf(agent, `/forks/${partOf(get)}`));
          const text = answer.encoding === 'base64' ? String(answer.state) : JSON.stringify(answer.state, null, 2);
          print(session.console, json, answer, () => text);
        } else if (mail !== undefined) {
          const answer = await client.get<ForkJson>(pathOf(agent, `/forks/${partOf(mail)}`));
          print(session.console, json, answer, () => wantedTables(answer));
        } else if (gone !== undefined) {
          const answer = await client.delete<{ fork: string }>(pathOf(agent, `/forks/${partOf(gone)}`));
          print(session.console, json, answer, () => `fork ${answer.fork} is deleted.`);
        } else {
          const answer = await client.get<{ forks: BranchJson[] }>(pathOf(agent, '/forks'));
          const { forks } = answer;
          print(session.console, json, answer, () => (forks.length === 0 ? 'No forks.' : branchesTable(forks)));
        }
      }),
    );
}
