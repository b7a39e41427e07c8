import type { Command } from 'commander';
import type { HistoryJson } from '../../../http/json/inspection-json.ts';
import { pathOf } from '../../client/agent-path.ts';
import type { Session } from '../../client/session.ts';
import { historyText } from '../../output/history-text.ts';
import { print } from '../../output/output.ts';
import { printProvisional } from './task-commands.ts';

/** Registers `conclave state`. */
export function registerState(program: Command, session: Session): void {
  program
    .command('state')
    .argument('<agent>')
    .description("print an agent's state (in base64 if it is not JSON)")
    .option('--history', 'print what its latest steps changed, oldest first')
    .addHelpText('after', '\nExamples:\n  conclave state trading-1\n  conclave state trading-1 --history')
    .action((agent: string, { history }: { history?: boolean }) =>
      history === true ? printHistory(session, agent) : printState(session, agent),
    );
}

function printState(session: Session, agent: string): Promise<void> {
  return session.withClient(async (client, { json }) => {
    const answer = await client.get<{ encoding: string; state: unknown; branch?: string }>(pathOf(agent, '/state'));
    const { encoding, state } = answer;
    printProvisional(session, json, answer);
    print(session.console, json, answer, () =>
      encoding === 'base64' ? String(state) : JSON.stringify(state, null, 2),
    );
  });
}

function printHistory(session: Session, agent: string): Promise<void> {
  return session.withClient(async (client, { json }) => {
    const answer = await client.get<HistoryJson>(pathOf(agent, '/history'));
    printProvisional(session, json, answer);
    print(session.console, json, answer, () => historyText(answer));
  });
}
