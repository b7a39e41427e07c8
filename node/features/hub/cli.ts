import { randomUUID } from 'node:crypto';
import { type Command, Option } from 'commander';
import type { Session } from '../../cli/client/session.ts';
import { parseTask } from '../../cli/commands/agents/task-commands.ts';
import { defaultCommand } from '../../cli/options/default-command.ts';
import { whole } from '../../cli/options/values.ts';
import { CommandRefused, UsageError } from '../../cli/output/command-error.ts';
import { print, tableOf } from '../../cli/output/output.ts';
import { printable } from '../../cli/output/terminal-text.ts';
import type { InboxJson, SentJson, StatisticsJson } from './http.ts';

interface SendOptions {
  id?: string;
  from?: string;
  type?: string;
  priority: string;
  ttlMs: number;
  waitMs: number;
  encrypt?: boolean;
}

const examples = `
Examples:
  conclave hub
  conclave hub send container:scanner '{"scan":"MSFT"}' --priority high
  conclave hub send agent:counter-1 '{"add":1}' --wait-ms 5000
  conclave hub send all '{"close":true}' --type shutdown
  conclave hub inbox scanner`;

/** Registers `conclave hub`, the commands for the messages of containers. */
export function registerHub(program: Command, session: Session): void {
  const hub = program
    .command('hub')
    .description('send messages to containers, and show their statistics')
    .addHelpText('after', examples);
  defaultCommand(hub, 'stats')
    .description('show messages, subscriptions and breakers (default)')
    .action(() =>
      session.withClient(async (client, { json }) => {
        const statistics = await client.get<StatisticsJson>('/hub/stats');
        print(session.console, json, statistics, () => statisticsText(statistics));
      }),
    );
  hub
    .command('send')
    .argument('<to>', 'container:<name>, agent:<name>, topic:<name>, or all')
    .argument('<json>', 'the payload; write -- before it if it begins with a dash')
    .description('send a message')
    .option('--from <container>', 'the sender (default: the token)')
    .option('--type <type>', 'type of the message, any text')
    .addOption(
      new Option('--priority <priority>', 'higher ones are handled first')
        .choices(['low', 'normal', 'high', 'critical'])
        .default('normal'),
    )
    .option('--ttl-ms <ms>', 'time after which the message is not handled', whole(1, 600_000), 300_000)
    .option('--wait-ms <ms>', 'how long to wait for the answers', whole(0, 60_000), 0)
    .option('--encrypt', "have the node encrypt the payload with each receiver's public key")
    .option('--id <id>', 'id of an earlier message: sends nothing twice, and shows the answers')
    .action((to: string, text: string, options: SendOptions) => send(session, to, text, options));
  hub
    .command('inbox')
    .argument('<container>')
    .description('list the messages that wait for a container')
    .action((container: string) =>
      session.withClient(async (client, { json }) => {
        const inbox = await client.get<InboxJson>(`/hub/inboxes/${encodeURIComponent(container)}`);
        print(session.console, json, inbox, () => inboxText(inbox));
      }),
    );
}

function addressIn(to: string): object {
  if (to === 'all') return { broadcast: true };
  const [, kind, name] = /^(container|agent|topic):(.+)$/.exec(to) ?? [];
  if (kind !== undefined) return { [kind]: name };
  throw new UsageError(
    `"${to}" is no receiver. Nothing was sent. Write container:${to}, agent:${to}, topic:${to} or all.`,
  );
}

function send(session: Session, to: string, text: string, options: SendOptions): Promise<void> {
  return session.withClient(async (client, { json }) => {
    // The client repeats a request whose answer was lost, so the id is made here.
    const { id = `${Date.now()}-${randomUUID()}`, from, type, priority, ttlMs, waitMs, encrypt } = options;
    const message = { id, from, to: addressIn(to), type, payload: parseTask(text), priority, encrypt };
    const sent = await client.post<SentJson>('/hub/messages', { ...message, ttl_ms: ttlMs, wait_ms: waitMs }, waitMs);
    print(session.console, json, sent, () => sentText(sent));
    if (sent.receivers.every(({ state }) => state === 'waiting' || state === 'answered')) return;
    throw new CommandRefused('Not every receiver handled the message. Send it to those again, as a new message.', {
      isAnswered: true,
    });
  });
}

const nameOf = (party: Record<string, string>): string => printable(Object.entries(party).flat().join(' '));
const contentOf = ({ payload, jwe }: { payload?: unknown; jwe?: string }): string =>
  jwe === undefined ? printable(JSON.stringify(payload) ?? '') : '(encrypted)';

function sentText({ id, repeated, receivers }: SentJson): string {
  const head = `Message ${id} ${repeated ? 'was accepted before' : 'is accepted'}`;
  if (receivers.length === 0) return `${head}, and has no receiver.`;
  const rows = receivers.map((one) => [nameOf(one.to), one.state, printable(one.error?.message ?? contentOf(one))]);
  return `${head}.\n${tableOf(['receiver', 'state', 'answer'], rows)}`;
}

function inboxText({ waiting, messages }: InboxJson): string {
  if (waiting === 0) return 'No message waits.';
  const rows = messages.map((one) => [
    `${one.receipt}`,
    one.priority,
    nameOf(one.from),
    printable(one.type ?? ''),
    contentOf(one),
  ]);
  const more = waiting > rows.length ? `\n${waiting - rows.length} more wait behind these.` : '';
  return tableOf(['receipt', 'priority', 'from', 'type', 'payload'], rows) + more;
}

function statisticsText(statistics: StatisticsJson): string {
  const counts = ['sent', 'routed', 'received', 'failed', 'expired', 'waiting', 'inboxes'] as const;
  const subscriptions = Object.entries(statistics.subscriptions).map(([id, topics]) => [id, topics.join(', ')]);
  const columns = ['target', 'node', 'state', 'answered', 'failed', 'refused'] as const;
  const breakers = statistics.breakers.map((one) => columns.map((column) => printable(`${one[column]}`)));
  const parts = [
    tableOf(counts, [counts.map((name) => `${statistics[name]}`)]),
    subscriptions.length > 0 && tableOf(['container', 'topics'], subscriptions),
    breakers.length > 0 && tableOf(['circuit breaker for', ...columns.slice(1)], breakers),
    statistics.silent.length > 0 && `Not included, as they did not answer: ${printable(statistics.silent.join(', '))}.`,
  ];
  return parts.filter((part) => part !== false).join('\n');
}
