import { decisionIdOf, isFlush, kindOf } from '../../node/agents/model/task.ts';
import type { Effect, Report } from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import type { Operation, Outcome, Results } from '../../node/kernel/interface/operation.ts';
import type { Message, NodeId } from '../../node/kernel/wire/message.ts';
import type { TaskResult } from '../../node/kernel/wire/messages.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import type { ReplicaChange } from '../engine/replica-logs.ts';
import { HostedEpochs, type Ledger } from '../world/oracle/ledger.ts';
import { ResultsOnDisk, resultsOfStep } from '../world/oracle/results-on-disk.ts';

/** The outcome of a task that a step records. */
type Fate = 'begun' | 'over' | 'cancelled' | 'aside';
/** Outcome that an answer claims, by its refusal code. Other refusals claim none. */
const fates: Readonly<Record<string, Fate>> = { '': 'over', taskCancelled: 'cancelled', taskSetAside: 'aside' };

function fateOf({ tries, aside, cancelled }: TaskResult): Fate {
  if (aside !== undefined) return 'aside';
  if (tries !== undefined) return 'begun';
  return cancelled === true ? 'cancelled' : 'over';
}

/** The nodes that have a result on disk, by epoch. */
type Copies = Map<number, Set<NodeId>>;

/**
 * An answer to a task leaves only from the host that the log named, and only when the result is on the disks of a
 * majority of the replicas of an epoch that the log has activated: a recovery seals no others. So no older epoch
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
  /** By agent, and by task with its outcome. */
  readonly #copies = new Map<string, Map<string, Copies>>();
  readonly #disks: ResultsOnDisk<string>;

  /** `resultsOf`: for a checker that asks `isDurable` about other things in steps than results. */
  constructor(ledger: Ledger, resultsOf = resultsOfStep) {
    this.#disks = new ResultsOnDisk((result) => `${result.task} ${fateOf(result)}`, resultsOf);
    this.#ledger = ledger;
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

  replicaChanged(node: NodeId, change: ReplicaChange): void {
    this.#disks.replicaChanged(node, change, (agent, epoch, tasks) => {
      const kept = this.#copies.getOrInsertComputed(agent, () => new Map());
      for (const task of tasks)
        kept
          .getOrInsertComputed(task, () => new Map())
          .getOrInsertComputed(epoch, () => new Set())
          .add(node);
    });
  }

  /** Judges the answer that a host sends to the node that asked. */
  sent(node: NodeId, _cluster: string, message: Message): void {
    if (message.type !== 'taskAnswer') return;
    const { agent, task, refusal, branch, retry } = message.body;
    // An answer from a branch is provisional; `anytime-branch` judges it.
    if (branch !== undefined) return;
    const fate = fates[refusal];
    if (fate === undefined) return;
    // In a large cluster an answer may wait for its connection, and leave after the instance that gave it has ended.
    const hosted = this.#hostedEpochs.allOf(node, agent);
    const named = hosted.some((epoch) => this.#ledger.placement(agent, epoch)?.host === node);
    if (!named)
      throw new Violation(this.name, `${node} answered ${task} of ${agent}, which the log does not place there`);
    if (!this.#isDecided(agent, task, fate, retry)) this.#judge(node, agent, task, fate);
  }

  /** Judges the answer that a client gets, from the host itself or from the node that passed the task on. */
  answered(node: NodeId, _request: string, operation: Operation, outcome: Outcome): void {
    if (operation.type === 'taskCancel' && outcome.ok && !(outcome.result as Results['taskCancel']).provisional) {
      const { agent, task } = operation;
      if (!this.#isDecided(agent, task, 'cancelled')) this.#judge(node, agent, task, 'cancelled', this.others);
    }
    if (operation.type !== 'task') return;
    if (outcome.ok ? (outcome.result as Results['task']).provisional : outcome.error.details['provisional']) return;
    const fate = outcome.ok || outcome.error.code === 'taskFailed' ? 'over' : fates[outcome.error.code];
    const { agent, task, retry } = operation;
    if (fate !== undefined && !this.#isDecided(agent, task, fate, retry))
      this.#judge(node, agent, task, fate, this.others);
  }

  /** Whether an operator's retry or cancellation of an expired message is on a majority of its sender's replicas. */
  #isDecided(agent: string, task: string, fate: Fate, retry?: string): boolean {
    if (kindOf(task).type !== 'message' || (!retry && fate !== 'cancelled')) return false;
    return this.#whereInsteadOfMajority(agent, decisionIdOf(task, retry || undefined), fate) === undefined;
  }

  /**
   * Nodes that have the outcome on disk, and in which epochs. A dead-lettered task may still be cancelled or done
   * later; a node that gets the whole state only after that has the step in the history that comes with it.
   */
  #keptOf(agent: string, task: string, fate: Fate): Copies {
    const kept: Copies = new Map();
    for (const each of fate === 'aside' ? (['aside', 'cancelled', 'over'] as const) : [fate]) {
      for (const [epoch, nodes] of this.#copies.get(agent)?.get(`${task} ${each}`) ?? [])
        kept.set(epoch, kept.get(epoch)?.union(nodes) ?? nodes);
    }
    return kept;
  }

  #judge(node: NodeId, agent: string, task: string, fate: Fate, others: readonly AcknowledgedByMajority[] = []): void {
    // A flush leaves no result. `anytime-durable-first` looks for the records that it stores.
    if (isFlush(kindOf(task))) return;
    const where = this.#whereInsteadOfMajority(agent, task, fate);
    // Home also knows an agent as `<site>:<agent>`.
    const there = agent.slice(agent.indexOf(':') + 1);
    if (where === undefined || others.some((other) => other.#whereInsteadOfMajority(there, task, fate) === undefined))
      return;
    throw new Violation(this.name, `${node} acknowledged ${task} of ${agent}, whose result is ${where}`);
  }

  /** Whether a majority of the replicas of an active epoch has the step in which a task was done. */
  isDurable(agent: string, task: string): boolean {
    return this.#whereInsteadOfMajority(agent, task, 'over') === undefined;
  }

  /** Where a result is; undefined if a majority of the replicas of an active epoch has it. */
  #whereInsteadOfMajority(agent: string, task: string, fate: Fate): string | undefined {
    const found: string[] = [];
    for (const [epoch, nodes] of this.#keptOf(agent, task, fate)) {
      const holders = this.#ledger.placement(agent, epoch)?.holders ?? [];
      const having = holders.filter((replica) => nodes.has(replica)).length;
      const isActive = this.#activeEpochs.has(`${agent}#${epoch}`);
      if (isActive && having > holders.length / 2) return undefined;
      found.push(`in ${isActive ? '' : 'inactive '}epoch ${epoch} on ${having} of ${holders.length} holders`);
    }
    return found.join(', ') || 'on no disk';
  }
}

/**
 * A read returns only a step that a majority of the replicas has on disk, and only after a majority has confirmed its
 * epoch since the read was asked. The clients' history shows a dirty read only in the rare run that loses the step right
 * afterwards, and a stale one only if it reaches a deposed host just after its successor's first step.
 */
export class DurableRead implements Checker {
  readonly name = 'anytime-durable-read';
  /** The checkers of the other clusters in a run with sites: a read may be passed on to one of them. */
  others: readonly DurableRead[] = [];
  readonly #ledger: Pick<Ledger, 'placement'>;
  /** The newest step that was on each disk, by agent and epoch. */
  readonly #sequences = new Map<string, Map<NodeId, number>>();
  /** When each replica last confirmed an epoch, by agent and epoch. */
  readonly #confirmedMs = new Map<string, Map<NodeId, number>>();
  /** When each open read was asked, by request. */
  readonly #askedMs = new Map<string, number>();
  readonly #nowMs: () => number;

  /** `nowMs`: the world's time, which all clusters of a run share. */
  constructor(ledger: Pick<Ledger, 'placement'>, nowMs: () => number) {
    this.#ledger = ledger;
    this.#nowMs = nowMs;
  }

  asked(_node: NodeId, request: string, operation: Operation): void {
    if (operation.type === 'state') this.#askedMs.set(request, this.#nowMs());
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message): void {
    if (type !== 'confirmed' || !body.standing) return;
    const key = `${body.agent}#${body.epoch}`;
    this.#confirmedMs.set(key, (this.#confirmedMs.get(key) ?? new Map<NodeId, number>()).set(node, this.#nowMs()));
  }

  replicaChanged(node: NodeId, { agent, step }: ReplicaChange): void {
    if (step === undefined || step.isLate) return;
    const known = this.#sequences.getOrInsertComputed(`${agent}#${step.epoch}`, () => new Map());
    known.set(node, Math.max(step.sequence, known.get(node) ?? 0));
  }

  answered(node: NodeId, request: string, operation: Operation, outcome: Outcome): void {
    if (operation.type !== 'state') return;
    const askedMs = this.#askedMs.get(request) ?? 0;
    this.#askedMs.delete(request);
    if (!outcome.ok) return;
    const read = outcome.result as Results['state'];
    if (read.provisional) return;
    // Each cluster numbers its epochs by its own log, so an agent that has moved may have had the same one in two.
    const clusters = [this, ...this.others].filter((cluster) => cluster.#ledger.placement(read.agent, read.epoch));
    const flaws = clusters.map((cluster) => cluster.#whatIsWrong(read, askedMs));
    if (flaws.length === 0 || flaws.includes(undefined)) return;
    const step = `step ${read.sequence} of epoch ${read.epoch} of ${read.agent}`;
    throw new Violation(this.name, `${node} returned ${step}, which ${flaws[0]}`);
  }

  #whatIsWrong({ agent, epoch, sequence }: Results['state'], askedMs: number): string | undefined {
    const { host, holders = [] } = this.#ledger.placement(agent, epoch) ?? {};
    const sequences = this.#sequences.get(`${agent}#${epoch}`);
    const having = holders.filter((replica) => (sequences?.get(replica) ?? -1) >= sequence).length;
    if (2 * having <= holders.length) return `is on ${having} of ${holders.length} holders`;
    const confirmedMs = this.#confirmedMs.get(`${agent}#${epoch}`);
    // The host needs no message to ask itself.
    const confirmed = holders.filter(
      (replica) => replica === host || (confirmedMs?.get(replica) ?? -1) >= askedMs,
    ).length;
    if (2 * confirmed > holders.length) return undefined;
    return `${confirmed} of ${holders.length} holders have confirmed since the read was asked`;
  }
}

/**
 * A host continues for 1.2 s after it last heard a leader, a leader leads for 1.2 s after a majority last answered,
 * and frames may be under way for 2 s. The limit is about twice the sum.
 */
const graceMs = 8_000;

/**
 * A node without a majority acknowledges no task of a fenced agent. The world knows which node heard which, and when
 * by the receiver's own clock: a node has contact when it heard a node that had heard a majority of the voters. In a large
 * cluster most nodes hear the leader through a relay.
 */
export class MajorityOnly implements Checker {
  readonly name = 'anytime-majority-only';
  readonly #ledger: Ledger;
  readonly #clockMs: (node: NodeId) => number;
  /** When each node last heard each other node, by the receiver's clock, in ms. */
  readonly #heardMs = new Map<NodeId, Map<NodeId, number>>();

  constructor(ledger: Ledger, clockMs: (node: NodeId) => number) {
    this.#ledger = ledger;
    this.#clockMs = clockMs;
  }

  happened(node: NodeId, event: Event): void {
    if (event.type !== 'message') return;
    let heard = this.#heardMs.get(node);
    if (heard === undefined) this.#heardMs.set(node, (heard = new Map()));
    const nowMs = this.#clockMs(node);
    const { from, message } = event;
    heard.set(from, nowMs);
    if (message.type !== 'appendRequest' || message.body.leader === '') return;
    // A relayed request counts as contact with the leader, at the time when the relay itself last heard the leader.
    const { leader } = message.body;
    const ageMs = this.#clockMs(from) - (this.#heardMs.get(from)?.get(leader) ?? Number.NEGATIVE_INFINITY);
    if (nowMs - ageMs > (heard.get(leader) ?? Number.NEGATIVE_INFINITY)) heard.set(leader, nowMs - ageMs);
  }

  sent(node: NodeId, _cluster: string, message: Message): void {
    if (message.type !== 'taskAnswer' || message.body.refusal !== '') return;
    // Provisional answers of autonomous agents are judged by `anytime-branch`.
    if (message.body.branch !== undefined) return;
    const { voters } = this.#ledger;
    const hasMajority = (one: NodeId, withinMs: number): boolean => {
      const heard = this.#heardBy(one, withinMs);
      return voters.filter((voter) => voter === one || heard.has(voter)).length > voters.length / 2;
    };
    if (hasMajority(node, graceMs)) return;
    if ([...this.#heardBy(node, graceMs)].some((other) => hasMajority(other, 2 * graceMs))) return;
    const { task, agent } = message.body;
    throw new Violation(this.name, `${node} answered ${task} of ${agent}, cut off from a majority for ${graceMs} ms`);
  }

  #heardBy(node: NodeId, withinMs: number): Set<NodeId> {
    const nowMs = this.#clockMs(node);
    const heard = [...(this.#heardMs.get(node) ?? [])].filter(([, atMs]) => nowMs - atMs <= withinMs);
    return new Set(heard.map(([other]) => other));
  }
}
