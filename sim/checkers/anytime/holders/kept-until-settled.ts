import { isBranch } from '../../../../node/agents/model/branch.ts';
import { agentsIn, type MessageName, readMessageId } from '../../../../node/agents/model/task-id.ts';
import type { Write } from '../../../../node/kernel/interface/effect.ts';
import { limits } from '../../../../node/kernel/model/settings.ts';
import type { NodeId, TaskResult } from '../../../../node/kernel/wire/message.ts';
import type { HolderRecord } from '../../../../node/kernel/wire/messages.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { Ledger } from '../../../oracle/ledger.ts';
import { resultWritesIn } from '../../../oracle/results-on-disk.ts';
import { holderWritesIn } from '../../../oracle/written.ts';

/** The result of a message on a disk. `sequence` is the receiver's step. */
interface Stored extends MessageName {
  task: string;
  sequence: number;
  table: number;
}

/** What a node's process has written of one agent. */
interface Replica {
  record: HolderRecord | undefined;
  /** Results of messages, by record key. */
  results: Map<string, Stored>;
  /** Results that were deleted since `record`. */
  deleted: Stored[];
}

/** All results of messages to one agent that any disk has had. Those of lost steps cannot cause a false report. */
interface Received {
  /** By sender: the step below which its messages have settled. */
  settledBelow: Map<string, number>;
  /** By message: the receiver's latest step with a result of it. */
  latest: Map<string, number>;
}

/**
 * A holder keeps the result of a message, however many steps follow, until the sender has settled it or is gone (ADR 31).
 * Otherwise a repetition takes effect again, but only if the sender was away for a whole deduplication window just after
 * an answer was lost, which hardly happens in a run.
 */
export class KeptUntilSettled implements Checker {
  readonly name = 'anytime-kept-until-settled';
  /** By node and agent. */
  readonly #replicas = new Map<NodeId, Map<string, Replica>>();
  readonly #received = new Map<string, Received>();
  readonly #ledger: Pick<Ledger, 'agents'>;

  constructor(ledger: Pick<Ledger, 'agents'>) {
    this.#ledger = ledger;
  }

  /** The disk may have been wiped, or replaced by an older copy. */
  started(node: NodeId): void {
    this.#replicas.delete(node);
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const { agent, key, table, result, holder } of resultWritesIn(writes)) {
      // The parts of a branch are several histories under one name.
      if (isBranch(agent)) continue;
      const replica = this.#replicaOf(node, agent);
      if (holder !== undefined) {
        this.#judge(node, agent, replica, holder);
        continue;
      }
      if (result?.endedSender !== undefined) this.#expectGone(node, agent, result.endedSender);
      const before = replica.results.get(key);
      if (before !== undefined && result === undefined) replica.deleted.push(before);
      const message = result && this.#note(agent, result);
      if (result === undefined || message === undefined) replica.results.delete(key);
      else replica.results.set(key, { ...message, task: result.task, sequence: result.sequence, table });
    }
    for (const { agent, record } of holderWritesIn(writes))
      if (record === undefined) this.#replicas.get(node)?.delete(agent);
  }

  #expectGone(node: NodeId, agent: string, sender: string): void {
    const { agents, created } = agentsIn(sender);
    if (agents.some((name) => this.#ledger.agents.get(name)?.createdAt === created))
      throw new Violation(this.name, `${node} has a step in which ${agent} forgets ${sender}, which was not deleted`);
  }

  /** Notes what a result says of its sender. Returns the message if the result has to be kept for that sender. */
  #note(agent: string, { task, sequence, settledBelow, endedSender }: TaskResult): MessageName | undefined {
    if (endedSender !== undefined) this.#receivedBy(agent).settledBelow.set(endedSender, Number.POSITIVE_INFINITY);
    const message = readMessageId(task);
    if (message === undefined) return undefined;
    const received = this.#receivedBy(agent);
    raise(received.latest, task, sequence);
    if (settledBelow === undefined) return undefined;
    raise(received.settledBelow, message.sender, settledBelow);
    return message;
  }

  /** A holder's record follows the results of its step, so all reasons for their deletion are known by now. */
  #judge(node: NodeId, agent: string, replica: Replica, record: HolderRecord): void {
    const { record: before, deleted } = replica;
    replica.record = record;
    if (deleted.length === 0) return;
    replica.deleted = [];
    // Another epoch may lack the steps: they were never acknowledged, their loss was accepted, or it is a namesake's.
    if (before?.epoch !== record.epoch || record.sequence <= before.sequence) return;
    const { settledBelow, latest } = this.#receivedBy(agent);
    // Beyond this limit the oldest messages are remembered only like tasks of clients.
    if (latest.size > limits.messageResultsMax) return;
    for (const { task, sender, step, sequence, table } of deleted) {
      const isReplaced = table !== (record.table ?? 0) || sequence < (latest.get(task) ?? 0);
      if (isReplaced || step < (settledBelow.get(sender) ?? 0)) continue;
      const what = `with step ${record.sequence} of ${agent}, ${node} deleted the result of ${task} (step ${sequence})`;
      throw new Violation(this.name, `${what}, which its sender has not called settled`);
    }
  }

  #replicaOf(node: NodeId, agent: string): Replica {
    let replicas = this.#replicas.get(node);
    if (replicas === undefined) this.#replicas.set(node, (replicas = new Map()));
    let replica = replicas.get(agent);
    if (replica === undefined) replicas.set(agent, (replica = { record: undefined, results: new Map(), deleted: [] }));
    return replica;
  }

  #receivedBy(agent: string): Received {
    let received = this.#received.get(agent);
    if (received === undefined) this.#received.set(agent, (received = { settledBelow: new Map(), latest: new Map() }));
    return received;
  }
}

function raise(highest: Map<string, number>, key: string, value: number): void {
  highest.set(key, Math.max(value, highest.get(key) ?? 0));
}
