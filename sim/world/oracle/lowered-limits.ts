import { type TaskLimits, taskLimits } from '../../../node/agents/model/task.ts';
import type { ErrorBody } from '../../../node/kernel/model/errors.ts';
import { defaultSettings, limits, type Quotas, type Settings } from '../../../node/kernel/model/settings.ts';

/**
 * The limits on tasks in a run, and the refusals that the lowered ones explain. The ordinary load does not reach the
 * default limits, so under them such a refusal is a violation.
 */
export class LoweredLimits {
  readonly values: TaskLimits;
  /** The limits that only the fillers are meant to reach. */
  readonly quotas: Quotas;

  constructor(settings: Partial<Settings> = {}) {
    this.values = { ...taskLimits, ...settings };
    this.quotas = settings.quotas ?? limits;
  }

  /** Whether even a healthy cluster may turn ordinary tasks away. */
  get areQueuesShort(): boolean {
    return this.isLowered('agentQueueMax') || this.quotas.tasksPendingMax < limits.tasksPendingMax;
  }

  /**
   * Time that a full mailbox spends in retries, ms. A receiver that keeps only a result or two for a sender refuses the
   * next message, since that leaves before the earlier ones have settled. The default limit is far enough ahead.
   */
  get mailboxRetriesMs(): number {
    if (!this.isLowered('messageResultsOfSenderMax')) return 0;
    return (this.values.messagesMax / this.values.messageResultsOfSenderMax) * defaultSettings.retryIntervalMs;
  }

  isLowered(limit: keyof TaskLimits): boolean {
    return this.values[limit] < taskLimits[limit];
  }

  /** Whether a lowered limit explains this final refusal of a task. */
  explains({ code, message }: ErrorBody): boolean {
    switch (code) {
      // A task that was sent twice and found no capacity for its messages is refused for good.
      case 'taskFailed':
        return this.isLowered('messagesMax') && message.includes('no room now for its messages');
      // The task was dead-lettered, and a newer one has evicted it.
      case 'taskCancelled':
        return this.isLowered('asideMax');
      // A dead-lettered task had ended, and its result was forgotten when its retry arrived.
      case 'taskUnknown':
        return this.isLowered('resultsMax');
      default:
        return false;
    }
  }
}
