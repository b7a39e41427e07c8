import type { Decisions } from '../../log/decisions.ts';
import type { HomeLine } from '../../model/sites/home.ts';

/** Whether this site is in contact with its home; undefined in a cluster that is no site. */
export function homeLine(decisions: Decisions): HomeLine | undefined {
  const { record } = decisions.state.home;
  if (record === undefined) return undefined;
  const { site, cluster, isConnected, sinceMs } = record;
  // Without a leader there is no link, and nobody who could write that into the log.
  if (isConnected && !decisions.hearsQuorum()) return { site, cluster, state: 'autonomous', sinceMs: undefined };
  return { site, cluster, state: isConnected ? 'connected' : 'autonomous', sinceMs };
}
