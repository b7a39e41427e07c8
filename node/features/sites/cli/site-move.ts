import { setTimeout as delay } from 'node:timers/promises';
import { pathOf } from '../../../cli/client/agent-path.ts';
import type { Client } from '../../../cli/client/client.ts';
import { CommandRefused } from '../../../cli/output/command-error.ts';
import type { FullAgent } from '../../../http/json/views.ts';
import { siteMoveText } from './site-agent-text.ts';

const pollMs = 100;

/**
 * Moves an agent to a site or, without one, home. With `tell`, waits for the end of the move, however long it takes,
 * and tells its phases. Throws `CommandRefused` when the move failed, or waits for a line that is cut.
 */
export async function moveBetweenSites(
  client: Client,
  agent: string,
  site: string | undefined,
  tell: ((text: string) => void) | undefined,
): Promise<FullAgent> {
  const path = pathOf(agent);
  const body = { ...(site === undefined ? { home: true } : { site }), ...(tell && { wait: false }) };
  let answer = (await client.post<{ agent: FullAgent }>(`${path}/migrate`, body)).agent;
  // An ended move is an earlier one: the agent was there already.
  if (tell === undefined || ['done', 'failed', 'unknown'].includes(answer.site_move?.phase ?? 'done')) return answer;
  for (let told = ''; answer.site_move !== undefined;) {
    const move = answer.site_move;
    const text = siteMoveText(agent, move);
    if (move.reason !== null) throw new CommandRefused(`${text}. "conclave agent ${agent}" shows where it is.`);
    // At home the agent runs, whenever the site drops its copy.
    if (move.phase === 'done' || (move.phase === 'switching' && site === undefined)) break;
    if (move.phase === 'switching' && typeof answer.site?.cut_since_ms === 'number')
      throw new CommandRefused(`${text}, but its line is cut. The move ends by itself when the line is back.`);
    if (text !== told) tell(text);
    told = text;
    await delay(pollMs);
    answer = await client.get<FullAgent>(`${path}?consistency=leader`);
  }
  return answer;
}
