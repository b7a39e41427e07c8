import type { Plan } from '../client/answers.ts';
import { bytesText, countText, durationText, sentence, timeText } from '../parts/format.ts';

export function headlineOf({ request, moves, unplaced, obstacles, voters, remote_site: loss }: Plan): string {
  if (obstacles.length > 0) return 'This drain cannot finish';
  if (loss?.agents.length === 0) return `No agent of this cluster is at ${loss.site}`;
  if (loss !== undefined) return `${countText(loss.agents.length, 'agent')} would be lost with ${loss.site}`;
  if (voters?.majority === false) return 'The cluster would stop';
  const verb = { deploy: 'be placed', lose: 'be recovered elsewhere', drain: 'move', rebalance: 'move' }[request.kind];
  const rest = request.kind === 'drain' ? 'have to stay' : 'have no node';
  const parts = [
    moves.length > 0 && `${countText(moves.length, 'agent')} would ${verb}`,
    unplaced.length > 0 && `${countText(unplaced.length, 'agent')} would ${rest}`,
  ];
  return parts.filter(Boolean).join(', and ') || 'No agent would move';
}

function votersText({ left, needed, majority }: NonNullable<Plan['voters']>): string {
  const effect = majority
    ? 'the cluster continues'
    : 'nothing could be decided, and fenced agents would wait on every node';
  return `${countText(left, 'voter')} would be left, and a majority needs ${needed}: ${effect}.`;
}

function copiesText({ states, bytes, of_unknown_size: unknown }: Plan['copies']): string {
  const size = unknown === states ? '' : `, ${unknown > 0 ? 'at least ' : ''}${bytesText(bytes)} in all`;
  return `${countText(states, 'replica')} would be copied to other nodes${size}.`;
}

function siteLossTexts(loss: NonNullable<Plan['remote_site']>, unplaced: number): (string | false)[] {
  const { site, agents, intents_pending: pending, cut_since_ms: cutSinceMs } = loss;
  return [
    agents.length > 0 && `Only ${site} has their states, and only a backup there saves them.`,
    agents.length > 0 && `${agents.length - unplaced} could start anew, and ${unplaced} would have no place.`,
    pending > 0 && `${countText(pending, 'intent')} that the site has not confirmed would be lost, too.`,
    cutSinceMs !== null && `The site is not connected: this is its account of ${timeText(cutSinceMs)}.`,
  ];
}

/** What a plan means beyond its moves, in sentences. */
export function consequencesOf({
  moves,
  obstacles,
  copies,
  voters,
  stays,
  cut,
  unplaced,
  remote_site: loss,
}: Plan): string[] {
  const pauseMs = Math.max(0, ...moves.filter(({ from }) => from !== null).map((move) => move.pause_ms));
  return [
    ...obstacles.map((obstacle) => `It would wait for ${obstacle}.`),
    ...(loss ? siteLossTexts(loss, unplaced.length) : []),
    voters && votersText(voters),
    stays && sentence(stays),
    copies.states > 0 && copiesText(copies),
    pauseMs > 0 && `The tasks of each agent that moves would wait for up to about ${durationText(pauseMs)}.`,
    cut && `The plan is incomplete: ${cut}.`,
  ].filter((line) => typeof line === 'string');
}
