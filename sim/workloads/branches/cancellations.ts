import { isBranch, readInstanceName } from '../../../node/agents/model/branch.ts';
import { kindOf } from '../../../node/agents/model/task.ts';
import { isOver } from '../../../node/agents/tasks/result-table.ts';
import type { EffectOf, Write } from '../../../node/kernel/interface/effect.ts';
import type { OperationOf, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { type Observer, Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import { ttlMs } from '../../world/clients.ts';
import { resultWritesIn } from '../../world/oracle/results-on-disk.ts';
import type { World } from '../../world/world.ts';

/**
 * The outcomes of tasks that reached a disk in the majority's history of some autonomous agents, by a step of its own
 * or by a merge. A client that a branch has answered does not see them.
 */
export class RecordedOutcomes implements Observer {
  readonly #agents: readonly string[];
  readonly #endedTasks = new Set<string>();
  readonly #refusedTasks = new Set<string>();
  readonly #forkedBranches = new Set<string>();

  /** No two tasks of these agents may have the same id. */
  constructor(agents: readonly string[]) {
    this.#agents = agents;
  }

  durable(_node: NodeId, writes: readonly Write[]): void {
    for (const { agent: instance, result } of resultWritesIn(writes)) {
      const { agent } = readInstanceName(instance);
      if (!this.#agents.includes(agent)) continue;
      if (isBranch(instance) || !isOver(result)) continue;
      this.#endedTasks.add(result.task);
      if (!result.ok) this.#refusedTasks.add(result.task);
    }
  }

  reported(_node: NodeId, { kind, details }: EffectOf<'report'>['report']): void {
    if (kind === 'branchEnded' && details['outcome'] === 'forked') this.#forkedBranches.add(String(details['branch']));
  }

  hasEnded(task: string): boolean {
    return this.#endedTasks.has(task);
  }

  /** Whether the task failed or was cancelled. That outcome stands, even if a branch has done the task. */
  isRefused(task: string): boolean {
    return this.#refusedTasks.has(task);
  }

  /** Whether a part of the branch became a fork, so that its outcomes were not adopted. */
  hasFork(branch: string): boolean {
    return this.#forkedBranches.has(branch);
  }
}

type Task = OperationOf<'task'>;

/** The clients whose tasks are cancelled. */
interface TaskSenders {
  readonly entryNodes: readonly NodeId[] | undefined;
  /** Sends one more task to an agent, first through this entry node. */
  poke(agent: string, entryNode: NodeId): void;
}

interface Cancellation {
  agent: string;
  /** The majority's side has confirmed the cancellation. */
  isFinal: boolean;
  /** The branches that have confirmed it provisionally. */
  branches: Set<string>;
}

/** Draws the probability that a client wants to cancel its task; undefined in most runs. */
export const drawCancelChance = (random: Random): number | undefined =>
  random.chance(0.3) ? random.pick([0.1, 0.3]) : undefined;

const name = 'eventually-reconciled';
/** A tally completes every task that it has begun, so a task can be cancelled only while it waits behind others. */
const tasksAhead = 2;
/** Longest time from a provisional answer to a cancellation, ms. */
const regretMsMax = 3_000;

/**
 * Clients that cancel tasks of the tallies: at once, or after a branch has answered. Then they send the task again
 * through another node, so that one side does it and the other cancels it.
 *
 * A task whose cancellation the majority's side has confirmed takes no effect, whatever a branch did. A branch's
 * cancellation is provisional: the majority's side may do the task, and otherwise the merge adopts the cancellation.
 */
export class TallyCancellations {
  readonly #world: World;
  readonly #random: Random;
  readonly #chance: number;
  readonly #senders: TaskSenders;
  readonly #outcomes: RecordedOutcomes;
  readonly #cancellations = new Map<string, Cancellation>();
  /** By agent, a task that a branch has answered and that is cancelled while the agent's code merges a branch. */
  readonly #atMerge = new Map<string, Task>();
  #isStopped = false;

  constructor(world: World, chance: number, senders: TaskSenders, outcomes: RecordedOutcomes) {
    this.#world = world;
    this.#random = world.random.fork('tally cancellations');
    this.#chance = chance;
    this.#senders = senders;
    this.#outcomes = outcomes;
    world.watch({
      began: (node, agent, task) => {
        if (kindOf(task).type === 'merge') this.#onMerge(node, agent);
      },
      answered: (_node, _request, operation, outcome) => {
        if (operation.type === 'task' || operation.type === 'taskCancel') this.#onAnswer(operation, outcome);
      },
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** A client is about to send a new task. */
  onSent(task: Task): void {
    if (this.#random.chance(this.#chance)) this.#cancel(task, this.#anyNode());
  }

  /** A branch has acknowledged a task. */
  onProvisional(task: Task): void {
    if (!this.#random.chance(this.#chance)) return;
    if (!this.#atMerge.has(task.agent)) this.#atMerge.set(task.agent, task);
    else this.#world.timeline.after(this.#random.between(0, regretMsMax), () => this.#cancel(task, this.#anyNode()));
  }

  /** Whether a task was refused because a client cancelled it. */
  explains(task: string, outcome: Outcome): boolean {
    return this.#cancellations.has(task) && !outcome.ok && outcome.error.code === 'taskCancelled';
  }

  #onMerge(host: NodeId, agent: string): void {
    const task = this.#atMerge.get(agent);
    this.#atMerge.delete(agent);
    if (task !== undefined) this.#world.timeline.after(0, () => this.#cancel(task, host));
  }

  #anyNode(): NodeId {
    return this.#random.pick(this.#senders.entryNodes ?? this.#world.nodes);
  }

  #cancel(operation: Task, node: NodeId): void {
    if (this.#isStopped || !this.#world.running.includes(node)) return;
    const { agent, task } = operation;
    if (!this.#cancellations.has(task)) this.#cancellations.set(task, { agent, isFinal: false, branches: new Set() });
    for (let i = 0; i < tasksAhead; i++) this.#senders.poke(agent, node);
    this.#world.request(node, operation);
    this.#world.request(node, { type: 'taskCancel', agent, task, ttlMs });
  }

  /** Both the answer to a cancellation and the answer to the task itself can confirm that it was cancelled. */
  #onAnswer({ type, task }: Task | OperationOf<'taskCancel'>, outcome: Outcome): void {
    const cancellation = this.#cancellations.get(task);
    const isConfirmed = type === 'task' ? this.explains(task, outcome) : outcome.ok;
    if (cancellation === undefined || !isConfirmed) return;
    const { branch } = (outcome.ok ? outcome.result : outcome.error.details) as Pick<Results['taskCancel'], 'branch'>;
    if (branch === undefined) cancellation.isFinal = true;
    // Other answers may stem from the eviction of a dead-lettered task, which is no step that a merge could adopt.
    else if (outcome.ok && (outcome.result as Results['taskCancel']).was !== 'cancelled')
      cancellation.branches.add(branch);
  }

  /** Compares the confirmed cancellations with an agent's counts, once all its branches have ended. */
  check(agent: string, counts: Record<string, number>, mayBeLost: (branch: string) => boolean): void {
    const outcomes = this.#outcomes;
    for (const [task, { agent: owner, isFinal, branches }] of this.#cancellations) {
      if (owner !== agent) continue;
      if (isFinal && task in counts) throw new Violation(name, `${agent} counted ${task}, which a majority cancelled`);
      const merged = [...branches].find((branch) => !outcomes.hasFork(branch) && !mayBeLost(branch));
      if (merged !== undefined && !outcomes.hasEnded(task))
        throw new Violation(name, `${agent} has no outcome of ${task}, which its merged branch ${merged} cancelled`);
    }
  }
}
