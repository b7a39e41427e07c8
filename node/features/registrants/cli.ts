import type { Command } from 'commander';
import { partOf } from '../../cli/client/agent-path.ts';
import type { Session } from '../../cli/client/session.ts';
import { print } from '../../cli/output/output.ts';
import { containersTable, containerText } from './cli/containers-text.ts';
import { discover } from './cli/discover.ts';
import type { RegistrantAnswer } from './http.ts';

const examples = `
Examples:
  conclave containers
  conclave containers worker-1 --json
  conclave containers --discover trading-network
  conclave containers remove worker-1`;

const pathOf = (container: string): string => `/registrants/${partOf(container)}`;

/** Registers `conclave containers`. */
export function registerContainers(program: Command, session: Session): void {
  const { console } = session;
  const containers = program
    .command('containers')
    .argument('[container]', 'name or id')
    .description('list the containers that work for the cluster, or show one')
    .option('--discover <network>', 'show what runs on a Docker network or in a scanned subnet, and what is usable')
    .addHelpText('after', examples)
    .action((container: string | undefined, options: { discover?: string }) =>
      session.withClient(async (client, { json }) => {
        if (options.discover !== undefined) {
          session.exitCode = await discover(client, options.discover, console, json);
          return;
        }
        if (container !== undefined) {
          const one = await client.get<RegistrantAnswer>(pathOf(container));
          return print(console, json, one, () => containerText(one));
        }
        const answer = await client.get<{ registrants: RegistrantAnswer[] }>('/registrants');
        print(console, json, answer, () => containersTable(answer.registrants));
      }),
    );
  containers
    .command('remove')
    .argument('<container>', 'name or id')
    .description('deregister a container; its agents are recovered elsewhere')
    .action((container: string) =>
      session.withClient(async (client, { json }) => {
        const { id } = await client.get<RegistrantAnswer>(pathOf(container));
        const answer = await client.delete<{ registrant: string }>(pathOf(id));
        const text = `${id} is removed. It can register again until its token is revoked ("conclave tokens").`;
        print(console, json, answer, () => text);
      }),
    );
}
