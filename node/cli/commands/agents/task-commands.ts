import type { Command } from 'commander';
import type { AnswerOf } from '../../../http/json/route-types.ts';
import { parseExactly } from '../../../lib/json.ts';
import { partOf, pathOf } from '../../client/agent-path.ts';
import { wasNeverRun } from '../../client/client.ts';
import type { Session } from '../../client/session.ts';
import { whole } from '../../options/values.ts';
import { CallRefused, ClusterUnreachable, CommandRefused, UsageError } from '../../output/command-error.ts';
import { onInterrupt } from '../../output/interrupt.ts';
import { colors, exitCodes, print, tableOf } from '../../output/output.ts';

type AgentTasksJson = AnswerOf<'GET /api/v1/cluster/agents/:agent/tasks'>;

interface Answered {
  result: unknown;
  branch?: string;
}

/** Says on the error stream, for people, that the answer comes from a branch and not from the majority. */
export function printProvisional(session: Session, json: boolean | undefined, { branch }: { branch?: string }): void {
  if (branch === undefined || json === true) return;
  session.console.err.write(
    `${colors.yellow(`provisional: done without a majority, by branch ${branch} of the agent`)}\n`,
  );
}

interface TaskOptions {
  id?: string;
  ttlMs: number;
  priority: number;
  key?: string;
  follow?: boolean;
}

interface TasksOptions {
  retry?: string;
  cancel?: string;
  after?: string;
  ttlMs: number;
}

const ttlDefaultMs = 30_000;

/** Registers the commands for tasks of agents. */
export function registerTaskCommands(program: Command, session: Session): void {
  program
    .command('task')
    .argument('<agent>')
    .argument('<json>', 'the task; write -- before it if it begins with a dash')
    .description('send a task to an agent and print the result')
    .option('--id <id>', 'id of the task; tasks with the same id take effect once (default: a new id)')
    .option('--ttl-ms <ms>', 'time limit of the task', whole(1, 600_000), ttlDefaultMs)
    .option('--priority <n>', '0 to 9; tasks with a higher one come first', whole(0, 9), 5)
    .option('--key <key>', 'tasks with the same key are done in the order in which a node received them')
    .option('--follow', 'print the progress that the task reports, one line each')
    .addHelpText(
      'after',
      '\nExamples:\n  conclave task counter-1 \'{"add":1}\' --id order-17\n' +
        '  conclave task counter-1 \'{"add":1}\' --priority 9 --key customer-4\n' +
        "  conclave task report-1 '{}' --follow --ttl-ms 600000",
    )
    .action((agent: string, text: string, options: TaskOptions) => giveTask(session, agent, text, options));
  program
    .command('publish')
    .argument('<topic>')
    .argument('<json>', 'the task; write -- before it if it begins with a dash')
    .description('send a task to every agent with a topic')
    .option('--id <id>', 'id of the task; tasks with the same id take effect once at each agent (default: a new id)')
    .option('--ttl-ms <ms>', 'time limit of the task', whole(1, 600_000), ttlDefaultMs)
    .addHelpText('after', '\nExample:\n  conclave publish prices \'{"MSFT":39.81}\'')
    .action((topic: string, text: string, options: { id?: string; ttlMs: number }) =>
      publish(session, topic, text, options),
    );
  program
    .command('tasks')
    .argument('<agent>')
    .description("list an agent's tasks, and its dead letters: tasks that kept crashing it, and undelivered messages")
    .option('--retry <task>', 'retry a dead-lettered task, and print its result')
    .option('--cancel <task>', 'cancel a waiting, running or dead-lettered task; it has no effect')
    .option('--after <task>', 'list the dead letters after this one')
    .option('--ttl-ms <ms>', 'time limit of the retry', whole(1, 600_000), ttlDefaultMs)
    .addHelpText(
      'after',
      '\nExamples:\n  conclave tasks trading-1\n  conclave tasks trading-1 --retry order-17\n  conclave tasks trading-1 --cancel order-17',
    )
    .action((agent: string, options: TasksOptions) => agentTasks(session, agent, options));
}

interface Dropped {
  count: number;
}

function giveTask(session: Session, agent: string, text: string, options: TaskOptions): Promise<void> {
  const { ttlMs, priority, key, follow } = options;
  return session.withClient(async (client, { json }) => {
    const body = { payload: parseTask(text), ttl_ms: ttlMs, priority, ...(key !== undefined && { key }) };
    const path = pathOf(agent, '/tasks');
    const { out } = session.console;
    const onEvent = (event: 'progress' | 'dropped', value: unknown): void => {
      const text = event === 'progress' ? JSON.stringify(value) : `… ${(value as Dropped).count} reports are missing`;
      out.write(json === true ? `${JSON.stringify({ [event]: value })}\n` : `${colors.gray(text)}\n`);
    };
    const send = (id: string): Promise<Answered> =>
      knowingItsId(session, id, () =>
        follow ? client.follow(path, { ...body, id }, ttlMs, onEvent) : client.post(path, { ...body, id }, ttlMs),
      );
    const answer = await (options.id === undefined ? client.ids.use(send, wasNeverRun('idExpired')) : send(options.id));
    printProvisional(session, json, answer);
    print(session.console, json, answer, () => JSON.stringify(answer.result, null, 2));
  });
}

/** Tells a user who gets no answer, or interrupts the command, how to send the task again without a second effect. */
async function knowingItsId<T>(session: Session, id: string, give: () => Promise<T>): Promise<T> {
  const again = `If you send it again with "--id ${id}", it takes effect once.`;
  using _listening = onInterrupt(() => {
    session.console.err.write(`\nThe task keeps running, but this command no longer waits for its answer. ${again}\n`);
    process.exit(exitCodes.interrupted);
  });
  try {
    return await give();
  } catch (error) {
    if (error instanceof ClusterUnreachable) throw new ClusterUnreachable(`${error.message} ${again}`);
    if (error instanceof CallRefused && error.body.code === 'outcomeUnknown') {
      throw new CallRefused({ ...error.body, message: `${error.body.message} ${again}` }, error.status);
    }
    throw error;
  }
}

interface PublishedJson {
  agents: { ok: boolean; agent: string; result?: unknown; error?: { code: string; message: string } }[];
}

function publish(session: Session, topic: string, text: string, options: { id?: string; ttlMs: number }) {
  const { ttlMs } = options;
  return session.withClient(async (client, { json }) => {
    const payload = parseTask(text);
    const path = `/topics/${partOf(topic)}`;
    const id = options.id ?? (await client.idByNodeClock());
    const body = { payload, ttl_ms: ttlMs, id };
    const answer = await knowingItsId(session, id, () => client.post<PublishedJson>(path, body, ttlMs));
    print(session.console, json, answer, () => {
      if (answer.agents.length === 0)
        return `No agent has the topic "${topic}", so the task was not sent. Deploy an agent with --topic ${topic}.`;
      const rows = answer.agents.map(({ agent, ok, result, error }) => [
        agent,
        ok ? JSON.stringify(result) : `${error?.code}: ${error?.message}`,
      ]);
      return tableOf(['agent', 'answer'], rows);
    });
    const failed = answer.agents.filter(({ ok }) => !ok);
    if (failed.length === 0) return;
    const codes = failed.map(({ error }) => error?.code);
    const next = codes.includes('idReused')
      ? `The id "${id}" belongs to another task: send this one with another "--id", or without it.`
      : codes.includes('idExpired')
        ? 'Give it to the agents that refused its id with "conclave task".'
        : `Send it again with "--id ${id}": agents that did the task do not repeat it.`;
    throw new CommandRefused(`Not every agent did the task. ${next}`, { isAnswered: true });
  });
}

function agentTasks(session: Session, agent: string, { retry, cancel, after, ttlMs }: TasksOptions): Promise<void> {
  const { console } = session;
  return session.withClient(async (client, { json }) => {
    if (retry !== undefined && cancel !== undefined) {
      throw new UsageError('Give either --retry or --cancel, not both. Nothing was changed.');
    }
    if (retry !== undefined) {
      const path = pathOf(agent, `/tasks/${partOf(retry)}/retry`);
      const answer = await client.post<{ result: unknown }>(path, { ttl_ms: ttlMs }, ttlMs);
      print(console, json, answer, () => JSON.stringify(answer.result, null, 2));
    } else if (cancel !== undefined) {
      const answer = await client.delete<{ task: string; was: string; branch?: string }>(
        pathOf(agent, `/tasks/${partOf(cancel)}`),
      );
      print(console, json, answer, () => cancelledText(answer));
      printProvisional(session, json, answer);
    } else {
      const query = after === undefined ? '' : `?after=${encodeURIComponent(after)}`;
      const answer = await client.get<AgentTasksJson>(pathOf(agent, `/tasks${query}`));
      print(console, json, answer, () => tasksText(answer));
    }
  });
}

function cancelledText({ task, was }: { task: string; was: string }): string {
  const when: Record<string, string> = {
    waiting: 'before it began',
    running: 'while it ran',
    setAside: 'while it was dead-lettered',
    cancelled: 'before this request',
  };
  return `${task} was cancelled ${when[was] ?? was}. It has no effect.`;
}

function tasksText(tasks: AgentTasksJson): string {
  const { running, waiting, first, silent_nodes: silent, set_aside: setAside, mean_task_ms: meanTaskMs } = tasks;
  const now = running === null ? 'No task runs' : `${running.task} runs, for ${running.for_ms} ms so far`;
  const more = waiting > first.length ? ` (the first ${first.length} are shown)` : '';
  const lines = [`${now}; waiting: ${waiting}${more}; a task takes ${meanTaskMs} ms on average.`];
  if (silent > 0) {
    lines.push(
      `${silent} ${silent === 1 ? 'node' : 'nodes'} did not report the waiting tasks in time; run the command again.`,
    );
  }
  if (first.length > 0) {
    const rows = first.map(({ task, priority, key, door_name: door }) => [
      task,
      String(priority),
      key,
      door ?? 'its host',
    ]);
    lines.push('', tableOf(['waiting', 'priority', 'key', 'at'], rows));
  }
  if (setAside.length > 0) {
    const rows = setAside.map(({ task, tries, reason, bytes }) => [task, String(tries), String(bytes), reason]);
    lines.push(
      '',
      tableOf(['dead-lettered', 'tries', 'bytes', 'because'], rows),
      'Retry a task with --retry, or drop it with --cancel.',
    );
    if (tasks.set_aside_count > setAside.length)
      lines.push(
        `${setAside.length} of ${tasks.set_aside_count} are shown. Go on with --after '${setAside.at(-1)?.task}'.`,
      );
  }
  return lines.join('\n');
}

/** Reads the JSON of a task or a message. Throws `UsageError`. */
export function parseTask(text: string, what = 'task'): unknown {
  try {
    // The text of a file that Windows saved may begin with a byte-order mark.
    return parseExactly(text.replace(/^\ufeff/, ''));
  } catch (error) {
    // The shell takes one pair of quotes away, so the author of a text has quoted it already.
    const advice = /^\s*[[{]/.test(text)
      ? `Quote it for the shell, and its keys and texts for JSON: '{"topic":"tides"}'.`
      : `A text needs quotes for JSON inside those for the shell: '"some text"'.`;
    throw new UsageError(`The ${what} is not JSON: ${(error as Error).message}. Nothing was sent. ${advice}`);
  }
}
