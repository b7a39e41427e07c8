import { type BranchCopy, baseOf, doneOn, hasOnlyTries } from '../hosting/branch-copy.ts';
import type { Instance } from '../hosting/instance.ts';
import type { Peers } from '../membership/peers.ts';
import { type BranchEntry, isOpen, mergeTaskOf, whyNoAncestor } from '../model/branch.ts';
import { decodeMailbox } from '../model/mailbox.ts';
import { limits, replicatedBytesMax } from '../model/settings.ts';
import { Backoff } from '../primitives/backoff.ts';
import { fromBytes, toBytes } from '../primitives/text.ts';
import { findBranch } from '../state-machine/appliers/branch-apply.ts';
import type { AgentRecord } from '../state-machine/cluster-state.ts';
import type { BranchRecord, Checkpoint, MessageOf, NodeId, TaskResult } from '../wire/message.ts';
import type { BranchParts } from './branch-runs.ts';

type BranchResult = Pick<MessageOf<'branchDone'>, 'outcome' | 'reason' | 'steps'>;

/** A branch that is being merged into an agent's history, or is to become a fork. */
interface Work {
  instance: Instance;
  id: string;
  number: number;
  sinceMs: number;
  record: BranchRecord | undefined;
  checkpoint: Checkpoint | undefined;
  asked: number;
  askedMs: number;
  isMerging: boolean;
  /** Until when this node waits for the holders to have a step of the agent, which ends the branch, ms. */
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
  /**
   * Pauses for branches that no keeper handed over lately: the agent's other branches need not wait for them. A series of
   * failures outlasts its pauses, since two branches out of reach would else take turns for ever.
   */
  readonly #outOfReach = new Backoff({ freeMax: 8, msMin: 5_000, msMax: 20_000, calmMs: 60_000 });

  constructor(parts: BranchParts, peers: Pick<Peers, 'canReach'>, reportEnd: (done: MessageOf<'branchDone'>) => void) {
    this.#parts = parts;
    this.#peers = peers;
    this.#reportEnd = reportEnd;
  }

  tick(): void {
    const { state, hosting } = this.#parts;
    for (const instance of hosting.own()) {
      if (instance.assignment.partition !== 'autonomous') continue;
      const { agent } = instance.assignment;
      const record = state.agents.get(agent);
      const open = record?.branches?.filter(isOpen) ?? [];
      if (record === undefined || open.length === 0 || !instance.isActive) this.#drop(agent);
      else this.#look(record, instance, open);
    }
    for (const [agent, { instance }] of this.#works) if (instance.hasEnded) this.#drop(agent);
  }

  /** Drops the work on an agent's branch. Its requests would otherwise keep the fetched states in memory. */
  #drop(agent: string): void {
    const work = this.#works.get(agent);
    if (work === undefined) return;
    this.#works.delete(agent);
    this.#parts.fetches.forget(agent, work.id);
  }

  #look(agent: AgentRecord, instance: Instance, open: readonly BranchEntry[]): void {
    const { nowMs, settings } = this.#parts.context;
    let work = this.#works.get(agent.id);
    const isPresent = ({ id, number }: BranchEntry): boolean => id === work?.id && number === work.number;
    const isBegun = work?.isMerging === true || work?.done !== undefined;
    const needsNoKeeper = isBegun || (work?.record !== undefined && work.checkpoint !== undefined);
    const inTurn = new Set(this.#inTurn(open));
    const ready = open.filter((one) => (needsNoKeeper && isPresent(one)) || inTurn.has(one));
    const next = nextOf(ready);
    const present = ready.find(isPresent);
    // A newer part of the branch, reported meanwhile, may contain this one. If it were merged after this one, it would
    // become a fork.
    const isWithin = next?.id === present?.id && next?.numbers?.includes(present?.number ?? 0) === true;
    // A merge that an earlier host has not reported ends first: other parts are judged by what the log says of it.
    const merged = open.find(({ id, number }) => instance.merges.result(mergeTaskOf(id, number))?.ok);
    const entry = merged ?? (present === undefined || (isWithin && !isBegun) ? next : present);
    if (entry === undefined) return this.#drop(agent.id);
    const { id, number } = entry;
    if (work?.instance !== instance || work.id !== id || work.number !== number) {
      this.#drop(agent.id);
      work = {
        instance,
        id,
        number,
        sinceMs: nowMs,
        record: undefined,
        checkpoint: undefined,
        asked: 0,
        askedMs: Number.NEGATIVE_INFINITY,
        isMerging: false,
        awaitsUntilMs: 0,
        done: undefined,
      };
      this.#works.set(agent.id, work);
    }
    if (nowMs - work.sinceMs < settings.reconcileAfterMs || nowMs - work.askedMs < settings.holderRetryMs) return;
    work.askedMs = nowMs;
    this.#goOn(agent, entry, work);
  }

  /**
   * The branches that may be fetched now. A branch goes last if this node reaches no keeper of one of its parts: the
   * retries before its backoff begins can take minutes, since their timeout doubles. A timeout alone does not change the
   * order, since a large copy may still be on its way.
   */
  #inTurn(open: readonly BranchEntry[]): BranchEntry[] {
    const { context } = this.#parts;
    const isReached = (node: NodeId): boolean => node === context.self || this.#peers.canReach(node);
    const unreached = new Set(open.filter(({ keepers }) => !keepers.some(isReached)).map(({ id }) => id));
    const due = open.filter((one) => this.#outOfReach.isOver(this.#backoffKey(one), context.nowMs));
    const reached = due.filter(({ id }) => !unreached.has(id));
    return reached.length > 0 ? reached : due;
  }

  #goOn(agent: AgentRecord, entry: BranchEntry, work: Work): void {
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
    const later = agent.branches?.find((other) => isTakenIn(other, entry) && other.numbers?.includes(entry.number));
    if (later !== undefined) {
      const reason = 'a later part of the branch contains it and was merged';
      return this.#end(agent.id, work, { outcome: 'contained', reason, steps: later.end?.steps ?? 0 });
    }
    if (work.record === undefined || work.checkpoint === undefined) this.#fetch(agent.id, entry, work);
    if (work.record !== undefined && work.checkpoint !== undefined)
      this.#reconcile(agent, entry, work, copyOf(work.record, work.checkpoint));
  }

  // ---- fetching a branch from its keepers ----

  #livingKeepers({ keepers }: BranchEntry): NodeId[] {
    const { context, state } = this.#parts;
    return keepers.filter((node) => node !== context.self && state.isAlive(node));
  }

  /** The key includes the living keepers, so a keeper that rejoins is asked without a backoff. */
  #backoffKey(entry: BranchEntry): string {
    return [entry.id, entry.number, ...this.#livingKeepers(entry)].join(' ');
  }

  #fetch(agent: string, entry: BranchEntry, work: Work): void {
    const { id, number, keepers } = entry;
    const { context, store, fetches } = this.#parts;
    const { self, nowMs } = context;
    const kept = store.get(agent, id);
    const own = kept && store.copy(kept.key);
    if (own?.epoch === number) return take(work, kept, { ...own, state: own.state.bytes() });
    const living = this.#livingKeepers(entry);
    if (living.includes(fetches.awaitedFrom(agent, id) ?? '')) return;
    const key = this.#backoffKey(entry);
    if (work.asked > 0) this.#outOfReach.fail(key, nowMs);
    if (!this.#outOfReach.isOver(key, nowMs)) return;
    // A keeper that the leader cannot reach may still answer this node.
    const others = living.length > 0 ? living : keepers.filter((node) => node !== self);
    // Each round starts at a random keeper, since the first one may have lost its copy.
    if (work.asked === 0) work.asked = Math.floor(context.random() * others.length);
    const keeper = others[work.asked % others.length];
    work.asked += 1;
    if (keeper === undefined) return;
    const request = (base: boolean): void =>
      fetches.request(keeper, { agent, branch: id, base }, (from, copy) => this.#onCopy(work, from, copy));
    if (work.record === undefined) request(true);
    if (work.checkpoint === undefined) request(false);
  }

  #onCopy(work: Work, from: NodeId, { agent, record, checkpoint }: MessageOf<'branchCopy'>): void {
    const entry = findBranch(this.#parts.state.agents.get(agent), work.id, work.number);
    if (this.#works.get(agent) !== work || entry?.keepers.includes(from) !== true) return;
    take(work, record, checkpoint);
    if (work.record === undefined || work.checkpoint === undefined) return;
    this.#outOfReach.forget(this.#backoffKey(entry));
    // The next tick goes on at once.
    work.askedMs = Number.NEGATIVE_INFINITY;
  }

  // ---- the outcome of a branch ----

  #reconcile(agent: AgentRecord, entry: BranchEntry, work: Work, copy: BranchCopy): void {
    const { merges } = work.instance;
    const steps = Math.max(0, merges.sequence - copy.base.sequence);
    const end = (outcome: BranchResult['outcome'], reason: string): void =>
      this.#end(agent.id, work, { outcome, reason, steps });
    const others = agent.branches?.filter((other) => isTakenIn(other, entry)) ?? [];
    // A part that exceeds the deduplication window has forgotten its first tasks, which another part may have as well.
    const isLong = (part: BranchCopy | BranchEntry): boolean => stepsOf(part) > this.#parts.context.settings.resultsMax;
    if (others.length > 0 && !isLong(copy) && merges.knowsAllOf(copy)) {
      const last = doneOn(copy).map(({ task }) => merges.result(task)?.sequence ?? 0);
      const reason = 'another part of the branch contains all of it';
      return this.#endAfter(Math.max(0, ...last), agent.id, work, { outcome: 'contained', reason, steps });
    }
    const strange = whyNoAncestor(agent.lineage ?? [], copy.base, merges.sequence);
    if (strange !== undefined) return end('forked', `no common base: ${strange}`);
    if (copy.sequence <= copy.base.sequence || (!isLong(copy) && hasOnlyTries(copy))) {
      // The branch may have answered tasks that its base has done, in a step that only this host and the keepers know.
      const reason = 'no task was done on it';
      return this.#endAfter(copy.base.sequence, agent.id, work, { outcome: 'contained', reason, steps });
    }
    const { version } = merges;
    // The agent goes on from a state that another version wrote, and no step has recorded the present version yet. The
    // branch is tried again later.
    if (version === undefined) return;
    const other = [copy.baseState, copy.state]
      .map((state) => decodeMailbox(state).version)
      .find((is) => is !== version);
    if (other !== undefined) {
      return end('forked', `version ${other} of its code wrote it, and the agent is at version ${version}`);
    }
    // Where the agent no longer remembers what came with other parts of the branch, tasks could be merged twice.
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
      else end('forked', refusal === '' ? reasonIn(value) : `its merge function crashed: ${reasonIn(value)}`);
    });
  }

  /**
   * Ends a branch once a majority of the holders has a step of the agent. A change of the agent's epoch meanwhile drops the
   * callback, so the branch is looked at again after a while.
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

/** Whether another part of the same branch was taken in completely. */
const isTakenIn = (other: BranchEntry, { id, number }: Pick<BranchEntry, 'id' | 'number'>): boolean =>
  other.id === id && other.number !== number && other.end !== undefined && other.end.outcome !== 'forked';

const othersForgotten =
  'another part of it was merged, and the agent did so much since then that their common base is no longer known';

const partsTooLong = 'another part of it was merged, and one of the two is too long to tell which tasks they share';

const stepsOf = ({ base, sequence }: Pick<BranchEntry, 'base' | 'sequence'>): number => sequence - base.sequence;

function take(work: Work, record: BranchRecord | undefined, checkpoint: Checkpoint | undefined): void {
  if (record !== undefined && isReadable(record.baseState)) work.record = record;
  if (checkpoint?.epoch === work.number && isReadable(checkpoint.state)) work.checkpoint = checkpoint;
}

/**
 * The next branch to merge. Of its parts, the one with the highest number comes first, since it usually contains the
 * others.
 */
function nextOf(open: readonly BranchEntry[]): BranchEntry | undefined {
  const [first] = open;
  return open.filter(({ id }) => id === first?.id).sort((a, b) => b.number - a.number)[0];
}

function copyOf(record: BranchRecord, checkpoint: Checkpoint): BranchCopy {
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

function doneBy({ ok, value, sequence, cancelled }: TaskResult, { base, tasks }: BranchEntry): BranchResult {
  const steps = Math.max(0, sequence - base.sequence - 1);
  if (!ok || cancelled === true) return { outcome: 'forked', reason: reasonIn(value), steps };
  const outcome = fromBytes(value).includes('fastForwarded') ? 'fastForwarded' : 'merged';
  // The steps before the merge adopted the results of the branch, and a later part needs all of them.
  return { outcome, reason: 'an earlier host merged it', steps: Math.max(0, steps - tasks) };
}

function reasonIn(value: Uint8Array): string {
  try {
    return String((JSON.parse(fromBytes(value)) as { reason?: unknown }).reason);
  } catch {
    return 'no reason given';
  }
}
