import type { Command } from 'commander';
import { partOf } from '../../cli/client/agent-path.ts';
import type { Client } from '../../cli/client/client.ts';
import { callRoute } from '../../cli/client/declared-routes.ts';
import type { Session } from '../../cli/client/session.ts';
import { defaultCommand } from '../../cli/options/default-command.ts';
import { readPassword } from '../../cli/options/secret-input.ts';
import { roleOption } from '../../cli/options/values.ts';
import { print, tableOf } from '../../cli/output/output.ts';
import type { AnswerOf } from '../../http/json/route-types.ts';

type AccountsAnswer = AnswerOf<'GET /api/v1/cluster/accounts'>;

function accountsText({ accounts }: AccountsAnswer): string {
  if (accounts.length === 0) return 'There is no account. "conclave accounts add <name>" makes one.';
  const rows = accounts.map(({ name, login, role, changed_ms: changedMs }) => [
    name,
    login,
    role,
    `${new Date(changedMs).toISOString().slice(0, 16)}Z`,
  ]);
  return tableOf(['NAME', 'LOGIN', 'ROLE', 'PASSWORD SET'], rows);
}

const addHelp = `
Examples:
  conclave accounts add admin@trading.system --role admin --password-file pw
  conclave accounts add site-1 --login admin@trading.system --role task \\
    --password-file site-1.pw`;

const passwordFile = ['--password-file <file>', 'file with the password, of at least 8 characters'] as const;

export function registerAccounts(program: Command, session: Session): void {
  const show = (call: (client: Client) => Promise<AccountsAnswer>) =>
    session.withClient(async (client, { json }) => {
      const answer = await call(client);
      print(session.console, json, answer, () => accountsText(answer));
    });
  const accounts = program
    .command('accounts')
    .helpGroup('Local cluster:')
    .description("list, add or remove accounts for the earlier system's API");
  defaultCommand(accounts, 'list')
    .description('list the accounts')
    .addHelpText('after', '\nExample:\n  conclave accounts list')
    .action(() => show((client) => callRoute(client, 'GET /api/v1/cluster/accounts', {})));
  accounts
    .command('add')
    .argument('<name>', 'name of the account')
    .description('add an account')
    .addOption(roleOption('read'))
    .requiredOption(...passwordFile)
    .option('--login <name>', "the name that its clients send (default: the account's)")
    .addHelpText('after', addHelp)
    .action(
      (name: string, { role, login, passwordFile: file }: { role: string; login?: string; passwordFile: string }) =>
        show(async (client) => client.post('/accounts', { name, login, role, password: await readPassword(file) })),
    );
  accounts
    .command('password')
    .argument('<name>', 'name of the account')
    .description('set a new password, which ends the tokens of the account')
    .requiredOption(...passwordFile)
    .addHelpText('after', '\nExample:\n  conclave accounts password site-1 --password-file new.pw')
    .action((name: string, { passwordFile: file }: { passwordFile: string }) =>
      show(async (client) => client.put(`/accounts/${partOf(name)}/password`, { password: await readPassword(file) })),
    );
  accounts
    .command('remove')
    .argument('<name>', 'name of the account')
    .description('remove an account, which ends its tokens')
    .addHelpText('after', '\nExample:\n  conclave accounts remove site-1')
    .action((name: string) =>
      show((client) => callRoute(client, 'DELETE /api/v1/cluster/accounts/:account', { path: [name] })),
    );
}
