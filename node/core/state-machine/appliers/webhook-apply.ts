import { type Applied, accepted, refuse } from '../applied.ts';
import type { ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../command.ts';

/** Applies the commands about the webhook. Deterministic, like `apply`. */
export const webhookAppliers = {
  webhookSet({ webhook }: ClusterState, { level }: CommandOf<'webhookSet'>): Applied {
    if (level === webhook.level) return refuse('the webhook has that level already');
    webhook.setLevel(level);
    const text =
      level === undefined
        ? 'the webhook is off: the leader has none, and events have waited for a day'
        : `the webhook gets the events from level ${level} on`;
    return accepted('webhookChanged', text, { lowestLevel: level ?? null });
  },

  webhookLossReport({ webhook }: ClusterState): Applied {
    const loss = webhook.takeLoss();
    if (loss === undefined) return refuse('no event was lost');
    const { expired, displaced, firstIndex, lastIndex } = loss;
    const causes = [
      ...(expired > 0 ? [`${expired} not accepted within a day`] : []),
      ...(displaced > 0 ? [`${displaced} displaced from the full backlog`] : []),
    ];
    const text = `the webhook lost events between log index ${firstIndex} and ${lastIndex}: ${causes.join(', ')}`;
    return accepted('webhookEventsLost', text, { ...loss });
  },
};
