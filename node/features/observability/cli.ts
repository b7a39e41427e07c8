import type { Command } from 'commander';
import type { Session } from '../../cli/client/session.ts';
import { duration, whole } from '../../cli/options/values.ts';
import { print, tableOf } from '../../cli/output/output.ts';
import { printable } from '../../cli/output/terminal-text.ts';
import type { AuditAnswer, AuditQuery } from '../../http/routes/access/audit-routes.ts';

interface AuditOptions {
  by?: string;
  address?: string;
  request?: string;
  kind?: string;
  since?: number;
  before?: number;
  limit: number;
}

const help = `
Examples:
  conclave audit trading-1
  conclave audit --by deploy-bot --since 2d
  conclave audit --kind agentDeleted --json | jq '.entries[].requester'`;

export function registerAudit(program: Command, session: Session): void {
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
    .addHelpText('after', help)
    .action((text: string | undefined, options: AuditOptions) =>
      session.withClient(async (client, { json }) => {
        const answer = await client.getFromLeader<AuditAnswer>(`/audit?${queryOf(text, options)}`);
        print(session.console, json, answer, () => auditText(answer));
      }),
    );
}

function queryOf(text: string | undefined, options: AuditOptions): URLSearchParams {
  const { by, address, request, kind, since, before, limit } = options;
  const query: { [Name in keyof AuditQuery]: string | number | undefined } = {
    token: by,
    address,
    request_id: request,
    kind,
    text,
    since_ms: since === undefined ? undefined : Math.max(0, Date.now() - since),
    before,
    limit,
  };
  const given = Object.entries(query).filter(([, value]) => value !== undefined);
  return new URLSearchParams(given.map(([name, value]): [string, string] => [name, String(value)]));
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
    ...(gap === null ? [] : [`Changes up to index ${gap} may be missing: an older version made this node's snapshot.`]),
  ].join('\n');
}
