import { isBranch } from '../../node/agents/model/branch.ts';
import { spaces } from '../../node/agents/model/row-spaces.ts';
import { agentsIn } from '../../node/agents/model/task.ts';
import type { NodeId, StepEntry } from '../../node/kernel/wire/message.ts';
import { applyBatch } from '../../node/lib/rows/batch.ts';
import type { KeyRange, RowKey } from '../../node/lib/rows/rows.ts';
import { partsOf } from '../../node/lib/rows/tuple.ts';
import { fromBytes } from '../../node/lib/text.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import type { ReplicaChange } from '../engine/replica-logs.ts';
import type { Ledger } from '../world/oracle/ledger.ts';

/** An epoch has one history: replicas that have the same step of the same epoch came there by the same writes. */
export class SameState implements Checker {
  readonly name = 'anytime-same-state';
  /** For each agent, the checksum of every step of its latest epoch that is on a disk, and the node that wrote it first. */
  readonly #steps = new Map<string, { epoch: number; sums: Map<number, { checksum: number; node: NodeId }> }>();

  replicaChanged(node: NodeId, { agent, step }: ReplicaChange): void {
    if (step === undefined) return;
    const { epoch, sequence, checksum } = step;
    let steps = this.#steps.get(agent);
    if (steps === undefined || steps.epoch < epoch) this.#steps.set(agent, (steps = { epoch, sums: new Map() }));
    if (steps.epoch > epoch) return;
    const first = steps.sums.getOrInsert(sequence, { checksum, node });
    if (first.checksum === checksum) return;
    const what = `${node} and ${first.node} keep different states as step ${sequence} of epoch ${epoch} of ${agent}`;
    throw new Violation(this.name, what);
  }
}

/** What the steps of one agent on any disk say of its messages. Those of lost steps cannot cause a false report. */
interface Received {
  /** By sender: the step below which its messages count as done. */
  settledBelow: Map<string, number>;
  /** The keys of the results of messages that have not settled. */
  unsettled: Set<RowKey>;
}

/**
 * An agent keeps the result of a message until it has recorded that the message is settled, or the sender is gone.
 * Otherwise a repetition takes effect again, but only if an answer was lost just then, which hardly happens in a run.
 */
export class KeptUntilSettled implements Checker {
  readonly name = 'anytime-kept-until-settled';
  readonly #received = new Map<string, Received>();
  readonly #ledger: Pick<Ledger, 'agents'>;

  constructor(ledger: Pick<Ledger, 'agents'>) {
    this.#ledger = ledger;
  }

  replicaChanged(node: NodeId, { agent, step }: ReplicaChange): void {
    // The parts of a branch are several histories under one name.
    if (step === undefined || isBranch(agent)) return;
    const what = `with step ${step.sequence} of ${agent}, ${node}`;
    const received = this.#received.getOrInsertComputed(agent, () => ({
      settledBelow: new Map(),
      unsettled: new Set(),
    }));
    const { ranges, senders } = deletionsIn(step.entries, received);
    const living = senders.find((sender) => this.#exists(sender));
    if (living !== undefined) throw new Violation(this.name, `${what} forgets ${living}, which was not deleted`);
    if (ranges.length === 0) return;
    for (const key of received.unsettled) {
      const [sender, sent, task] = partsOf(key, 1) as [string, number, string];
      if (sent < (received.settledBelow.get(sender) ?? 0) || !this.#exists(sender)) received.unsettled.delete(key);
      else if (ranges.some(({ from, to }) => from <= key && key < to))
        throw new Violation(this.name, `${what} deleted the result of ${task}, which has not settled`);
    }
  }

  #exists(sender: string): boolean {
    const { agents, created } = agentsIn(sender);
    return agents.some((name) => this.#ledger.agents.get(name)?.createdAt === created);
  }
}

/** Notes what the entries write of messages. Returns the ranges of their results and the senders that they delete. */
function deletionsIn(entries: readonly StepEntry[], { settledBelow, unsettled }: Received) {
  const ranges: KeyRange[] = [];
  const senders: string[] = [];
  const senderOf = (key: RowKey): string => partsOf(key, 1)[0] as string;
  for (const { writes } of entries)
    applyBatch(writes, {
      put(key, value) {
        if (key[0] === spaces.message) unsettled.add(key);
        if (key[0] !== spaces.sender) return;
        settledBelow.set(senderOf(key), Math.max(Number(fromBytes(value)), settledBelow.get(senderOf(key)) ?? 0));
      },
      delete: (key) => key[0] === spaces.sender && senders.push(senderOf(key)),
      deleteRange: (range) => range.from[0] === spaces.message && ranges.push(range),
    });
  return { ranges, senders };
}
