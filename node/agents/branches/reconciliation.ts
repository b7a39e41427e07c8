import type { Peers } from '../../kernel/membership/peers.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { AgentRecord } from '../../kernel/state/cluster-state.ts';
import type { MessageOf, TaskResult } from '../../kernel/wire/message.ts';
import { unlessDamaged } from '../../lib/rows/rows.ts';
import { fromBytes, toBytes, whyIn } from '../../lib/text.ts';
import { type BranchCopy, hasTooManyShared } from '../hosting/branch-intake.ts';
import { doneOn, hasDoneNothing } from '../hosting/branch-merges.ts';
import type { Instance } from '../hosting/instance.ts';
import { type BranchEntry, isOpen, whyNoAncestor } from '../model/branch.ts';
import { mergeTaskOf } from '../model/task.ts';
import { isOver } from '../tasks/result-table.ts';
import { BranchDownloads, type OpenPart } from './branch-downloads.ts';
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
  readonly #downloads: BranchDownloads;
  /** Reports the end of a branch to the leader. */
  readonly #reportEnd: (done: MessageOf<'branchDone'>) => void;
  readonly #works = new Map<string, Work>();

  constructor(parts: BranchParts, peers: Pick<Peers, 'canReach'>, reportEnd: (done: MessageOf<'branchDone'>) => void) {
    this.#parts = parts;
    this.#downloads = new BranchDownloads(parts, peers);
    this.#reportEnd = reportEnd;
  }

  tick(): void {
    const { state, hosting } = this.#parts;
    const open: OpenPart[] = [];
    const wanted: OpenPart[] = [];
    for (const [agent, { instance }] of this.#works) if (!instance.isActive) this.#works.delete(agent);
    for (const instance of hosting.own()) {
      const { agent, partition } = instance.assignment;
      const record = partition === 'autonomous' ? state.agents.get(agent) : undefined;
      if (record === undefined) continue;
      const entries = record.branches?.filter(isOpen) ?? [];
      const due = entries.filter((entry) => !this.#isOutranked(agent, entry, entries));
      open.push(...entries.map((entry) => ({ agent, entry })));
      wanted.push(...due.filter((entry) => !laterPartOf(record, entry)).map((entry) => ({ agent, entry })));
      if (instance.isActive) this.#look(record, instance, entries, due);
    }
    this.#downloads.follow(open, wanted);
  }

  /** Deletes what has arrived of branches. */
  dropDownloads(): void {
    this.#downloads.follow([], []);
  }

  /** Of the parts of a branch, that with the highest number goes first, since it usually contains the others. */
  #isOutranked(agent: string, { id, number }: BranchEntry, open: readonly BranchEntry[]): boolean {
    return open.some(
      (entry) => entry.id === id && entry.number > number && !this.#downloads.isStalled({ agent, entry }),
    );
  }

  #look(agent: AgentRecord, instance: Instance, open: readonly BranchEntry[], due: readonly BranchEntry[]): void {
    const { nowMs, settings } = this.#parts.context;
    let work = this.#works.get(agent.id);
    const isBegun = work?.isMerging === true || work?.done !== undefined;
    const begun = open.find((one) => isBegun && isSamePart(one, work));
    // A merge that an earlier host has not reported ends first: other parts are judged by what the log says of it.
    const merged = open.find(({ id, number }) => instance.merges.result(mergeTaskOf(id, number))?.ok);
    const ready = due.filter(
      (one) => laterPartOf(agent, one) ?? this.#downloads.rowsOf({ agent: agent.id, entry: one }),
    );
    const entry = merged ?? begun ?? ready.find((one) => isSamePart(one, work)) ?? ready[0];
    if (entry === undefined) {
      this.#works.delete(agent.id);
      return instance.merges.dropRead();
    }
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
    if (known !== undefined && isOver(known)) {
      return this.#endAfter(known.sequence, agent.id, work, doneBy(known, entry));
    }
    const later = laterPartOf(agent, entry);
    if (later !== undefined) {
      const reason = 'a later part of the branch contains it and was merged';
      return this.#end(agent.id, work, { outcome: 'contained', reason, steps: later.end?.steps ?? 0 });
    }
    const rows = this.#downloads.rowsOf({ agent: agent.id, entry });
    const copy = rows && unlessDamaged(() => merges.read(entry, rows));
    // The next tick reads on.
    if (copy === undefined) work.askedMs = Number.NEGATIVE_INFINITY;
    else this.#reconcile(agent, entry, work, copy);
  }

  #reconcile(agent: AgentRecord, entry: BranchEntry, work: Work, copy: BranchCopy): void {
    const { merges } = work.instance;
    const steps = merges.stepsSince(copy.base.sequence);
    const end = (outcome: BranchResult['outcome'], reason: string): void =>
      this.#end(agent.id, work, { outcome, reason, steps });
    const others = agent.branches?.filter((other) => isMergedPart(other, entry)) ?? [];
    if (hasTooManyShared(copy)) return end('forked', tooManyShared);
    if (others.length > 0 && copy.isWhole && merges.knowsAllOf(copy)) {
      const last = doneOn(copy).reduce((max, { task }) => Math.max(max, merges.result(task)?.sequence ?? 0), 0);
      const reason = 'another part of the branch contains all of it';
      return this.#endAfter(last, agent.id, work, { outcome: 'contained', reason, steps });
    }
    const whyUnrelated = whyNoAncestor(agent.lineage ?? [], copy.base, merges.sequence);
    if (whyUnrelated !== undefined) return end('forked', `no common base: ${whyUnrelated}`);
    if (hasDoneNothing(copy)) {
      // The branch may have answered tasks that its base has done, in a step that only this host and the keepers know.
      const reason = 'no task was done on it';
      return this.#endAfter(copy.base.sequence, agent.id, work, { outcome: 'contained', reason, steps });
    }
    const { version } = merges;
    // The agent continues from a state that another version wrote, and no step has recorded the current version yet.
    // The branch is retried later.
    if (version === undefined) return;
    const other = copy.versions.find((is) => is !== version);
    if (other !== undefined) {
      return end('forked', `version ${other} of its code wrote it, and the agent is at version ${version}`);
    }
    // A task that both sides did, or that another part has brought, could be merged twice.
    if (!merges.remembersSince(copy.base.sequence)) return end('forked', resultsForgotten);
    // Only a part that an earlier release ran may lack results. The log may have dropped an ended part.
    const mayHaveOthers = others.length > 0 || entry.base.sequence <= (agent.branchesBelow ?? -1);
    if (mayHaveOthers && !copy.isWhole) return end('forked', partTooLong);
    if (merges.mayFastForward(copy)) {
      work.isMerging = true;
      return merges.fastForward(copy, fastForwarded, () =>
        end('fastForwarded', 'the majority side did nothing meanwhile'),
      );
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

/** A merged part of the same branch that continued from this one. */
const laterPartOf = ({ branches }: AgentRecord, entry: BranchEntry): BranchEntry | undefined =>
  branches?.find((other) => isMergedPart(other, entry) && other.numbers?.includes(entry.number));

const isSamePart = (one: BranchEntry, work: Work | undefined): boolean =>
  one.id === work?.id && one.number === work.number;

const resultsForgotten =
  'the agent no longer has all results since it began, so it cannot tell which tasks both sides did';

const tooManyShared = `more than ${limits.sharedTasksMax} of its tasks were also done by the majority, or by another part`;

const partTooLong = 'another part of it was merged, and this one has forgotten which tasks they share';

function doneBy({ ok, value, sequence, cancelled }: TaskResult, { base, tasks }: BranchEntry): BranchResult {
  const steps = Math.max(0, sequence - base.sequence - 1);
  if (!ok || cancelled === true) return { outcome: 'forked', reason: whyIn(value).reason, steps };
  const outcome = fromBytes(value).includes('fastForwarded') ? 'fastForwarded' : 'merged';
  // The steps before the merge adopted the results of the branch.
  return { outcome, reason: 'an earlier host merged it', steps: Math.max(0, steps - tasks) };
}
