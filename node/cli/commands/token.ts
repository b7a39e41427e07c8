import { randomUUID } from 'node:crypto';
import { type Command, InvalidArgumentError, Option } from 'commander';
import type { TokensAnswer } from '../../api/routes/token-routes.ts';
import type { Role } from '../../core/model/access/listed-token.ts';
import { partOf } from '../client/agent-path.ts';
import { Client } from '../client/client.ts';
import type { Session } from '../client/session.ts';
import { homeDirectory, openHome } from '../local-cluster/home.ts';
import { signToken, validMsDefault } from '../local-cluster/token.ts';
import { duration } from '../options/duration.ts';
import { print, tableOf } from '../output/output.ts';

const roleMeanings: Record<Role, string> = {
  read: 'read everything: status, states, events, metrics, plans',
  task: 'also send, retry and cancel tasks, and register a container',
  operate: 'also deploy code, move, delete, drain, and write keys',
  admin: 'also accept the loss of data, manage access, and read the audit trail',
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

The first token with a name raises the cluster's log to version 2. Nodes with an
older program cannot join after that.

Examples:
  curl -H "Authorization: Bearer $(conclave token)" http://127.0.0.1:8000/api/v1/cluster/status
  conclave token --role read --token-name prometheus --expires 90d
  conclave token --role task --type trading --token-name price-feed`;

export function registerToken(program: Command, session: Session): void {
  program
    .command('token')
    .description('print a bearer token for the HTTP API')
    .addOption(roleOption('admin'))
    .option(
      '--token-name <name>',
      'who or what uses the token; the cluster then lists it, and it can be revoked',
      nameOf,
    )
    .option('--expires <duration>', 'how long the token is valid, such as 15m or 30d (default: 12h)', duration(3_650))
    .addOption(new Option('--agent <agent>', 'only for this agent').argParser(nameOf).conflicts('type'))
    .option('--type <type>', 'only for this type and its agents', nameOf)
    .addHelpText('after', help)
    .action(({ role, tokenName: name, expires: validMs = validMsDefault, agent, type }: TokenOptions) =>
      session.run(async (globals) => {
        const id = name === undefined ? undefined : randomUUID();
        const token = await signToken(openHome(homeDirectory(globals.name)), { id, name, role, validMs, agent, type });
        // A token that could not be listed is not printed: nobody could revoke it.
        if (id !== undefined) {
          const client = await Client.open(globals);
          await client.post('/tokens', { id, name, role, agent, type, expires_ms: Date.now() + validMs });
        }
        print(session.console, globals.json, { token }, () => token);
      }),
    );
  registerTokens(program, session);
}

function tokensText({ tokens }: TokensAnswer): string {
  if (tokens.length === 0) return 'No token is listed. "conclave token --token-name <name>" makes one that is.';
  const rows = tokens.map(({ name, role, agent, type, expires_ms: expiresMs, revoked_ms: revokedMs, id }) => {
    const end = `${expiresMs < Date.now() ? 'expired' : 'until'} ${new Date(expiresMs).toISOString().slice(0, 16)}Z`;
    const scope = agent === null ? (type === null ? 'all' : `type ${type}`) : `agent ${agent}`;
    return [name, role, scope, revokedMs === null ? end : 'revoked', id];
  });
  return tableOf(['NAME', 'ROLE', 'FOR', 'VALID', 'ID'], rows);
}

function registerTokens(program: Command, session: Session): void {
  program
    .command('tokens')
    .description('list the tokens that have a name, or revoke one')
    .option('--revoke <name-or-id>', 'revoke the token with this id, or all with this name')
    .addHelpText('after', '\nExample:\n  conclave tokens --revoke price-feed')
    .action(({ revoke }: { revoke?: string }) =>
      session.withClient(async (client, { json }) => {
        const answer = await (revoke === undefined
          ? client.get<TokensAnswer>('/tokens')
          : client.delete<TokensAnswer>(`/tokens/${partOf(revoke)}`));
        print(session.console, json, answer, () => tokensText(answer));
      }),
    );
}
