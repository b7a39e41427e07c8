import type { Command } from 'commander';
import type { FullAgent } from '../../../http/json/views.ts';
import { pathOf } from '../../client/agent-path.ts';
import type { Session } from '../../client/session.ts';
import { CommandRefused, UsageError } from '../../output/command-error.ts';
import { stuckText } from '../../output/decision-lines.ts';
import { print } from '../../output/output.ts';

interface Recovered extends NonNullable<FullAgent['loss']> {
  agent: string;
  text: string;
}

const checkpointPattern = /^(\d{1,15}):(\d{1,15})$/;

/**
 * Registers `conclave recover-agent`, which shows what is left of an agent that lost most of its holders (the replicas
 * of its state), and lets the agent continue from that.
 */
export function registerRecoverAgent(program: Command, session: Session): void {
  program
    .command('recover-agent')
    .argument('<agent>')
    .description('list what is left of an agent that lost most of its holders, and continue from that')
    .option('--from <node>', 'node whose checkpoint is used (default: the one with the newest)')
    .option('--accept-loss <epoch:step>', 'the checkpoint to continue from; steps acknowledged after it are lost')
    .addHelpText(
      'after',
      '\nExamples:\n  conclave recover-agent trading-1\n  conclave recover-agent trading-1 --accept-loss 42:1337',
    )
    .action((agent: string, { from, acceptLoss }: { from?: string; acceptLoss?: string }) =>
      session.withClient(async (client, { json }) => {
        const { console } = session;
        const path = pathOf(agent);
        if (acceptLoss === undefined) {
          const answer = await client.get<FullAgent>(`${path}?consistency=leader`);
          if (answer.stuck !== null) return print(console, json, answer, () => stuckText(answer.id, answer.stuck));
          throw new CommandRefused(
            `${agent} is ${answer.status}; if necessary, the cluster recovers it by itself. Nothing was changed, and no action is needed.`,
          );
        }
        const [, epoch, sequence] = checkpointPattern.exec(acceptLoss) ?? [];
        if (epoch === undefined) {
          throw new UsageError('Name a checkpoint in the form that the command lists, such as --accept-loss 42:1337.');
        }
        const body = { accept_loss: true, epoch: Number(epoch), sequence: Number(sequence), ...(from && { from }) };
        const answer = await client.post<Recovered>(`${path}/recover`, body);
        print(
          console,
          json,
          answer,
          () => `${answer.agent} continues from step ${sequence} of epoch ${epoch}: ${answer.text}.`,
        );
      }),
    );
}
