import type { ErrorBody } from '../../../node/core/model/errors.ts';
import type { TallyTask } from '../../agents/tally.ts';
import type { Random } from '../../engine/random.ts';
import type { TallyMessages } from './messages.ts';

export interface TallyTimerSettings {
  /** Probability that a task sets a timer. */
  chance: number;
  /** Longest delay of a timer, ms. */
  afterMsMax: number;
}

/** Draws the timers of the tallies; undefined in most runs. With the longer delay, branches begin with timers set. */
export const drawTallyTimers = (random: Random): TallyTimerSettings | undefined =>
  random.chance(0.3) ? { chance: random.pick([0.1, 0.4]), afterMsMax: random.pick([100, 4_000]) } : undefined;

/** Timers that tasks of the tallies set. Each has its own name, and is judged as a message of an agent to itself. */
export class TallyTimers {
  readonly #random: Random;
  readonly #settings: TallyTimerSettings;
  readonly #messages: TallyMessages;
  readonly #settingTasks = new Set<string>();

  constructor(random: Random, settings: TallyTimerSettings, messages: TallyMessages) {
    this.#random = random;
    this.#settings = settings;
    this.#messages = messages;
  }

  /** Draws the timer that a new task sets, if any. */
  draw(agent: string, task: string): TallyTask['timer'] {
    if (!this.#random.chance(this.#settings.chance)) return undefined;
    this.#settingTasks.add(task);
    return { id: this.#messages.addTimer(task, agent), afterMs: this.#random.below(this.#settings.afterMsMax) };
  }

  /** Whether a task was refused for one timer too many. A branch fires no timers, so a long one reaches that limit. */
  explains(task: string, { code, message }: ErrorBody): boolean {
    return this.#settingTasks.has(task) && code === 'taskFailed' && message.includes('timers, at most');
  }
}
