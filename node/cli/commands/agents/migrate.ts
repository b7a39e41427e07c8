import { setTimeout as delay } from 'node:timers/promises';
import type { Command } from 'commander';
import { moveBetweenSites } from '../../../features/sites/cli/directives.ts';
import { siteAgentLines } from '../../../features/sites/cli/site-text.ts';
import type { FullAgent } from '../../../http/json/views.ts';
import { pathOf } from '../../client/agent-path.ts';
import type { Client } from '../../client/client.ts';
import type { Session } from '../../client/session.ts';
import { CommandRefused, UsageError } from '../../output/command-error.ts';
import { print } from '../../output/output.ts';
import { agentsTable, migrationText } from '../status.ts';

interface MigrateOptions {
  wait?: boolean;
  cancel?: boolean;
  host?: boolean;
  at?: string;
  home?: boolean;
}

const pollMs = 200;

/** Registers `conclave migrate`, which moves a running agent with its state, or cancels the move. */
export function registerMigrate(program: Command, session: Session): void {
  program
    .command('migrate')
    .argument('<agent>')
    .argument('[node]', 'name, id or end of an id; for a remote agent, a container (default: any other)')
    .description('move an agent with its state to another node, container or site')
    .option('--at <site>', 'move it to a remote site; its tasks wait while its state travels')
    .option('--home', 'move it from its remote site to this cluster')
    .option('--wait', 'wait until the agent has moved, and print the progress; exit code 1 if the move fails')
    .option('--cancel', 'cancel the move; possible until the agent has switched')
    .option('--host', 'move only the host of a remote agent: the name is that of a node')
    .addHelpText(
      'after',
      '\nExamples:\n  conclave migrate trading-1 node-3 --wait\n  conclave migrate trading-1 --at eu-1\n  conclave migrate trading-1 --cancel',
    )
    .action((agent: string, node: string | undefined, { wait, cancel, host, at, home }: MigrateOptions) =>
      session.withClient(async (client, { json }) => {
        const path = pathOf(agent);
        const tell = (text: string): void => void session.console.err.write(`${text}\n`);
        const isAcross = at !== undefined || home === true;
        if (isAcross && [node, at, home, cancel, host].filter((given) => given !== undefined).length > 1)
          throw new UsageError('Give only one of a node, "--at", "--home" and "--cancel". Nothing was changed.');
        let answer: FullAgent & { already_there?: boolean };
        if (cancel) answer = await cancelMove(client, path);
        else if (isAcross) answer = await moveBetweenSites(client, agent, at, wait ? tell : undefined);
        else {
          const before = await client.getFromLeader<FullAgent>(path);
          const isContainer = before.remote && !host;
          if (node === undefined && !isContainer)
            throw new UsageError('Name the target node: conclave migrate <agent> <node>. Nothing was changed.');
          const body = {
            ...(isContainer ? { container: node ?? true } : { target: node }),
            ...(wait && { wait: false }),
          };
          answer = (await client.post<{ agent: FullAgent }>(`${path}/migrate`, body)).agent;
          const isUnchanged = answer.migration === null && answer.epoch === before.epoch;
          if (wait) answer = await untilOver(client, path, answer, tell);
          // Without a migration and with the same epoch, the agent was on that node already.
          answer = { ...answer, already_there: isUnchanged };
        }
        const inside = answer.container_name === null ? '' : `in ${answer.container_name} `;
        const there = `${answer.id} is ${inside}on ${answer.host_name} already. Nothing was changed.`;
        const more = isAcross || cancel ? siteAgentLines(answer) : [];
        const text = answer.already_there ? there : [agentsTable([answer]), ...more].join('\n');
        print(session.console, json, answer, () => text);
      }),
    );
}

/**
 * Runs a sealed copy only if that needs a decision already. Otherwise a request that is delayed until a site's removal
 * would run home's copy of an agent that may be running at the site.
 */
async function cancelMove(client: Client, path: string): Promise<FullAgent> {
  const { sealed } = await client.getFromLeader<FullAgent>(path);
  const unseal = sealed?.orphaned === true;
  return (await client.delete<{ agent: FullAgent }>(`${path}/migration?unseal=${unseal}`)).agent;
}

/** Waits for the end of the migration, and prints its progress. Throws `CommandRefused` when the migration failed. */
async function untilOver(
  client: Client,
  path: string,
  first: FullAgent,
  tell: (text: string) => void,
): Promise<FullAgent> {
  const since = first.migration?.since;
  let answer = first;
  let lastText = '';
  while (answer.migration !== null && answer.migration.since === since) {
    const text = migrationText(answer.id, answer.migration);
    if (text !== lastText) tell(text);
    lastText = text;
    await delay(pollMs);
    answer = await client.get<FullAgent>(`${path}?consistency=leader`);
  }
  const end = answer.migration_end;
  if (since !== undefined && end?.since === since) {
    throw new CommandRefused(
      `${answer.id} was not moved: ${end.reason}. Its state is unchanged. Move it again, or to another node.`,
    );
  }
  return answer;
}
