import type { ReasonCode } from './reason.ts';
import type { Decision, Rejected, Rejections } from './strategy.ts';

/** Texts for one node and for several. */
const texts: { [C in ReasonCode]: readonly [one: string, more: string] } = {
  draining: ['is draining', 'are draining'],
  silent: ['does not answer right now', 'do not answer right now'],
  degraded: ['is degraded', 'are degraded'],
  dedicated: ['is kept for other types', 'are kept for other types'],
  tainted: ['has a taint that it does not tolerate', 'have taints that it does not tolerate'],
  capability: ['lacks a capability', 'lack a capability'],
  engine: ['has no container engine that answers', 'have no container engine that answers'],
  place: ['is not where it has to be', 'are not where it has to be'],
  agents: ['has reached its limit of agents', 'have reached their limit of agents'],
  resource: ['has too little of a resource', 'have too little of a resource'],
  port: ['has a port of it in use', 'have a port of it in use'],
  per_node: ['has reached its limit of agents of the type', 'have reached their limit of agents of the type'],
  company: [
    'has not the agents that it is to be with, or others',
    'have not the agents that it is to be with, or others',
  ],
  spread: ['is on a site with too many of the type', 'are on sites with too many of the type'],
};

/**
 * Rejection counts as text, the highest first: "70 have too little of a resource, 3 are draining"; empty without any.
 */
export function countsText(rejections: Rejections = {}): string {
  const counts = Object.entries(rejections).filter(([, count]) => count > 0);
  counts.sort(([, a], [, b]) => b - a);
  // A later version may have other reasons: their codes are shown.
  return counts
    .map(([code, count]) => `${count} ${texts[code as ReasonCode]?.[count === 1 ? 0 : 1] ?? code}`)
    .join(', ');
}

/** Why a node cannot take an agent and what would have to change, as text that follows the node's name. */
export const rejectedText = ({ reason, hint }: Pick<Rejected, 'reason' | 'hint'>): string =>
  hint === undefined ? reason : `${reason}, but ${hint}`;

/**
 * Why no node can take an agent, for at most `listedMax` nodes: the first with the change that would help, the others
 * with the reason only.
 */
export function whyNone(decision: Omit<Decision, 'ranked'>, listedMax: number): string {
  const { rejected, omitted, rejections } = decision.containers ?? decision;
  const listed = rejected
    .slice(0, listedMax)
    .map((each, at) => `${each.name} ${at === 0 ? rejectedText(each) : each.reason}`);
  const more = rejected.length - listed.length + (omitted?.rejected ?? 0);
  const counted = countsText(rejections);
  if (counted !== '') listed.push(counted);
  else if (more > 0) listed.push(`and ${more} more`);
  return listed.join('; ') || 'there is none';
}
