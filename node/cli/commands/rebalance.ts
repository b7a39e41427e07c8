import { setTimeout as delay } from 'node:timers/promises';
import { type Command, Option } from 'commander';
import type { RebalanceJson } from '../../http/routes/rebalance-routes.ts';
import type { Session } from '../client/session.ts';
import { print } from '../output/output.ts';

interface RebalanceOptions {
  now?: boolean;
  suspend?: boolean;
  resume?: boolean;
}

const path = '/rebalance';
const pollMs = 100;
const pollsMax = 20;

/**
 * Registers `conclave rebalance`, which shows how evenly agents are spread, and sets whether the cluster may move them.
 */
export function registerRebalance(program: Command, session: Session): void {
  program
    .command('rebalance')
    .description('show how evenly the nodes are used, and control rebalancing')
    .addOption(new Option('--status', 'show the present state (default)').conflicts(['now', 'suspend', 'resume']))
    .addOption(new Option('--now', 'begin at once').conflicts(['suspend', 'resume']))
    .addOption(
      new Option('--suspend', 'stop automatic rebalancing; moves that have begun are completed').conflicts('resume'),
    )
    .option('--resume', 'resume automatic rebalancing')
    .addHelpText(
      'after',
      '\nExamples:\n  conclave rebalance\n  conclave rebalance --now\n  conclave rebalance --suspend',
    )
    .action(({ now, suspend, resume }: RebalanceOptions) =>
      session.withClient(async (client, { json }) => {
        let answer: RebalanceJson;
        if (now) answer = await client.post<RebalanceJson>(path, {});
        else if (suspend || resume) answer = await client.put<RebalanceJson>(path, { suspended: suspend === true });
        else answer = await client.get<RebalanceJson>(path);
        for (let polls = 0; answer.phase === 'due' && polls < pollsMax; polls++) {
          await delay(pollMs);
          answer = await client.get<RebalanceJson>(path);
        }
        print(session.console, json, answer, () => `Rebalancing: ${answer.text}.`);
      }),
    );
}
