import { setTimeout as delay } from 'node:timers/promises';
import type { SiteInvitation } from '../../../lib/site-invitation-text.ts';
import type { JoinFailure, Redeemed } from '../site-transport.ts';
import { callHome, HomeRefuses } from './caller.ts';
import { AllMissed } from './dial.ts';
import { addressesToKeep, type Credentials } from './home-record.ts';
import type { Network } from './ways.ts';

/** Home may be electing a leader, which takes a moment. */
const retry = { withinMs: 5_000, pauseMs: 500 };

/** Redeems an invitation for the key with this seed. Home accepts the same key again, so a call may be repeated. */
export async function redeem(
  { cluster, id, homeKey, secret, addresses }: SiteInvitation,
  siteKey: string,
  network: Network,
  signal: AbortSignal,
): Promise<Redeemed | JoinFailure> {
  const credentials: Credentials = { version: 1, cluster, homeKey, siteKey, invited: addresses };
  const untilMs = performance.now() + retry.withinMs;
  for (;;) {
    try {
      const call = { ...credentials, id, addresses };
      const { way, channel, told } = await callHome(call, { type: 'join', secret }, network, signal);
      channel.close('the call is over');
      return { credentials: JSON.stringify(credentials), addresses: addressesToKeep(way.address, credentials, told) };
    } catch (error) {
      const isPassing = error instanceof AllMissed && error.kinds.has('later') && !error.kinds.has('unknown');
      if (!isPassing || performance.now() > untilMs) return failureOf(error as Error);
      await delay(retry.pauseMs);
    }
  }
}

function failureOf(error: Error): JoinFailure {
  if (error instanceof HomeRefuses) return { kind: 'refused', reason: error.code };
  const kinds = error instanceof AllMissed ? error.kinds : new Set();
  if (kinds.has('unknown')) return { kind: 'refused', reason: 'invitationUnknown' };
  // One address may have passed to another cluster, while the node at another one is about to answer.
  const isForeign = !kinds.has('later') && (kinds.has('otherCluster') || kinds.has('unproven'));
  return { kind: isForeign ? 'foreign' : kinds.has('proxy') ? 'proxy' : 'unreachable', reason: error.message };
}
