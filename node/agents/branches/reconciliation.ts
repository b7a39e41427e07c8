import type { Peers } from '../../kernel/membership/peers.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { AgentRecord } from '../../kernel/state/cluster-state.ts';
import type { MessageOf, TaskResult } from '../../kernel/wire/message.ts';
import { fromBytes, toBytes } from '../../lib/text.ts';
import { type BranchCopy, doneOn, hasOnlyTries } from '../hosting/branch-copy.ts';
import type { Instance } from '../hosting/instance.ts';
import { type BranchEntry, isOpen, whyNoAncestor } from '../model/branch.ts';
import { decodeMailbox } from '../model/mailbox.ts';
import { mergeTaskOf } from '../model/task-id.ts';
import type { BranchParts } from './branch-runs.ts';
import { isSamePart, MergeQueue } from './merge-queue.ts';

type BranchResult = Pick<MessageOf<'branchDone'>, 'outcome' | 'reason' | 'steps'>;

/** A branch that is being merged into an agent's history, or is to become a fork. */
interface Work {
  instance: Instance;
  id: string;
  number: number;
  sinceMs: number;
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
          // The next tick goes on at once.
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
    this.#goOn(agent, entry, work);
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
    const copy = this.#queueOf(work.instance).fetch(entry);
    if (copy !== undefined) this.#reconcile(agent, entry, work, copy);
  }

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
