import { type Command, InvalidArgumentError } from 'commander';
import type { ProvidersAnswer } from '../../../api/routes/gateway/provider-routes.ts';
import type { Price } from '../../../core/model/gateway/provider.ts';
import { partOf } from '../../client/agent-path.ts';
import type { Session } from '../../client/session.ts';
import { defaultCommand } from '../../options/default-command.ts';
import { whole } from '../../options/whole-number.ts';
import { print, tableOf } from '../../output/output.ts';

interface SetOptions {
  url: string;
  secret?: string;
  models?: string[];
  requestsPerMinute?: number;
  tokensPerMinute?: number;
  price?: Record<string, Price>;
}

function providersText({ providers }: ProvidersAnswer): string {
  if (providers.length === 0)
    return 'No provider is set, so all models go to https://api.openai.com/v1 with the secret OPENAI_API_KEY.';
  const rows = providers.map((provider) => [
    provider.name,
    provider.url,
    provider.secret ?? '-',
    provider.models.join('\n'),
    String(provider.requests_per_minute ?? '-'),
    String(provider.tokens_per_minute ?? '-'),
    Object.entries(provider.prices)
      .map(([model, { input, output }]) => `${model}=${input},${output}`)
      .join('\n') || '-',
  ]);
  return tableOf(['NAME', 'URL', 'SECRET', 'MODELS', 'REQUESTS/MIN', 'TOKENS/MIN', 'PRICES'], rows);
}

function withPrice(text: string, prices: Record<string, Price> = {}): Record<string, Price> {
  const [, model, input, output = 0] = /^(.+)=(\d*\.?\d+)(?:,(\d*\.?\d+))?$/.exec(text) ?? [];
  if (model === undefined) throw new InvalidArgumentError('Give a model and two prices, as gpt-5=1.25,10.');
  return { ...prices, [model]: { input: Number(input), output: Number(output) } };
}

const setHelp = `
The command replaces all settings of the provider. A model goes to the provider
that names it most closely. The first provider raises the cluster's log to
version 5. Nodes with an older program cannot join after that.

Examples:
  conclave provider set local --url http://127.0.0.1:11434/v1 --models 'llama*'
  conclave provider set openai --url https://api.openai.com/v1 \\
    --secret OPENAI_API_KEY --requests-per-minute 500 --price gpt-5=1.25,10`;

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
    .option('--requests-per-minute <count>', 'limit for the whole cluster', whole(1, 10 ** 12))
    .option('--tokens-per-minute <count>', 'limit for the whole cluster', whole(1, 10 ** 12))
    .option('--price <model=input,output>', 'US dollars for a million tokens; repeat it for each model', withPrice)
    .addHelpText('after', setHelp)
    .action((name: string, { url, secret, models, requestsPerMinute, tokensPerMinute, price }: SetOptions) =>
      show('PUT', name, {
        url,
        secret,
        models,
        requests_per_minute: requestsPerMinute,
        tokens_per_minute: tokensPerMinute,
        prices: price,
      }),
    );
  provider
    .command('delete')
    .argument('<name>', 'name of the provider')
    .description('delete a provider')
    .addHelpText('after', '\nExample:\n  conclave provider delete local')
    .action((name: string) => show('DELETE', name));
}
