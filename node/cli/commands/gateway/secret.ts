import { type Command, Option } from 'commander';
import type { SecretsAnswer } from '../../../api/routes/gateway/secret-routes.ts';
import type { Session } from '../../client/session.ts';
import { defaultCommand } from '../../options/default-command.ts';
import { readSecret } from '../../options/secret-input.ts';
import { UsageError } from '../../output/command-error.ts';
import { print, tableOf } from '../../output/output.ts';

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
function pathOf(name: string, more: readonly string[] = []): string {
  if (/^[A-Za-z_]\w{0,127}$/.test(name) && more.length === 0) return `/secrets/${name}`;
  throw new UsageError(
    'Give only the name of a secret, of letters, digits and "_". Nothing was changed. A value comes from standard input or a prompt.',
  );
}

export function registerSecret(program: Command, session: Session): void {
  const show = (method: string, ask: () => Promise<[path: string, body?: object]>) =>
    session.withClient(async (client, { json }) => {
      const answer = await client.api<SecretsAnswer>(method, ...(await ask()));
      print(session.console, json, answer, () => secretsText(answer));
    });
  const secret = program.command('secret').description('list, put or delete keys of providers and other secrets');
  defaultCommand(secret, 'list')
    .description('list the secrets, without their values')
    .addHelpText('after', '\nExample:\n  conclave secret list')
    .action(() => show('GET', async () => ['/secrets']));
  secret
    .command('put')
    .argument('<name>', 'name of the secret')
    .allowExcessArguments()
    .description('store a secret, or replace its value')
    .option(...typeOption)
    .addOption(new Option('--all-types', 'a variable of the agents of all types').conflicts('type'))
    .addHelpText('after', putHelp)
    .action((name: string, { type, allTypes }: { type?: string; allTypes?: boolean }, { args }: Command) =>
      show('PUT', async () => [
        pathOf(name, args.slice(1)),
        { value: await readSecret(name, session.console), type, all_types: allTypes },
      ]),
    );
  secret
    .command('delete')
    .argument('<name>', 'name of the secret')
    .description('delete a secret')
    .option(...typeOption)
    .addHelpText('after', '\nExample:\n  conclave secret delete SEARCH_URL --type research')
    .action((name: string, { type }: { type?: string }) =>
      show('DELETE', async () => [pathOf(name) + (type === undefined ? '' : `?${new URLSearchParams({ type })}`)]),
    );
}
