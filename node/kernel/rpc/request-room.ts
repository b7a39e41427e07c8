import { FairQuota } from '../../lib/fair-quota.ts';
import type { Operation, TaskOperation } from '../interface/operation.ts';
import { limits, type Quotas } from '../model/settings.ts';

/**
 * Limits how many operations may wait at this node. Tasks take no room from the others; they are limited by number and
 * total size, with a fair share for each agent.
 */
export class RequestRoom {
  #others = 0;
  /** Maximum number of pending operations other than tasks. */
  readonly othersMax: number;
  readonly #tasks: FairQuota;
  readonly #taskBytes: FairQuota;

  constructor(agentEntryMax: number, quotas: Quotas = limits) {
    this.othersMax = quotas.forwardsPendingMax ?? limits.forwardsPendingMax;
    this.#tasks = new FairQuota(agentEntryMax, quotas.tasksPendingMax);
    this.#taskBytes = new FairQuota(quotas.agentEntryBytesMax, quotas.tasksPendingBytesMax);
  }

  /** The limit that is reached; undefined when there is room. */
  whatIsFull(operation: Operation): { what: string; max: number } | undefined {
    if (operation.type === 'task') return this.#whatIsFullForTask(operation);
    const max = this.othersMax;
    return this.#others < max ? undefined : { what: 'requests at this node', max };
  }

  #whatIsFullForTask({ agent, payload }: TaskOperation): { what: string; max: number } | undefined {
    const what = `tasks of agent ${agent} at this node`;
    if (!this.#tasks.hasRoom(agent, 1)) return { what, max: this.#tasks.max };
    const hasRoom = this.#taskBytes.hasRoom(agent, payload.byteLength);
    return hasRoom ? undefined : { what: `bytes of ${what}`, max: this.#taskBytes.max };
  }

  /** Number of tasks that wait for an agent. */
  tasksOf(agent: string): number {
    return this.#tasks.of(agent);
  }

  enter(operation: Operation): void {
    this.#add(operation, 1);
  }

  leave(operation: Operation): void {
    this.#add(operation, -1);
  }

  #add(operation: Operation, sign: 1 | -1): void {
    if (operation.type === 'task') {
      this.#tasks.add(operation.agent, sign);
      this.#taskBytes.add(operation.agent, sign * operation.payload.byteLength);
    } else this.#others += sign;
  }
}
