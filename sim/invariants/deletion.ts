import { isFlush, kindOf } from '../../node/agents/model/task.ts';
import { MailReader } from '../../node/agents/tasks/mail-table.ts';
import type { Effect, EffectOf, Report, Write } from '../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import type { ReplicaChange } from '../engine/replica-logs.ts';
import type { Ledger } from '../world/oracle/ledger.ts';
import { newestOn } from '../world/oracle/stored-agent.ts';
import { deletedBy, journalOf, LoggedCommands } from '../world/oracle/written.ts';
import type { World } from '../world/world.ts';

/** Share of the fence that must have passed: the leader's clock may run up to a fifth too fast. */
const clockShare = 0.8;

interface Times {
  nowMs(): number;
  /** When the entry with this index was first on a disk, ms. */
  proposedMs(index: number): number;
  /** Time after which a host that hears no leader has stopped, ms. */
  fenceMs: number;
}

/**
 * A leader calls a deleted or replaced agent gone only when its unsealed replicas are no majority, so that a host that
 * missed the deletion cannot acknowledge a task, or when such a host has had the time to stop.
 */
export class DeletionSealed implements Checker {
  readonly name = 'anytime-deletion-sealed';
  readonly #ledger: Pick<Ledger, 'deletions'>;
  readonly #times: Times;
  /** When a seal was first on a disk, by node, agent and epoch. */
  readonly #sealedMs = new Map<string, number>();

  constructor(ledger: Pick<Ledger, 'deletions'>, times: Times) {
    this.#ledger = ledger;
    this.#times = times;
  }

  replicaChanged(node: NodeId, { agent, replica }: ReplicaChange): void {
    // Most of these writes are steps of the epoch that is sealed.
    if (replica === undefined || replica.sealedEpoch === replica.epoch) return;
    this.#sealedMs.getOrInsert(`${node} ${agent} ${replica.sealedEpoch}`, this.#times.nowMs());
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (kind !== 'agentGone') return;
    const { agent, index: deletedAt } = details as { agent: string; index: number };
    const deletion = this.#ledger.deletions.get(agent);
    if (deletion?.index !== deletedAt) return;
    const { proposedMs, fenceMs } = this.#times;
    const goneMs = proposedMs(index);
    if (goneMs - proposedMs(deletion.earlier[0] ?? deletedAt) >= clockShare * fenceMs) return;
    const isSealed = (node: NodeId, epoch: number): boolean =>
      (this.#sealedMs.get(`${node} ${agent} ${epoch}`) ?? Number.POSITIVE_INFINITY) <= goneMs;
    const epochs = [...deletion.earlier, deletedAt];
    const unsealed = deletion.holders.filter((node) => !epochs.some((epoch) => isSealed(node, epoch)));
    if (2 * unsealed.length <= deletion.holders.length) return;
    const text = `entry ${index} calls ${agent} gone while ${unsealed.join(', ')}, a majority of its holders, are not sealed`;
    throw new Violation(this.name, text);
  }
}

/**
 * The unfinished work in an agent's newest state on the disks of its active replicas, in words; undefined if it has
 * none. A replica that has lost writes may show work that is done, so any such replica leaves the question open.
 */
export function storedWorkOf(world: World, ledger: Ledger, agent: string): string | undefined {
  const { type, active } = ledger.agents.get(agent) ?? {};
  const holders = active?.holders ?? [];
  if (holders.some((node) => !world.nodes.includes(node) || world.host(node).disk.isOlder)) return undefined;
  const disks = holders.map((node) => world.host(node).disk).filter(({ replicas }) => replicas.get(agent));
  const newest = 2 * disks.length > holders.length ? newestOn(disks, agent) : undefined;
  if (newest === undefined || newest.epoch < (active?.epoch ?? 0)) return undefined;
  const [letter] = new MailReader(newest.rows).messages();
  if (letter !== undefined) return `the undelivered message ${letter.id}`;
  const runs = type === 'flow' ? [...journalOf(agent, newest.rows).runs.values()] : [];
  const unfinished = runs.find(({ end }) => end === undefined);
  return unfinished && `the unfinished run ${unfinished.id}`;
}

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
