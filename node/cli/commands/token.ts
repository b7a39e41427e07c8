import { type Command, InvalidArgumentError, Option } from 'commander';
import type { Role } from '../../api/routes/access.ts';
import type { Session } from '../client/session.ts';
import { homeDirectory, openHome } from '../local-cluster/home.ts';
import { signToken } from '../local-cluster/token.ts';
import { duration } from '../options/duration.ts';
import { print } from '../output/output.ts';

const roleMeanings: Record<Role, string> = {
  read: 'read everything: status, states, events, metrics, plans',
  task: 'also send, retry and cancel tasks',
  operate: 'also deploy code, move, delete, drain, and write keys',
  admin: 'also accept the loss of data: recover-agent, and deleting forks',
};

/** The option `--role` of commands that sign a token. */
export const roleOption = (byDefault: Role): Option =>
  new Option('--role <role>', 'what the token allows').choices(Object.keys(roleMeanings)).default(byDefault);

function nameOf(text: string): string {
  if (/^[\p{L}\p{N}][\p{L}\p{N}._:@+ -]{0,127}$/u.test(text)) return text;
  throw new InvalidArgumentError(
    'Give 1 to 128 letters, digits, spaces and "._:@+-", beginning with a letter or digit.',
  );
}

interface TokenOptions {
  role: Role;
  tokenName?: string;
  expires?: number;
  agent?: string;
  type?: string;
}

const help = `
Roles:
${Object.entries(roleMeanings)
  .map(([role, meaning]) => `  ${role.padEnd(9)}${meaning}`)
  .join('\n')}

Examples:
  curl -H "Authorization: Bearer $(conclave token)" http://127.0.0.1:8000/api/v1/cluster/status
  conclave token --role read --token-name prometheus --expires 90d
  conclave token --role task --type trading --token-name price-feed`;

export function registerToken(program: Command, session: Session): void {
  program
    .command('token')
    .description('print a bearer token for the HTTP API')
    .addOption(roleOption('admin'))
    .option('--token-name <name>', 'who or what uses the token (default: "operator")', nameOf)
    .option('--expires <duration>', 'how long the token is valid, such as 15m or 30d (default: 12h)', duration(3_650))
    .addOption(new Option('--agent <agent>', 'only for this agent').argParser(nameOf).conflicts('type'))
    .option('--type <type>', 'only for this type and its agents', nameOf)
    .addHelpText('after', help)
    .action(({ role, tokenName, expires, agent, type }: TokenOptions) =>
      session.run(async ({ name, json }) => {
        const token = await signToken(openHome(homeDirectory(name)), {
          name: tokenName,
          role,
          validMs: expires,
          agent,
          type,
        });
        print(session.console, json, { token }, () => token);
      }),
    );
}
