import type { Command } from 'commander';
import type { Session } from '../../../cli/client/session.ts';
import { whole } from '../../../cli/options/values.ts';
import { colors, print } from '../../../cli/output/output.ts';
import { printable } from '../../../cli/output/terminal-text.ts';
import type { ApprovalAnswer, ApprovalsAnswer, RunAnswer } from '../http/run-json.ts';
import { momentText, valueText } from './run-text.ts';
import { failIfIncomplete } from './runs.ts';

const detailsLengthMax = 2_000;

function approvalText({ id, flow, run, question, details, asked_at: asked, expires_at: expires }: ApprovalAnswer) {
  const text = valueText(details, detailsLengthMax);
  return [
    `${colors.bold(id)}  ${printable(question)}`,
    `  run ${run} of ${flow}, asked ${momentText(asked)} UTC${expires ? `, expires ${momentText(expires)}` : ''}`,
    ...(['null', '{}'].includes(text) ? [] : [`  ${text}`]),
  ].join('\n');
}

function approvalsText({ approvals, more, silent_agents: silent }: ApprovalsAnswer): string {
  if (approvals.length === 0)
    return `No run${silent.length > 0 ? ' of the agents that answered' : ''} waits for a person.`;
  const next = `${more ? 'These are the oldest. ' : ''}"conclave approve <id>" or "conclave reject <id>" answers.`;
  return [...approvals.map(approvalText), next].join('\n\n');
}

/** Registers `conclave approvals`, `approve` and `reject`. */
export function registerApprovals(program: Command, session: Session): void {
  program
    .command('approvals')
    .argument('[flow]')
    .description('list the questions with which runs wait for a person')
    .option('--limit <n>', 'number of approvals, from the oldest', whole(1, 1_000), 30)
    .action((flow: string | undefined, { limit }: { limit: number }) =>
      session.withClient(async (client, { json }) => {
        const query = new URLSearchParams({ limit: String(limit), ...(flow && { flow }) });
        const answer = await client.api<ApprovalsAnswer>('GET', `/approvals?${query}&partial=true`);
        print(session.console, json, answer, () => approvalsText(answer));
        failIfIncomplete(answer.silent_agents);
      }),
    );
  for (const approved of [true, false]) {
    const verb = approved ? 'approve' : 'reject';
    program
      .command(verb)
      .argument('<id>', 'from "conclave approvals"')
      .description(`${verb} what a run asks, in the name of the token`)
      .option('--comment <text>', 'a text for the run')
      .action((id: string, { comment }: { comment?: string }) =>
        session.withClient(async (client, { json }) => {
          const run = await client.api<RunAnswer>('POST', `/approvals/${encodeURIComponent(id)}`, {
            approved,
            comment,
          });
          const done = `${approved ? 'Approved' : 'Rejected'}. The run ${run.id} of ${run.flow} has the answer.`;
          print(session.console, json, run, () => done);
        }),
      );
  }
}
