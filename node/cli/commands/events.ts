import type { reportJson } from '../../http/json/report-json.ts';
import type { EventLevel } from '../../kernel/model/event-codes.ts';
import type { Client } from '../client/client.ts';
import { type Console, colors } from '../output/output.ts';
import { printable } from '../output/terminal-text.ts';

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
