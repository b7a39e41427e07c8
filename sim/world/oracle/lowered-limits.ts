import { type TaskLimits, taskLimits } from '../../../node/agents/model/task.ts';
import { limits, type Quotas, type Settings } from '../../../node/kernel/model/settings.ts';

/** The limits on tasks in a run. The ordinary load does not reach the default limits. */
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

  isLowered(limit: keyof TaskLimits): boolean {
    return this.values[limit] < taskLimits[limit];
  }
}
