import type { Command } from 'commander';
import type { AnswerOf } from '../../../http/json/route-types.ts';
import { pathOf } from '../../client/agent-path.ts';
import type { Session } from '../../client/session.ts';
import { decisionLines } from '../../output/decision-lines.ts';
import { print } from '../../output/output.ts';

type ExplanationJson = AnswerOf<'GET /api/v1/cluster/agents/:agent/explain'>;

/** Largest number of nodes that the text describes; `--json` has all of them. */
const toldMax = 16;

/**
 * Registers `conclave explain`, which says why an agent is on its node and not elsewhere, and what would have to
 * change.
 */
export function registerExplain(program: Command, session: Session): void {
  program
    .command('explain')
    .argument('<agent>')
    .description('explain why an agent runs on its node or waits, and why not elsewhere')
    .addHelpText(
      'after',
      '\nExamples:\n  conclave explain trading-1\n  conclave explain trading-1 --json | jq ".now.rejected[] | {name, hint}"',
    )
    .action((agent: string) =>
      session.withClient(async (client, { json }) => {
        const answer = await client.get<ExplanationJson>(pathOf(agent, '/explain'));
        print(session.console, json, answer, () => explanationText(answer));
      }),
    );
}

function explanationText({
  agent,
  host_name: host,
  since_ms: sinceMs,
  reason,
  text,
  ...told
}: ExplanationJson): string {
  const { status, decision, now } = told;
  const since = sinceMs === null ? '' : ` since ${new Date(sinceMs).toISOString()}`;
  const lines = [
    `${agent} ${host === null || status === 'pending' ? `has no ${now.containers ? 'container' : 'node'}` : `is on ${host}`}${since} (${status}). Reason: ${reason}`,
    `${text}.`,
  ];
  if (told.site !== undefined) return lines.join('\n');
  // The decision for an agent that still waits is left out: it equals the current one, or is out of date.
  if (decision !== null && decision.node !== null) {
    const how = decision.ordered
      ? `an operator chose the ${decision.containers ? 'place' : 'node'}; ${decision.strategy} rated`
      : `${decision.strategy} thought`;
    lines.push(
      `When it was decided, ${how} of the ${decision.containers ? 'containers' : 'nodes'}:`,
      ...decisionLines(decision, toldMax),
    );
  }
  return [...lines, `If it were placed now, by ${now.strategy}:`, ...decisionLines(now, toldMax)].join('\n');
}
