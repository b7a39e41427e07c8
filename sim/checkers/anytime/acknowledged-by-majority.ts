import type { Effect, Write } from '../../../node/core/interface/effect.ts';
import type { Operation, Outcome, Results } from '../../../node/core/interface/operation.ts';
import type { Message, NodeId } from '../../../node/core/wire/message.ts';
import type { TaskResult } from '../../../node/core/wire/messages.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { HostedEpochs } from '../../oracle/hosted-epochs.ts';
import type { Ledger } from '../../oracle/ledger.ts';
import { ResultsOnDisk } from '../../oracle/results-on-disk.ts';

/** The outcome of a task that a step records. */
type Fate = 'begun' | 'over' | 'cancelled' | 'aside';
/** Outcome that an answer claims, by its refusal code. Other refusals claim none. */
const fates: Readonly<Record<string, Fate>> = { '': 'over', taskCancelled: 'cancelled', taskSetAside: 'aside' };

function fateOf({ tries, aside, cancelled }: TaskResult): Fate {
  if (aside !== undefined) return 'aside';
  if (tries !== undefined) return 'begun';
  return cancelled === true ? 'cancelled' : 'over';
}

const fateIn = (result: TaskResult): string => `${result.task} ${fateOf(result)}`;

/**
 * An answer to a task leaves only from the host that the log named, and only when the result is on the disks of a
 * majority of the holders that the log named with that host. So no older epoch acknowledges a task that a newer
 * epoch does not know.
 */
export class AcknowledgedByMajority implements Checker {
  readonly name = 'anytime-acknowledged-by-majority';
  /** The checkers of the other clusters in a run with sites: a task may be passed on to one of them. */
  others: readonly AcknowledgedByMajority[] = [];
  readonly #ledger: Ledger;
  readonly #hostedEpochs = new HostedEpochs();
  /** For each agent, and each of its tasks with its fate, the epochs in which each node has the result on disk. */
  readonly #resultEpochs = new Map<string, Map<string, Map<NodeId, Set<number>>>>();
  readonly #disks = new ResultsOnDisk(fateIn);

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
  }

  started(node: NodeId): void {
    this.#hostedEpochs.started(node);
  }

  did(node: NodeId, effect: Effect): void {
    this.#hostedEpochs.did(node, effect);
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    this.#disks.durable(node, writes, (agent, epoch, tasks) => {
      let kept = this.#resultEpochs.get(agent);
      if (kept === undefined) this.#resultEpochs.set(agent, (kept = new Map()));
      for (const task of tasks) {
        let nodes = kept.get(task);
        if (nodes === undefined) kept.set(task, (nodes = new Map()));
        const epochs = nodes.get(node);
        if (epochs === undefined) nodes.set(node, new Set([epoch]));
        else epochs.add(epoch);
      }
    });
  }

  /** Judges the answer that a host sends to the node that asked. */
  sent(node: NodeId, _cluster: string, message: Message): void {
    if (message.type !== 'taskAnswer') return;
    const { agent, task, refusal, branch } = message.body;
    // An answer from a branch is provisional; `anytime-branch` judges it.
    if (branch !== undefined) return;
    const fate = fates[refusal];
    if (fate === undefined) return;
    // In a large cluster an answer may wait for its connection, and leave after the instance that gave it has ended.
    const hosted = this.#hostedEpochs.allOf(node, agent);
    const named = hosted.some((epoch) => this.#ledger.placement(agent, epoch)?.host === node);
    if (!named)
      throw new Violation(this.name, `${node} answered ${task} of ${agent}, which the log does not place there`);
    this.#judge(node, agent, task, fate);
  }

  /** Judges the answer that a client gets, from the host itself or from the node that passed the task on. */
  answered(node: NodeId, _request: string, operation: Operation, outcome: Outcome): void {
    if (operation.type === 'taskCancel' && outcome.ok)
      this.#judge(node, operation.agent, operation.task, 'cancelled', this.others);
    if (operation.type !== 'task') return;
    if (outcome.ok && (outcome.result as Results['task']).provisional) return;
    const fate = outcome.ok || outcome.error.code === 'taskFailed' ? 'over' : fates[outcome.error.code];
    if (fate !== undefined) this.#judge(node, operation.agent, operation.task, fate, this.others);
  }

  /**
   * Nodes that have the outcome on disk, and in which epochs. A dead-lettered task may still be cancelled or done
   * later; a node that gets the whole state only after that has the step in the history that comes with it.
   */
  #keptOf(agent: string, task: string, fate: Fate): Map<NodeId, Set<number>> {
    const kept = new Map<NodeId, Set<number>>();
    for (const each of fate === 'aside' ? (['aside', 'cancelled', 'over'] as const) : [fate]) {
      for (const [node, epochs] of this.#resultEpochs.get(agent)?.get(`${task} ${each}`) ?? []) {
        kept.set(node, new Set([...(kept.get(node) ?? []), ...epochs]));
      }
    }
    return kept;
  }

  #judge(node: NodeId, agent: string, task: string, fate: Fate, others: readonly AcknowledgedByMajority[] = []): void {
    const where = this.#whereInsteadOfMajority(agent, task, fate);
    // Home also knows an agent as `<site>:<agent>`.
    const there = agent.slice(agent.indexOf(':') + 1);
    if (where === undefined || others.some((other) => other.#whereInsteadOfMajority(there, task, fate) === undefined))
      return;
    throw new Violation(this.name, `${node} acknowledged ${task} of ${agent}, whose result is ${where}`);
  }

  /** Whether a majority of the holders of an epoch has the step in which a task was done. */
  isDurable(agent: string, task: string): boolean {
    return this.#whereInsteadOfMajority(agent, task, 'over') === undefined;
  }

  /** Where a result is; undefined if a majority of the holders of an epoch has it. */
  #whereInsteadOfMajority(agent: string, task: string, fate: Fate): string | undefined {
    const kept = this.#keptOf(agent, task, fate);
    const epochs = new Set([...kept.values()].flatMap((each) => [...each]));
    const found: string[] = [];
    for (const epoch of epochs) {
      const holders = this.#ledger.placement(agent, epoch)?.holders ?? [];
      const having = holders.filter((holder) => kept.get(holder)?.has(epoch));
      if (having.length > holders.length / 2) return undefined;
      found.push(`in epoch ${epoch} on ${having.length} of ${holders.length} holders`);
    }
    return found.join(', ') || 'on no disk';
  }
}
