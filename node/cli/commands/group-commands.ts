import { setTimeout as delay } from 'node:timers/promises';
import type { Command } from 'commander';
import { atOption, scaleAt } from '../../features/sites/cli/directives.ts';
import { partOf } from '../client/agent-path.ts';
import type { Client } from '../client/client.ts';
import type { Session } from '../client/session.ts';
import { whole } from '../options/values.ts';
import { CommandRefused } from '../output/command-error.ts';
import { print, tableOf } from '../output/output.ts';
import { agentsText, type GroupJson, lossText, surplusOf } from './changes.ts';
import { Deletion, forced, yesOption } from './deletion.ts';

const pollMs = 200;
const pathOfGroup = (group: string): string => `/groups/${partOf(group)}`;
/**
 * Returns the path for changing a group that had `seen` replicas. If that number has changed, the cluster refuses to
 * shrink the group, so that it deletes no agent that was added since.
 */
export const pathToChange = (group: string, seen: number): string => `${pathOfGroup(group)}?if-replicas=${seen}`;

interface GroupsOptions {
  delete?: string;
  yes?: boolean;
}

/** Registers `conclave groups` and `conclave scale`. */
export function registerGroupCommands(program: Command, session: Session): void {
  const { console } = session;
  program
    .command('groups')
    .description('list the groups, and how many agents of each answer')
    .option('--delete <group>', 'delete a group with its agents and their states')
    .option(...yesOption)
    .action(({ delete: name, yes }: GroupsOptions) =>
      session.withClient(async (client, { json }) => {
        if (name === undefined) {
          const answer = await client.get<{ groups: GroupJson[] }>('/groups');
          return print(console, json, answer, () => groupsTable(answer.groups));
        }
        const { agents, replicas } = await client.get<GroupJson>(pathOfGroup(name));
        const deletion = new Deletion({ yes }, console);
        await deletion.confirmAgents(client, agents);
        const answer = await deletion.send((force) => client.delete(forced(pathToChange(name, replicas), force)));
        print(console, json, answer, () => `${name} is deleted; its agents end one after the other.`);
      }),
    );
  program
    .command('scale')
    .argument('<group>')
    .argument('<n>', 'number of agents', whole(0, 1_000))
    .description('change the size of a group; surplus agents are deleted with their states, the youngest first')
    .option(...yesOption)
    .option('--wait', 'wait until all agents answer')
    .option(...atOption)
    .addHelpText('after', '\nExamples:\n  conclave scale trading 8 --wait\n  conclave scale trading 2 --yes')
    .action((group: string, replicas: number, { yes, wait, at }: { yes?: boolean; wait?: boolean; at?: string }) =>
      session.withClient(async (client, { json, timeout }) => {
        if (at !== undefined) return scaleAt(session, client, at, { group, replicas }, yes);
        const tell = (text: string): void => void console.err.write(`${text}\n`);
        const before = await client.get<GroupJson>(pathOfGroup(group));
        const deletes = surplusOf(before, replicas);
        tell(`scale ${group} from ${before.replicas} to ${replicas}${lossText(deletes)}`);
        const deletion = new Deletion({ yes }, console);
        await deletion.confirmAgents(client, deletes);
        const path = pathToChange(group, before.replicas);
        const answer = await deletion.send((force) => client.put<GroupJson>(forced(path, force), { replicas }));
        if (wait) await untilThere(client, [group], { timeoutS: timeout, tell });
        print(console, json, answer, () => `Group ${group} is scaled to ${agentsText(replicas)}.`);
      }),
    );
}

function groupsTable(groups: readonly GroupJson[]): string {
  if (groups.length === 0) return 'No groups yet: conclave apply -f examples/cluster.yaml';
  const rows = groups.map(({ group, type, replicas, active, outdated, reason, leaving }) => [
    group,
    type,
    leaving ? 'leaving' : String(replicas),
    String(active),
    String(outdated),
    reason ?? '',
  ]);
  return tableOf(['group', 'type', 'wanted', 'answer', 'outdated', 'waits because'], rows);
}

const textOf = ({ group, replicas, agents, active, outdated, reason }: GroupJson): string =>
  `${group}: ${active} of ${replicas} agents answer` +
  (agents.length > replicas ? `, ${agents.length - replicas} will be deleted` : '') +
  (outdated > 0 ? `, ${outdated} do not have its new requirements yet` : '') +
  (reason === null ? '' : ` (${reason})`);

/** Waits until groups match their declaration, and prints every change. Throws `CommandRefused` after `timeoutS`. */
export async function untilThere(
  client: Client,
  wanted: readonly string[],
  { timeoutS = Number.POSITIVE_INFINITY, tell }: { timeoutS?: number | undefined; tell(text: string): void },
): Promise<void> {
  const endMs = performance.now() + timeoutS * 1_000;
  for (let lastText = ''; ; await delay(pollMs)) {
    const { groups } = await client.get<{ groups: GroupJson[] }>('/groups');
    const open = groups.filter(
      ({ group, replicas, agents, active, outdated }) =>
        wanted.includes(group) && !(agents.length === replicas && active === replicas && outdated === 0),
    );
    if (open.length === 0) return;
    const text = open.map(textOf).join('\n');
    if (performance.now() >= endMs) {
      throw new CommandRefused(
        `The group is not complete after ${timeoutS} s; the cluster continues in the background. ${text}`,
      );
    }
    if (text !== lastText) tell(text);
    lastText = text;
  }
}
