import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import { idPattern } from '../../kernel/interface/operation-check.ts';
import { keys } from '../../kernel/log/records.ts';
import { quotaOf, replicatedBytesMax } from '../../kernel/model/settings.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { BranchHere, BranchRecord, Message, NodeId } from '../../kernel/wire/message.ts';
import { BranchRecord as BranchCodec } from '../../kernel/wire/messages.ts';
import { branchPattern, closedNumber, instanceName, isApart, isBranch } from '../model/branch.ts';
import { type Holder, type Kept, knowsAll } from '../replication/holder.ts';
import { StateBytes } from '../replication/state-bytes.ts';

/** Sends a message about a branch to a node, which may be this one. */
export type SendMessage = (
  to: NodeId,
  message: Extract<Message, { type: 'branchOrder' | 'branchKeep' | 'branchKept' | 'branchDone' }>,
) => void;

/**
 * A branch that this node keeps. `number` and `numbers` are those of its copy, which may be older than the record if a
 * host was ordered to run the branch and has not begun. `number` and `sequence` are 0 while there is no copy.
 */
export interface KeptBranch extends BranchRecord {
  /** The name under which the holder keeps the copy. */
  key: string;
  sequence: number;
  /** Whether a majority was heard: no step is added any more, under whatever number. */
  closed: boolean;
}

/**
 * The branches that this node keeps. For each, the node has a record of where the branch began, and a copy of its
 * state. The copy is kept by the node's `Holder` under the branch's key, with the branch's number in place of an epoch.
 * So a number fences older ones as an epoch does, and a branch that is sealed above all numbers is closed for good.
 */
export class BranchStore {
  readonly #context: Context;
  readonly #holder: Holder;
  readonly #state: ClusterState;
  readonly #records: Map<string, BranchRecord>;
  readonly #mayKeep: () => boolean;
  readonly #send: SendMessage;

  constructor(
    context: Context,
    holder: Holder,
    state: ClusterState,
    of: { records: Map<string, BranchRecord>; mayKeep: () => boolean; send: SendMessage },
  ) {
    this.#context = context;
    this.#holder = holder;
    this.#state = state;
    this.#records = of.records;
    this.#mayKeep = of.mayKeep;
    this.#send = of.send;
  }

  get(agent: string, branch: string): KeptBranch | undefined {
    return this.#kept(instanceName({ agent, branch }));
  }

  all(): KeptBranch[] {
    return [...this.#records.keys()].flatMap((key) => this.#kept(key) ?? []);
  }

  get size(): number {
    return this.#records.size;
  }

  #kept(key: string): KeptBranch | undefined {
    const record = this.#records.get(key);
    if (record === undefined) return undefined;
    const { epoch: number = 0, sequence = 0, sealedEpoch = 0 } = this.#holder.stepOf(key) ?? {};
    const isKnown = number === record.number || record.numbers.includes(number);
    const numbers = isKnown ? record.numbers.filter((before) => before < number) : [];
    return { ...record, key, number, numbers, sequence, closed: sealedEpoch === closedNumber };
  }

  copy(key: string): Kept | undefined {
    return this.#holder.kept(key);
  }

  /**
   * Accepts a host that is to run the branch under a number; answers once the number and the base of the branch are on
   * disk. Refuses if the copy here has steps that are missing in what the host goes on from, since they would be lost.
   */
  keep(from: NodeId, record: BranchRecord): void {
    const { agent, branch, number } = record;
    const key = instanceName({ agent, branch });
    const answer = (accepted: boolean): void =>
      this.#send(from, { type: 'branchKept', body: { agent, branch, number, accepted } });
    const isWanted = from === record.host && this.#isSound(record) && !this.#isApart(key, record);
    if (!this.#mayKeep() || !isWanted || !this.#findsRoom(key, record)) return answer(false);
    // The checksum comes last, since the state may be large.
    const { checksum } = StateBytes.of(record.baseState, this.#context.settings.statePartBytes);
    if (checksum !== record.baseChecksum) return answer(false);
    this.#holder.seal(key, number, knowsAll, ({ granted }) => {
      // Another branch may have taken the last room while the seal was written.
      if (!granted || !this.#mayKeep() || !this.#findsRoom(key, record)) return answer(false);
      this.#records.set(key, { ...record, baseState: record.baseState.slice() });
      const write = { key: keys.branch(key), value: BranchCodec.encode(record) };
      this.#context.out.persist([write], () => answer(true), true);
    });
  }

  /** Whether this node may keep the branch. Only a full host reports that, since a branch can run with fewer keepers. */
  #findsRoom(key: string, { agent, branch, host }: BranchRecord): boolean {
    const keptMax = quotaOf(this.#context.settings, 'branchesKeptMax');
    if (this.#records.has(key) || this.#records.size < keptMax) return true;
    const text = `the branch of ${agent} cannot run here: the node keeps its limit of ${keptMax} branches and forks`;
    if (host === this.#context.self) reportLocally(this.#context, 'branchStopped', text, { agent, branch, keptMax });
    return false;
  }

  #isApart(key: string, { number, numbers }: BranchRecord): boolean {
    const kept = this.#kept(key);
    return kept !== undefined && kept.number !== number && isApart(kept, numbers);
  }

  #isSound(record: BranchRecord): boolean {
    const { agent, created, baseState, number, keepers } = record;
    if (!idPattern.test(agent) || !branchPattern.test(record.branch)) return false;
    const known = this.#state.agents.get(agent);
    // A node that has just started may not know the agent yet: it can keep branches all the same.
    const isKnown = known?.created === created && known.partition === 'autonomous';
    if (!isKnown && this.#state.index >= created) return false;
    if (number <= 0 || number >= closedNumber || !keepers.includes(this.#context.self)) return false;
    return baseState.byteLength <= replicatedBytesMax;
  }

  /** Removes copies whose record did not reach the disk: nothing was acknowledged with them. */
  sweep(): void {
    for (const key of [...this.#holder.agents()]) {
      if (isBranch(key) && !this.#records.has(key)) this.#holder.onGone(key, Number.POSITIVE_INFINITY);
    }
  }

  /** Closes a branch: no step is added to it from here on, even before the closing is durable. */
  close(key: string): void {
    const record = this.#records.get(key);
    if (record === undefined || this.#kept(key)?.closed) return;
    const closed = { ...record, untilMs: this.#context.wallMs };
    this.#records.set(key, closed);
    this.#holder.seal(key, closedNumber, knowsAll, () => {});
    this.#context.out.persist([{ key: keys.branch(key), value: BranchCodec.encode(closed) }]);
  }

  forget(key: string): void {
    if (!this.#records.delete(key)) return;
    this.#holder.onGone(key, Number.POSITIVE_INFINITY);
    this.#context.out.persist([{ key: keys.branch(key), value: undefined }]);
  }

  /** The kept branches, as this node reports them to others. Only running branches list keepers, so the report fits a frame. */
  here(): BranchHere[] {
    return this.all().map((kept) => ({ ...kept, keepers: [], runs: false, active: false, tasks: 0 }));
  }
}
