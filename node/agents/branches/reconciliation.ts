import type { Peers } from '../../kernel/membership/peers.ts';
import { limits, replicatedBytesMax } from '../../kernel/model/settings.ts';
import type { AgentRecord } from '../../kernel/state/cluster-state.ts';
import type { BranchRecord, Checkpoint, MessageOf, NodeId, TaskResult } from '../../kernel/wire/message.ts';
import { Backoff } from '../../lib/backoff.ts';
import { fromBytes, toBytes, whyIn } from '../../lib/text.ts';
import { type BranchCopy, baseOf, doneOn, hasOnlyAttempts } from '../hosting/branch-merges.ts';
import type { Instance } from '../hosting/instance.ts';
import { type BranchEntry, isOpen, whyNoAncestor } from '../model/branch.ts';
import { decodeMailbox } from '../model/mailbox.ts';
import { mergeTaskOf } from '../model/task.ts';
import { findBranch } from '../registry/branch-apply.ts';
import type { BranchParts } from './branch-runs.ts';

type BranchResult = Pick<MessageOf<'branchDone'>, 'outcome' | 'reason' | 'steps'>;

/** A branch that is being merged into an agent's history, or is to become a fork. */
interface Work {
  instance: Instance;
  id: string;
  number: number;
  sinceMs: number;
  askedMs: number;
  isMerging: boolean;
  /** Until when this node waits for the replicas to have a step of the agent, which ends the branch, ms. */
  awaitsUntilMs: number;
  done: BranchResult | undefined;
}

const stepWithinMs = 5_000;
const fastForwarded = toBytes('{"outcome":"fastForwarded"}');

/**
 * Merges branches into the histories of the agents that run here, one branch of each agent at a time. The step that
 * merges a branch is a task of the agent, with an id made from that of the branch. After a failure, a new attempt finds
 * by this id what is done already.
 */
export class Reconciliation {
  readonly #parts: BranchParts;
  readonly #peers: Pick<Peers, 'canReach'>;
  /** Reports the end of a branch to the leader. */
  readonly #reportEnd: (done: MessageOf<'branchDone'>) => void;
  readonly #works = new Map<string, Work>();
  readonly #queues = new Map<Instance, MergeQueue>();

  constructor(parts: BranchParts, peers: Pick<Peers, 'canReach'>, reportEnd: (done: MessageOf<'branchDone'>) => void) {
    this.#parts = parts;
    this.#peers = peers;
    this.#reportEnd = reportEnd;
  }

  tick(): void {
    const { state, hosting } = this.#parts;
    for (const instance of this.#queues.keys()) if (instance.hasEnded) this.#drop(instance);
    for (const instance of hosting.own()) {
      if (instance.assignment.partition !== 'autonomous') continue;
      const { agent } = instance.assignment;
      const record = state.agents.get(agent);
      const open = record?.branches?.filter(isOpen) ?? [];
      if (record === undefined || open.length === 0) this.#drop(instance);
      else if (instance.isActive) this.#look(record, instance, open);
      else this.#works.delete(agent);
    }
  }

  /** Drops the work on an agent's branches, and frees their copies. */
  #drop(instance: Instance): void {
    this.#queues.get(instance)?.keepOnly([]);
    if (this.#queues.delete(instance)) this.#works.delete(instance.assignment.agent);
  }

  #queueOf(instance: Instance): MergeQueue {
    const { agent } = instance.assignment;
    const queue =
      this.#queues.get(instance) ??
      new MergeQueue({
        agent,
        parts: this.#parts,
        peers: this.#peers,
        onFetched: (part) => {
          const work = this.#works.get(agent);
          // The next tick continues at once.
          if (work !== undefined && isSamePart(part, work)) work.askedMs = Number.NEGATIVE_INFINITY;
        },
      });
    this.#queues.set(instance, queue);
    return queue;
  }

  #look(agent: AgentRecord, instance: Instance, open: readonly BranchEntry[]): void {
    const { nowMs, settings } = this.#parts.context;
    const queue = this.#queueOf(instance);
    queue.keepOnly(open);
    let work = this.#works.get(agent.id);
    const isBegun = work?.isMerging === true || work?.done !== undefined;
    const begun = open.find((one) => isBegun && isSamePart(one, work));
    // A merge that an earlier host has not reported ends first: other parts are judged by what the log says of it.
    const merged = open.find(({ id, number }) => instance.merges.result(mergeTaskOf(id, number))?.ok);
    const entry = merged ?? begun ?? queue.next(open, work);
    if (entry === undefined) return void this.#works.delete(agent.id);
    if (work?.instance !== instance || !isSamePart(entry, work)) {
      work = {
        instance,
        id: entry.id,
        number: entry.number,
        sinceMs: nowMs,
        askedMs: Number.NEGATIVE_INFINITY,
        isMerging: false,
        awaitsUntilMs: 0,
        done: undefined,
      };
      this.#works.set(agent.id, work);
    }
    if (nowMs - work.sinceMs < settings.reconcileAfterMs || nowMs - work.askedMs < settings.holderRetryMs) return;
    work.askedMs = nowMs;
    this.#advance(agent, entry, work);
  }

  #advance(agent: AgentRecord, entry: BranchEntry, work: Work): void {
    const { merges } = work.instance;
    const task = mergeTaskOf(entry.id, entry.number);
    if (work.done !== undefined) return this.#end(agent.id, work, work.done);
    if (this.#parts.context.nowMs < work.awaitsUntilMs) return;
    if (work.isMerging && merges.has(task)) return;
    work.isMerging = false;
    const known = merges.result(task);
    if (known !== undefined && known.tries === undefined && known.aside === undefined) {
      return this.#endAfter(known.sequence, agent.id, work, doneBy(known, entry));
    }
    const later = agent.branches?.find((other) => isMergedPart(other, entry) && other.numbers?.includes(entry.number));
    if (later !== undefined) {
      const reason = 'a later part of the branch contains it and was merged';
      return this.#end(agent.id, work, { outcome: 'contained', reason, steps: later.end?.steps ?? 0 });
    }
    const copy = this.#queueOf(work.instance).fetch(entry);
    if (copy !== undefined) this.#reconcile(agent, entry, work, copy);
  }

  #reconcile(agent: AgentRecord, entry: BranchEntry, work: Work, copy: BranchCopy): void {
    const { merges } = work.instance;
    const steps = Math.max(0, merges.sequence - copy.base.sequence);
    const end = (outcome: BranchResult['outcome'], reason: string): void =>
      this.#end(agent.id, work, { outcome, reason, steps });
    const others = agent.branches?.filter((other) => isMergedPart(other, entry)) ?? [];
    // A part that exceeds the deduplication window has forgotten its first tasks, which another part may have as well.
    const isLong = (part: BranchCopy | BranchEntry): boolean => stepsOf(part) > this.#parts.context.settings.resultsMax;
    if (others.length > 0 && !isLong(copy) && merges.knowsAllOf(copy)) {
      const last = doneOn(copy).map(({ task }) => merges.result(task)?.sequence ?? 0);
      const reason = 'another part of the branch contains all of it';
      return this.#endAfter(Math.max(0, ...last), agent.id, work, { outcome: 'contained', reason, steps });
    }
    const whyUnrelated = whyNoAncestor(agent.lineage ?? [], copy.base, merges.sequence);
    if (whyUnrelated !== undefined) return end('forked', `no common base: ${whyUnrelated}`);
    if (copy.sequence <= copy.base.sequence || (!isLong(copy) && hasOnlyAttempts(copy))) {
      // The branch may have answered tasks that its base has done, in a step that only this host and the keepers know.
      const reason = 'no task was done on it';
      return this.#endAfter(copy.base.sequence, agent.id, work, { outcome: 'contained', reason, steps });
    }
    const { version } = merges;
    // The agent continues from a state that another version wrote, and no step has recorded the current version yet.
    // The branch is retried later.
    if (version === undefined) return;
    const other = [copy.baseState, copy.state]
      .map((state) => decodeMailbox(state).version)
      .find((is) => is !== version);
    if (other !== undefined) {
      return end('forked', `version ${other} of its code wrote it, and the agent is at version ${version}`);
    }
    // If the results merged from other parts have left the deduplication window, tasks could be merged twice.
    const known = others.map(({ base, end: ended }) => base.sequence + (ended?.steps ?? 0));
    // The log may have dropped an ended part, even if it still lists a later one.
    const mayLackParts = entry.base.sequence <= (agent.branchesBelow ?? -1);
    if (mayLackParts) known.push(entry.base.sequence);
    if (!known.every((sequence) => merges.remembersSince(sequence))) return end('forked', othersForgotten);
    const worked = others.filter((part) => stepsOf(part) > 0);
    if ((worked.length > 0 || mayLackParts) && [copy, ...worked].some(isLong)) return end('forked', partsTooLong);
    if (merges.mayFastForward(copy)) {
      const wrong = merges.fastForward(copy, fastForwarded, () =>
        end('fastForwarded', 'the majority side did nothing meanwhile'),
      );
      work.isMerging = wrong === undefined;
      if (wrong !== undefined) end('forked', `it cannot be taken over: ${wrong}`);
      return;
    }
    work.isMerging = true;
    merges.begin(copy, ({ ok, refusal, value }) => {
      if (refusal === 'agentNotReady' || refusal === 'backlogFull') work.isMerging = false;
      else if (ok && refusal === '') end('merged', 'by the merge function of its code');
      else end('forked', refusal === '' ? whyIn(value).reason : `its merge function crashed: ${whyIn(value).reason}`);
    });
  }

  /**
   * Ends a branch once a majority of the replicas has a step of the agent. A change of the agent's epoch meanwhile
   * drops the callback, so the branch is looked at again after a while.
   */
  #endAfter(sequence: number, agent: string, work: Work, done: BranchResult): void {
    work.isMerging = true;
    work.awaitsUntilMs = this.#parts.context.nowMs + stepWithinMs;
    work.instance.merges.afterStep(sequence, () => this.#end(agent, work, done));
  }

  #end(agent: string, work: Work, result: BranchResult): void {
    const done = { ...result, reason: result.reason.slice(0, limits.reasonLengthMax) };
    work.isMerging = false;
    if (this.#works.get(agent) !== work) return;
    work.done = done;
    work.askedMs = this.#parts.context.nowMs;
    this.#reportEnd({ agent, branch: work.id, number: work.number, ...done });
  }
}

/** Whether `other` is another part of the same branch that was merged completely. */
const isMergedPart = (other: BranchEntry, { id, number }: Pick<BranchEntry, 'id' | 'number'>): boolean =>
  other.id === id && other.number !== number && other.end !== undefined && other.end.outcome !== 'forked';

const othersForgotten =
  'another part of it was merged, and the agent did so much since then that their common base is no longer known';

const partsTooLong = 'another part of it was merged, and one of the two is too long to tell which tasks they share';

const stepsOf = ({ base, sequence }: Pick<BranchEntry, 'base' | 'sequence'>): number => sequence - base.sequence;

function doneBy({ ok, value, sequence, cancelled }: TaskResult, { base, tasks }: BranchEntry): BranchResult {
  const steps = Math.max(0, sequence - base.sequence - 1);
  if (!ok || cancelled === true) return { outcome: 'forked', reason: whyIn(value).reason, steps };
  const outcome = fromBytes(value).includes('fastForwarded') ? 'fastForwarded' : 'merged';
  // The steps before the merge adopted the results of the branch, and a later part needs all of them.
  return { outcome, reason: 'an earlier host merged it', steps: Math.max(0, steps - tasks) };
}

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

const isSamePart = (one: PartName, other: PartName | undefined): boolean =>
  one.id === other?.id && one.number === other.number;

/**
 * The open branches of one agent on its host: which one is merged next, and the copies from their keepers. One branch
 * is requested at a time. A branch that loses its turn keeps what has arrived and accepts late copies, since a slow
 * connection may need longer than any timeout. So there are at most two states here for each open branch.
 */
class MergeQueue {
  readonly #init: MergeQueueInit;
  #downloads: Download[] = [];
  /**
   * Backoff for parts whose keepers do not answer; its pause ends a part's turn. Failures are remembered for longer than a
   * round takes, so only the first turn has free retries.
   */
  readonly #outOfReach = new Backoff({ freeMax: 8, msMin: 5_000, msMax: 20_000, calmMs: 30 * 60_000 });
  /**
   * Backoff keys of the parts whose turn in this round has ended. Pauses alone would let two silent branches take turns
   * forever, since the pause of each ends during the turn of the other.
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
    // A superseding part goes first: merged after this one, it would become a fork.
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
