import type { Command } from 'commander';
import type { RemovalAnswer } from '../../../http/routes/access/removal-routes.ts';
import { partOf } from '../../client/agent-path.ts';
import type { Session } from '../../client/session.ts';
import { shortId } from '../../output/cluster-table.ts';
import { print } from '../../output/output.ts';

const help = `
The node need not answer. Its agents are recovered on other nodes, and no member
accepts its identity again. To move the agents without a pause, drain it first.

Examples:
  conclave nodes remove node-3
  conclave nodes remove host-2 --force   # stolen, with the only copy of a state`;

/** Registers `conclave nodes remove` below the command `nodes`. */
export function registerRemoveNode(nodes: Command, session: Session): void {
  nodes
    .command('remove')
    .argument('<node>', 'name, id or end of an id')
    .description('remove a node from the cluster for good')
    .option('--force', 'even if agents cannot be recovered without the node')
    .addHelpText('after', help)
    .action((wanted: string, { force }: { force?: boolean }) =>
      session.withClient(async (client, { json }) => {
        const removal = await client.delete<RemovalAnswer>(`/nodes/${partOf(wanted)}${force ? '?force=true' : ''}`);
        const text = (): string =>
          `${removal.name} (${shortId(removal.node)}) is removed for good. "conclave agents" shows where its agents go on.`;
        print(session.console, json, removal, text);
      }),
    );
}
