import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { Client } from '../../cli/client/client.ts';
import { callRoute } from '../../cli/client/declared-routes.ts';
import type { Globals, Session } from '../../cli/client/session.ts';
import { homeDirectory, openHome } from '../../cli/local-cluster/home.ts';
import { nameDefault, signToken, type TokenClaims, validMsDefault } from '../../cli/local-cluster/token.ts';
import { duration, roleMeanings, roleOption } from '../../cli/options/values.ts';
import { CallRefused, ClusterUnreachable, UsageError } from '../../cli/output/command-error.ts';
import { print, tableOf } from '../../cli/output/output.ts';
import type { AnswerOf } from '../../http/json/route-types.ts';
import type { Right, Role } from '../../kernel/model/requester.ts';

type TokensAnswer = AnswerOf<'GET /api/v1/cluster/tokens'>;

function nameOf(text: string): string {
  if (/^[\p{L}\p{N}][\p{L}\p{N}._:@+ -]{0,127}$/u.test(text)) return text;
  throw new InvalidArgumentError(
    'Give 1 to 128 letters, digits, spaces and "._:@+-", beginning with a letter or digit.',
  );
}

function addRight(text: string, before: Right[] = []): Right[] {
  if (text === 'metrics' || text === 'approve') return [...new Set<Right>([...before, text])];
  throw new InvalidArgumentError(
    'Give metrics or approve. The right register comes with "conclave token --register <name>".',
  );
}

/** The options that `token` and `open` share. */
export interface GrantOptions {
  role: Role;
  right?: Right[];
  tokenName?: string;
  expires?: number;
  unsafeIrrevocable?: boolean;
}

export const addGrantOptions = (command: Command, role: Role): Command =>
  command
    .addOption(roleOption(role))
    .option('--right <right>', 'a single right: metrics or approve; may be repeated', addRight)
    .option('--token-name <name>', 'who or what uses the token, for the audit trail and approvals', nameOf)
    .option('--unsafe-irrevocable', 'do not list the token, as the cluster has no leader; it lasts an hour at most');

const irrevocableMsMax = 3_600_000;

/**
 * A listed token without a name of its own that has the same grant, and has used less than a hundredth of `validMs`. Scripts
 * call `conclave token` for each request, and would otherwise fill the list.
 */
async function recentLike(client: Client, limits: TokenClaims, validMs: number) {
  const { role = null, rights = [], agent = null, type = null } = limits;
  const { tokens } = await callRoute(client, 'GET /api/v1/cluster/tokens', {});
  return tokens.find(
    (one) =>
      one.revoked_ms === null &&
      isDeepStrictEqual(
        [one.name, one.role, one.rights, one.agent, one.type],
        [nameDefault, role, rights, agent, type],
      ) &&
      Math.abs(Date.now() + validMs - one.expires_ms) < validMs / 100,
  );
}

/** Signs a token for a person to use, and returns it once the cluster lists it: nobody could revoke it otherwise. */
export async function issueToken(globals: Globals, claims: TokenClaims, irrevocable = false): Promise<string> {
  const home = openHome(homeDirectory(globals.name));
  const { validMs = irrevocable ? irrevocableMsMax : validMsDefault, name = nameDefault, ...limits } = claims;
  if (irrevocable && validMs > irrevocableMsMax)
    throw new UsageError('An irrevocable token lasts an hour at most. No token was made. Give a shorter "--expires".');
  const id = irrevocable ? undefined : randomUUID();
  const token = await signToken(home, { ...limits, id, name, validMs });
  if (id === undefined) return token;
  try {
    // CONCLAVE_TOKEN may be the expired token that this one is to replace.
    const client = await Client.open({ ...globals, token: await signToken(home) });
    const same = claims.name === undefined ? await recentLike(client, limits, validMs) : undefined;
    if (same !== undefined) return signToken(home, { ...limits, id: same.id, validMs: same.expires_ms - Date.now() });
    await client.post('/tokens', { ...limits, id, name, expires_ms: Date.now() + validMs });
  } catch (error) {
    if (error instanceof ClusterUnreachable || (error instanceof CallRefused && error.status >= 500)) {
      const advice =
        'No token was made, since the cluster could not list it. "--unsafe-irrevocable" makes one for an hour.';
      throw new ClusterUnreachable(`${error.message} ${advice}`);
    }
    throw error;
  }
  return token;
}

interface TokenOptions extends GrantOptions {
  register?: string;
  agent?: string;
  type?: string;
}

function claimsOf(options: TokenOptions, hasRole: boolean): TokenClaims {
  const { right = [], register: container, tokenName: name = container, expires: validMs, agent, type } = options;
  const rights: Right[] = container === undefined ? right : [...right, 'register'];
  if (rights.some((one) => (agent ?? (one === 'approve' ? undefined : type)) !== undefined))
    throw new UsageError(
      'No right goes with "--agent", and only approve with "--type". No token was made. Make two tokens.',
    );
  const role = hasRole || rights.length === 0 ? options.role : undefined;
  return { name, role, rights, container, validMs, agent, type };
}

const help = `
Roles:
${Object.entries(roleMeanings)
  .map(([role, meaning]) => `  ${role.padEnd(9)}${meaning}`)
  .join('\n')}

Rights (a token with a right has no role, unless --role gives one):
  metrics  read /metrics
  approve  list and answer approvals
  register register one container, renew its lease, and read its inbox

The cluster lists the token, and "conclave tokens --revoke" takes it back.

Examples:
  export CONCLAVE_TOKEN=$(conclave token)
  conclave token --right metrics --token-name prometheus --expires 90d
  conclave token --register worker-1 --expires 90d
  conclave token --role task --type trading --token-name price-feed`;

export function registerToken(program: Command, session: Session): void {
  addGrantOptions(
    program.command('token').helpGroup('Local cluster:').description('print a bearer token for the HTTP API'),
    'admin',
  )
    .option('--register <name>', 'the right to register a container of this name', nameOf)
    .option('--expires <duration>', 'how long the token is valid, such as 15m or 30d (default: 12h)', duration(3_650))
    .addOption(new Option('--agent <agent>', 'only for this agent').argParser(nameOf).conflicts('type'))
    .option('--type <type>', 'only for this type and its agents', nameOf)
    .addHelpText('after', help)
    .action((options: TokenOptions, command: Command) =>
      session.run(async (globals) => {
        const claims = claimsOf(options, command.getOptionValueSource('role') !== 'default');
        const token = await issueToken(globals, claims, options.unsafeIrrevocable);
        print(session.console, globals.json, { token }, () => token);
      }),
    );
  registerTokens(program, session);
}

function tokensText({ tokens }: TokensAnswer): string {
  if (tokens.length === 0) return 'No token is listed. "conclave token" makes one.';
  const rows = tokens.map((token) => {
    const { name, role, rights, container, agent, type, expires_ms: expiresMs, revoked_ms: revokedMs, id } = token;
    const end = `${expiresMs < Date.now() ? 'expired' : 'until'} ${new Date(expiresMs).toISOString().slice(0, 16)}Z`;
    const scope = agent === null ? (type === null ? 'all' : `type ${type}`) : `agent ${agent}`;
    const given = rights.map((right) => (right === 'register' ? `register ${container}` : right)).join(', ');
    return [name, role ?? '-', given || '-', scope, revokedMs === null ? end : 'revoked', id];
  });
  return tableOf(['NAME', 'ROLE', 'RIGHTS', 'FOR', 'VALID', 'ID'], rows);
}

function registerTokens(program: Command, session: Session): void {
  program
    .command('tokens')
    .helpGroup('Local cluster:')
    .description('list the tokens, or revoke one')
    .option('--revoke <name-or-id>', 'revoke the token with this id, or all with this name')
    .addHelpText('after', '\nExample:\n  conclave tokens --revoke price-feed')
    .action(({ revoke }: { revoke?: string }) =>
      session.withClient(async (client, { json }) => {
        const answer = await (revoke === undefined
          ? callRoute(client, 'GET /api/v1/cluster/tokens', {})
          : callRoute(client, 'DELETE /api/v1/cluster/tokens/:token', { path: [revoke] }));
        print(session.console, json, answer, () => tokensText(answer));
      }),
    );
}
