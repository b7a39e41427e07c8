import { isBranch } from '../../node/agents/model/branch.ts';
import { compareSteps } from '../../node/agents/replication/step-log.ts';
import type { Effect } from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import type { Message, NodeId, Position, StepEntry } from '../../node/kernel/wire/message.ts';
import { applyBatch, sliceOf } from '../../node/lib/rows/batch.ts';
import { Overlay } from '../../node/lib/rows/overlay.ts';
import { allKeys, type Rows, unlessDamaged } from '../../node/lib/rows/rows.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import type { Disk } from '../engine/disk.ts';
import type { ReplicaChange } from '../engine/replica-logs.ts';
import type { Ledger } from '../world/oracle/ledger.ts';
import type { World } from '../world/world.ts';

const keyOf = (agent: string, { epoch, sequence, checksum }: Position): string =>
  `${agent} ${epoch} ${sequence} ${checksum}`;
const show = (agent: string, { epoch, sequence }: Position): string => `step ${sequence} of epoch ${epoch} of ${agent}`;

/** All rows as one batch; undefined if any is damaged. */
const putsOf = (rows: Rows): Uint8Array | undefined =>
  unlessDamaged(() => sliceOf(rows, allKeys, Number.POSITIVE_INFINITY).puts);

function rowsAfter(batches: readonly Uint8Array[]): Rows {
  const rows = new Overlay();
  for (const batch of batches) applyBatch(batch, rows);
  return rows;
}

/** A comparison reads all rows, so only one in so many writes to the tables is followed by one. */
const writesPerComparison = 16;

interface Disks {
  readonly nodes: readonly NodeId[];
  host(node: NodeId): { disk: Pick<Disk, 'rows' | 'replicas'> };
}

/**
 * A replica at a position has the rows that the entries up to there give, whether it has folded them, copied them or got
 * them in one entry. So replicas at the same position have the same rows. Damage may make rows unreadable, but never others.
 */
export class SameRows implements Checker {
  readonly name = 'anytime-same-rows';
  readonly #world: Disks;
  /** The entries of each step that follows another one, by agent and position. */
  readonly #steps = new Map<string, readonly StepEntry[]>();
  /** The rows at the positions that were compared, or at which a history begins. */
  readonly #rows = new Map<string, Uint8Array>();
  #writes = 0;

  constructor(world: Disks) {
    this.#world = world;
  }

  replicaChanged(node: NodeId, { agent, step }: ReplicaChange): void {
    if (step === undefined) return;
    const { entries, copied } = step;
    if (entries[0]?.previous !== undefined) this.#steps.getOrInsert(keyOf(agent, step), entries);
    else this.#compare(node, agent, step, copied ?? rowsAfter(entries.map(({ writes }) => writes)));
  }

  happened(node: NodeId, event: Event): void {
    if (event.type === 'rowsWritten' && ++this.#writes % writesPerComparison === 0) this.#compareTables(node);
  }

  finish(): void {
    for (const node of this.#world.nodes) this.#compareTables(node);
  }

  #compareTables(node: NodeId): void {
    const { rows } = this.#world.host(node).disk;
    for (const table of rows.tables()) {
      const position = rows.head(table)?.position;
      if (position !== undefined) this.#compare(node, table, position, rows.rows(table));
    }
  }

  #compare(node: NodeId, agent: string, position: Position, rows: Rows): void {
    const found = putsOf(rows);
    if (found === undefined) return;
    const expected = this.#expected(agent, position) ?? found;
    this.#rows.set(keyOf(agent, position), expected);
    if (Buffer.compare(found, expected) === 0) return;
    const [theirs, all] = [rowsAfter([expected]), rowsAfter([expected, found])];
    const differs = ({ key }: { key: string }): boolean => String(theirs.get(key)) !== String(rows.get(key));
    const row = JSON.stringify(all.scan(allKeys).find(differs)?.key);
    throw new Violation(this.name, `at ${show(agent, position)}, the row ${row} of ${node} is not what the steps give`);
  }

  /** Undefined if a step on the way there was on no disk. */
  #expected(agent: string, position: Position): Uint8Array | undefined {
    const steps: (readonly StepEntry[])[] = [];
    for (let at: Position | undefined = position; at !== undefined; at = steps.at(-1)?.[0]?.previous) {
      const base = this.#rows.get(keyOf(agent, at));
      if (base !== undefined && steps.length === 0) return base;
      if (base !== undefined)
        return putsOf(
          rowsAfter([
            base,
            ...steps
              .reverse()
              .flat()
              .map(({ writes }) => writes),
          ]),
        );
      const entries = this.#steps.get(keyOf(agent, at));
      if (entries === undefined) break;
      steps.push(entries);
    }
    return undefined;
  }
}

interface Epoch {
  /** The step of an earlier epoch from which it continues. */
  from?: Position;
  /** The highest sequence that each node could confirm. */
  sequences: Map<NodeId, number>;
  isActive: boolean;
}

/**
 * A replica folds only what is committed: a step that a majority of the replicas of an active epoch has, or one that has
 * led there. A table cannot give a step back, so any other could outlive the recovery that abandons it.
 */
export class FoldedCommitted implements Checker {
  readonly name = 'anytime-folded-committed';
  readonly #ledger: Pick<Ledger, 'placement'>;
  /** By agent and epoch. */
  readonly #epochs = new Map<string, Map<number, Epoch>>();

  constructor(ledger: Pick<Ledger, 'placement'>) {
    this.#ledger = ledger;
  }

  #epochOf(agent: string, epoch: number): Epoch {
    return this.#epochs
      .getOrInsertComputed(agent, () => new Map())
      .getOrInsertComputed(epoch, () => ({ sequences: new Map(), isActive: false }));
  }

  replicaChanged(node: NodeId, { agent, step }: ReplicaChange): void {
    if (step === undefined) return;
    const epoch = this.#epochOf(agent, step.epoch);
    const previous = step.entries[0]?.previous;
    if (previous !== undefined && previous.epoch < step.epoch) epoch.from = previous;
    if (!step.isLate) epoch.sequences.set(node, Math.max(step.sequence, epoch.sequences.get(node) ?? 0));
  }

  queued(_node: NodeId, effect: Effect): void {
    if (effect.type !== 'report' || effect.report.kind !== 'agentActive') return;
    const { agent, epoch } = effect.report.details;
    this.#epochOf(String(agent), Number(epoch)).isActive = true;
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type !== 'writeRows') return;
    for (const { table, position } of effect.writes) {
      // The log has no epoch for a branch, or for the rows with which a restored agent begins.
      if (position === undefined || isBranch(table) || !this.#ledger.placement(table, position.epoch)) continue;
      if (!this.#isCommitted(table, position))
        throw new Violation(this.name, `${node} folds ${show(table, position)}, which is not committed`);
    }
  }

  #isCommitted(agent: string, position: Position): boolean {
    const epochs = this.#epochs.get(agent) ?? new Map<number, Epoch>();
    // The epoch is one of the cluster that this one was recovered from.
    if (!epochs.has(position.epoch)) return true;
    return epochs.entries().some(([number, { sequences, isActive }]) => {
      if (number < position.epoch || !isActive) return false;
      const holders = this.#ledger.placement(agent, number)?.holders ?? [];
      const held = holders.map((node) => sequences.get(node) ?? -1).sort((a, b) => b - a);
      let at: Position | undefined = { epoch: number, sequence: held[holders.length >> 1] ?? -1, checksum: 0 };
      if (at.sequence < 0) return false;
      while (at !== undefined && at.epoch > position.epoch) at = epochs.get(at.epoch)?.from;
      return compareSteps(at, position) >= 0;
    });
  }
}

/** What a replica was asked. */
interface Asked {
  all: Set<string>;
  /** The requests that first came when its rows were incomplete, as they have been ever since. */
  whileIncomplete: Set<string>;
}

/** A replica whose rows are being copied, or are known to be damaged, confirms no step and offers none to a recovery. */
export class IncompleteUncounted implements Checker {
  readonly name = 'anytime-incomplete-uncounted';
  /** By node and agent. */
  readonly #asked = new Map<string, Asked>();
  readonly #incomplete = new Set<string>();

  replicaChanged(node: NodeId, { agent, replica }: ReplicaChange): void {
    const place = `${node} ${agent}`;
    if (replica?.isComplete === false) this.#incomplete.add(place);
    else if (this.#incomplete.delete(place)) this.#asked.get(place)?.whileIncomplete.clear();
  }

  /** The disk may have been replaced. */
  started(node: NodeId): void {
    for (const place of this.#incomplete) if (place.startsWith(`${node} `)) this.#incomplete.delete(place);
    for (const place of this.#asked.keys()) if (place.startsWith(`${node} `)) this.#asked.delete(place);
  }

  happened(node: NodeId, event: Event): void {
    if (event.type !== 'message') return;
    const { type, body } = event.message;
    if (type !== 'replicate' && type !== 'stateOffer' && type !== 'seal') return;
    const place = `${node} ${body.agent}`;
    const request = `${body.epoch} ${type === 'seal' ? type : body.round}`;
    const asked = this.#asked.getOrInsertComputed(place, () => ({ all: new Set(), whileIncomplete: new Set() }));
    if (this.#incomplete.has(place) && !asked.all.has(request)) asked.whileIncomplete.add(request);
    asked.all.add(request);
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message): void {
    if (type === 'replicated' && body.sequence !== undefined)
      this.#judge(node, body, body.round, `confirms step ${body.sequence}`);
    if (type === 'sealed' && body.granted && body.isIncomplete !== true)
      this.#judge(node, body, 'seal', 'offers its step');
  }

  #judge(node: NodeId, { agent, epoch }: { agent: string; epoch: number }, round: number | 'seal', what: string): void {
    if (this.#asked.get(`${node} ${agent}`)?.whileIncomplete.has(`${epoch} ${round}`))
      throw new Violation(this.name, `${node} ${what} in epoch ${epoch} of ${agent}, but its rows are incomplete`);
  }
}

/**
 * In a settled cluster the replicas of an agent's active epoch fold their logs, also those of an idle agent, so that
 * neither records nor memory grow. No table outlives its replica, and no replica stays damaged.
 */
export class Tidy implements Checker {
  readonly name = 'eventually-tidy';
  readonly #world: World;
  readonly #ledger: Pick<Ledger, 'agents' | 'waits'>;

  constructor(world: World, ledger: Pick<Ledger, 'agents' | 'waits'>) {
    this.#world = world;
    this.#ledger = ledger;
  }

  /** Waits until all of that has been true once for each running node. Without `folds`, logs may stay. */
  await(withinMs: number, folds: boolean): void {
    const world = this.#world;
    const endMs = world.nowMs + withinMs;
    const flaws = world.running.flatMap((node) => this.#flawsOf(node, folds));
    for (const flaw of flaws) {
      while (flaw() !== undefined && world.nowMs < endMs) world.runFor(200);
      const text = flaw();
      if (text !== undefined) throw world.failure(text, new Violation(this.name, text));
    }
  }

  #flawsOf(node: NodeId, folds: boolean): (() => string | undefined)[] {
    const { disk } = this.#world.host(node);
    return [...new Set([...disk.replicas.agents(), ...disk.rows.tables()])].map((agent) => {
      const step = disk.replicas.get(agent);
      return () => {
        if (!this.#world.running.includes(node)) return undefined;
        const { head, entries = [] } = disk.replicas.records(agent) ?? {};
        const isUsed = head?.start !== undefined || head?.isIncomplete === true || entries.length > 0;
        if (!isUsed) return disk.rows.head(agent) && `${node} keeps rows of ${agent}, but no replica`;
        const { active, placement } = this.#ledger.agents.get(agent) ?? {};
        if (active === undefined || active.epoch !== placement?.epoch || !active.holders.includes(node))
          return undefined;
        // Only a host tells the replicas what is committed, and repairs them.
        if (this.#ledger.waits(agent)) return undefined;
        if (disk.hasDamagedRows(agent)) return `the rows of ${agent} on ${node} are still damaged`;
        if (!folds || step === undefined || compareSteps(head?.start, step) >= 0) return undefined;
        return `${node} has not folded ${show(agent, step)}`;
      };
    });
  }
}
