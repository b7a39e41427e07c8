import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { Decisions } from '../../kernel/log/decisions.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { baseOf, doneOn } from '../hosting/branch-copy.ts';
import { type BranchCommand, branchPattern, isBranch } from '../model/branch.ts';
import { findBranch, forksFirst, whyNotFound } from '../registry/branch-apply.ts';
import type { BranchStore, KeptBranch } from './branch-store.ts';

const reportIntervalMs = 500;
const reportedAgentsMax = 1_000;

/**
 * The reports about branches after a partition has healed. Keepers report their branches to the leader until the log
 * lists them, and forget each branch when the log says that all of it is in the majority's history. The leader writes
 * the reports to the log.
 */
export class BranchReports {
  readonly #context: Context;
  readonly #decisions: Decisions;
  readonly #store: BranchStore;
  readonly #reportedMs = new Map<string, number>();
  /** Agents that were reported for having too many branches. */
  readonly #reportedAgents = new Set<string>();

  constructor(context: Context, decisions: Decisions, store: BranchStore) {
    this.#context = context;
    this.#decisions = decisions;
    this.#store = store;
  }

  // ---- on a keeper ----

  tick(): void {
    if (this.#store.size === 0) return;
    for (const kept of this.#store.all()) if (kept.closed) this.#look(kept);
  }

  #look(kept: KeptBranch): void {
    const { key, created, number, sequence } = kept;
    const { self, nowMs, out } = this.#context;
    const { state, leader } = this.#decisions;
    const agent = state.agents.get(kept.agent);
    // A node that restarts replays the log from before the agent was created.
    const isDeleted = agent?.created !== created && state.index >= created;
    const entry = findBranch(agent, kept.branch, number);
    const end = entry?.end;
    // Every keeper has the acknowledged steps, so there are none if this one has no copy. A copy without steps of its
    // own counts: its host may have answered from the steps with which the branch began.
    const isEmpty = number === 0;
    if (isDeleted || isEmpty || (end !== undefined && end.outcome !== 'forked')) return this.#forget(key);
    if (end !== undefined || (entry?.keepers.includes(self) && entry.sequence >= sequence)) return;
    if (nowMs - (this.#reportedMs.get(key) ?? Number.NEGATIVE_INFINITY) < reportIntervalMs) return;
    this.#reportedMs.set(key, nowMs);
    const results = this.#store.copy(key)?.results ?? [];
    const report = { ...kept, tasks: doneOn({ base: baseOf(kept), results }).length };
    if (leader === self) this.onReport(self, report);
    // Waits until the branch is closed on disk.
    else if (leader !== '') out.send(leader, { type: 'branchTold', body: report });
  }

  /**
   * An operator has deleted a fork or an open branch. The log may drop an old one with that very entry, and a copy that
   * the log does not list would be reported again.
   */
  onForkDeleted(agent: string, branch: string, number: number): void {
    const kept = this.#store.get(agent, branch);
    if (kept?.closed && kept.number === number) this.#forget(kept.key);
  }

  /**
   * Forgets the branches that the log listed before a snapshot, and no longer does. The log drops neither forks nor open
   * branches, so these were reconciled or deleted in the entries that this node has skipped.
   */
  onSnapshotInstalled(before: ClusterState['agents']): void {
    const { agents } = this.#decisions.state;
    for (const { key, agent, branch, number, closed } of this.#store.all()) {
      const wasListed = findBranch(before.get(agent), branch, number) !== undefined;
      if (closed && wasListed && findBranch(agents.get(agent), branch, number) === undefined) this.#forget(key);
    }
  }

  #forget(key: string): void {
    this.#reportedMs.delete(key);
    this.#store.forget(key);
  }

  // ---- on the leader ----

  onReport(from: NodeId, report: MessageOf<'branchTold'>): void {
    const { agent, branch: id, created, number, numbers, sequence, host, sinceMs, untilMs, tasks } = report;
    if (isBranch(agent) || !branchPattern.test(id) || !this.#decisions.mayLead()) return;
    const branch = { id, number, numbers, base: baseOf(report), sequence, host, sinceMs, untilMs, tasks };
    const found = { kind: 'branchFound', agent, created, keeper: from, branch } as const;
    // Each keeper repeats its report, so commands that the log would refuse are not proposed.
    const why = whyNotFound(this.#decisions.state, found);
    if (why !== undefined) return this.#reportWaiting(agent, why);
    // A new branch has found room, so the next wait is reported again. A known branch needs no room.
    if (findBranch(this.#decisions.state.agents.get(agent), id, number) === undefined)
      this.#reportedAgents.delete(agent);
    this.#decisions.proposeOnce('branch', `${from} ${agent} ${id} ${number}`, found);
  }

  /** The agent's host reports how a branch ended. */
  onDone(from: NodeId, done: MessageOf<'branchDone'>): void {
    const { agent, branch, number, reason, steps } = done;
    const { state } = this.#decisions;
    if (state.agents.get(agent)?.placement?.host !== from || !this.#decisions.mayLead()) return;
    const outcome = done.outcome as Extract<BranchCommand, { kind: 'branchEnd' }>['outcome'];
    const end = { kind: 'branchEnd', agent, branch, number, outcome, reason, steps } as const;
    this.#decisions.proposeOnce('branch', `${agent} ${branch} ${number}`, end);
  }

  #reportWaiting(agent: string, why: string): void {
    if (!why.endsWith(forksFirst) || this.#reportedAgents.has(agent) || this.#reportedAgents.size >= reportedAgentsMax)
      return;
    this.#reportedAgents.add(agent);
    reportLocally(this.#context, 'branchWaits', `a branch waits at its keeper: ${why}`, { agent });
  }
}
