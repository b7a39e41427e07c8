import type { InvitationContent } from '../../lib/invitation-text.ts';
import type { Attempt, Miss } from './newcomer.ts';

/** The node cannot join with this invitation, and another try would not help. */
export class JoinRefused extends Error {
  override readonly name = 'JoinRefused';
}

const hourMs = 3_600_000;
/** Tokens are valid for hours, so a smaller difference between clocks does little harm. */
const skewMsMax = 5 * 60_000;

/** Says in a sentence how far this host's clock is from the leader's; undefined when they agree. */
export function clockText(leaderMs: number, ownMs = Date.now()): string | undefined {
  const skewMs = Math.abs(ownMs - leaderMs);
  if (!(skewMs > skewMsMax)) return undefined;
  const amount =
    skewMs < 2 * hourMs ? `${Math.round(skewMs / 60_000)} minutes` : `${Math.round(skewMs / hourMs)} hours`;
  const side = ownMs > leaderMs ? 'ahead of' : 'behind';
  return `The clock of this host is ${amount} ${side} the leader's, which alone decides when an invitation expires.`;
}

/** Returns the error for an attempt that is not worth repeating; undefined for one that is. */
export function refusalOf(attempt: Attempt, invitation: InvitationContent): JoinRefused | undefined {
  const text = attempt.sponsor === undefined ? whyMissed(attempt.misses, invitation) : whyRefused(attempt);
  return text === undefined ? undefined : new JoinRefused(text);
}

function whyRefused({ sponsor, answer }: Extract<Attempt, { sponsor: string }>): string | undefined {
  if (answer.outcome === 'refused') {
    const clock = answer.leaderMs === undefined ? undefined : clockText(answer.leaderMs);
    return clock === undefined ? answer.reason : `${answer.reason} ${clock}`;
  }
  if (answer.outcome !== 'unreachable') return undefined;
  return (
    `The cluster cannot reach this host back: the node at ${sponsor} tried ${answer.failures.join(', ')}, and sees this host ` +
    `as ${answer.seenAt}. No use of the invitation was spent. Open that port, or give the address at which the members reach ` +
    'this host, with "--join-address" or CONCLAVE_ANNOUNCE.'
  );
}

function whyMissed(misses: readonly Miss[], { cluster, expiresMs }: InvitationContent): string | undefined {
  const unknown = misses.find(({ kind }) => kind === 'unknown');
  if (unknown !== undefined) {
    return (
      `The cluster at ${unknown.address} does not know this invitation: it has ended and is forgotten ` +
      `(its end: ${new Date(expiresMs).toISOString()}). Nothing was changed. "conclave invite" makes a new one.`
    );
  }
  // One address may have passed to another cluster, while the node at another one is about to answer.
  if (misses.some(({ kind }) => kind === 'later')) return undefined;
  const next =
    'The secret was not sent, and nothing was changed. Check the addresses, or get a new invitation with "conclave invite".';
  const other = misses.find((miss) => miss.kind === 'otherCluster');
  if (other !== undefined)
    return `The invitation is of another cluster, ${cluster}: the node at ${other.address} belongs to ${other.cluster}. ${next}`;
  const impostor = misses.find(({ kind }) => kind === 'unproven');
  if (impostor === undefined) return undefined;
  return `The node at ${impostor.address} does not have the fingerprint in the invitation, so it only poses as the cluster. ${next}`;
}

function missText(miss: Miss): string {
  if (miss.kind === 'silent') return miss.reason;
  return miss.kind === 'later' ? 'it is busy, or reaches no leader' : 'not a member of this cluster';
}

/** Says what the node waits for after an attempt that is repeated. */
export function waitText(attempt: Attempt): string {
  if (attempt.sponsor === undefined)
    return `waiting for a member: ${attempt.misses.map((miss) => `${miss.address} (${missText(miss)})`).join(', ')}`;
  const reason = attempt.answer.outcome === 'later' ? attempt.answer.reason : 'its answer is not understood';
  return `waiting for ${attempt.sponsor}: ${reason}`;
}
