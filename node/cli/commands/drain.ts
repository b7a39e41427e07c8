import { setTimeout as delay } from 'node:timers/promises';
import type { Command } from 'commander';
import type { nodeDrainJson } from '../../http/json/views.ts';
import { partOf } from '../client/agent-path.ts';
import type { Client } from '../client/client.ts';
import type { Session } from '../client/session.ts';
import { whole } from '../options/whole-number.ts';
import { CommandRefused } from '../output/command-error.ts';
import { print } from '../output/output.ts';

type DrainJson = ReturnType<typeof nodeDrainJson>;

interface DrainOptions {
  deadline?: number;
  wait?: boolean;
  undo?: boolean;
}

const pollMs = 300;
const deadlineMaxS = 7 * 24 * 3_600;

/** Registers `conclave drain`, which moves everything away from a node, or undoes that. */
export function registerDrain(program: Command, session: Session): void {
  program
    .command('drain')
    .argument('<node>', 'name, id or end of an id')
    .description('move everything away from a node, so that it can be switched off')
    .option('--deadline <seconds>', 'report an event if the drain takes longer', whole(1, deadlineMaxS))
    .option('--wait', 'wait until the node is drained; exit code 1 if that takes longer than the deadline')
    .option('--undo', 'cancel the drain; possible at any time')
    .addHelpText('after', '\nExamples:\n  conclave drain node-3 --deadline 60 --wait\n  conclave drain node-3 --undo')
    .action((node: string, { deadline, wait, undo }: DrainOptions) =>
      session.withClient(async (client, { json }) => {
        const path = `/nodes/${partOf(node)}/drain`;
        const body = deadline === undefined ? {} : { deadline_ms: deadline * 1_000 };
        let answer = undo ? await client.delete<DrainJson>(path) : await client.post<DrainJson>(path, body);
        if (wait && !undo) answer = await untilOver(client, answer, (text) => session.console.err.write(`${text}\n`));
        print(session.console, json, answer, () => drainText(answer));
      }),
    );
}

/**
 * Waits for the drain and prints what it waits for whenever that changes. Throws `CommandRefused` when the drain is
 * overdue or was undone.
 */
async function untilOver(client: Client, first: DrainJson, tell: (text: string) => void): Promise<DrainJson> {
  let answer = first;
  let lastText = '';
  for (;;) {
    const { drain, name, status } = answer;
    if (status === 'left' || drain?.done) return answer;
    if (drain === null)
      throw new CommandRefused(
        `The drain of ${name} was cancelled in the meantime. Agents that moved stay where they are now.`,
      );
    if (drain.overdue) {
      throw new CommandRefused(
        `${name} was not drained in time; it waits for ${drain.waits_for.join('; ')}. The drain continues, and the remaining ` +
          `agents keep running there. Make room for them, or run "conclave drain ${name} --undo".`,
      );
    }
    // The final answer lists what the node keeps, so the progress leaves that out.
    const text = drainText({ ...answer, drain: { ...drain, kept: [] } });
    if (text !== lastText) tell(text);
    lastText = text;
    await delay(pollMs);
    answer = await client.get<DrainJson>(`/nodes/${answer.id}/drain?consistency=leader`);
  }
}

function drainText({ name, status, drain }: DrainJson): string {
  if (status === 'left') return `${name} left.`;
  if (drain === null) return `${name} is not draining: it takes agents again.`;
  const kept = drain.kept.map((what) => `\n  keeps ${what}`).join('');
  if (drain.done) return `${name} is drained: it may be switched off.${kept}`;
  const late = drain.overdue ? ', longer than it should take' : '';
  const waits = drain.waits_for.map((what) => `\n  waits for ${what}`).join('');
  const left = `remaining agents: ${drain.agents}, states of other agents: ${drain.states}`;
  return `${name} is draining${late}; ${left}${waits}${kept}`;
}
