import { type Command, InvalidArgumentError, Option } from 'commander';
import { partOf } from '../../cli/client/agent-path.ts';
import type { Client } from '../../cli/client/client.ts';
import { callRoute } from '../../cli/client/declared-routes.ts';
import type { Session } from '../../cli/client/session.ts';
import { defaultCommand } from '../../cli/options/default-command.ts';
import { readSecret } from '../../cli/options/secret-input.ts';
import { whole } from '../../cli/options/values.ts';
import { UsageError } from '../../cli/output/command-error.ts';
import { print, tableOf } from '../../cli/output/output.ts';
import type { AnswerOf } from '../../http/json/route-types.ts';
import { perMinuteMax, secretNamePattern, usageDaysMax } from './settings.ts';

type SecretsAnswer = AnswerOf<'GET /api/v1/secrets'>;
type ProvidersAnswer = AnswerOf<'GET /api/v1/providers'>;
type PriceJson = ProvidersAnswer['providers'][number]['prices'][string];
type UsageAnswer = AnswerOf<'GET /api/v1/usage'>;

/** Makes the function that sends a request and prints its answer. */
const showing =
  <Answer>(session: Session, textOf: (answer: Answer) => string) =>
  (ask: (client: Client) => Promise<Answer>) =>
    session.withClient(async (client, { json }) => {
      const answer = await ask(client);
      print(session.console, json, answer, () => textOf(answer));
    });

function secretsText({ secrets }: SecretsAnswer): string {
  if (secrets.length === 0) return 'There is no secret. "conclave secret put <name>" stores one.';
  const rows = secrets.map(({ name, type, provider_key: isKey, variable, changed_at: changedAt, lost }) => [
    name,
    type ?? 'all',
    isKey
      ? "a provider's key"
      : variable
        ? 'a variable of agents'
        : 'none yet: set a provider, or put it with --type or --all-types',
    lost ? 'lost: put it again' : `${changedAt.slice(0, 16)}Z`,
  ]);
  return tableOf(['NAME', 'TYPE', 'USE', 'PUT'], rows);
}

const putHelp = `
The value comes from standard input, or from a prompt that does not show it.
With --type or --all-types, the secret is a variable of those agents that start
from now on. Without them, a new secret reaches no agent and can be the key of a
provider. No agent gets a secret that a provider uses.

Examples:
  conclave secret put OPENAI_API_KEY
  conclave secret put SEARCH_URL --type research < search-url.txt`;

const typeOption = ['--type <type>', 'only for the agents of this type'] as const;

/** The message does not repeat the words: they may be the value. */
function checkedName(name: string, more: readonly string[] = []): string {
  if (secretNamePattern.test(name) && more.length === 0) return name;
  throw new UsageError(
    'Give only the name of a secret, of letters, digits and "_". Nothing was changed. A value comes from standard input or a prompt.',
  );
}

function registerSecret(program: Command, session: Session): void {
  const show = showing(session, secretsText);
  const secret = program
    .command('secret')
    .helpGroup('Models:')
    .description('list, put or delete keys of providers and other secrets');
  defaultCommand(secret, 'list')
    .description('list the secrets, without their values')
    .addHelpText('after', '\nExample:\n  conclave secret list')
    .action(() => show((client) => callRoute(client, 'GET /api/v1/secrets', {})));
  secret
    .command('put')
    .argument('<name>', 'name of the secret')
    .allowExcessArguments()
    .description('store a secret, or replace its value')
    .option(...typeOption)
    .addOption(new Option('--all-types', 'a variable of the agents of all types').conflicts('type'))
    .addHelpText('after', putHelp)
    .action((name: string, { type, allTypes }: { type?: string; allTypes?: boolean }, { args }: Command) =>
      show(async (client) => {
        const path = `/secrets/${checkedName(name, args.slice(1))}`;
        return client.api('PUT', path, { value: await readSecret(name, session.console), type, all_types: allTypes });
      }),
    );
  secret
    .command('delete')
    .argument('<name>', 'name of the secret')
    .description('delete a secret')
    .option(...typeOption)
    .addHelpText('after', '\nExample:\n  conclave secret delete SEARCH_URL --type research')
    .action((name: string, { type }: { type?: string }) =>
      show((client) =>
        callRoute(client, 'DELETE /api/v1/secrets/:name', { path: [checkedName(name)], query: { type } }),
      ),
    );
}

interface SetOptions {
  url: string;
  secret?: string;
  models?: string[];
  types?: string[];
  requestsPerMinute?: number;
  tokensPerMinute?: number;
  price?: Record<string, PriceJson>;
  pricesOf?: string;
}

const usd = String.raw`\d*\.?\d+`;
const pricePattern = new RegExp(
  `^([^=]+)=(${usd})(?:,(${usd}))?((?:,(?:cached|cache-write|audio-input|audio-output)=${usd})*)$`,
);

function priceText([model, { input, output, ...others }]: [string, PriceJson]): string {
  const kinds = Object.entries(others).map(([kind, price]) => `${kind.replace('_', '-')}=${price}`);
  return `${model}=${[input, output, ...kinds].join(',')}`;
}

function providersText({ providers }: ProvidersAnswer): string {
  if (providers.length === 0)
    return 'No provider is set, so all models go to https://api.openai.com/v1 with the secret OPENAI_API_KEY.';
  const rows = providers.map((provider) => [
    provider.name,
    provider.url,
    provider.secret ?? '-',
    [...provider.models, ...(provider.types ? [`for ${provider.types.join(', ')}`] : [])].join('\n'),
    String(provider.requests_per_minute ?? '-'),
    String(provider.tokens_per_minute ?? '-'),
    [
      ...Object.entries(provider.prices).map(priceText),
      ...(provider.prices_of ? [`of ${provider.prices_of}`] : []),
    ].join('\n') || '-',
  ]);
  return tableOf(['NAME', 'URL', 'SECRET', 'MODELS', 'REQUESTS/MIN', 'TOKENS/MIN', 'PRICES'], rows);
}

function withPrice(text: string, prices: Record<string, PriceJson> = {}): Record<string, PriceJson> {
  const [, model, input, output = 0, others = ''] = pricePattern.exec(text) ?? [];
  if (model === undefined)
    throw new InvalidArgumentError('Give a model and two prices, as gpt-5=1.25,10 or gpt-5=1.25,10,cached=0.125.');
  const kinds = others
    .matchAll(/,([^=]+)=([^,]+)/g)
    .map(([, kind = '', price]) => [kind.replace('-', '_'), Number(price)]);
  return { ...prices, [model]: { input: Number(input), output: Number(output), ...Object.fromEntries(kinds) } };
}

const setHelp = `
The command replaces all settings of the provider. A model goes to the provider
that names it most closely. The prices of well-known providers are built in.
A --price overrides them, and may go on with ,cached= ,cache-write=
,audio-input= and ,audio-output=.

Examples:
  conclave provider set local --url http://127.0.0.1:11434/v1 \\
    --models 'llama*' --price '*=0'
  conclave provider set openai --url https://api.openai.com/v1 \\
    --secret OPENAI_API_KEY --requests-per-minute 500`;

function registerProvider(program: Command, session: Session): void {
  const show = showing(session, providersText);
  const provider = program
    .command('provider')
    .helpGroup('Models:')
    .description('list, set or delete providers of models');
  defaultCommand(provider, 'list')
    .description('list the providers')
    .addHelpText('after', '\nExample:\n  conclave provider list')
    .action(() => show((client) => callRoute(client, 'GET /api/v1/providers', {})));
  provider
    .command('set')
    .argument('<name>', 'name of the provider')
    .description('add a provider, or replace its settings')
    .requiredOption('--url <url>', 'its address, up to /chat/completions')
    .option('--secret <name>', 'the secret that is its key (default: no key)')
    .option('--models <name,...>', 'its models; a name may end with * (default: all others)', (text) => text.split(','))
    .option('--types <type,...>', 'the types of agents that it serves (default: all)', (text) => text.split(','))
    .option('--requests-per-minute <count>', 'limit for the whole cluster', whole(1, perMinuteMax))
    .option('--tokens-per-minute <count>', 'limit for the whole cluster', whole(1, perMinuteMax))
    .option('--price <model=input,output>', 'US dollars for a million tokens; repeat it for each model', withPrice)
    .option(
      '--prices-of <provider>',
      'use the built-in prices of this provider, such as openai (default: by the address)',
    )
    .addHelpText('after', setHelp)
    .action(
      (name: string, { url, secret, models, types, requestsPerMinute, tokensPerMinute, price, pricesOf }: SetOptions) =>
        show((client) =>
          client.api('PUT', `/providers/${partOf(name)}`, {
            url,
            secret,
            models,
            types,
            requests_per_minute: requestsPerMinute,
            tokens_per_minute: tokensPerMinute,
            prices: price,
            prices_of: pricesOf,
          }),
        ),
    );
  provider
    .command('delete')
    .argument('<name>', 'name of the provider')
    .description('delete a provider')
    .addHelpText('after', '\nExample:\n  conclave provider delete local')
    .action((name: string) => show((client) => callRoute(client, 'DELETE /api/v1/providers/:name', { path: [name] })));
}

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

function registerUsage(program: Command, session: Session): void {
  program
    .command('usage')
    .helpGroup('Models:')
    .description('show the tokens and the money that calls of models have cost')
    .addOption(new Option('--by <what>', 'one row for each').choices(Object.keys(labels)).default('type'))
    .option('--days <count>', 'the last days, in UTC', whole(1, usageDaysMax), 30)
    .option('--type <type>', 'only the agents of this type')
    .addHelpText('after', '\nExamples:\n  conclave usage\n  conclave usage --type research --by day --days 7')
    .action(({ by, days, type }: { by: keyof typeof labels; days: number; type?: string }) =>
      session.withClient(async (client, { json }) => {
        const from = new Date(Date.now() - (days - 1) * dayMs).toISOString().slice(0, 10);
        const answer = await callRoute(client, 'GET /api/v1/usage', { query: { from, type } });
        print(session.console, json, answer, () => usageText(answer, by, from));
      }),
    );
}

export function registerGateway(program: Command, session: Session): void {
  for (const register of [registerSecret, registerProvider, registerUsage]) register(program, session);
}
