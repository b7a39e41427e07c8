import type { FullAgent } from '../../../http/json/views.ts';

type Move = NonNullable<FullAgent['site_move']>;

const phaseTexts: Record<Move['phase'], (agent: string, move: Move, target: string) => string> = {
  asking: (agent, { site }) => `${agent} keeps running while ${site} is asked`,
  sealing: (agent) => `${agent} ends its running task and is sealed; new tasks wait`,
  copying: (agent, _, target) => `${agent} is sealed, and ${target} gets its state; its tasks wait`,
  switching: (agent, { site }, target) => `${agent} belongs to ${target} now; ${site} has yet to confirm that`,
  aborting: (agent, { site, direction, reason }) =>
    `the move of ${agent} is aborted: ${reason}; ` +
    (direction === 'out' ? `${site} has yet to drop its copy` : `it runs again once ${site} has learned that`),
  done: (agent, { site, direction }) =>
    `${agent} has moved ${direction === 'out' ? `to ${site}` : `home from ${site}`}`,
  failed: (agent, { reason }, target) => `the last move of ${agent}, to ${target}, failed: ${reason}`,
  unknown: (agent, { site, reason }) => `it is unknown whether ${agent} has run at ${site}: ${reason}`,
};

/** Says how far a move between home and a site is. */
export const siteMoveText = (agent: string, move: Move): string =>
  phaseTexts[move.phase](agent, move, move.direction === 'out' ? move.site : 'home');

/** What there is to say about an agent and remote sites; nothing for most agents. */
export function siteAgentLines({ id, site, site_move: move, sealed }: Omit<FullAgent, 'decision'>): string[] {
  const lines = move === undefined ? [] : [siteMoveText(id, move)];
  if (site !== undefined && site.cut_since_ms !== null)
    lines.push(
      `the line to ${site.name} has been cut since ${new Date(site.cut_since_ms).toISOString()}; this is as of then`,
    );
  if (sealed?.orphaned === false && move === undefined) lines.push(`${id} is sealed until home ends its move`);
  if (sealed?.orphaned === true)
    lines.push(
      `This copy is sealed for a move that can no longer end. If the agent does not run on the other side, ` +
        `"conclave migrate ${id} --cancel" runs it here; otherwise "conclave delete ${id}" drops the copy.`,
    );
  return lines;
}
