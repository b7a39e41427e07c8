import { decodeMailbox } from '../../node/agents/model/mailbox.ts';
import type { Run } from '../../node/features/flows/journal/run.ts';
import { backupOf } from '../clients/backup/backup-operator.ts';
import type { Backup } from '../clients/backup/restorer.ts';
import { type Taken, takeBackup } from '../clients/backup/taking.ts';
import type { Random } from '../engine/random.ts';
import { journalOf } from '../oracle/journal-of.ts';
import type { World } from '../world/world.ts';

const pauseMsMax = 2_000;

/** A backup with the runs in its journals. */
export interface FlowBackup {
  backup: Backup;
  runs: Run[];
}

const unfinishedIn = (runs: readonly Run[] = []): number => runs.filter(({ end }) => end === undefined).length;

function runsOf(agent: string, { checkpoints }: Backup): Run[] {
  const { state } = checkpoints.get(agent) ?? {};
  if (state === undefined) return [];
  return [...journalOf(agent, state.subarray(0, decodeMailbox(state).length)).runs.values()];
}

/** An operator who takes backups of a cluster with flows. */
export class FlowBackups {
  /** The backup with the most unfinished runs; undefined while none has any. */
  busiest: FlowBackup | undefined;
  readonly #world: World;
  readonly #random: Random;
  readonly #agents: readonly string[];
  #isStopped = false;

  constructor(world: World, random: Random, agents: readonly string[]) {
    this.#world = world;
    this.#random = random;
    this.#agents = agents;
  }

  /** Goes on after `untilMs` until a backup has unfinished runs, since the faults may let none succeed. */
  takeUntil(untilMs: number): void {
    const world = this.#world;
    world.timeline.after(this.#random.between(0, pauseMsMax), () => {
      if (this.#isStopped || (world.nowMs >= untilMs && this.busiest !== undefined)) return;
      if (world.running.length === 0) return this.takeUntil(untilMs);
      takeBackup(world, this.#random.pick(world.running), (taken) => {
        this.#keep(taken);
        this.takeUntil(untilMs);
      });
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  #keep(taken: Taken): void {
    if (!taken.ok) return;
    const backup = backupOf(taken.backup);
    const runs = this.#agents.flatMap((agent) => runsOf(agent, backup));
    if (unfinishedIn(runs) >= Math.max(1, unfinishedIn(this.busiest?.runs))) this.busiest = { backup, runs };
  }
}
