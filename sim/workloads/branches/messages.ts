import { readInstanceName } from '../../../node/agents/model/branch.ts';
import type { Mailbox } from '../../../node/agents/model/mailbox.ts';
import type { ErrorBody } from '../../../node/kernel/model/errors.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { World } from '../../world/world.ts';
import { cancelIdOf, lateIdOf, noSuchTimer, type TallyTask } from './tally.ts';

interface Sent {
  /** The task in which an agent sends the message, and that agent. */
  by: string;
  from: string;
  to: string;
  /** The receiver's deployment was not acknowledged yet, so the message may fail with `agentUnknown`. */
  isEarly?: boolean;
}

const name = 'eventually-reconciled';
const prefix = 'letter-';
const timerPrefix = 'timer-';
/** Number of keys that the messages are spread over. */
const lanes = 3;

/**
 * Messages between the autonomous agents of a run. A message arrives exactly once when the task that sends it is part
 * of the sender's history, whether one side did that task or both. It must not arrive when the task is only in a fork,
 * or nowhere. A timer counts as a message of an agent to itself.
 */
export class TallyMessages {
  readonly #sentMessages = new Map<string, Sent>();
  readonly #counts = new Map<string, Record<string, number>>();
  /** Agents with a dead-lettered task: faults can prevent such a task from taking effect. */
  readonly #withDeadLetters = new Set<string>();

  constructor(world: World) {
    world.watch({
      reported: (_node, { kind, details }) => {
        if (kind === 'taskSetAside') this.#withDeadLetters.add(String(details['agent']));
      },
    });
  }

  add(by: string, from: string, to: string, isEarly = false): NonNullable<TallyTask['send']> {
    const id = `${prefix}${by}`;
    this.#sentMessages.set(id, { by, from, to, isEarly });
    // Messages with different keys may overtake each other.
    return { to, id, key: `lane-${this.#sentMessages.size % lanes}` };
  }

  /** Returns the id under which the agent counts the timer that the task `by` sets. */
  addTimer(by: string, agent: string): string {
    const id = `${timerPrefix}${by}`;
    this.#sentMessages.set(id, { by, from: agent, to: agent });
    return id;
  }

  has(id: string): boolean {
    return id.startsWith(prefix) || id.startsWith(timerPrefix);
  }

  /** Records the counts in an agent's state at the end. */
  learn(agent: string, counts: Record<string, number>): void {
    this.#counts.set(agent, counts);
  }

  /** Throws a `Violation` for a message that should not have arrived. */
  check(): void {
    for (const [agent, counts] of this.#counts) {
      for (const [id, count] of Object.entries(counts)) if (this.has(id)) this.#compare(agent, id, count);
    }
  }

  #compare(agent: string, id: string, count: number): void {
    const { by, from, to } = this.#sentMessages.get(id) ?? { by: '', from: '', to: '' };
    if (to !== agent) throw new Violation(name, `${agent} counted ${id}, which is not its`);
    const sentCount = this.#counts.get(from)?.[by];
    if (count > 1) throw new Violation(name, `${agent} counted ${id} ${count} times`);
    if (sentCount === undefined)
      throw new Violation(name, `${agent} counted ${id}, and ${from} never did ${by} that sends it`);
  }

  /** Describes a message that has not arrived yet; undefined when none is missing. */
  missing(): string | undefined {
    for (const [id, { by, from, to, isEarly }] of this.#sentMessages) {
      if (this.#counts.get(from)?.[by] === undefined || this.#counts.get(to)?.[id] !== undefined) continue;
      const isCancelled = this.#counts.get(to)?.[cancelIdOf(id)] !== undefined;
      if (!isCancelled && !isEarly && !this.#withDeadLetters.has(to)) return `${to} did not get ${id} of ${from}`;
    }
    return undefined;
  }
}

export interface TallyTimerSettings {
  /** Probability that a task sets a timer. */
  chance: number;
  /** Longest delay of a timer, ms. */
  afterMsMax: number;
  /** Probability that a later task cancels a timer; 0 when omitted. */
  cancelChance?: number;
}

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
  checkMailbox(agent: string, counts: Record<string, number>, { timers }: Pick<Mailbox, 'timers'>): void {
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
