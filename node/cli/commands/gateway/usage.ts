import { type Command, Option } from 'commander';
import type { UsageAnswer } from '../../../api/routes/gateway/provider-routes.ts';
import type { Session } from '../../client/session.ts';
import { whole } from '../../options/whole-number.ts';
import { print, tableOf } from '../../output/output.ts';

type Row = UsageAnswer['usage'][number];

const labels = {
  day: ({ day }: Row) => day,
  type: ({ type }: Row) => type,
  agent: ({ agent, type }: Row) => agent ?? `others of ${type}`,
};
const dayMs = 86_400_000;

const sumOf = (rows: readonly Row[], field: 'requests' | 'input_tokens' | 'output_tokens' | 'unpriced_calls'): number =>
  rows.reduce((total, row) => total + (row[field] ?? 0), 0);

function usdCell(rows: readonly Row[]): string {
  const usd = rows.reduce((total, row) => total + (row.usd ?? row.priced_usd ?? 0), 0);
  if (sumOf(rows, 'unpriced_calls') === 0) return usd.toFixed(4);
  return usd === 0 ? 'unknown' : `${usd.toFixed(4)} + unknown`;
}

function cellsOf(label: string, rows: readonly Row[]): string[] {
  const counts = (['requests', 'input_tokens', 'output_tokens'] as const).map((field) => String(sumOf(rows, field)));
  return [label, ...counts, usdCell(rows)];
}

function usageText({ usage }: UsageAnswer, by: keyof typeof labels, from: string): string {
  if (usage.length === 0) return `No model was called since ${from}.`;
  const rows = [...Map.groupBy(usage, labels[by])].map(([label, some]) => cellsOf(label, some));
  const head = [by.toUpperCase(), 'REQUESTS', 'INPUT TOKENS', 'OUTPUT TOKENS', 'USD'];
  const table = tableOf(head, [...rows, cellsOf(`all since ${from}`, usage)]);
  const unpriced = sumOf(usage, 'unpriced_calls');
  if (unpriced === 0) return table;
  const calls = unpriced === 1 ? '1 call' : `${unpriced} calls`;
  return `${table}\n${calls} had no price. "conclave provider set" with --price or --prices-of gives later calls one.`;
}

export function registerUsage(program: Command, session: Session): void {
  program
    .command('usage')
    .description('show the tokens and the money that calls of models have cost')
    .addOption(new Option('--by <what>', 'one row for each').choices(Object.keys(labels)).default('type'))
    .option('--days <count>', 'the last days, in UTC', whole(1, 92), 30)
    .option('--type <type>', 'only the agents of this type')
    .addHelpText('after', '\nExamples:\n  conclave usage\n  conclave usage --type research --by day --days 7')
    .action(({ by, days, type }: { by: keyof typeof labels; days: number; type?: string }) =>
      session.withClient(async (client, { json }) => {
        const from = new Date(Date.now() - (days - 1) * dayMs).toISOString().slice(0, 10);
        const query = new URLSearchParams({ from, ...(type !== undefined && { type }) });
        const answer = await client.api<UsageAnswer>('GET', `/usage?${query}`);
        print(session.console, json, answer, () => usageText(answer, by, from));
      }),
    );
}
