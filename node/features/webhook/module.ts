import { Type } from 'typebox';
import type { Context } from '../../kernel/interface/context.ts';
import type { Report } from '../../kernel/interface/effect.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import { clusterEvent, type EventLevel, reportedEvent } from '../../kernel/model/event-codes.ts';
import type { Module } from '../../kernel/module.ts';
import { defineOperation } from '../../kernel/operation.ts';
import { flag, text, whole } from '../../kernel/schema.ts';
import { accepted, refuse, unreported } from '../../kernel/state/applied.ts';
import { WebhookBacklog, type WebhookProgress, webhookLimits } from './backlog.ts';

declare module '../../kernel/model/settings.ts' {
  interface Settings {
    /** The lowest level of the events that this node sends to a webhook when it leads; undefined: it has no webhook. */
    webhookLevel?: EventLevel | undefined;
  }
}

const declared = {
  name: 'webhook',
  title: 'Events',
  state: () => new WebhookBacklog(),
  events: {
    webhookChanged: clusterEvent('info', 'the webhook was turned on or off, or gets events of other levels'),
    webhookFailing: reportedEvent(
      'warn',
      "the webhook's receiver does not accept events, with the reason; they wait, and are tried again for a day",
    ),
    webhookEventsLost: clusterEvent(
      'error',
      "events will never reach the webhook's receiver: repair it, and read them with `conclave events`",
    ),
  },
  operations: {
    /** Commits the progress of the leader's own sender, and returns the next events. */
    webhookNext: defineOperation({
      kind: 'call',
      runsOn: 'self',
      input: { through: whole(), isGivenUp: flag() },
      output: Type.Object({ cluster: text(), events: Type.Unsafe<Report[]>({}) }),
    }),
  },
};

export type WebhookCommand =
  /** Keeps the events from this level on; without a level, keeps none and discards the backlog. */
  | { kind: 'webhookSet'; level?: EventLevel | undefined }
  /** Idempotent, so it needs no serial number. */
  | ({ kind: 'webhookProgress' } & WebhookProgress)
  /** Makes one event of all losses since the last such command. */
  | { kind: 'webhookLossReport' };

/** Returns the leader's loop, which gives the backlog the leader's level and reports the events that were lost. */
function controllerOf(backlog: WebhookBacklog, context: Context, log: ReplicatedLog): () => void {
  let nextLossReportMs = Number.NEGATIVE_INFINITY;
  const propose = (command: WebhookCommand) => log.proposeOnce('webhook', command.kind, command);
  return () => {
    if (!log.isReady()) return;
    const { settings, nowMs, wallMs } = context;
    const { level, oldestMs = wallMs, hasLoss } = backlog;
    const wanted = settings.webhookLevel;
    // While the nodes get their webhook one by one, a leader that has none yet must leave the backlog to the next one.
    const isAbandoned = wallMs - oldestMs > webhookLimits.retryForMs;
    if (wanted !== level && (wanted !== undefined || isAbandoned)) propose({ kind: 'webhookSet', level: wanted });
    if (!hasLoss || nowMs < nextLossReportMs) return;
    nextLossReportMs = nowMs + webhookLimits.lossReportPauseMs;
    propose({ kind: 'webhookLossReport' });
  };
}

/** Keeps the events of the log until the operator's receiver has accepted them. `host.ts` delivers them. */
export const webhook: Module<typeof declared, WebhookCommand> = {
  ...declared,
  apply: {
    webhookSet(backlog, { level }) {
      if (level === backlog.level) return refuse('the webhook has that level already');
      backlog.setLevel(level);
      const what =
        level === undefined
          ? 'the webhook is off: the leader has none, and events have waited for a day'
          : `the webhook gets the events from level ${level} on`;
      return accepted('webhookChanged', what, { lowestLevel: level ?? null });
    },
    webhookProgress(backlog, progress) {
      backlog.advance(progress);
      // An event would have to be delivered in turn.
      return unreported;
    },
    webhookLossReport(backlog) {
      const loss = backlog.takeLoss();
      if (loss === undefined) return refuse('no event was lost');
      const { expired, displaced, firstIndex, lastIndex } = loss;
      const causes = [
        ...(expired > 0 ? [`${expired} not accepted within a day`] : []),
        ...(displaced > 0 ? [`${displaced} displaced from the full backlog`] : []),
      ];
      const what = `the webhook lost events between log index ${firstIndex} and ${lastIndex}: ${causes.join(', ')}`;
      return accepted('webhookEventsLost', what, { ...loss });
    },
  },
  bookkeeping: ['webhookProgress'],
  onLogEvent: (backlog, event, level) => backlog.add(event, level),
  start({ state: backlog, context, log }) {
    const control = controllerOf(backlog, context, log);
    return {
      tick: control,
      onLeadershipChanged: control,
      handle: {
        webhookNext({ through, isGivenUp }, { done }) {
          if (!log.raft.readyToLead()) return done(refusal(errors.notLeader({ leader: log.leader })));
          const answer = (): void =>
            done({ ok: true, result: { cluster: context.out.cluster, events: backlog.first(webhookLimits.batchMax) } });
          if (through === 0) return answer();
          log.propose({ kind: 'webhookProgress', through, isGivenUp }, (result) =>
            result.ok ? answer() : done(result),
          );
        },
      },
    };
  },
};
