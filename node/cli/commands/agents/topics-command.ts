import type { Command } from 'commander';
import type { FullAgent } from '../../../http/json/views.ts';
import { pathOf } from '../../client/agent-path.ts';
import type { Session } from '../../client/session.ts';
import { UsageError } from '../../output/command-error.ts';
import { print } from '../../output/output.ts';

/** Registers `conclave topics`, which sets the topics that an agent subscribes to. */
export function registerTopics(program: Command, session: Session): void {
  program
    .command('topics')
    .argument('<agent>')
    .argument('[topic...]', 'the new list of topics, which replaces the present one')
    .description('set the topics whose messages an agent receives')
    .option('--none', 'remove all topics')
    .addHelpText('after', '\nExamples:\n  conclave topics trading-1 prices trades\n  conclave topics trading-1 --none')
    .action((agent: string, topics: string[], { none }: { none?: boolean }) =>
      session.withClient(async (client, { json }) => {
        if ((none === true) === topics.length > 0) {
          throw new UsageError('Give either the new list of topics or --none. Nothing was changed.');
        }
        const path = pathOf(agent, '/topics');
        const answer = (await client.put<{ agent: FullAgent }>(path, { topics })).agent;
        print(session.console, json, answer, () =>
          answer.topics.length === 0
            ? `${agent} no longer has topics.`
            : `${agent} has the topics ${answer.topics.join(', ')}.`,
        );
      }),
    );
}
