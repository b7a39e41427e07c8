import { kindOf } from '../../node/agents/model/task-id.ts';
import { fromBytes } from '../../node/lib/text.ts';
import type { TallyTask } from '../agents/tally.ts';

/** The counts in the states of tallies, by agent. */
type Counts = Record<string, Record<string, number>>;

/**
 * What one of several tallies with the same name was given and has acknowledged. The id in each of its tasks begins
 * with its number. A task names its agent only by name, so a delayed copy of a task for an earlier agent may reach this
 * one: a leftover.
 */
export class NamesakeLife {
  readonly number: number;
  /** The agent is deployed, and the operator has not begun to delete it. */
  isInUse = false;
  readonly #acknowledged: { agent: string; task: string; content: TallyTask }[] = [];
  /** The ids of the leftovers, as tasks and in their contents. */
  readonly #leftovers = new Set<string>();
  /** A message may be missing: a task was dead-lettered, or a sender gave a message up for want of an answer. */
  #mayLackMessages = false;

  constructor(number: number) {
    this.number = number;
  }

  toString(): string {
    return `incarnation ${this.number}`;
  }

  /** The code of an agent of this name gets a task. */
  given(task: string, payload: Uint8Array): void {
    if (kindOf(task).type === 'merge') return;
    const { id } = JSON.parse(fromBytes(payload)) as TallyTask;
    if (!this.#isOwn(id)) this.#leftovers.add(task).add(id);
  }

  reported(kind: string, { code }: Record<string, unknown>): void {
    if (kind === 'taskSetAside' || (kind === 'letterDropped' && code === 'outcomeUnknown'))
      this.#mayLackMessages = true;
  }

  acknowledged(agent: string, task: string, content: TallyTask): void {
    this.#acknowledged.push({ agent, task, content });
  }

  hasLeftover(task: string): boolean {
    return this.#leftovers.has(task);
  }

  /** Compares states that were read after the last answer. `name` is that of this agent. */
  whatIsWrong(name: string, counts: Counts): string | undefined {
    const lost = this.#acknowledged.find(({ agent, content }) => counts[agent]?.[content.id] === undefined);
    if (lost !== undefined) return `${lost.agent} acknowledged ${lost.task} in ${this}, and its state lacks it`;
    const inherited = Object.keys(counts[name] ?? {}).find((id) => !this.#isOwn(id) && !this.#leftovers.has(id));
    return inherited && `${name} has "${inherited}" in ${this}, which only an earlier agent of that name was given`;
  }

  /** Describes a message of an acknowledged task that has not arrived yet; undefined when none is missing. */
  missingMessage(counts: Counts): string | undefined {
    if (this.#mayLackMessages) return undefined;
    const messages = this.#acknowledged.flatMap(({ content }) => content.send ?? []);
    const missing = messages.find(({ to, id }) => counts[to]?.[id] === undefined);
    return missing && `the arrival of "${missing.id}" at ${missing.to}`;
  }

  #isOwn(id: string): boolean {
    return id.startsWith(`${this.number}.`);
  }
}
