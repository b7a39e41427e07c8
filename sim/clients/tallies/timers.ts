import { readInstanceName } from '../../../node/agents/model/branch.ts';
import type { Mailbox } from '../../../node/agents/model/mailbox.ts';
import type { ErrorBody } from '../../../node/kernel/model/errors.ts';
import { cancelIdOf, lateIdOf, noSuchTimer, type TallyTask } from '../../agents/tally.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { World } from '../../world/world.ts';
import type { TallyMessages } from './messages.ts';

export interface TallyTimerSettings {
  /** Probability that a task sets a timer. */
  chance: number;
  /** Longest delay of a timer, ms. */
  afterMsMax: number;
  /** Probability that a later task cancels a timer; 0 when omitted. */
  cancelChance?: number;
}

const name = 'eventually-reconciled';
/** Delay of a timer that is to be cancelled, ms: long enough for a partition to begin between the two tasks. */
const cancelledAfterMs = 8_000;

/** Draws the timers of the tallies; undefined in most runs. With the longer delay, branches begin with timers set. */
export const drawTallyTimers = (random: Random): TallyTimerSettings | undefined =>
  random.chance(0.3)
    ? {
        chance: random.pick([0.1, 0.4]),
        afterMsMax: random.pick([100, 4_000]),
        cancelChance: random.fork('cancellations').pick([0, 0.5, 0.8]),
      }
    : undefined;

/**
 * Timers that tasks of the tallies set and cancel. Each has its own name, and is judged as a message of an agent to
 * itself.
 */
export class TallyTimers {
  readonly #world: World;
  readonly #random: Random;
  readonly #cancelRandom: Random;
  readonly #settings: TallyTimerSettings;
  readonly #messages: TallyMessages;
  /** The task that sets each timer. */
  readonly #settingTasks = new Map<string, string>();
  /** The timers that are to be cancelled, by the task that sets them. */
  readonly #toCancel = new Map<string, string>();
  readonly #ranOnBranches = new Set<string>();

  constructor(world: World, random: Random, settings: TallyTimerSettings, messages: TallyMessages) {
    this.#world = world;
    this.#random = random;
    this.#cancelRandom = random.fork('cancellations');
    this.#settings = settings;
    this.#messages = messages;
    world.watch({
      decided: (_node, { agent, task }) => {
        if (this.#toCancel.has(task) && readInstanceName(agent).branch !== undefined) this.#ranOnBranches.add(task);
      },
    });
  }

  /** Draws the timer that a new task sets, if any. */
  draw(agent: string, task: string): TallyTask['timer'] {
    if (!this.#random.chance(this.#settings.chance)) return undefined;
    const id = this.#messages.addTimer(task, agent);
    this.#settingTasks.set(id, task);
    const afterMs = this.#random.below(this.#settings.afterMsMax);
    if (!this.#cancelRandom.chance(this.#settings.cancelChance ?? 0)) return { id, afterMs };
    this.#toCancel.set(task, id);
    return { id, afterMs: cancelledAfterMs };
  }

  /** The majority has acknowledged the task `by`. If its timer is to be cancelled, `send` gets the task for that later. */
  cancelLater(by: string, send: (task: TallyTask) => void): void {
    const id = this.#toCancel.get(by);
    if (id === undefined) return;
    const afterMs = this.#cancelRandom.between(0, cancelledAfterMs);
    this.#world.timeline.after(afterMs, () => send({ id: cancelIdOf(id), cancel: { id, by } }));
  }

  /** Whether an agent counts under this id that a cancelled timer has fired. */
  isLateId(id: string): boolean {
    return id.startsWith(lateIdOf(''));
  }

  /**
   * Throws a `Violation` for a timer that fired after its cancellation. A task that ran again sets its timer again, and
   * a branch can cancel the majority's timer only if the branch began with it.
   */
  check(agent: string, counts: Record<string, number>): void {
    for (const [by, id] of this.#toCancel) {
      if (!(lateIdOf(id) in counts) || (counts[by] ?? 0) > 1 || this.#ranOnBranches.has(by)) continue;
      throw new Violation(name, `${id} of ${agent} fired after it was cancelled`);
    }
  }

  /**
   * Throws a `Violation` for a timer that is set although `counts`, which were read earlier, show that it has fired. The
   * agent knows the result of that timer's task and does not run it again, so only the mailbox shows such a timer.
   */
  checkMailbox(agent: string, counts: Record<string, number>, { timers }: Mailbox): void {
    for (const { name: id } of timers) {
      const by = this.#settingTasks.get(id) ?? '';
      if ((counts[id] ?? 0) >= (counts[by] ?? 1))
        throw new Violation(name, `${id} of ${agent} has fired and is set again`);
    }
  }

  /**
   * Whether a task was refused for one timer too many: a branch fires no timers, so a long one reaches that limit. Or
   * whether a branch refused to cancel a timer that was set after the branch began.
   */
  explains({ timer }: TallyTask, { code, message }: ErrorBody): boolean {
    return code === 'taskFailed' && message.includes(timer === undefined ? noSuchTimer : 'timers, at most');
  }
}
