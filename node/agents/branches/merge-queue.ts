import type { Peers } from '../../kernel/membership/peers.ts';
import { replicatedBytesMax } from '../../kernel/model/settings.ts';
import type { BranchRecord, Checkpoint, MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { Backoff } from '../../lib/backoff.ts';
import { type BranchCopy, baseOf } from '../hosting/branch-copy.ts';
import type { BranchEntry } from '../model/branch.ts';
import { decodeMailbox } from '../model/mailbox.ts';
import { findBranch } from '../registry/branch-apply.ts';
import type { BranchParts } from './branch-runs.ts';

type PartName = Pick<BranchEntry, 'id' | 'number'>;

/** What has arrived of one part of a branch. */
interface Download extends PartName {
  record: BranchRecord | undefined;
  checkpoint: Checkpoint | undefined;
  /** Selects the next keeper; 0 until the first request of a turn. */
  asked: number;
}

interface MergeQueueInit {
  agent: string;
  parts: Pick<BranchParts, 'context' | 'state' | 'store' | 'fetches'>;
  peers: Pick<Peers, 'canReach'>;
  /** Called when a copy has arrived completely. */
  onFetched(part: PartName): void;
}

export const isSamePart = (one: PartName, other: PartName | undefined): boolean =>
  one.id === other?.id && one.number === other.number;

/**
 * The open branches of one agent on its host: which one is merged next, and the copies from their keepers. One branch is
 * requested at a time. A branch that loses its turn keeps what has arrived and accepts late copies, since a slow line
 * may need longer than any timeout. So there are at most two states here for each open branch.
 */
export class MergeQueue {
  readonly #init: MergeQueueInit;
  #downloads: Download[] = [];
  /**
   * Backoff for parts whose keepers do not answer; its pause ends a part's turn. Failures are remembered for longer than a
   * round takes, so only the first turn has free retries.
   */
  readonly #outOfReach = new Backoff({ freeMax: 8, msMin: 5_000, msMax: 20_000, calmMs: 30 * 60_000 });
  /**
   * Backoff keys of the parts whose turn in this round has ended. Pauses alone would let two silent branches take turns
   * for ever, since the pause of each ends during the turn of the other.
   */
  readonly #hadTurn = new Set<string>();

  constructor(init: MergeQueueInit) {
    this.#init = init;
  }

  /** Frees the copies of all branches but these. */
  keepOnly(open: readonly PartName[]): void {
    const { agent, parts } = this.#init;
    const before = this.#downloads;
    this.#downloads = before.filter((download) => open.some((one) => isSamePart(one, download)));
    for (const { id } of before) if (!this.#downloads.some((kept) => kept.id === id)) parts.fetches.forget(agent, id);
  }

  /**
   * The part to work on: one whose copy is here, else `present` until its turn ends, else the first branch in the log.
   * Of a branch, the part with the highest number comes first, since it usually contains the others.
   */
  next(open: readonly BranchEntry[], present: PartName | undefined): BranchEntry | undefined {
    const ready = this.#reachedFirst(this.#leftInRound(open), open);
    const partsOf = (id: string | undefined): BranchEntry[] =>
      ready.filter((one) => one.id === id).sort((a, b) => b.number - a.number);
    const first =
      ready.find((one) => this.#isHere(one)) ??
      ready.find((one) => isSamePart(one, present)) ??
      partsOf(ready[0]?.id)[0];
    if (first === undefined) return undefined;
    // A newer part may contain this one. If it were merged after this one, it would become a fork.
    const next = partsOf(first.id).find(({ numbers }) => numbers?.includes(first.number)) ?? first;
    const download = this.#downloadOf(next);
    if (download !== undefined && !isSamePart(next, present)) download.asked = 0;
    return next;
  }

  /** The parts that are here, or may be fetched now and have not had their turn. When all have, a new round begins. */
  #leftInRound(open: readonly BranchEntry[]): BranchEntry[] {
    const { nowMs } = this.#init.parts.context;
    const due = open.filter((one) => this.#isHere(one) || this.#outOfReach.isOver(this.#backoffKey(one), nowMs));
    const left = due.filter((one) => this.#isHere(one) || !this.#hadTurn.has(this.#backoffKey(one)));
    if (left.length > 0) return left;
    this.#hadTurn.clear();
    return due;
  }

  /**
   * A branch goes last in its round if this node reaches no keeper of a part that it lacks: the retries before its backoff
   * begins can take minutes, since their timeout doubles. A timeout alone does not change the order, since a large copy
   * may still be on its way.
   */
  #reachedFirst(left: BranchEntry[], open: readonly BranchEntry[]): BranchEntry[] {
    const { parts, peers } = this.#init;
    const isReached = (node: NodeId): boolean => node === parts.context.self || peers.canReach(node);
    const unreached = open.filter((one) => !this.#isHere(one) && !one.keepers.some(isReached)).map(({ id }) => id);
    const reached = left.filter(({ id }) => !unreached.includes(id));
    return reached.length > 0 ? reached : left;
  }

  #isHere(part: PartName): boolean {
    return copyIn(this.#downloadOf(part)) !== undefined;
  }

  #downloadOf(part: PartName): Download | undefined {
    return this.#downloads.find((download) => isSamePart(download, part));
  }

  /** The copy of a branch, if it is here. Else a keeper is asked, unless an answer is still expected. */
  fetch(entry: BranchEntry): BranchCopy | undefined {
    const { id, number } = entry;
    let download = this.#downloadOf(entry);
    if (download === undefined) {
      download = { id, number, record: undefined, checkpoint: undefined, asked: 0 };
      this.#downloads.push(download);
    }
    if (copyIn(download) === undefined) this.#request(entry, download);
    return copyIn(download);
  }

  #request(entry: BranchEntry, download: Download): void {
    const { id, number, keepers } = entry;
    const { agent, parts } = this.#init;
    const { context, store, fetches } = parts;
    const { self, nowMs } = context;
    const kept = store.get(agent, id);
    const own = kept && store.copy(kept.key);
    if (own?.epoch === number) return take(download, kept, { ...own, state: own.state.bytes() });
    const living = this.#livingKeepers(entry);
    if (living.includes(fetches.awaitedFrom(agent, id) ?? '')) return;
    const key = this.#backoffKey(entry);
    if (download.asked > 0) this.#outOfReach.fail(key, nowMs);
    if (!this.#outOfReach.isOver(key, nowMs)) return void this.#hadTurn.add(key);
    // A keeper that the leader cannot reach may still answer this node.
    const others = living.length > 0 ? living : keepers.filter((node) => node !== self);
    // Each turn starts at a random keeper, since the first one may have lost its copy.
    if (download.asked === 0) download.asked = Math.floor(context.random() * others.length);
    const keeper = others[download.asked % others.length];
    download.asked += 1;
    if (keeper === undefined) return;
    const request = (base: boolean): void =>
      fetches.request(keeper, { agent, branch: id, base }, (from, copy) => this.#onCopy(id, from, copy));
    if (download.record === undefined) request(true);
    if (download.checkpoint === undefined) request(false);
  }

  #livingKeepers({ keepers }: BranchEntry): NodeId[] {
    const { context, state } = this.#init.parts;
    return keepers.filter((node) => node !== context.self && state.isAlive(node));
  }

  /** The key includes the living keepers, so a keeper that rejoins is asked without a backoff. */
  #backoffKey(entry: BranchEntry): string {
    return [entry.id, entry.number, ...this.#livingKeepers(entry)].join(' ');
  }

  /** A request names no part, so a late copy may be of another part than the one that was requested last. */
  #onCopy(id: string, from: NodeId, { record, checkpoint }: MessageOf<'branchCopy'>): void {
    const { agent, parts, onFetched } = this.#init;
    for (const download of this.#downloads) {
      const entry = findBranch(parts.state.agents.get(agent), download.id, download.number);
      if (download.id !== id || entry?.keepers.includes(from) !== true || copyIn(download) !== undefined) continue;
      take(download, record, checkpoint);
      if (copyIn(download) !== undefined) onFetched(download);
    }
  }
}

function take(download: Download, record: BranchRecord | undefined, checkpoint: Checkpoint | undefined): void {
  if (record !== undefined && isReadable(record.baseState)) download.record = record;
  if (checkpoint?.epoch === download.number && isReadable(checkpoint.state)) download.checkpoint = checkpoint;
}

function copyIn(download: Download | undefined): BranchCopy | undefined {
  const { record, checkpoint } = download ?? {};
  if (record === undefined || checkpoint === undefined) return undefined;
  return {
    branch: record.branch,
    number: checkpoint.epoch,
    base: baseOf(record),
    baseState: record.baseState,
    sequence: checkpoint.sequence,
    state: checkpoint.state,
    results: checkpoint.results,
  };
}

function isReadable(state: Uint8Array): boolean {
  try {
    return state.byteLength <= replicatedBytesMax && decodeMailbox(state).length >= 0;
  } catch {
    return false;
  }
}
