import type { Context } from '../interface/context.ts';
import type { Done } from '../interface/operation.ts';
import type { Decisions } from '../log/decisions.ts';
import { errors, refusal } from '../model/errors.ts';
import { type WebhookProgress, webhookLimits } from '../model/webhook.ts';

/**
 * Records the progress of the leader's sender in the log, and answers with the events that come next. The command needs
 * no serial number, since it may be applied twice.
 */
export function nextWebhookEvents(
  { out }: Context,
  decisions: Decisions,
  { through, isGivenUp }: WebhookProgress,
  done: Done<'webhookNext'>,
): void {
  if (!decisions.raft.readyToLead()) return done(refusal(errors.notLeader({ leader: decisions.leader })));
  const answer = (): void => {
    const events = decisions.state.webhook.first(webhookLimits.batchMax);
    done({ ok: true, result: { cluster: out.cluster, events } });
  };
  if (through === 0) return answer();
  decisions.propose({ kind: 'webhookProgress', through, isGivenUp }, (result) => (result.ok ? answer() : done(result)));
}
