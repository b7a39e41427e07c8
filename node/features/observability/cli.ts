import { type Command, Option } from 'commander';
import type { Client } from '../../cli/client/client.ts';
import { queryText } from '../../cli/client/declared-routes.ts';
import type { Session } from '../../cli/client/session.ts';
import type { StatusJson } from '../../cli/commands/status.ts';
import { duration, whole } from '../../cli/options/values.ts';
import { onInterrupt } from '../../cli/output/interrupt.ts';
import { type Console, colors, exitCodes, print, tableOf } from '../../cli/output/output.ts';
import { printable } from '../../cli/output/terminal-text.ts';
import type { reportJson } from '../../http/json/report-json.ts';
import type { EventLevel } from '../../kernel/model/event-codes.ts';
import type { AuditAnswer } from './http.ts';

interface AuditOptions {
  by?: string;
  address?: string;
  request?: string;
  kind?: string;
  since?: number;
  before?: number;
  limit: number;
}

const auditHelp = `
Examples:
  conclave audit trading-1
  conclave audit --by deploy-bot --since 2d
  conclave audit --kind agentDeleted --json | jq '.entries[].requester'`;

export function registerObservability(program: Command, session: Session): void {
  registerEvents(program, session);
  registerAudit(program, session);
}

function registerAudit(program: Command, session: Session): void {
  program
    .command('audit')
    .argument('[text]', 'only changes that mention this, such as an agent')
    .description('list the changes of the cluster, with who asked for each')
    .option('--by <token>', 'only changes by the token with this name or id')
    .option('--address <ip>', 'only changes from this address')
    .option('--request <id>', 'only the changes of this request')
    .option('--kind <kind>', 'only changes of this kind, such as agentDeleted')
    .option('--since <duration>', 'only changes of the last 15m, 2d, …', duration(3_650))
    .option('--before <index>', 'only changes below this log index', whole(1, 999_999_999_999_999))
    .option('--limit <n>', 'number of changes, from the newest', whole(1, 1_000), 50)
    .addHelpText('after', auditHelp)
    .action((text: string | undefined, options: AuditOptions) =>
      session.withClient(async (client, { json }) => {
        const answer = await client.getFromLeader<AuditAnswer>(`/audit${queryOf(text, options)}`);
        // A node ends a long search early.
        while (answer.next !== null && answer.entries.length < options.limit) {
          const rest = { ...options, before: answer.next, limit: options.limit - answer.entries.length };
          const more = await client.getFromLeader<AuditAnswer>(`/audit${queryOf(text, rest)}`);
          Object.assign(answer, more, { entries: [...answer.entries, ...more.entries] });
        }
        print(session.console, json, answer, () => auditText(answer));
      }),
    );
}

function queryOf(text: string | undefined, options: AuditOptions): string {
  const { by, address, request, kind, since, before, limit } = options;
  return queryText({
    token: by,
    address,
    request_id: request,
    kind,
    text,
    since_ms: since === undefined ? undefined : Math.max(0, Date.now() - since),
    before,
    limit,
  });
}

function auditText({ entries, next, gap_through: gap }: AuditAnswer): string {
  const rows = entries
    .toReversed()
    .map(({ index, at_ms: atMs, kind, text, requester: by }) =>
      [
        new Date(atMs).toISOString().slice(0, 19).replace('T', ' '),
        String(index),
        by === null ? 'unknown' : by.name,
        by === null ? '' : `${by.address} at ${by.node}`,
        by?.request_id ?? '',
        kind,
        text,
      ].map(printable),
    );
  const head = ['TIME (UTC)', 'INDEX', 'TOKEN', 'FROM', 'REQUEST', 'KIND', 'CHANGE'];
  return [
    rows.length === 0 ? 'The audit trail has no such changes.' : tableOf(head, rows),
    ...(next === null ? [] : [`There are older changes: add --before ${next}.`]),
    ...(gap === null
      ? []
      : [
          `Changes up to index ${gap} may be missing: the agent conclave.audit does not answer or was replaced, or an older version made this node's snapshot.`,
        ]),
  ].join('\n');
}

export type ReportJson = ReturnType<typeof reportJson>;

const timeLength = '2026-01-31 23:59:59.999'.length;
const levelColors = { info: colors.gray, warn: colors.yellow, error: colors.red };

/**
 * Formats an event as one line: time (UTC), level, log index, kind, text. An event that only one node saw has no index.
 */
export function eventLine({ at_ms: atMs, level, index, kind, text }: ReportJson): string {
  const time = atMs ? new Date(atMs).toISOString().slice(0, timeLength).replace('T', ' ') : 'time unknown';
  const place = String(index || '').padStart(6);
  const head = `${colors.gray(time.padEnd(timeLength))} ${levelColors[level](level.padEnd(5))} ${colors.gray(place)}`;
  return `${head} ${colors.cyan(kind.padEnd(16))} ${printable(text)}`;
}

/**
 * Prints events as they come, from any node that answers, until `signal` is aborted. When that node is lost, another
 * one continues after the last event. Throws `ClusterUnreachable` when no node answers for long, and `CallRefused`.
 */
export async function followEvents(
  client: Client,
  console: Console,
  options: { since: number; level?: EventLevel; json: boolean | undefined; signal: AbortSignal },
): Promise<void> {
  let last = options.since;
  const print = (json: string): void => {
    const report = JSON.parse(json) as ReportJson;
    last = Math.max(last, report.index);
    console.out.write(`${options.json ? json : eventLine(report)}\n`);
  };
  const query = options.level === undefined ? '' : `?level=${options.level}`;
  await client.followEvents(query, () => last, print, options.signal);
}

const eventLevels: EventLevel[] = ['info', 'warn', 'error'];

function registerEvents(program: Command, session: Session): void {
  const { console } = session;
  program
    .command('events')
    .description('list the latest events')
    .option('--follow', 'keep printing new events')
    .option('--since <index>', 'only events after this log index', whole(0, 999_999_999_999_999), 0)
    .addOption(
      new Option('--level <level>', 'lowest level to show; error: act now, warn: take a look')
        .choices(eventLevels)
        .default('info'),
    )
    .addHelpText(
      'after',
      '\n"conclave api Event" explains all events, "conclave api agentStuck" one.\n\nExamples:\n  conclave events --level warn\n  conclave events --follow --json | jq .text',
    )
    .action(({ follow, since, level }: { follow?: boolean; since: number; level: EventLevel }) =>
      session.withClient(async (client, { json }) => {
        if (follow)
          return untilInterrupted(session, (signal) => followEvents(client, console, { since, level, json, signal }));
        const events = await client.get<ReportJson[]>(`/events?follow=false&since=${since}&level=${level}`);
        const none = since === 0 && level === 'info' ? 'Nothing has happened yet.' : 'There are no such events.';
        print(console, json, { events }, () => events.map(eventLine).join('\n') || none);
        const { mode, self, nodes } = await client.get<StatusJson>('/status');
        if (mode !== 'quorum')
          console.err.write(`${missingText(nodes.find(({ id }) => id === self)?.name ?? self.slice(-8))}\n`);
      }),
    );
}

const missingText = (node: string): string =>
  `The node that answered, ${node}, has no connection to a majority: recent events of other nodes are missing here.`;

/** Ctrl-C ends the work, and so does a closed pipe, which is no failure. */
async function untilInterrupted(session: Session, work: (signal: AbortSignal) => Promise<void>): Promise<void> {
  const abort = new AbortController();
  using listening = onInterrupt(() => {
    session.exitCode = exitCodes.interrupted;
    abort.abort();
  });
  const end = (): void => abort.abort();
  session.console.out.on('error', end);
  listening.defer(() => void session.console.out.off('error', end));
  await work(abort.signal);
}
