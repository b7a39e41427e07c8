import { type Command, InvalidArgumentError } from 'commander';
import type { PriceJson, ProvidersAnswer } from '../../../api/routes/gateway/provider-routes.ts';
import { partOf } from '../../client/agent-path.ts';
import type { Session } from '../../client/session.ts';
import { defaultCommand } from '../../options/default-command.ts';
import { whole } from '../../options/whole-number.ts';
import { print, tableOf } from '../../output/output.ts';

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

export function registerProvider(program: Command, session: Session): void {
  const show = (method: string, name?: string, body?: object) =>
    session.withClient(async (client, { json }) => {
      const path = name === undefined ? '/providers' : `/providers/${partOf(name)}`;
      const answer = await client.api<ProvidersAnswer>(method, path, body);
      print(session.console, json, answer, () => providersText(answer));
    });
  const provider = program.command('provider').description('list, set or delete providers of models');
  defaultCommand(provider, 'list')
    .description('list the providers')
    .addHelpText('after', '\nExample:\n  conclave provider list')
    .action(() => show('GET'));
  provider
    .command('set')
    .argument('<name>', 'name of the provider')
    .description('add a provider, or replace its settings')
    .requiredOption('--url <url>', 'its address, up to /chat/completions')
    .option('--secret <name>', 'the secret that is its key (default: no key)')
    .option('--models <name,...>', 'its models; a name may end with * (default: all others)', (text) => text.split(','))
    .option('--types <type,...>', 'the types of agents that it serves (default: all)', (text) => text.split(','))
    .option('--requests-per-minute <count>', 'limit for the whole cluster', whole(1, 10 ** 12))
    .option('--tokens-per-minute <count>', 'limit for the whole cluster', whole(1, 10 ** 12))
    .option('--price <model=input,output>', 'US dollars for a million tokens; repeat it for each model', withPrice)
    .option(
      '--prices-of <provider>',
      'use the built-in prices of this provider, such as openai (default: by the address)',
    )
    .addHelpText('after', setHelp)
    .action(
      (name: string, { url, secret, models, types, requestsPerMinute, tokensPerMinute, price, pricesOf }: SetOptions) =>
        show('PUT', name, {
          url,
          secret,
          models,
          types,
          requests_per_minute: requestsPerMinute,
          tokens_per_minute: tokensPerMinute,
          prices: price,
          prices_of: pricesOf,
        }),
    );
  provider
    .command('delete')
    .argument('<name>', 'name of the provider')
    .description('delete a provider')
    .addHelpText('after', '\nExample:\n  conclave provider delete local')
    .action((name: string) => show('DELETE', name));
}
