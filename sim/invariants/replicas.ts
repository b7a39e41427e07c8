import { isBranch } from '../../node/agents/model/branch.ts';
import { agentsIn, type MessageName, readMessageId } from '../../node/agents/model/task.ts';
import { partOf, StateBytes } from '../../node/agents/replication/state-bytes.ts';
import type { Report, Write } from '../../node/kernel/interface/effect.ts';
import { keys } from '../../node/kernel/log/records.ts';
import { limits } from '../../node/kernel/model/settings.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { type ReplicaRecord, StateParts, StateStep, TaskResult } from '../../node/kernel/wire/messages.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import type { Ledger } from '../world/oracle/ledger.ts';
import { resultWritesIn } from '../world/oracle/results-on-disk.ts';
import { replicaRecordOf, replicaWritesIn } from '../world/oracle/written.ts';

/** Replicas that have the same step of the same epoch have the same state, whichever changes led to it. */
export class SameState implements Checker {
  readonly name = 'anytime-same-state';
  /**
   * For each agent, the checksum of every step of its latest epoch that is on a disk, and the node that wrote the
   * step first.
   */
  readonly #steps = new Map<string, { epoch: number; sums: Map<number, { checksum: number; node: NodeId }> }>();

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const { agent, record } of replicaWritesIn(writes)) {
      if (record === undefined) continue;
      const { epoch, sequence, checksum } = record;
      // Steps of an older epoch are not compared, since other nodes may have replaced theirs by now.
      if (epoch > 0) this.#compare(node, agent, epoch, sequence, checksum);
    }
  }

  #compare(node: NodeId, agent: string, epoch: number, sequence: number, checksum: number): void {
    let steps = this.#steps.get(agent);
    if (steps === undefined || steps.epoch < epoch) this.#steps.set(agent, (steps = { epoch, sums: new Map() }));
    if (steps.epoch > epoch) return;
    const first = steps.sums.get(sequence);
    if (first === undefined) steps.sums.set(sequence, { checksum, node });
    else if (first.checksum !== checksum) {
      const what = `${node} and ${first.node} keep different states as step ${sequence} of epoch ${epoch} of ${agent}`;
      throw new Violation(this.name, what);
    }
  }
}

interface Disks {
  running(): readonly NodeId[];
  read(node: NodeId, key: string): Uint8Array | undefined;
}

/** Number of steps that are compared. Unacknowledged steps are the last ones that a replica had. */
const comparedMax = 8;

/**
 * A replica that enters an epoch has the same tasks on disk as the other replicas of that epoch, also under the
 * sequence numbers that it had for a deposed host's steps. The checksum of a state does not cover the results, and a
 * wrong one shows only after a restart, a recovery from that replica, and a retry of the task.
 */
export class SameResults implements Checker {
  readonly name = 'anytime-same-results';
  readonly #disks: Disks;
  /** The last record, by agent and node. */
  readonly #records = new Map<string, Map<NodeId, ReplicaRecord>>();

  constructor(disks: Disks) {
    this.#disks = disks;
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const { agent, record } of replicaWritesIn(writes)) {
      let records = this.#records.get(agent);
      if (records === undefined) this.#records.set(agent, (records = new Map()));
      const before = records.get(node);
      if (record === undefined) records.delete(node);
      else records.set(node, record);
      if (before !== undefined && record !== undefined && before.epoch > 0 && record.epoch > before.epoch)
        this.#compare(node, agent, before.sequence);
    }
  }

  #compare(node: NodeId, agent: string, lastSequence: number): void {
    const own = this.#recordOn(node, agent);
    if (own === undefined) return;
    for (const other of this.#disks.running()) {
      const theirs = other === node ? undefined : this.#recordOn(other, agent);
      if (theirs?.epoch !== own.epoch) continue;
      const last = Math.min(lastSequence, own.sequence, theirs.sequence);
      for (let sequence = last; sequence > Math.max(0, last - comparedMax); sequence--) {
        const task = this.#taskOn(node, keys.result(agent, sequence, own.table));
        const otherTask = this.#taskOn(other, keys.result(agent, sequence, theirs.table));
        if (task === undefined || otherTask === undefined || task === otherTask) continue;
        const what = `in epoch ${own.epoch} of ${agent}, step ${sequence} is ${task} on the disk of ${node}`;
        throw new Violation(this.name, `${what}, and ${otherTask} on that of ${other}`);
      }
    }
  }

  #recordOn(node: NodeId, agent: string): ReplicaRecord | undefined {
    const value = this.#disks.read(node, keys.replica(agent));
    return value && replicaRecordOf(value);
  }

  #taskOn(node: NodeId, key: string): string | undefined {
    const value = this.#disks.read(node, key);
    return value && TaskResult.decode(value).task;
  }
}

const listPrefix = keys.state('');
const stepPrefix = keys.stateStep('', 0).slice(0, 'state-step/'.length);
const anySize = 1024;

/**
 * When a replica's disk lists the parts of a state, all these parts are there, and their checksum is that of the
 * step.
 */
export class WholeState implements Checker {
  readonly name = 'anytime-whole-state';

  durable(node: NodeId, writes: readonly Write[], read: (key: string) => Uint8Array | undefined): void {
    const lists = new Map<string, number>();
    for (const [at, { key, value }] of writes.entries()) {
      if (!key.startsWith(listPrefix)) continue;
      const agent = key.slice(listPrefix.length);
      if (value === undefined) lists.delete(agent);
      else lists.set(agent, at);
    }
    for (const [agent, at] of lists) this.#compare(node, agent, writes.slice(at), read);
  }

  /**
   * `since`: the writes of the batch from the list of parts on. Earlier changes in the batch do not apply to these
   * parts.
   */
  #compare(node: NodeId, agent: string, since: readonly Write[], read: (key: string) => Uint8Array | undefined): void {
    const replica = read(keys.replica(agent));
    const list = read(keys.state(agent));
    if (replica === undefined || list === undefined) return;
    const parts = StateParts.decode(list).parts.map((part) => read(keys.statePart(agent, part)));
    const what = `${node} keeps step ${replicaRecordOf(replica).sequence} of epoch ${replicaRecordOf(replica).epoch} of ${agent}`;
    if (parts.some((part) => part === undefined)) throw new Violation(this.name, `${what} without all of its parts`);
    let state = StateBytes.ofParts((parts as Uint8Array[]).map(partOf), anySize);
    for (const { key, value } of since) {
      if (!key.startsWith(`${stepPrefix}${agent}/`) || value === undefined) continue;
      for (const change of StateStep.decode(value).changes) state = state.splice(change);
    }
    if (state.checksum !== replicaRecordOf(replica).checksum)
      throw new Violation(this.name, `${what}, and its parts are others`);
  }
}

/** No simulated fault alters memory, so a node that keeps getting wrong parts of a state asks for the wrong ones. */
export class MatchingParts implements Checker {
  readonly name = 'anytime-matching-parts';

  reported(node: NodeId, { kind, text }: Report): void {
    if (kind === 'stateMismatch') throw new Violation(this.name, `${node} reports: ${text}`);
  }
}

/** The result of a message on a disk. `sequence` is the receiver's step. */
interface Stored extends MessageName {
  task: string;
  sequence: number;
  table: number;
}

/** What a node's process has written of one agent. */
interface Replica {
  record: ReplicaRecord | undefined;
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
 * A replica keeps the result of a message, however many steps follow, until the sender has settled it or is gone.
 * Otherwise a repetition takes effect again, but only if the sender was away for a whole deduplication window just
 * after an answer was lost, which hardly happens in a run.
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
    for (const { agent, key, table, result, record } of resultWritesIn(writes)) {
      // The parts of a branch are several histories under one name.
      if (isBranch(agent)) continue;
      const replica = this.#replicaOf(node, agent);
      if (record !== undefined) {
        this.#judge(node, agent, replica, record);
        continue;
      }
      if (result?.endedSender !== undefined) this.#expectGone(node, agent, result.endedSender);
      const before = replica.results.get(key);
      if (before !== undefined && result === undefined) replica.deleted.push(before);
      const message = result && this.#note(agent, result);
      if (result === undefined || message === undefined) replica.results.delete(key);
      else replica.results.set(key, { ...message, task: result.task, sequence: result.sequence, table });
    }
    for (const { agent, record } of replicaWritesIn(writes))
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

  /** A replica's record follows the results of its step, so all reasons for their deletion are known by now. */
  #judge(node: NodeId, agent: string, replica: Replica, record: ReplicaRecord): void {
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
