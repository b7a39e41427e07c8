import { isFlush, kindOf } from '../../../node/agents/model/task-id.ts';
import type { Effect, EffectOf, Report, Write } from '../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { Ledger } from '../../oracle/ledger.ts';
import { LoggedCommands } from '../../oracle/logged-commands.ts';
import { deletedBy } from '../../oracle/report-kinds.ts';

interface Facts {
  nowMs(): number;
  /** When the entry with this index was first on a disk, ms. */
  proposedMs(index: number): number;
  /** The work in the newest state of the agent on any disk, in words; undefined if it has none. */
  workOf(agent: string): string | undefined;
}

/** Longer than a review takes, with the entries before and after it, ms. */
const closedMsMax = 10_000;

/**
 * A deletion that nobody forced loses no work: from the proposal of its command on, the agent begins no task, and its last
 * state has no undelivered message and no unfinished run. And no agent stays closed once the faults are over.
 */
export class GuardedDeletion implements Checker {
  readonly name = 'anytime-guarded-deletion';
  readonly #ledger: Pick<Ledger, 'agents' | 'raftIndexOf'>;
  readonly #facts: Facts;
  readonly #commands: LoggedCommands;
  /** The agents that the log has closed, with the time of that entry, ms. */
  readonly #closed = new Map<string, number>();
  /** The agents that an applied command has cleared for deletion, with the time of its proposal, ms. */
  readonly #cleared = new Map<string, number>();
  /** The last task that each closed agent began in its active epoch. */
  readonly #begun = new Map<string, { task: string; atMs: number }>();
  #index = 0;

  constructor(ledger: Pick<Ledger, 'agents' | 'raftIndexOf'>, facts: Facts) {
    this.#ledger = ledger;
    this.#facts = facts;
    this.#commands = new LoggedCommands((index) => ledger.raftIndexOf(index));
  }

  durable(_node: NodeId, writes: readonly Write[]): void {
    // A clearance follows its closure, so most runs keep no commands at all.
    if (this.#closed.size > 0) this.#commands.add(writes);
  }

  decided(_node: NodeId, { agent, task, epoch }: EffectOf<'runTask'>): void {
    if (!this.#closed.has(agent) || isFlush(kindOf(task)) || kindOf(task).type === 'merge') return;
    // A host that was replaced may run tasks, but acknowledges none.
    if (epoch >= (this.#ledger.agents.get(agent)?.active?.epoch ?? 0))
      this.#begun.set(agent, { task, atMs: this.#facts.nowMs() });
  }

  /** A report waits for its node's disk, where the same entry may delete the state. */
  queued(_node: NodeId, effect: Effect): void {
    if (effect.type === 'report' && effect.report.index > this.#index) this.#onDecided(effect.report);
  }

  #onDecided(report: Report): void {
    const { index, kind, details } = report;
    this.#index = index;
    const agents = (details['agents'] ?? []) as string[];
    if (kind === 'deletionBegun') for (const agent of agents) this.#closed.set(agent, this.#facts.nowMs());
    if (kind === 'deletionCalledOff') for (const agent of agents) this.#forget(agent);
    if (this.#closed.size === 0) return;
    for (const agent of this.#commands.of(report)?.cleared?.agents ?? [])
      if (this.#closed.has(agent) && !this.#cleared.has(agent)) this.#cleared.set(agent, this.#facts.proposedMs(index));
    this.#commands.forgetThrough(report);
    for (const agent of deletedBy(report)) {
      this.#judge(agent, index);
      this.#forget(agent);
    }
  }

  #judge(agent: string, index: number): void {
    const clearedMs = this.#cleared.get(agent);
    if (clearedMs === undefined) return;
    const { task, atMs = 0 } = this.#begun.get(agent) ?? {};
    const lost = atMs > clearedMs ? `the task ${task}, begun after its clearance` : this.#facts.workOf(agent);
    if (lost !== undefined) throw new Violation(this.name, `entry ${index} deletes ${agent} with ${lost}`);
  }

  #forget(agent: string): void {
    for (const table of [this.#closed, this.#cleared, this.#begun]) table.delete(agent);
  }

  finish(): void {
    for (const [agent, sinceMs] of this.#closed) {
      if (this.#facts.nowMs() - sinceMs > closedMsMax) throw new Violation(this.name, `${agent} is still closed`);
    }
  }
}
