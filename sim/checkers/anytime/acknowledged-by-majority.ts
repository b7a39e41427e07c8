import { taskLimits } from '../../../node/agents/model/task-limits.ts';
import type { Effect, EffectOf, Report, Write } from '../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import type { TaskResult } from '../../../node/kernel/wire/messages.ts';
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

const stepOf = (result: TaskResult) => ({ task: `${result.task} ${fateOf(result)}`, sequence: result.sequence });

/** The sequence of a result, by the node that has it on disk and by epoch. */
type Copies = Map<NodeId, Map<number, number>>;

/** The map under a key; it is created when missing. */
function within<A, B, C>(maps: Map<A, Map<B, C>>, key: A): Map<B, C> {
  let map = maps.get(key);
  if (map === undefined) maps.set(key, (map = new Map()));
  return map;
}

const stepsIn = (copies: Copies): Map<number, number> => new Map([...copies.values()].flatMap((each) => [...each]));

/**
 * An answer to a task leaves only from the host that the log named, and only when the result is on the disks of a
 * majority of the holders of an epoch that the log has activated: a recovery seals no others. So no older epoch
 * acknowledges a task that a newer epoch does not know.
 */
export class AcknowledgedByMajority implements Checker {
  readonly name = 'anytime-acknowledged-by-majority';
  /** The checkers of the other clusters in a run with sites: a task may be passed on to one of them. */
  others: readonly AcknowledgedByMajority[] = [];
  readonly #ledger: Ledger;
  readonly #hostedEpochs = new HostedEpochs();
  /** The epochs whose activation is committed, as `<agent>#<epoch>`. */
  readonly #activeEpochs = new Set<string>();
  readonly #resultsMax: number;
  /** By agent, and by task with its outcome. */
  readonly #copies = new Map<string, Map<string, Copies>>();
  /** The newest result on each disk, by agent. */
  readonly #newest = new Map<string, Copies>();
  /** By agent and task: the epoch in which the task was last begun, and the lowest sequence that its step can have. */
  readonly #earliestSteps = new Map<string, Map<string, [epoch: number, sequence: number]>>();
  readonly #disks = new ResultsOnDisk(stepOf);

  constructor(ledger: Ledger, resultsMax = taskLimits.resultsMax) {
    this.#ledger = ledger;
    this.#resultsMax = resultsMax;
  }

  started(node: NodeId): void {
    this.#hostedEpochs.started(node);
  }

  did(node: NodeId, effect: Effect): void {
    this.#hostedEpochs.did(node, effect);
  }

  /** A report waits for the disk of its node, and an answer may overtake it. */
  queued(node: NodeId, effect: Effect): void {
    if (effect.type === 'report') this.reported(node, effect.report);
  }

  reported(_node: NodeId, { kind, details }: Report): void {
    if (kind === 'agentActive') this.#activeEpochs.add(`${details['agent']}#${details['epoch']}`);
  }

  decided(node: NodeId, { agent, task, epoch }: EffectOf<'runTask'>): void {
    const newest = this.#newest.get(agent)?.get(node)?.get(epoch);
    if (newest !== undefined) within(this.#earliestSteps, agent).set(task, [epoch, newest + 1]);
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    this.#disks.durable(node, writes, (agent, epoch, steps) => {
      const kept = within(this.#copies, agent);
      let newest = 0;
      for (const { task, sequence } of steps) {
        within(within(kept, task), node).set(epoch, sequence);
        newest = Math.max(newest, sequence);
      }
      if (newest > 0) within(within(this.#newest, agent), node).set(epoch, newest);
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
    if (operation.type === 'taskCancel' && outcome.ok && !(outcome.result as Results['taskCancel']).provisional)
      this.#judge(node, operation.agent, operation.task, 'cancelled', this.others);
    if (operation.type !== 'task') return;
    if (outcome.ok ? (outcome.result as Results['task']).provisional : outcome.error.details['provisional']) return;
    const fate = outcome.ok || outcome.error.code === 'taskFailed' ? 'over' : fates[outcome.error.code];
    if (fate !== undefined) this.#judge(node, operation.agent, operation.task, fate, this.others);
  }

  /**
   * Nodes that have the outcome on disk, and in which epochs. A dead-lettered task may still be cancelled or done
   * later; a node that gets the whole state only after that has the step in the history that comes with it.
   */
  #keptOf(agent: string, task: string, fate: Fate): Copies {
    const kept: Copies = new Map();
    for (const each of fate === 'aside' ? (['aside', 'cancelled', 'over'] as const) : [fate]) {
      for (const [node, epochs] of this.#copies.get(agent)?.get(`${task} ${each}`) ?? []) {
        kept.set(node, new Map([...epochs, ...(kept.get(node) ?? [])]));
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

  /** Whether a majority of the holders of an active epoch has the step in which a task was done. */
  isDurable(agent: string, task: string): boolean {
    return this.#whereInsteadOfMajority(agent, task, 'over') === undefined;
  }

  /** Where a result is; undefined if a majority of the holders of an active epoch has it. */
  #whereInsteadOfMajority(agent: string, task: string, fate: Fate): string | undefined {
    const kept = this.#keptOf(agent, task, fate);
    const found: string[] = [];
    const count = (epoch: number, has: (holder: NodeId) => boolean | undefined) => {
      const holders = this.#ledger.placement(agent, epoch)?.holders ?? [];
      const having = holders.filter(has).length;
      const isActive = this.#activeEpochs.has(`${agent}#${epoch}`);
      return {
        isMajority: isActive && having > holders.length / 2,
        text: `in ${isActive ? '' : 'inactive '}epoch ${epoch} on ${having} of ${holders.length} holders`,
      };
    };
    for (const epoch of stepsIn(kept).keys()) {
      const { isMajority, text } = count(epoch, (holder) => kept.get(holder)?.has(epoch));
      if (isMajority) return undefined;
      found.push(text);
    }
    // A holder that catches up by `resultsMax` steps or more gets the effect of the task without its result.
    const newest = within(this.#newest, agent);
    // So does the host's own disk, if that many steps came before its next write, as in a merge.
    const earliest = this.#earliestSteps.get(agent)?.get(task);
    for (const [since, sequence] of kept.size === 0 && earliest !== undefined ? [earliest] : stepsIn(kept)) {
      for (const epoch of stepsIn(newest).keys()) {
        const has = (holder: NodeId) =>
          kept.get(holder)?.has(epoch) || (newest.get(holder)?.get(epoch) ?? 0) - sequence >= this.#resultsMax;
        if (epoch >= since && count(epoch, has).isMajority) return undefined;
      }
    }
    return found.join(', ') || 'on no disk';
  }
}
