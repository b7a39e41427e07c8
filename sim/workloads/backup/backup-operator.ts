import { versionIn } from '../../../node/agents/hosting/agent-state.ts';
import { indexAfterBackup } from '../../../node/features/backup/restore/restore.ts';
import { declarationOf } from '../../../node/features/backup/restore/restore-plan.ts';
import type { Results } from '../../../node/kernel/interface/operation.ts';
import type { ErrorBody, ErrorCode } from '../../../node/kernel/model/errors.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import { loadState } from '../../../node/kernel/state/state-snapshot.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { joined } from '../../../node/lib/text.ts';
import { modules } from '../../../node/modules.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import { RetryingClient, retried } from '../../world/clients.ts';
import {
  type Attempt,
  type Demand,
  demandOf,
  inOrder,
  livingOutside,
  type Majority,
  noneWaits,
} from '../../world/demand.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';
import type { BackupLog, RestoreLog } from './checkers.ts';
import type { ConsistentCut } from './consistent-cut.ts';
import { type Backup, Restorer, type Taken, type TakenBackup, takeBackup } from './restorer.ts';
import { rowsOfCopy } from './saved-agent.ts';

export interface BackupSettings {
  /** Longest pause between two backups, ms. */
  everyMsMax: number;
  /** Number of nodes of a new cluster into which the last backup is restored after the run; none when omitted. */
  newNodes?: number;
  /** Whether a minority of that cluster fails during the restore, and the others must finish it alone. */
  losesMinority?: boolean;
  /** Whether one more agent is restored while only a bare majority is healed. */
  restoresLate?: true;
}

/** A quarter of the runs take backups. */
export function drawBackups(random: Random): { backups: BackupSettings } | undefined {
  if (!random.chance(1 / 4)) return undefined;
  const everyMsMax = random.pick([500, 3_000]);
  const newCluster = random.chance(0.5) && { newNodes: random.pick([1, 3, 3, 5]), losesMinority: random.chance(0.5) };
  const late = random.fork('late').chance(0.5) && ({ restoresLate: true } as const);
  return { backups: { everyMsMax, ...newCluster, ...late } };
}

/** The code that an agent ran may have no capacity among the versions of its type. */
const expectedRefusals: ReadonlySet<ErrorCode> = new Set(['versionsTooMany']);

const lateCopy = 'copy-late';

/** What a restore reads from a backup. */
export function backupOf({ cut, checkpoints }: TakenBackup): Backup {
  const { cluster, index } = cut;
  const takenMs = Math.max(0, Math.floor(cut.takenMs));
  const state = new ClusterState(modules);
  loadState(state, joined(cut.state));
  const source = { id: `backup-${index}-${takenMs}`, cluster, index, takenMs };
  const steps = new Map(
    [...checkpoints].map(([agent, { rows, ...step }]) => [agent, { ...step, version: versionIn(rows) }]),
  );
  return { source, state, steps, missing: new Set(cut.missing.map(({ name }) => name)), checkpoints };
}

/**
 * The agents to which the exception in the guarantee of a backup applies: no host read them, and a replica was away.
 */
function unconfirmedIn({ cut }: TakenBackup, state: ClusterState): string[] {
  return cut.agents.flatMap(({ name, node }) => {
    const { host, holders = [] } = state.agents.get(name)?.active ?? {};
    return node !== host && holders.some((replica) => replica !== host && !state.isAlive(replica)) ? [name] : [];
  });
}

interface Logs {
  backups: BackupLog;
  cuts: Pick<ConsistentCut, 'judge'>;
  restores: RestoreLog;
}

/** An operator who takes backups, and restores a counter of each beside the original, or in place of the last copy. */
export class BackupOperator {
  /** The last backup that has all agents. */
  last: Backup | undefined;
  /** The names that copies may have. */
  readonly copies = [lateCopy];
  /** The name of the last copy from the time of the faults. */
  #lastCopy: string | undefined;
  entryNodes: readonly NodeId[] | undefined;
  readonly #world: World;
  readonly #ledger: Ledger;
  readonly #settings: BackupSettings;
  readonly #logs: Logs;
  readonly #random: Random;
  readonly #pauses: Random;
  readonly #client: RetryingClient;
  readonly #restorer: Restorer;
  #isBusy = false;
  #counters: readonly string[] = [];
  /** The last backup, which may be partial. */
  #latest: Backup | undefined;
  /** The copies whose restore has not ended. */
  readonly #restoring = new Set<string>();
  #hasLateCopy = false;

  constructor(world: World, ledger: Ledger, settings: BackupSettings, logs: Logs) {
    this.#world = world;
    this.#ledger = ledger;
    this.#settings = settings;
    this.#logs = logs;
    this.#random = world.random.fork('backups');
    this.#pauses = world.random.fork('pauses');
    const entryNodes = () => this.entryNodes;
    this.#client = new RetryingClient({ world, random: this.#random, askedAgain: retried, entryNodes });
    this.#restorer = new Restorer(world, this.#random, entryNodes);
  }

  /** Whether no restore is under way, and all copies are deleted. */
  get isDone(): boolean {
    return !this.#isBusy && !this.#hasLateCopy;
  }

  /** Takes backups of the counters `agents` until `untilMs`. */
  begin(agents: readonly string[], untilMs: number): void {
    const again = (): void => this.begin(agents, untilMs);
    this.#isBusy = true;
    this.#counters = agents;
    this.#world.timeline.after(this.#random.between(0, this.#settings.everyMsMax), () => {
      const { running, nowMs } = this.#world;
      if (nowMs >= untilMs) return this.#deleteCopy(() => (this.#isBusy = false));
      if (running.length === 0) return again();
      const judge = this.#logs.backups.begin();
      const onTaken = (taken: Taken): void => {
        if (!taken.ok) return again();
        const backup = backupOf(taken.backup);
        judge(backup.checkpoints, backup.missing, unconfirmedIn(taken.backup, backup.state));
        this.#logs.cuts.judge(backup);
        this.#latest = backup;
        if (backup.missing.size === 0) this.last = backup;
        if (this.#world.nowMs >= untilMs || this.#random.chance(0.3)) again();
        else this.#restore(backup, this.#random.pick(agents), again);
      };
      takeBackup(this.#world, this.#random.pick(running), onTaken, this.#random.chance(0.3));
    });
  }

  /** A backup must have every agent that can run. It is not promised while a living member is out of reach. */
  demands({ nodes, canRun }: Majority): Demand[] {
    const { agents } = this.#ledger;
    const mayLack = (agent: string): boolean => !canRun(agent) || this.copies.includes(agent);
    const attempt: Attempt = (done) => {
      const judge = this.#logs.backups.begin();
      const onTaken = (taken: Taken): void => {
        if (!taken.ok) return done(false);
        const backup = backupOf(taken.backup);
        judge(backup.checkpoints, backup.missing, unconfirmedIn(taken.backup, backup.state));
        this.#logs.cuts.judge(backup);
        this.#latest = backup;
        done([...backup.missing].every(mayLack));
      };
      takeBackup(this.#world, this.#random.pick(nodes), onTaken, [...agents.keys()].some(mayLack));
    };
    const isOwed = (): boolean => livingOutside(this.#ledger, nodes).length === 0;
    return [inOrder([demandOf('a backup has every agent that can run', attempt, isOwed)])];
  }

  /** A restore must end, whichever replicas it had begun with. Drained nodes take no state. */
  lastDemands({ nodes }: Majority): Demand[] {
    const isOwed = (): boolean => nodes.some((node) => this.#ledger.members.get(node)?.draining === false);
    if (this.#settings.restoresLate && isOwed()) this.#restoreLate();
    const whatWaits = (): string | undefined => {
      const [name] = this.#restoring;
      return name !== undefined && isOwed() ? `the restore of ${name} ends` : undefined;
    };
    return [noneWaits(whatWaits)];
  }

  #restoreLate(): void {
    const backup = this.#latest;
    const [agent] = this.#random.shuffle(this.#counters.filter((one) => backup?.checkpoints.has(one)));
    if (backup === undefined || agent === undefined) return;
    this.#hasLateCopy = true;
    this.#create(backup, agent, { name: lateCopy }, () =>
      this.#client.ask({ type: 'delete', agent: lateCopy }, () => (this.#hasLateCopy = false)),
    );
  }

  #create(backup: Backup, agent: string, as: { name: string; replaces?: number | undefined }, done: () => void): void {
    const { name, replaces } = as;
    const record = backup.state.agents.get(agent);
    const checkpoint = backup.checkpoints.get(agent);
    if (record === undefined || checkpoint === undefined) return done();
    // Half of the restores treat the backup as that of another cluster.
    const { source } = backup;
    const above = this.#random.chance(0.5) ? source.index : indexAfterBackup(source, source.takenMs);
    const declaration = { ...declarationOf(backup, record, name), above, replaces };
    const rows = rowsOfCopy(checkpoint);
    this.#logs.restores.restoring(declaration.id, name, checkpoint, above);
    this.#restoring.add(name);
    const ended = (error?: ErrorBody): void => {
      this.#restoring.delete(name);
      if (error === undefined || expectedRefusals.has(error.code)) return done();
      throw new Violation('backups', `the restore of ${name} was refused: ${error.message}`);
    };
    const pauseMs = this.#pauses.pick([0, 300, 2_000]);
    if (this.#pauses.chance(0.8)) return this.#restorer.running(declaration, () => rows, ended, pauseMs);
    const abandon = (): void => this.#restorer.endPause('restoreAbandon', declaration.id, name, ended);
    this.#restorer.agents(
      declaration,
      () => rows,
      (error) => (error ? ended(error) : this.#world.timeline.after(pauseMs, abandon)),
    );
  }

  #restore(backup: Backup, agent: string, done: () => void): void {
    if (!backup.state.agents.has(agent) || !backup.checkpoints.has(agent)) return done();
    const create = (name: string, replaces: number | undefined): void =>
      this.#create(backup, agent, { name, replaces }, done);
    const name = this.#lastCopy;
    if (name === undefined) return create(this.#newName(), undefined);
    this.#client.ask({ type: 'restoreStatus', name, consistency: 'linearizable' }, (outcome) => {
      const replaces = outcome.ok ? (outcome.result as Results['restoreStatus']).agent?.created : undefined;
      create(replaces === undefined ? this.#newName() : name, replaces);
    });
  }

  #newName(): string {
    this.#lastCopy = `copy-${this.copies.length}`;
    this.copies.push(this.#lastCopy);
    return this.#lastCopy;
  }

  #deleteCopy(done: () => void): void {
    const agent = this.#lastCopy;
    if (agent === undefined) done();
    else this.#client.ask({ type: 'delete', agent }, done);
  }
}
