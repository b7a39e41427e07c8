import { cancelIdOf, type TallyTask } from '../../agents/tally.ts';
import { Violation } from '../../engine/checker.ts';
import type { World } from '../../world/world.ts';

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
 * or nowhere. A task that took effect again after its result was forgotten may send its message again. A timer
 * counts as a message of an agent to itself.
 */
export class TallyMessages {
  readonly #sentMessages = new Map<string, Sent>();
  readonly #counts = new Map<string, Record<string, number>>();
  /** Agents with a dead-lettered task: faults can prevent such a task from taking effect. */
  readonly #setAside = new Set<string>();

  constructor(world: World) {
    world.watch({
      reported: (_node, { kind, details }) => {
        if (kind === 'taskSetAside') this.#setAside.add(String(details['agent']));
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

  /** Throws a `Violation` for a message that should not have arrived. `effectsMax`: how often a task may have sent. */
  check(effectsMax: (task: string) => number = () => 1): void {
    for (const [agent, counts] of this.#counts) {
      for (const [id, count] of Object.entries(counts)) if (this.has(id)) this.#compare(agent, id, count, effectsMax);
    }
  }

  #compare(agent: string, id: string, count: number, effectsMax: (task: string) => number): void {
    const { by, from, to } = this.#sentMessages.get(id) ?? { by: '', from: '', to: '' };
    if (to !== agent) throw new Violation(name, `${agent} counted ${id}, which is not its`);
    const sentCount = this.#counts.get(from)?.[by];
    if (count > Math.min(sentCount ?? 1, effectsMax(by)))
      throw new Violation(name, `${agent} counted ${id} ${count} times`);
    if (sentCount === undefined)
      throw new Violation(name, `${agent} counted ${id}, and ${from} never did ${by} that sends it`);
  }

  /** Describes a message that has not arrived yet; undefined when none is missing. */
  missing(): string | undefined {
    for (const [id, { by, from, to, isEarly }] of this.#sentMessages) {
      if (this.#counts.get(from)?.[by] === undefined || this.#counts.get(to)?.[id] !== undefined) continue;
      const isCancelled = this.#counts.get(to)?.[cancelIdOf(id)] !== undefined;
      if (!isCancelled && !isEarly && !this.#setAside.has(to)) return `${to} did not get ${id} of ${from}`;
    }
    return undefined;
  }
}
